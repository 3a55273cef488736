//! A retried request gets the original's object or error. A request counts as a retry if the same
//! user sends it with the same `Idempotency-Key`.

use crate::home::{ServerHome, USERS, payment};
use serde_json::json;

#[tokio::test]
async fn a_repeated_request_gets_the_first_response_after_a_restart() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let cyd = home.token("cyd");
    let body = json!({ "asset": "litecoin-regtest/ltc" });
    let first = server.post(&ian, "/accounts", "one", &body).await;
    assert_eq!(first.status, 201, "{first:?}");
    let head = server.get(&ian, "/log/head").await;
    assert_eq!(server.post(&ian, "/accounts", "one", &body).await, first);
    assert_eq!(server.get(&ian, "/log/head").await, head, "nothing was appended");
    server.stop().await;
    let server = home.serve().await;
    assert_eq!(server.post(&ian, "/accounts", "one", &body).await, first);
    // Another user can use the same key for another request.
    let others = server.post(&cyd, "/accounts", "one", &body).await;
    assert_eq!(others.status, 201);
    assert_ne!(others.text("id"), first.text("id"));
    server.stop().await;
}

#[tokio::test]
async fn a_repeat_may_have_its_fields_in_another_order() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let key = home.free_key;
    // Some clients send the scheme in lowercase.
    let bearer = format!("bearer {ian}");
    let headers = [("authorization", bearer.as_str()), ("idempotency-key", "one")];
    let create = async |body: String| server.send("POST", "/api/v1/wallets", &headers, body).await;
    let first = create(format!(r#"{{"network":"litecoin-regtest","key_id":"{key}"}}"#)).await;
    assert_eq!(first.status, 201, "{first:?}");
    let again = create(format!(r#"{{ "key_id": "{key}", "network": "litecoin-regtest" }}"#)).await;
    assert_eq!((again.status, again.text("id")), (201, first.text("id")));
    // A second wallet for the key is refused, and the refusal is repeated.
    let create = async |input: String| {
        let create = format!("createWallet(idempotencyKey: \"two\", {input})");
        server.graphql(&ian, &format!("mutation {{ {create} {{ id }} }}")).await
    };
    let first = create(format!(r#"network: "litecoin-regtest", keyId: "{key}""#)).await;
    assert_eq!(first["errors"][0]["extensions"]["code"], "key_state", "{first}");
    let again = create(format!(r#"keyId: "{key}", network: "litecoin-regtest""#)).await;
    let (repeated, original) =
        (&again["errors"][0]["extensions"], &first["errors"][0]["extensions"]);
    for field in ["code", "reason_code", "params"] {
        assert_eq!(repeated[field], original[field]);
    }
    assert_ne!(repeated["request_id"], original["request_id"]);
    server.stop().await;
}

#[tokio::test]
async fn a_request_without_a_key_is_never_a_repetition() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let bearer = format!("Bearer {ian}");
    let headers = [("authorization", bearer.as_str())];
    let body = r#"{"asset":"litecoin-regtest/ltc"}"#;
    let first = server.send("POST", "/api/v1/accounts", &headers, body).await;
    let second = server.send("POST", "/api/v1/accounts", &headers, body).await;
    assert_eq!((first.status, second.status), (201, 201), "{first:?}");
    assert_ne!(first.text("id"), second.text("id"));
    let mutation = r#"mutation { createAccount(asset: "litecoin-regtest/ltc") { id } }"#;
    let result = server.graphql(&ian, mutation).await;
    assert!(result["data"]["createAccount"]["id"].is_string(), "{result}");
    server.stop().await;
}

#[tokio::test]
async fn every_key_that_fits_in_a_header_is_accepted_or_explained() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let body = json!({ "asset": "litecoin-regtest/ltc" });
    let characters = (0..=u8::MAX)
        .map(char::from)
        .filter(|character| *character == '\t' || !character.is_ascii_control());
    let lengths = [1, 253, 254, 255, 256, 4096];
    let keys = characters
        .map(|character| format!("a{character}b"))
        .chain(lengths.map(|length| "k".repeat(length)));
    for key in keys {
        let response = server.post(&ian, "/accounts", &key, &body).await;
        if key.len() <= 255 && key.bytes().all(|byte| byte.is_ascii_graphic()) {
            assert_eq!(response.status, 201, "{key}: {response:?}");
        } else {
            response.is_problem(400, "idempotency-key-malformed");
        }
    }
    server.stop().await;
}

/// Creates a new token and revokes the old one, as operators do.
fn renewed(home: &ServerHome, name: &str, old: &str) -> String {
    let out = home.path("new.token");
    let out = out.to_str().unwrap();
    let (_, id, roles) = USERS.iter().find(|(known_name, _, _)| *known_name == name).unwrap();
    let issue = ["--user", &id.to_string(), "--out", out, "--role"];
    home.api_token_command("create", &[&issue[..], roles].concat()).unwrap();
    home.api_token_command("revoke", &[old]).unwrap();
    std::fs::read_to_string(out).unwrap().trim().to_owned()
}

#[tokio::test]
async fn a_request_repeated_with_a_new_token_makes_no_second_payment() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let request = payment(home.account, home.wallet, 5000, &home.allowed);
    let first = server.post(&ian, "/transactions", "t", &request).await;
    assert_eq!(first.status, 202, "{first:?}");
    let renewed = renewed(&home, "ian", &server.get(&ian, "/me").await.text("token"));
    assert_eq!(server.get(&ian, "/me").await.status, 401);
    let head = server.get(&renewed, "/log/head").await;
    let again = server.post(&renewed, "/transactions", "t", &request).await;
    assert_eq!((again.status, again.text("id")), (202, first.text("id")));
    assert_eq!(server.get(&renewed, "/log/head").await, head, "nothing was appended");
    server.stop().await;
}

/// Even if the request would now succeed.
#[tokio::test]
async fn a_refused_request_stays_refused_when_it_is_repeated() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let wallet = json!({ "network": "bitcoin-regtest", "key_id": home.hsm_key });
    let refused = server.post(&ian, "/wallets", "w", &wallet).await;
    refused.is_problem(422, "refused/wallet_state");
    assert_eq!(server.post(&ian, "/wallets", "w", &wallet).await, refused);
    let denied = payment(home.account, home.wallet, 5000, &home.stranger);
    let first = server.post(&ian, "/transactions", "t", &denied).await;
    first.is_problem(422, "refused/destination_allowlist");
    server.stop().await;
    let server = home.serve_with_nodes().await;
    assert_eq!(server.post(&ian, "/transactions", "t", &denied).await, first);
    server.stop().await;
}

#[tokio::test]
async fn a_key_belongs_to_one_request() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let asset = |asset: &str| json!({ "asset": asset });
    server.post(&ian, "/accounts", "one", &asset("litecoin-regtest/ltc")).await;
    let reused = server.post(&ian, "/accounts", "one", &asset("bitcoin-regtest/btc")).await;
    reused.is_problem(422, "refused/idempotency_key_reused");
    let elsewhere = json!({ "network": "litecoin-regtest", "key_id": home.free_key });
    let reused = server.post(&ian, "/wallets", "one", &elsewhere).await;
    reused.is_problem(422, "refused/idempotency_key_reused");
    server.stop().await;
}

/// A request with a new idempotency key derives the next address instead.
#[tokio::test]
async fn a_repeated_derivation_gives_the_same_address() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let path = format!("/wallets/{}/addresses", home.wallet);
    let body = json!({ "account_id": home.account });
    let first = server.post(&ian, &path, "a", &body).await;
    assert_eq!(first.body["path"], "0/1", "{first:?}");
    let second = server.post(&ian, &path, "b", &body).await;
    assert_eq!(second.body["path"], "0/2");
    assert_ne!(first.body["address"], second.body["address"]);
    assert_eq!(server.post(&ian, &path, "a", &body).await, first);
    server.stop().await;
}
