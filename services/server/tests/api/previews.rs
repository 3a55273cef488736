//! Previewing a withdrawal order must give the same verdict as requesting it: acceptance, or the
//! same error code.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use strongroom_chains::bitcoin::{Chain, Destination};
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::{
    AccountId, Command, FreezeId, Network,
    freeze::{self, FreezeScope},
    governance::{Role, UserChange},
    policy::{Policy, RuleEffect},
};
use strongroom_domain_testkit::genesis::rule;
use uuid::Uuid;

use crate::home::{ApiResponse, ServerHome, payment, user};

/// Returns the error code and the reason code, which are null if the order is accepted.
fn verdict(response: &ApiResponse) -> [&Value; 2] {
    let body = &response.body;
    [&body["code"], body.get("reason_code").unwrap_or(&body["reason"]["code"])]
}

/// Returns mistakes, as fields that override those of a valid order. Together they trigger a
/// refusal at every stage of validation.
fn variations(
    home: &ServerHome,
    client_without_account: &Value,
    other_account: AccountId,
) -> Vec<Value> {
    let chain = Chain::for_network(Network::LITECOIN_REGTEST).unwrap();
    let burn_address = Destination::P2wpkh([0; 20]).address(chain).unwrap();
    vec![
        // The first order takes this external ID, and more than half of the balance.
        json!({ "external_id": "used", "amount": "50000000" }),
        json!({ "amount": "50000000" }),
        json!({ "amount": "0" }),
        json!({ "amount": "1" }),
        json!({ "amount": "900000000" }),
        json!({ "max_fee": "200000" }),
        json!({ "max_fee": "0" }),
        json!({ "fee_account_id": other_account }),
        json!({ "destination": burn_address }),
        json!({ "destination": home.stranger }),
        json!({ "destination": "rltc1q" }),
        json!({ "order_date": "2999-01-01" }),
        json!({ "expires_in_s": 1_000_000 }),
        json!({ "call": { "function": "f", "values": {} } }),
        json!({ "wallet_id": Uuid::now_v7().to_string() }),
        json!({ "account_id": null, "client_id": client_without_account }),
    ]
}

/// Previews and then requests an order for each mistake, or for each pair of them. Asserts that the
/// verdicts agree, and returns the error codes.
async fn compare(home: &ServerHome, in_pairs: bool) -> BTreeSet<String> {
    let other_account =
        home.with_bus(async |bus| bus.open_account(Network::LITECOIN_REGTEST).await);
    let server = home.serve().await;
    let ian = home.token("ian");
    let variations =
        variations(home, &server.create_client(home, "new").await["id"], other_account);
    let mut codes = BTreeSet::new();
    for (index, first) in variations.iter().enumerate() {
        for second in if in_pairs { &variations[index..] } else { &variations[index..=index] } {
            let mut order = payment(home.account, home.wallet, 1_000_000, &home.allowed);
            for variation in [first, second] {
                order.as_object_mut().unwrap().extend(variation.as_object().unwrap().clone());
            }
            let preview = server.post(&ian, "/transactions/preview", "-", &order).await;
            let key = Uuid::now_v7().to_string();
            let request = server.post(&ian, "/transactions", &key, &order).await;
            assert_eq!(verdict(&preview), verdict(&request), "{order}");
            codes.extend(request.body["code"].as_str().map(str::to_owned));
        }
    }
    server.stop().await;
    codes
}

/// Pairs of mistakes show that the checks also run in the same order.
#[tokio::test]
async fn a_preview_and_its_request_agree_on_every_pair_of_mistakes() {
    let codes = compare(&ServerHome::new(), true).await;
    let expected = [
        "account_overdraw",
        "account_state",
        "address_invalid",
        "amount_dust",
        "amount_invalid",
        "amount_tier",
        "destination_allowlist",
        "destination_rejects",
        "external_id_conflict",
        "fee_account",
        "id_date",
        "max_fee",
        "proposal_expiry",
        "wallet_state",
    ];
    assert!(expected.iter().all(|code| codes.contains(*code)), "{codes:?}");
}

fn with_policy(change: impl FnOnce(&mut Policy) + Send) -> ServerHome {
    let home = ServerHome::new();
    home.with_bus(async move |bus| bus.change_policy(change).await);
    home
}

fn frozen() -> ServerHome {
    let (home, user) = (ServerHome::new(), user("eve"));
    let roles = [Role::SecurityOfficer].into();
    home.approve_user_changes(vec![UserChange::ChangeRights {
        user,
        roles,
        groups: BTreeSet::new(),
    }]);
    let (freeze, scope) = (FreezeId(Uuid::now_v7()), FreezeScope::Everything);
    let set = freeze::Set { freeze, scope, user, reason: "drill".to_owned() };
    home.with_bus(async move |bus| drop(bus.run(Command::Freeze(set)).await));
    home
}

#[tokio::test]
async fn they_also_agree_if_the_ledger_refuses_a_valid_order() {
    let due_diligence = json!({
        "lists": { "need": ["own"], "max_age_s": 172_800, "names_at": 92 },
        "keep_years": { "identity": 5, "travel_rule": 5, "contact": 0, "reserves": 0 },
        "clients": { "classes": ["retail"] },
    });
    let due_diligence = serde_json::from_value(due_diligence).unwrap();
    for (code, home) in [
        ("frozen", frozen()),
        ("policy", with_policy(|policy| policy.rules.push(rule("stop", RuleEffect::Forbid)))),
        ("client_inactive", with_policy(|policy| policy.compliance = due_diligence)),
    ] {
        let codes = compare(&home, false).await;
        assert!(codes.contains(code), "{code} is not among {codes:?}");
    }
}
