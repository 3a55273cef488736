//! What the security monitor reports about deposits and changes of rights.

use serde_json::{from_value, json};
use strongroom_commands::Bus;
use strongroom_commands_testkit::{BusExt as _, TestWallet};
use strongroom_domain::{
    Address, Bytes, Command, Digest, Network, UserId, approval_message,
    deposit::DepositSeen,
    governance::ServiceAccountSignature,
    policy::{ComplianceRules, KeepYears, ListRules},
    sanctions_lists::ListRead,
};
use strongroom_domain_testkit::names::{clock, key_of, label, public, sign};
use uuid::Uuid;

use crate::home::{ServerHome, user};

const COMPLIANCE: UserId = UserId(Uuid::from_u128(0xc0));

/// Has the compliance server replace a list's addresses with one that it doesn't contain yet.
async fn list_only(bus: &Bus, list: &str, address: &Address) {
    let (list, at) = (label(list), clock());
    let signature = Bytes::default();
    let mut read = ListRead {
        after: bus.read(|state| state.lists.known().get(&list).map(|last| last.at)),
        added: [address.clone()].into(),
        removed: bus.read(|state| state.lists.addresses(&list).cloned().collect()),
        list,
        published: at,
        sha256: Digest::sha256(address.as_str().as_bytes()),
        entries: 1,
        rest: 0,
        signed: ServiceAccountSignature { service_account: COMPLIANCE, at, signature },
    };
    let message = approval_message::list_read(bus.log_id(), &read);
    read.signed.signature = sign(&key_of(COMPLIANCE.0), &message);
    bus.run(Command::ReadList(read)).await;
}

/// Four deposits match: one whose source is already listed, one whose source is listed later, one
/// whose source shares its payment credential with a listed address, and one whose source is on a
/// list that the policy requires only later.
#[tokio::test]
async fn a_deposit_from_a_listed_address_is_a_sanctions_match() {
    let home = ServerHome::new();
    let key = public(&key_of(COMPLIANCE.0));
    let account = json!({
        "id": COMPLIANCE, "key": key, "roles": ["compliance"], "scopes": [], "networks": [],
        "expires_at": clock().plus_seconds(86_400),
    });
    home.approve_user_changes(vec![
        from_value(json!({ "enroll_service_account": account })).unwrap(),
    ]);
    let held = home.with_bus(async |bus| {
        let rules = ComplianceRules {
            lists: ListRules { need: [label("own")].into(), max_age_s: 86_400, names_at: 92 },
            keep_years: KeepYears::EU,
            services: [].into(),
            clients: None,
            travel_rule: None,
            sample: None,
        };
        bus.change_policy(|policy| policy.compliance = Some(rules)).await;
        // The allowed address is delisted, and remains only on a list that the policy ignores.
        list_only(bus, "own", &home.allowed).await;
        list_only(bus, "other", &home.allowed).await;
        list_only(bus, "own", &home.stranger).await;
        let (id, account) = (home.wallet, home.account);
        let address = bus.next_address(id, Some(account)).await;
        let wallet = TestWallet { id, network: Network::LITECOIN_REGTEST, account, address };
        let from = |index: u8, sources: &[&Address]| DepositSeen {
            source_addresses: Some(sources.iter().copied().cloned().collect()),
            ..wallet.deposit(format!("{}:{index}", "ef".repeat(32)), 1_000_000)
        };
        let required_later = bus.credit(from(0, &[&home.allowed])).await;
        let listed_before = bus.credit(from(1, &[&home.allowed, &home.stranger])).await;

        // The next two deposits wait for a list that has never been read. Their sources are Cardano
        // addresses that differ only in the stake part, and the list then names one of them.
        let require = |list: &'static str| {
            bus.change_policy(move |policy| {
                policy.compliance.as_mut().unwrap().lists.need.insert(label(list));
            })
        };
        require("new").await;
        let staked = |stake| format!("addr1{}{stake}", "q".repeat(46)).parse::<Address>().unwrap();
        let listed_later = bus.credit(from(2, &[&staked("a")])).await;
        let same_spender = bus.credit(from(3, &[&staked("c")])).await;
        list_only(bus, "new", &staked("a")).await;
        require("other").await;
        [listed_before, listed_later, same_spender, required_later]
    });
    let server = home.serve().await;
    let eve = home.token("eve");
    let matches = server.list(&eve, "/security-events?kind=sanctions_match").await;
    let streams: Vec<_> = matches.iter().map(|event| event["stream"].clone()).collect();
    assert_eq!(streams, held.map(|id| format!("deposit-{id}")));
    let page = server.raw("/security", Some(&eve)).await.text();
    assert!(page.contains("<dt>Sanctions matches</dt><dd>4</dd>"), "{page}");
    assert!(page.contains("Sanctions match on a deposit"), "{page}");
    server.stop().await;
}

#[tokio::test]
async fn a_change_of_rights_shows_the_previous_ones() {
    let home = ServerHome::new();
    let new = Uuid::from_u128(0xc1);
    let rights = |user: Uuid, role: &str, groups: &[&str]| {
        let rights = json!({ "user": user, "roles": [role], "groups": groups });
        json!({ "change_rights": rights })
    };
    let changes = [
        json!({ "enroll": { "id": new, "roles": ["viewer"], "groups": [], "approval_keys": [] } }),
        rights(user("ada").0, "approver", &["board", "desk"]),
        rights(new, "auditor", &[]),
        rights(new, "security_officer", &[]),
    ];
    home.approve_user_changes(changes.map(|change| from_value(change).unwrap()).into());
    let server = home.serve().await;
    let eve = home.token("eve");
    assert_eq!(server.list(&eve, "/security-events?kind=change_rights").await.len(), 3);
    let page = server.raw("/security?category=access", Some(&eve)).await.text();
    for change in [
        "roles: approver · groups: board, desk (previously board)",
        "roles: auditor (previously viewer)",
        "roles: security officer (previously auditor)",
    ] {
        assert!(page.contains(change), "{change}: {page}");
    }
    server.stop().await;
}
