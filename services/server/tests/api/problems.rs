//! Error responses are problem documents (RFC 9457), and every kind of failure has its own stable
//! `type`.

use crate::home::{ServerHome, payment};
use serde_json::json;

#[tokio::test]
async fn errors_about_malformed_requests_say_what_would_be_right() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let unknown = json!({ "asset": "litecoin-regtest/ltc", "color": "red" });
    let response = server.post(&ian, "/accounts", "1", &unknown).await;
    response.is_problem(400, "malformed");
    assert!(response.text("detail").contains("unknown field `color`"));
    let response = server.post(&ian, "/accounts", "2", &json!({ "asset": "gold" })).await;
    response.is_problem(400, "malformed");
    assert!(response.text("detail").contains("expected `<network>/<symbol>`"));
    let bearer = format!("Bearer {ian}");
    let headers = [("authorization", bearer.as_str())];
    let headers = [headers[0], ("idempotency-key", "two words")];
    let spaced = server.send("POST", "/api/v1/accounts", &headers, "{}").await;
    spaced.is_problem(400, "idempotency-key-malformed");
    let headers = [headers[0], ("idempotency-key", "k"), ("content-type", "text/plain")];
    for path in ["/api/v1/accounts", "/graphql"] {
        let text = server.send("POST", path, &headers, "{}").await;
        text.is_problem(415, "unsupported-media-type");
    }
    server.get(&ian, "/accounts/7").await.is_problem(400, "malformed");
    server.get(&ian, "/accounts?limit=501").await.is_problem(400, "malformed");
    server.get(&ian, "/accounts?limit=0").await.is_problem(400, "malformed");
    server.get(&ian, "/accounts?color=red").await.is_problem(400, "malformed");
    server.get(&ian, "/transactions?state=odd").await.is_problem(400, "malformed");
    server.stop().await;
}

#[tokio::test]
async fn bad_input_names_the_field_and_changes_nothing() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let (ian, eve) = (home.token("ian"), home.token("eve"));
    let before = server.get(&eve, "/accounts").await;
    for (body, field) in [
        (json!({}), "asset"),
        (json!({ "asset": 7 }), "asset"),
        (json!({ "asset": "litecoin-regtest/ltc", "color": "red" }), "color"),
    ] {
        let response = server.post(&ian, "/accounts", "1", &body).await;
        response.is_problem(400, "malformed");
        assert_eq!(response.body["params"], json!({ "field": field }), "{response:?}");
    }
    for (path, field) in [
        ("/accounts/7", "id"),
        ("/accounts/7/statement", "id"),
        ("/accounts?cursor=7", "cursor"),
        ("/accounts?order=newest", "order"),
        ("/transactions?state=odd", "state"),
        ("/events?limit=many", "limit"),
        ("/log/entries?limit=many", "limit"),
        ("/log/entries?after=9223372036854775808", "after"),
        ("/log/checkpoint/next?after=9223372036854775808", "after"),
        ("/log/head?limit=1", "limit"),
    ] {
        let response = server.get(&eve, path).await;
        response.is_problem(400, "malformed");
        assert_eq!(response.body["params"], json!({ "field": field }), "{path}: {response:?}");
    }
    assert_eq!(server.get(&eve, "/accounts").await, before);
    server.stop().await;
}

#[tokio::test]
async fn missing_data_and_wrong_methods_have_different_errors() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    for list in
        ["accounts", "keys", "wallets", "transactions", "approvals", "book-transfers", "events"]
    {
        let path = format!("/{list}/00000000-0000-7000-8000-00000000ffff");
        server.get(&eve, &path).await.is_problem(404, "not-found");
    }
    server.send("GET", "/nowhere", &[], "").await.is_problem(404, "not-found");
    server.send("DELETE", "/api/v1/accounts", &[], "").await.is_problem(405, "method-not-allowed");
    server.stop().await;
}

#[tokio::test]
async fn a_refusal_contains_the_rules_id() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let ask = async |key: &str, amount: u64, to| {
        let body = payment(home.account, home.wallet, amount, to);
        server.post(&ian, "/transactions", key, &body).await
    };
    // The policy allows payments up to 0.5 LTC, and the account has 1 LTC.
    let above = ask("1", 50_000_001, &home.allowed).await;
    above.is_problem(422, "refused/amount_tier");
    let mut other = payment(home.account, home.wallet, 5000, &home.allowed);
    other["destination"] = "rltc1nonsense".into();
    let nonsense = server.post(&ian, "/transactions", "2", &other).await;
    nonsense.is_problem(422, "refused/address_invalid");
    for (key, amount) in [("3", 50_000_000), ("4", 49_000_000)] {
        assert_eq!(ask(key, amount, &home.allowed).await.status, 202);
    }
    let overdrawn = ask("5", 2_000_000, &home.allowed).await;
    overdrawn.is_problem(422, "refused/account_overdraw");
    // A key in an HSM has one address. Its account gets the same one again, and no other account
    // gets it.
    let wallet = json!({ "network": "ethereum-dev", "key_id": home.hsm_key });
    let wallet = server.post(&ian, "/wallets", "6", &wallet).await;
    let account =
        server.post(&ian, "/accounts", "7", &json!({ "asset": "ethereum-dev/eth" })).await;
    let path = format!("/wallets/{}/addresses", wallet.text("id"));
    let body = json!({ "account_id": account.body["id"] });
    let first = server.post(&ian, &path, "8", &body).await;
    assert!(first.text("address").starts_with("0x"), "{first:?}");
    let second = server.post(&ian, &path, "9", &body).await;
    assert_eq!((second.status, second.text("address")), (first.status, first.text("address")));
    let other = server.post(&ian, "/accounts", "10", &json!({ "asset": "ethereum-dev/eth" })).await;
    let body = json!({ "account_id": other.body["id"] });
    let refused = server.post(&ian, &path, "11", &body).await;
    refused.is_problem(422, "refused/wallet_single_address");
    server.stop().await;
}

/// The server reports the reason. Its caller is told to retry, as after a lost database connection.
#[tokio::test]
async fn a_log_that_accepts_no_more_entries_stops_the_server() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    assert_eq!(server.send("GET", "/readyz", &[], "").await.status, 200);
    let vandal = rusqlite::Connection::open(home.path("data/log.db")).unwrap();
    vandal.execute_batch("DROP TABLE entries").unwrap();
    let body = json!({ "asset": "litecoin-regtest/ltc" });
    let response = server.post(&ian, "/accounts", "1", &body).await;
    response.is_problem(503, "unavailable");
    let reason = server.stopped().await.to_string();
    assert!(reason.contains("Start the server again"), "{reason}");
}
