//! Tests the API for wallets, keys, accounts, deposits and balances.
//!
//! `ServerHome` starts with one Litecoin wallet, an account with a deposit of 1 LTC, and a key that
//! no wallet uses yet (`free_key`). Ian is an initiator, and Eve an auditor. The third argument of
//! `post` is the idempotency key.

use crate::home::{ServerHome, cli_text, unreachable_nodes};
use serde_json::json;
use strongroom_commands_testkit::{BusExt as _, TestWallet};
use strongroom_domain::{
    AccountId, AddressPath, ClientId, Command, DepositId, Network,
    deposit::{DepositOrigin, DepositSeen},
};
use strongroom_domain::{Date, Timestamp};

#[tokio::test]
async fn a_read_contains_every_earlier_write() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let eve = home.token("eve");
    let body = json!({ "network": "litecoin-regtest", "key_id": home.free_key, "tier": "hot" });
    let created = server.post(&ian, "/wallets", "w", &body).await;
    assert_eq!(created.status, 201, "{created:?}");
    let wallet = server.get(&eve, &format!("/wallets/{}/details", created.text("id"))).await;
    assert_eq!(wallet.body["wallet"]["network"], "litecoin-regtest");
    assert_eq!(wallet.body["addresses"], json!([]));
    let wallets = server.get(&eve, "/wallets").await;
    assert_eq!(wallets.body["data"].as_array().unwrap().len(), 2);
    let key = server.get(&eve, &format!("/keys/{}", home.free_key)).await;
    assert_eq!(key.body["wallets"], json!([created.body["id"]]));
    assert_eq!((&key.body["state"], &key.body["threshold"]), (&json!("active"), &json!(2)));
    server.stop().await;
}

#[tokio::test]
async fn a_wallet_without_a_key_is_pending_approval_across_a_restart() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let mut body = json!({ "network": "litecoin-regtest", "label": "Hot" });
    // This log has only two signers.
    let refused = server.post(&ian, "/wallets", "default", &body).await;
    assert_eq!(refused.body["reason_code"], "default_key_lacks_signers");
    let key = server.get(&ian, &format!("/keys/{}", home.free_key)).await;
    body["participants"] = key.body["participants"].clone();
    let created = server.post(&ian, "/wallets", "w", &body).await;
    assert_eq!(created.status, 201, "{created:?}");
    server.stop().await;
    let server = home.serve_with_nodes().await;
    let path = format!("/wallets/{}", created.text("id"));
    let wallet = server.get(&ian, &path).await;
    assert_eq!(wallet.body["state"], "pending_approval");
    assert_eq!(wallet.body["label"], "Hot");
    assert_eq!(wallet.body["approval_id"], created.text("approval_id"));
    let body = json!({ "account_id": home.account });
    let early = server.post(&ian, &format!("{path}/addresses"), "a", &body).await;
    assert_eq!(early.body["reason_code"], "wallet_not_yet_active");
    server.stop().await;
}

#[tokio::test]
async fn a_new_client_gets_an_account_but_not_the_omnibus_address() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let body = json!({ "external_id": "user-17" });
    let client = server.post(&ian, "/clients", "c1", &body).await.text("id");
    assert_eq!(server.post(&ian, "/clients", "c2", &body).await.text("id"), client);
    let house = json!({ "external_id": "user-17", "kind": "house" });
    let conflict = server.post(&ian, "/clients", "c3", &house).await;
    conflict.is_problem(422, "refused/external_id_conflict");
    let found = server.get(&ian, "/clients?external_id=user-17").await;
    assert_eq!(found.body["data"][0]["id"], client);

    let body = json!({ "network": "litecoin-regtest", "key_id": home.free_key });
    let wallet = server.post(&ian, "/wallets", "w1", &body).await.text("id");
    let path = format!("/wallets/{wallet}/addresses");
    let owner = json!({ "client_id": client });
    let first = server.post(&ian, &path, "a1", &owner).await;
    let second = server.post(&ian, &path, "a2", &owner).await;
    assert_eq!([first.text("path"), second.text("path")], ["0/1", "0/2"]);
    assert_eq!(first.text("account_id"), second.text("account_id"));
    let ownerless = server.post(&ian, &path, "a3", &json!({})).await;
    ownerless.is_problem(400, "malformed");
    assert_eq!(ownerless.body["params"]["field"], "client_id");

    let body = json!({ "network": "ethereum-dev", "key_id": home.hsm_key });
    let wallet = server.post(&ian, "/wallets", "w2", &body).await.text("id");
    let refused = server.post(&ian, &format!("/wallets/{wallet}/addresses"), "a4", &owner).await;
    refused.is_problem(422, "refused/wallet_single_address");
    server.stop().await;
}

#[tokio::test]
async fn the_default_house_client_gets_the_omnibus_address_without_being_created() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let body = json!({ "network": "litecoin-regtest", "key_id": home.free_key });
    let wallet = server.post(&ian, "/wallets", "w", &body).await.text("id");
    let owner = json!({ "client_id": ClientId::default_house() });
    let omnibus = server.post(&ian, &format!("/wallets/{wallet}/addresses"), "a", &owner).await;
    let account = AccountId::default_gas_station(Network::LITECOIN_REGTEST);
    assert_eq!(omnibus.text("path"), "0/0");
    assert_eq!(omnibus.text("account_id"), account.to_string());
    assert_eq!(server.get(&ian, &format!("/accounts/{account}")).await.body["kind"], "house");
    server.stop().await;
}

#[tokio::test]
async fn one_user_gives_labels_and_a_quorum_changes_a_wallets() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let eve = home.token("eve");
    let body =
        json!({ "network": "litecoin-regtest", "key_id": home.free_key, "label": "Hot Litecoin" });
    let created = server.post(&ian, "/wallets", "w", &body).await;
    assert_eq!(created.status, 201, "{created:?}");
    assert_eq!(server.post(&ian, "/wallets", "w", &body).await.text("id"), created.text("id"));
    let wallet = server.get(&eve, &format!("/wallets/{}", created.text("id"))).await;
    assert_eq!(wallet.body["label"], "Hot Litecoin");
    let labeled = format!("wallet-{}", created.text("id"));
    let other = json!({ "labeled": labeled, "label": "Cold storage" });
    server.post(&ian, "/labels", "l", &other).await.is_problem(422, "refused/label_state");
    let proposal = json!({ "subject": { "rename": other } });
    assert_eq!(server.post(&ian, "/approvals", "m", &proposal).await.status, 202);
    let hidden = json!({ "labeled": labeled, "label": "Cold\u{202e}" });
    server.post(&ian, "/labels", "n", &hidden).await.is_problem(400, "malformed");
    let body = json!({ "asset": "litecoin-regtest/ltc", "client_label": "<script> & Söhne" });
    let opened = server.post(&ian, "/accounts", "a", &body).await;
    let account = server.get(&eve, &format!("/accounts/{}/details", opened.text("id"))).await;
    assert_eq!(account.body["client_label"], "<script> & Söhne");
    let client = server.get(&eve, &format!("/clients/{}/details", opened.text("client_id"))).await;
    assert_eq!(client.body["client"]["label"], "<script> & Söhne");
    assert_eq!(client.body["accounts"][0]["id"], opened.text("id"));
    let results = server.get(&eve, "/search?text=hot%20l").await;
    let wallet = json!({ "kind": "wallet", "id": created.body["id"], "label": "Hot Litecoin" });
    assert_eq!(results.body, json!([wallet]));
    assert_eq!(server.get(&eve, "/signers").await.body["data"][0]["label"], "signer-0");
    server.stop().await;
}

#[tokio::test]
async fn balances_match_the_ledger_and_debits_equal_credits() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    let account = server.get(&eve, &format!("/accounts/{}/details", home.account)).await;
    assert_eq!(account.body["account"]["available"], "100000000");
    let address = &account.body["addresses"][0];
    assert_eq!((&address["path"], &address["beyond_gap"]), (&json!("0/0"), &json!(false)));
    let full_path = address["unverified"]["full_path"].as_str().unwrap();
    assert!(full_path.starts_with("m/0/0 of key "), "{full_path}");
    let deposits = server.get(&eve, "/deposits?state=credited").await;
    assert_eq!(deposits.body["data"][0]["amount"], "100000000");
    let unverified = &deposits.body["data"][0]["unverified"];
    assert_eq!(unverified["required_confirmations"], 6);
    assert_eq!(unverified.get("confirmations"), Some(&json!(null)), "it's credited");
    assert_eq!(server.get(&eve, "/limits").await.body["data"], json!([]), "the policy has none");
    let largest = &server.get(&eve, "/exposure").await.body["alone"][0];
    assert_eq!(largest["parties"][0]["kind"], "server", "the policy requires no observer");
    assert_eq!(largest["per_day"]["amount_decimal"], "1");
    for page in ["/security/exposure", "/reports"] {
        let html = server.raw(page, Some(&eve)).await.text();
        assert!(html.contains("Unobserved network: 1 LTC (no limit)"), "{html}");
    }
    let balances = server.get(&eve, "/balances").await;
    assert_eq!(balances.body[0]["asset"], "litecoin-regtest/ltc");
    assert_eq!(balances.body[0]["balanced"], true);
    assert_eq!(balances.body[0]["custody"]["debits"], "100000000");
    assert_eq!(balances.body[0]["clients"]["credits"], "100000000");
    let signers = server.get(&eve, "/signers").await;
    assert_eq!(signers.body["data"].as_array().unwrap().len(), 2);
    server.stop().await;
}

#[tokio::test]
async fn an_auditors_request_for_a_clients_name_is_in_the_log() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let eve = home.token("eve");
    let path = format!("/accounts/{}/name-requests", home.account);
    let why = json!({ "reason": "case 7" });
    let refused = server.post(&ian, &path, "n", &why).await;
    assert_eq!(refused.status, 403, "{refused:?}");
    let response = server.post(&eve, &path, "n", &why).await;
    assert_eq!(response.status, 201, "{response:?}");
    let listed = server.get(&eve, "/name-requests").await;
    let first = &listed.body["data"][0];
    let account = home.account.to_string();
    assert_eq!((&first["account"], &first["reason"]), (&json!(account), &json!("case 7")));
    assert_eq!(first["position"], response.body["position"]);
    server.stop().await;
}

#[tokio::test]
async fn the_cli_says_that_an_account_exists_and_never_renames_it() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let config = home.user_config("ian", &server.url).display().to_string();
    let run = |arguments: &[&str]| cli_text(&[arguments, &["--config", &config]].concat());
    let create_client = |label| run(&["client", "create", label, "--external-id", "c-1"]);
    create_client("Aurora").unwrap();
    create_client("Borealis").unwrap_err();
    let again = create_client("Aurora").unwrap();
    assert!(again.starts_with("Found the existing client Aurora"), "{again}");

    let create = |options: &[&str]| {
        let command = ["account", "create", "litecoin-regtest/ltc", "--client", "Aurora"];
        run(&[&command, options].concat())
    };
    let trading = ["--label", "Trading"];
    assert!(create(&[]).unwrap().starts_with("Opened"));
    for (options, expected) in [
        ([].as_slice(), "in litecoin-regtest/ltc.\n"),
        (&trading, "It had no label, and is now \"Trading\"."),
        (&trading, "labeled \"Trading\"."),
        (&[], "labeled \"Trading\"."),
    ] {
        let output = create(options).unwrap();
        assert!(output.contains("already has") && output.contains(expected), "{output}");
    }
    let error = create(&["--label", "Savings"]).unwrap_err().to_string();
    assert!(error.contains("\"Trading\"") && error.contains("--additional"), "{error}");
    let additional = ["--label", "Savings", "--additional"];
    assert!(create(&additional).unwrap().starts_with("Opened"));
    assert!(create(&additional).unwrap().contains("already has"));
    let listed = run(&["account", "list", "--client", "Aurora"]).unwrap();
    assert_eq!(["Trading", "Savings"].map(|label| listed.matches(label).count()), [1, 1]);
    server.stop().await;
}

#[tokio::test]
async fn opening_an_account_again_returns_it() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let client = json!({ "external_id": "c-1" });
    let client = server.post(&ian, "/clients", "c", &client).await.text("id");
    let open = async |key: &str, label: Option<&str>, additional: bool| {
        let body = json!({
            "asset": "litecoin-regtest/ltc", "client_id": client, "label": label,
            "additional": additional,
        });
        server.post(&ian, "/accounts", key, &body).await
    };
    let (first, concurrent) = tokio::join!(open("1", None, false), open("2", None, false));
    assert_eq!(concurrent.text("id"), first.text("id"));
    for (key, label) in [("3", Some("Trading")), ("4", Some("Trading")), ("5", None)] {
        let again = open(key, label, false).await;
        assert_eq!([again.text("id"), again.text("label")], [first.text("id"), "Trading".into()]);
    }
    let renamed = open("6", Some("Savings"), false).await;
    assert_eq!(renamed.body["reason_code"], "account_exists_with_other_label", "{renamed:?}");
    let additional = open("7", Some("Savings"), true).await.text("id");
    assert_ne!(additional, first.text("id"));
    assert_eq!(open("7", Some("Savings"), true).await.text("id"), additional);
    assert_eq!(server.list(&ian, &format!("/accounts?client_id={client}")).await.len(), 2);
    server.stop().await;
}

#[tokio::test]
async fn postings_are_filtered_by_asset_purpose_and_time() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    let posting = server.list(&eve, "/postings").await.remove(0);
    let time: Timestamp = posting["created_at"].as_str().unwrap().parse().unwrap();
    let [before, after] = [time.micros() - 1, time.micros() + 1].map(Timestamp::from_micros);
    let day = Date::from_timestamp(time);
    for (query, count) in [
        ("asset=litecoin-regtest/ltc&purpose=deposit".to_owned(), 1),
        ("asset=ethereum-dev/eth".to_owned(), 0),
        ("purpose=withdrawal".to_owned(), 0),
        (format!("since={time}&until={time}"), 1),
        (format!("since={day}&until={day}"), 1),
        (format!("since={day}T00:00:00Z"), 1),
        (format!("since={after}"), 0),
        (format!("until={before}"), 0),
    ] {
        assert_eq!(server.list(&eve, &format!("/postings?{query}")).await.len(), count, "{query}");
    }
    server.get(&eve, "/postings?since=yesterday").await.is_problem(400, "malformed");
    assert!(server.list(&eve, &format!("/transactions?txid={}", "ab".repeat(32))).await.is_empty());
    server.stop().await;
}

#[tokio::test]
async fn the_pages_of_a_list_join_without_gaps() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let eve = home.token("eve");
    for key in ["1", "2", "3"] {
        let body = json!({ "asset": "litecoin-regtest/ltc" });
        assert_eq!(server.post(&ian, "/accounts", key, &body).await.status, 201);
    }
    let whole = server.get(&eve, "/accounts").await;
    let first = server.get(&eve, "/accounts?limit=3").await;
    assert_eq!((&first.body["object"], &first.body["has_more"]), (&json!("list"), &json!(true)));
    let next = first.text("next_cursor");
    let second = server.get(&eve, &format!("/accounts?limit=3&cursor={next}")).await;
    assert_eq!(second.body["has_more"], false);
    let mut joined = first.body["data"].as_array().unwrap().clone();
    joined.extend(second.body["data"].as_array().unwrap().iter().cloned());
    assert_eq!(whole.body["data"], json!(joined));
    assert_eq!(joined.len(), 4);
    joined.reverse();
    assert_eq!(server.get(&eve, "/accounts?order=desc").await.body["data"], json!(joined));
    server.stop().await;
}

#[tokio::test]
async fn the_last_cursor_of_a_list_resumes_it_later() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    let end = server.get(&eve, "/accounts").await.text("next_cursor");
    let path = format!("/accounts?cursor={end}");
    let empty = json!({ "object": "list", "data": [], "has_more": false, "next_cursor": end });
    assert_eq!(server.get(&eve, &path).await.body, empty);
    let body = json!({ "asset": "litecoin-regtest/ltc" });
    let opened = server.post(&home.token("ian"), "/accounts", "1", &body).await;
    let resumed = server.get(&eve, &path).await.body;
    assert_eq!(resumed["data"].as_array().unwrap().len(), 1);
    assert_eq!(resumed["data"][0]["id"], opened.text("id"));
    server.stop().await;
}

#[tokio::test]
async fn a_new_key_needs_the_governance_quorum() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let signers = server.get(&ian, "/signers").await;
    let ids: Vec<_> = (0..2).map(|n| signers.body["data"][n]["signer"].clone()).collect();
    let body = json!({ "protocol": "frost-secp256k1-tr/1", "threshold": 2, "participants": ids });
    let response = server.post(&ian, "/keys", "k", &body).await;
    assert_eq!(response.status, 202, "{response:?}");
    let waiting = server.get(&ian, "/approvals?state=pending").await;
    assert_eq!(waiting.body["data"][0]["id"], response.text("proposal"));
    assert_eq!(waiting.body["data"][0]["kind"], "key_ceremony");
    let alone = json!({ "protocol": "frost-secp256k1-tr/1", "threshold": 1, "participants": ids });
    server.post(&ian, "/keys", "l", &alone).await.is_problem(422, "refused/ceremony_plan");
    server.stop().await;
}

/// A client gets an address even beyond the gap limit, but the response flags it. Other software,
/// in which the wallet may be restored, stops scanning for deposits after twenty unused addresses.
#[tokio::test]
async fn an_address_beyond_the_gap_is_given_out_and_marked() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let eve = home.token("eve");
    let body = json!({ "account_id": home.account });
    let path = format!("/wallets/{}/addresses", home.wallet);
    for number in 1..=21 {
        let given = server.post(&ian, &path, &format!("a{number}"), &body).await;
        assert_eq!(given.status, 201, "{given:?}");
        // A deposit arrived at 0/0, so other software finds the next twenty.
        assert_eq!(given.body["path"], format!("0/{number}"));
        assert_eq!(given.body["beyond_gap"], number > 20, "{number}");
        let full_path = given.body["unverified"]["full_path"].as_str().unwrap();
        assert!(full_path.starts_with(&format!("m/0/{number} of key ")));
    }
    let wallet = server.get(&eve, &format!("/wallets/{}/details", home.wallet)).await;
    let addresses = wallet.body["addresses"].as_array().unwrap();
    let beyond: Vec<_> = addresses.iter().filter(|address| address["beyond_gap"] == true).collect();
    assert_eq!(beyond.len(), 1);
    assert_eq!(beyond[0]["path"], "0/21");
    server.stop().await;
}

#[tokio::test]
async fn only_lightning_wallets_have_invoices_and_a_node() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let path = format!("/wallets/{}", home.wallet);
    let body = json!({ "account_id": home.account, "amount": "1000" });
    let refused = server.post(&ian, &format!("{path}/addresses"), "a", &body).await;
    refused.is_problem(400, "malformed");
    server.get(&ian, &format!("{path}/node")).await.is_problem(404, "not-found");
    server.stop().await;
}

/// A key lists the signers whose shares couldn't be restored, and refuses a backup of a different
/// share.
#[tokio::test]
async fn a_key_says_whose_share_has_no_backup() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let eve = home.token("eve");
    let path = format!("/keys/{}", home.free_key);
    let key = server.get(&eve, &path).await;
    let participants = key.body["participants"].as_array().unwrap();
    assert_eq!(key.body["not_backed_up"].as_array().unwrap(), participants);
    assert_eq!(key.body["backups"], json!([]));
    let report = json!({
        "signer": participants[0], "epoch": 1, "taken_at": "2026-01-01T00:00:00.000000Z",
        "threshold": 2, "officers": [], "commitment": ["00", "01"], "signature": "00",
    });
    let refused = server.post(&ian, &format!("{path}/backups"), "b", &report).await;
    assert_eq!(refused.status, 400, "{refused:?}");
    let report = json!({
        "signer": participants[0], "epoch": 1, "taken_at": "2026-01-01T00:00:00.000000Z",
        "officers": [], "signature": "00",
    });
    let refused = server.post(&ian, &format!("{path}/drills"), "d", &report).await;
    assert_eq!(refused.body["code"], "key_backup", "{refused:?}");
    let forbidden = server.post(&eve, &format!("{path}/drills"), "d", &report).await;
    assert_eq!(forbidden.status, 403, "{forbidden:?}");
    let metrics = server.metrics().await;
    assert!(metrics.contains("strongroom_recovery_drills_overdue 0\n"), "{metrics}");
    assert!(!metrics.contains("strongroom_shares_without_backup 0\n"), "{metrics}");
    server.stop().await;
}

#[tokio::test]
async fn a_confirming_block_reward_shows_what_it_waits_for() {
    let home = ServerHome::new();
    let (id, account, network) = (home.wallet, home.account, Network::LITECOIN_REGTEST);
    home.with_bus(async move |bus| {
        let address = bus.read(|state| {
            state.wallets[&id].active().unwrap().addresses.at(AddressPath::OMNIBUS).unwrap().clone()
        });
        let wallet = TestWallet { id, network, account, address };
        let payment = wallet.deposit(format!("{}:0", "ef".repeat(32)), 500_000);
        let deposit = DepositId::derive(network, &payment.locator);
        let seen = DepositSeen { origin: DepositOrigin::Coinbase, ..payment };
        bus.run(Command::SeeDeposit { deposit, seen }).await;
    });
    let server = home.serve().await;
    let page = server.get(&home.token("eve"), "/deposits?state=confirming").await.body;
    assert_eq!(page["data"][0]["unverified"]["required_confirmations"], 100, "{page}");
    assert_eq!(page["data"][0]["unverified"]["state_reason"]["code"], "node_tip_unknown", "{page}");
    server.stop().await;
}

#[tokio::test]
async fn a_network_without_a_node_gets_no_wallet_and_no_address() {
    let home = ServerHome::new();
    let server = home.serve_with(&unreachable_nodes(&["ethereum-dev"])).await;
    let ian = home.token("ian");
    let ether = json!({ "network": "ethereum-dev", "key_id": home.hsm_key });
    let ether = server.post(&ian, "/wallets", "ether", &ether).await.text("id");
    let client = server.create_client(&home, "new").await["id"].take();
    let accounts = server.list(&ian, "/accounts").await;
    let addresses = format!("/wallets/{}/addresses", home.wallet);
    let mirrored = format!("/wallets/{}/mirrored-addresses", home.wallet);
    let sibling = json!({ "extend_wallet": { "wallet": ether, "network": "polygon" } });
    for (path, body) in [
        ("/wallets", json!({ "network": "litecoin-regtest", "key_id": home.free_key })),
        ("/wallets", json!({ "network": "litecoin-regtest", "participants": [] })),
        ("/approvals", json!({ "subject": sibling })),
        (&addresses, json!({ "account_id": home.account })),
        (&addresses, json!({ "client_id": client })),
        (&mirrored, json!({ "address": home.allowed })),
    ] {
        let refused = server.post(&ian, path, "k", &body).await;
        refused.is_problem(422, "refused/wallet_state");
        assert_eq!(refused.body["reason_code"], "node_not_configured", "{path} {body}");
    }
    let input = format!("network: \"litecoin-regtest\", keyId: \"{}\"", home.free_key);
    let refused =
        server.graphql(&ian, &format!("mutation {{ createWallet({input}) {{ id }} }}")).await;
    assert_eq!(refused["errors"][0]["extensions"]["status"], 422, "{refused}");
    assert_eq!(server.list(&ian, "/wallets").await.len(), 2);
    assert_eq!(server.list(&ian, "/accounts").await, accounts);
    let page = server.raw("/wallets/new", Some(&ian)).await.text();
    assert!(page.contains("network=ethereum-dev") && !page.contains("network=litecoin"), "{page}");
    server.stop().await;
}
