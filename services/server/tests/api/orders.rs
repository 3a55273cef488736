//! An accounting system's requests: withdrawals with an external ID, and accounts for its clients.
//!
//! An *order* is a withdrawal or book transfer that the accounting system identifies by its
//! external ID. A refused order is *blocked*: the log records the refusal and uses up the ID, so
//! the accounting system can safely refund the client.

use serde_json::{Value, json};
use strongroom_commands::{IdempotencyKey, Request};
use strongroom_domain::{Actor, Command, Date, Digest, TransferId};
use uuid::Uuid;

use crate::{
    attacks::token_for_one_client,
    book_transfers::book_transfer,
    home::{ServerHome, payment, user},
};

fn today() -> Date {
    Date::from_timestamp(strongroom_service::clock::now())
}

/// A withdrawal that takes more than half of the account's balance, with its fee.
fn withdrawal(home: &ServerHome) -> Value {
    let mut body = payment(home.account, home.wallet, 50_000_000, &home.allowed);
    body["external_id"] = json!("withdrawal-4711");
    body["order_date"] = json!(today());
    body
}

/// Returns `body` with one field added or replaced.
fn with(body: &Value, field: &str, value: Value) -> Value {
    let mut changed = body.clone();
    changed[field] = value;
    changed
}

/// The first withdrawal leaves too little for a second one. A repeat must still return the original
/// or a conflict, and never report insufficient funds.
#[tokio::test]
async fn a_repeated_order_returns_the_original_and_a_changed_one_conflicts() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let body = with(&withdrawal(&home), "order_date", json!(today().minus(1)));
    let send = async |key: &str, body: &Value| server.post(&ian, "/transactions", key, body).await;
    let (first, second, third) = tokio::join!(send("1", &body), send("2", &body), send("3", &body));
    assert_eq!(first.status, 202, "{first:?}");
    let id = first.text("id");
    assert_eq!([second.text("id"), third.text("id")], [id.as_str(); 2]);
    // After midnight, the default order date is different.
    let later = with(&body, "order_date", Value::Null);
    assert_eq!(send("4", &later).await.text("id"), id);
    assert_eq!(server.post(&ian, "/transactions/preview", "-", &later).await.status, 200);
    for (field, value) in [
        ("amount", json!("5000")),
        ("destination", json!(home.stranger)),
        ("max_fee", json!("9999")),
        ("priority", json!("high")),
        ("auto_sign", json!(false)),
        ("order_date", json!(today())),
    ] {
        let conflict = send(field, &with(&later, field, value)).await;
        conflict.is_problem(422, "refused/external_id_conflict");
        assert_eq!(conflict.text("transaction_id"), id, "{field}");
        assert!(conflict.body["blocked"].is_null(), "{field}");
    }
    let account = server.get(&ian, &format!("/accounts/{}", home.account)).await;
    assert_eq!(account.body["locked"], "50010000");
    server.stop().await;
}

#[tokio::test]
async fn an_external_id_outlives_its_transfer_in_the_state() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let body = with(&withdrawal(&home), "order_date", Value::Null);
    let first = server.post(&ian, "/transactions", "first", &body).await;
    let cancel = format!("/transactions/{}/cancel", first.text("id"));
    assert_eq!(server.post(&ian, &cancel, "c", &json!({})).await.status, 200);
    server.stop().await;
    home.skip_eight_days();
    let server = home.serve().await;
    let second = server.post(&ian, "/transactions", "second", &body).await;
    assert_eq!(second.text("id"), first.text("id"));
    assert_eq!(second.body["state"], "canceled");
    let changed = with(&body, "amount", json!("5000"));
    let conflict = server.post(&ian, "/transactions", "third", &changed).await;
    conflict.is_problem(422, "refused/external_id_conflict");
    server.stop().await;
}

#[tokio::test]
async fn a_repeated_order_gets_the_policys_refusal_again() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let body = with(&withdrawal(&home), "destination", json!(home.stranger));
    let first = server.post(&ian, "/transactions", "first", &body).await;
    let second = server.post(&ian, "/transactions", "second", &body).await;
    second.is_problem(422, "refused/destination_allowlist");
    assert_eq!(second.text("transaction_id"), first.text("transaction_id"));
    assert_eq!([&first.body["blocked"], &second.body["blocked"]], [true; 2]);
    server.stop().await;
}

#[tokio::test]
async fn every_refused_order_is_blocked_and_uses_up_its_external_id() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let send = async |key: &str, body: &Value| server.post(&ian, "/transactions", key, body).await;
    assert_eq!(send("most-funds", &withdrawal(&home)).await.status, 202);
    let unknown_function = json!({ "function": "f", "values": { "to": "Ada Byron" } });
    for (number, (field, value, code)) in [
        ("amount", json!("900000000"), "amount_tier"),
        ("priority", json!("high"), "account_overdraw"),
        ("amount", json!("1"), "amount_dust"),
        ("order_date", json!(today().minus(6)), "id_date"),
        ("call", unknown_function, "destination_allowlist"),
    ]
    .into_iter()
    .enumerate()
    {
        let (key, other_key) = (format!("w-{number}"), format!("again-{number}"));
        let payable = with(&withdrawal(&home), "external_id", json!(key));
        let body = with(&payable, field, value);
        let (first, second) = tokio::join!(send(&key, &body), send(&other_key, &body));
        let id = first.text("transaction_id");
        for response in [first, second, send(&key, &body).await] {
            response.is_problem(422, &format!("refused/{code}"));
            assert_eq!(response.body["blocked"], true, "{response:?}");
            assert_eq!(response.text("transaction_id"), id);
        }
        let events = server.list(&ian, &format!("/events?object_id={id}")).await;
        let [event] = events.as_slice() else { panic!("{events:?}") };
        assert_eq!([&event["data"]["state"], &event["data"]["failure_code"]], ["blocked", code]);
        let conflict = send(&format!("{key}-changed"), &payable).await;
        conflict.is_problem(422, "refused/external_id_conflict");
        assert!(conflict.body["blocked"].is_null(), "{conflict:?}");
    }
    let log = server.get(&home.token("eve"), "/log/entries?limit=500").await;
    assert!(log.status == 200 && !log.body.to_string().contains("Ada Byron"), "{log:?}");
    server.stop().await;
}

#[tokio::test]
async fn a_client_without_an_account_can_read_its_blocked_order() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let client = server.post(&ian, "/clients", "c", &json!({ "external_id": "user-1" })).await;
    let mut body = with(&withdrawal(&home), "client_id", json!(client.text("id")));
    body["account_id"] = Value::Null;
    let mistyped = with(&body, "destination", json!("rltc1q"));
    let response = server.post(&ian, "/transactions", "mistyped", &mistyped).await;
    response.is_problem(422, "refused/address_invalid");
    let response = server.post(&ian, "/transactions", "t", &body).await;
    assert_eq!(response.body["reason_code"], "client_has_no_account_in_asset");
    let path = format!("/transactions/{}", response.text("transaction_id"));
    let blocked = server.get(&ian, &path).await;
    assert_eq!(blocked.body["client_id"], client.body["id"]);
    assert_eq!(blocked.body["failure"]["message"], response.body["detail"]);
    let (other_client, _) = token_for_one_client(&home, &server).await;
    server.get(&other_client, &path).await.is_problem(404, "not-found");
    server.stop().await;
}

/// The server stored a refusal under the idempotency key, and crashed before it blocked the order.
#[tokio::test]
async fn a_retry_blocks_an_order_whose_refusal_was_not_recorded() {
    let home = ServerHome::new();
    let mut body = withdrawal(&home);
    body.sort_all_objects();
    let request_sha256 = Digest::sha256(format!("POST /api/v1/transactions\n{body}").as_bytes());
    home.with_bus(async |bus| {
        let refused = Command::FinalizeTransfers([TransferId(Uuid::nil())].into());
        let mut request = Request::new(refused, Actor::Worker);
        let caller = format!("user:{}", user("ian"));
        request.idempotency = Some(IdempotencyKey { caller, key: "k".to_owned(), request_sha256 });
        bus.execute(request).await.unwrap_err();
    });
    let server = home.serve().await;
    for key in ["k", "another"] {
        let response = server.post(&home.token("ian"), "/transactions", key, &body).await;
        response.is_problem(422, "refused/transfer_state");
        assert_eq!(response.body["blocked"], true);
    }
    server.stop().await;
}

/// Order `a` is refused by the domain's `decide`, and the others by the server's earlier
/// validation.
#[tokio::test]
async fn a_blocked_order_counts_once_against_the_daily_quota() {
    let home = ServerHome::new();
    let server = home.serve_with("[limits]\ncreated_per_day = 2\n").await;
    let ian = home.token("ian");
    for (id, amount, status) in [("a", "0", 422), ("b", "1", 422), ("c", "1", 429), ("a", "0", 422)]
    {
        let body =
            with(&with(&withdrawal(&home), "external_id", json!(id)), "amount", json!(amount));
        let response = server.post(&ian, "/transactions", id, &body).await;
        assert_eq!((response.status, response.body["blocked"] == true), (status, status == 422));
    }
    server.stop().await;
}

/// The policy of this server permits no book transfers.
#[tokio::test]
async fn a_refused_book_transfer_is_blocked() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let send =
        async |key: &str, body: &Value| server.post(&ian, "/book-transfers", key, body).await;
    let (_, other) = token_for_one_client(&home, &server).await;
    let body = book_transfer(home.account, other, "5");
    for key in ["first", "first", "second"] {
        let response = send(key, &body).await;
        response.is_problem(422, "refused/book_transfer_invalid");
        assert_eq!(response.body["blocked"], true);
        let path = format!("/book-transfers/{}", response.text("book_transfer_id"));
        assert_eq!(server.get(&ian, &path).await.body["state"], "blocked");
    }
    let decoy = send("decoy", &with(&body, "order_date", json!(today().minus(1)))).await;
    decoy.is_problem(422, "refused/external_id_conflict");
    assert!(decoy.body["blocked"].is_null());
    server.stop().await;
}

/// An order dated in the future could still be paid later. An order dated too far back may have
/// been paid and then pruned from the state. Neither is reported as blocked, because that would
/// allow a refund.
#[tokio::test]
async fn an_order_that_the_log_cannot_take_is_refused_without_being_blocked() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let old = withdrawal(&home);
    let refused = with(&old, "amount", json!("1"));
    assert_eq!(server.post(&ian, "/transactions", "first", &refused).await.body["blocked"], true);
    server.stop().await;
    home.skip_eight_days();
    let server = home.serve().await;
    assert_eq!(server.post(&ian, "/transactions", "again", &refused).await.body["blocked"], true);
    let pruned = with(&old, "external_id", json!("w-2"));
    for (key, body) in
        [("future", with(&pruned, "order_date", json!("2999-01-01"))), ("past", pruned)]
    {
        let response = server.post(&ian, "/transactions", key, &body).await;
        response.is_problem(422, "refused/id_date");
        assert!(response.body["blocked"].is_null(), "{response:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn an_order_can_name_a_client_and_a_decimal_amount() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let account_path = format!("/accounts/{}", home.account);
    let client = server.get(&ian, &account_path).await.body["client_id"].clone();
    let body = json!({
        "external_id": "w-1", "client_id": client, "wallet_id": home.wallet, "max_fee_decimal": "0.0001",
        "asset": "litecoin-regtest/ltc", "amount_decimal": "0.25", "destination": home.allowed,
    });
    let send = async |key: &str, body: &Value| server.post(&ian, "/transactions", key, body).await;
    for (field, value) in [
        ("amount_decimal", json!("0.000000001")),
        ("amount", json!("25000000")),
        ("client_id", Value::Null),
        ("external_id", Value::Null),
    ] {
        let response = send(field, &with(&body, field, value)).await;
        response.is_problem(400, "malformed");
        assert_eq!(response.body["params"]["field"], field, "{response:?}");
    }
    let first = send("first", &body).await;
    assert_eq!(first.status, 202, "{first:?}");
    assert_eq!(server.get(&ian, &account_path).await.body["locked"], "25010000");
    let another =
        json!({ "asset": "litecoin-regtest/ltc", "client_id": client, "additional": true });
    assert_ne!(server.post(&ian, "/accounts", "a", &another).await.body["id"], json!(home.account));
    let second = send("second", &with(&body, "external_id", json!("w-2"))).await;
    assert_eq!(second.body["account_id"], json!(home.account), "{second:?}");
    assert_eq!(send("third", &body).await.text("id"), first.text("id"));
    server.stop().await;
}

/// This server has no node.
#[tokio::test]
async fn without_an_estimate_the_max_fee_is_the_policys() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let policy = server.get(&ian, "/policy").await.body;
    let mut rules = policy["policy"]["rules"].as_array().unwrap().iter();
    let allowed = rules.find_map(|rule| rule.pointer("/effect/max_fee/max")).unwrap();
    let mut body = withdrawal(&home);
    body["max_fee"] = Value::Null;
    let preview = server.post(&ian, "/transactions/preview", "-", &body).await;
    assert_eq!(&preview.body["max_fee"], allowed, "{preview:?}");
    assert!(
        preview.body["fee"].is_null() && preview.body["fee_unknown_reason"]["code"].is_string()
    );
    let requested = server.post(&ian, "/transactions", "t", &body).await;
    let details = server.get(&ian, &format!("/transactions/{}", requested.text("id"))).await;
    assert_eq!(&details.body["max_fee"], allowed);
    // If the fee is subtracted from a small amount, enough must be left for the payee.
    let mut small = payment(home.account, home.wallet, 50_000, &home.allowed);
    small["max_fee"] = Value::Null;
    small["subtract_fee"] = json!(true);
    let preview = server.post(&ian, "/transactions/preview", "-", &small).await;
    assert!(preview.text("max_fee").parse::<u64>().unwrap() < 50_000, "{preview:?}");
    server.stop().await;
}

#[tokio::test]
async fn the_initiator_calls_off_an_approved_payment() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let requested = server.post(&ian, "/transactions", "t", &withdrawal(&home)).await;
    server.reach_quorum(&home, &requested.text("approval_id")).await;
    let path = format!("/transactions/{}", requested.text("id"));
    let canceled = server.post(&ian, &format!("{path}/cancel"), "c", &json!({})).await;
    assert_eq!(canceled.status, 200, "{canceled:?}");
    assert_eq!(server.get(&ian, &path).await.body["state"], "canceled");
    let account = server.get(&ian, &format!("/accounts/{}", home.account)).await;
    assert_eq!(account.body["locked"], "0");
    server.stop().await;
}

#[tokio::test]
async fn a_deposit_is_hidden_from_other_clients() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let listed = &server.get(&ian, "/deposits").await.body["data"][0];
    let path = format!("/deposits/{}", listed["id"].as_str().unwrap());
    assert_eq!(&server.get(&ian, &path).await.body, listed);
    let (limited, _) = token_for_one_client(&home, &server).await;
    server.get(&limited, &path).await.is_problem(404, "not-found");
    server.stop().await;
}

#[tokio::test]
async fn a_mistyped_id_opens_no_client() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let body = json!({ "asset": "litecoin-regtest/ltc", "client_id": Uuid::now_v7().to_string() });
    server.post(&home.token("ian"), "/accounts", "a", &body).await.is_problem(404, "not-found");
    server.stop().await;
}

#[tokio::test]
async fn a_mistaken_field_is_named_and_changes_nothing() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let events = server.list(&ian, "/events?order=desc&limit=1").await;
    let order = with(&withdrawal(&home), "asset", json!("ethereum-dev/eth"));
    server.post(&ian, "/transactions", "asset", &order).await.is_invalid_field("wallet_id");
    let positional = server.post(&ian, "/clients", "array", &json!(["user-1", null, null])).await;
    positional.is_problem(400, "malformed");
    let ghost =
        json!({ "labeled": "client-11111111-1111-4111-8111-111111111111", "label": "ghost" });
    server.post(&ian, "/labels", "ghost", &ghost).await.is_problem(404, "not-found");
    assert_eq!(server.list(&ian, "/events?order=desc&limit=1").await, events);
    server.stop().await;
}

#[tokio::test]
async fn a_client_is_found_without_its_diacritics() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let client = server.create_client(&home, "user-1").await;
    let labeled = format!("client-{}", client["id"].as_str().unwrap());
    let body = json!({ "labeled": labeled, "label": "Müller GmbH" });
    assert!(server.post(&ian, "/labels", "label", &body).await.status < 300);
    for path in ["/clients?q=muller", "/clients?q=MU", "/search?text=M%C3%9CLLER"] {
        let body = server.get(&ian, path).await.body;
        let found = body.get("data").unwrap_or(&body).as_array().unwrap();
        assert!(found.iter().any(|object| object["id"] == client["id"]), "{path}: {found:?}");
    }
    server.stop().await;
}
