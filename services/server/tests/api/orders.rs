//! The requests of an accounting system: withdrawals with an external ID, book transfers, and accounts of its clients.

use serde_json::{Map, Value, json};
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::Date;
use uuid::Uuid;

use crate::{
    attacks::token_for_one_client,
    home::{Running, ServerHome, payment, write_private},
    telling::{SECRET, receiver},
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

fn book_transfer(from: &Value, to: &Value) -> Value {
    let book = json!({ "external_id": "trades", "order_date": today(), "from": from, "to": to });
    json!({ "subject": { "book_transfer": book } })
}

/// A server whose policy lets two of the board approve book transfers.
fn home_with_book_transfers() -> ServerHome {
    let home = ServerHome::new();
    home.with_bus(async |bus| {
        bus.change_policy(|policy| {
            policy.book_transfers = vec!["2 of board".parse().unwrap()];
        })
        .await;
    });
    home
}

async fn reach_quorum(home: &ServerHome, server: &Running, proposal: &str) {
    for name in ["bob", "cyd"] {
        let vote = server.signed(home, name, proposal).await;
        let path = format!("/approvals/{proposal}");
        let given = server.post(&home.token(name), &path, proposal, &vote).await;
        assert_eq!(given.status, 200, "{given:?}");
    }
}

/// Returns `body` with one field added or replaced.
fn with(body: &Value, field: &str, value: Value) -> Value {
    let mut changed = body.clone();
    changed[field] = value;
    changed
}

/// The first withdrawal leaves too little for a second one, but no response must say that.
#[tokio::test]
async fn a_repeated_order_returns_the_original_and_a_changed_one_conflicts() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let body = with(&withdrawal(&home), "order_date", json!(today().minus(1)));
    let send = async |key: &str, body: &Value| server.post(&ian, "/transactions", key, body).await;
    let (first, second, third) = tokio::join!(send("1", &body), send("2", &body), send("3", &body));
    assert_eq!(first.status, 202, "{first:?}");
    assert_eq!((&second.body, &third.body), (&first.body, &first.body));
    // After midnight, the default order date is another one.
    let later = with(&body, "order_date", Value::Null);
    assert_eq!(send("4", &later).await.body, first.body);
    assert_eq!(server.post(&ian, "/transactions/preview", "-", &later).await.status, 200);
    for (field, value) in [
        ("amount", json!("5000")),
        ("destination", json!(home.stranger)),
        ("max_fee", json!("9999")),
        ("priority", json!("high")),
        ("auto_sign", json!(false)),
    ] {
        let conflict = send(field, &with(&later, field, value)).await;
        conflict.is_problem(422, "refused/external_id_conflict");
        assert_eq!(conflict.body["transaction"], first.body["transaction"], "{field}");
    }
    let account = server.get(&ian, &format!("/accounts/{}", home.account)).await;
    assert_eq!(account.body["account"]["locked"], "50010000");
    server.stop().await;
}

#[tokio::test]
async fn an_external_id_outlives_its_transfer_in_the_state() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let body = with(&withdrawal(&home), "order_date", Value::Null);
    let first = server.post(&ian, "/transactions", "first", &body).await;
    let cancel = format!("/transactions/{}/cancel", first.text("transaction"));
    assert_eq!(server.post(&ian, &cancel, "c", &json!({})).await.status, 200);
    server.stop().await;
    home.skip_eight_days();
    let server = home.serve().await;
    assert_eq!(server.post(&ian, "/transactions", "second", &body).await.body, first.body);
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
    assert_eq!(second.body["transaction"], first.body["transaction"]);
    server.stop().await;
}

#[tokio::test]
async fn an_order_can_name_a_client_and_a_decimal_amount() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let account_path = format!("/accounts/{}", home.account);
    let client = server.get(&ian, &account_path).await.body["account"]["client"].clone();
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
    assert_eq!(server.get(&ian, &account_path).await.body["account"]["locked"], "25010000");
    let another = json!({ "asset": "litecoin-regtest/ltc", "client": client });
    assert!(server.post(&ian, "/accounts", "a", &another).await.status < 300);
    let ambiguous = send("second", &with(&body, "external_id", json!("w-2"))).await;
    assert_eq!(ambiguous.body["reason_code"], "client_has_several_accounts_in_asset");
    assert_eq!(send("third", &body).await.body, first.body);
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
    let story = server.get(&ian, &format!("/transactions/{}", requested.text("transaction"))).await;
    assert_eq!(&story.body["transaction"]["max_fee"], allowed);
    // If the fee comes out of a small amount, enough must be left for the payee.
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
    reach_quorum(&home, &server, &requested.text("proposal")).await;
    let path = format!("/transactions/{}", requested.text("transaction"));
    let canceled = server.post(&ian, &format!("{path}/cancel"), "c", &json!({})).await;
    assert_eq!(canceled.status, 200, "{canceled:?}");
    assert_eq!(server.get(&ian, &path).await.body["transaction"]["state"], "canceled");
    let account = server.get(&ian, &format!("/accounts/{}", home.account)).await;
    assert_eq!(account.body["account"]["locked"], "0");
    server.stop().await;
}

#[tokio::test]
async fn a_book_transfer_takes_effect_once() {
    let home = home_with_book_transfers();
    let server = home.serve().await;
    let ian = home.token("ian");
    let (limited, buyer) = token_for_one_client(&home, &server).await;
    let seller = home.account.to_string();
    let body = book_transfer(&json!({ &seller: "60000000" }), &json!({ &buyer: "60000000" }));
    server.post(&limited, "/proposals", "b", &body).await.is_problem(403, "refused/role_missing");
    let first = server.post(&ian, "/proposals", "first", &body).await;
    assert_eq!(first.status, 202, "{first:?}");
    let open = server.get(&home.token("bob"), "/approvals").await;
    assert_eq!(open.body["data"][0]["proposal"], first.body["proposal"]);
    reach_quorum(&home, &server, &first.text("proposal")).await;
    let second = server.post(&ian, "/proposals", "second", &body).await;
    assert_eq!(second.body, first.body);
    let mut changed = book_transfer(&json!({ &seller: "1" }), &json!({ &buyer: "1" }));
    changed["subject"]["book_transfer"]["order_date"] = json!(today().minus(1));
    let conflict = server.post(&ian, "/proposals", "third", &changed).await;
    conflict.is_problem(422, "refused/external_id_conflict");
    assert_eq!(conflict.body["proposal"], first.body["proposal"]);
    assert_eq!(server.post(&ian, "/proposals", "first", &body).await, first);
    let account = server.get(&ian, &format!("/accounts/{buyer}")).await;
    assert_eq!(account.body["account"]["total"], "60000000");
    server.stop().await;
}

/// The rules refuse it, because its accounts don't exist.
#[tokio::test]
async fn the_longest_book_transfer_fits_into_a_request() {
    let home = home_with_book_transfers();
    let server = home.serve().await;
    let side = || {
        let part = |_| (Uuid::now_v7().to_string(), json!(u128::MAX.to_string()));
        Value::Object((0..500).map(part).collect::<Map<_, _>>())
    };
    let body = book_transfer(&side(), &side());
    let response = server.post(&home.token("ian"), "/proposals", "b", &body).await;
    response.is_problem(422, "refused/account_state");
    server.stop().await;
}

#[tokio::test]
async fn a_posting_tells_a_webhook_its_cause_and_amount() {
    let home = home_with_book_transfers();
    let (url, mut came) = receiver().await;
    write_private(&home.path("erp.secret"), SECRET);
    let config = format!(
        "[[webhooks]]\nid = \"erp\"\nurl = \"{url}\"\nsecret_file = \"erp.secret\"\n\
         events = [\"account.posted\"]\nallow_private = true\npayload = true\nafter = 0\n"
    );
    let server = home.serve_with(&config).await;
    let ian = home.token("ian");
    let (_, credited) = came.recv().await.unwrap();
    let deposit = &server.get(&ian, "/deposits").await.body["data"][0];
    assert_eq!(credited["data"]["ids"]["deposit"], deposit["deposit"]);
    assert_eq!(credited["data"]["payload"]["entries"][0]["amount"], deposit["amount"]);
    let (_, buyer) = token_for_one_client(&home, &server).await;
    let seller = home.account.to_string();
    let body = book_transfer(&json!({ &seller: "7" }), &json!({ &buyer: "7" }));
    let proposed = server.post(&ian, "/proposals", "b", &body).await;
    reach_quorum(&home, &server, &proposed.text("proposal")).await;
    let (_, booked) = came.recv().await.unwrap();
    assert_eq!(booked["data"]["ids"]["proposal"], proposed.body["proposal"]);
    assert_eq!(booked["data"]["payload"]["cause"]["book_transfer"]["external_id"], "trades");
    server.stop().await;
}

#[tokio::test]
async fn a_deposit_is_hidden_from_other_clients() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let listed = &server.get(&ian, "/deposits").await.body["data"][0];
    let path = format!("/deposits/{}", listed["deposit"].as_str().unwrap());
    assert_eq!(&server.get(&ian, &path).await.body, listed);
    let (limited, _) = token_for_one_client(&home, &server).await;
    server.get(&limited, &path).await.is_problem(404, "not-found");
    server.stop().await;
}

#[tokio::test]
async fn a_mistyped_id_opens_no_client() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let body = json!({ "asset": "litecoin-regtest/ltc", "client": Uuid::now_v7().to_string() });
    server.post(&home.token("ian"), "/accounts", "a", &body).await.is_problem(404, "not-found");
    server.stop().await;
}
