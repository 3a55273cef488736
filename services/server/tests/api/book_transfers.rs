//! Book transfers, which move funds between accounts without a chain transaction: their legs, their
//! external IDs, and the postings that they cause.

use std::fmt::Display;

use serde_json::{Value, json};
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::Date;
use strongroom_service::clock;
use uuid::Uuid;

use crate::{
    attacks::token_for_one_client,
    home::ServerHome,
    webhooks::{Receiver, SECRET},
};

const PATH: &str = "/book-transfers";

/// Returns a request for a book transfer between two accounts, dated today. The amount is in base
/// units.
pub(crate) fn book_transfer(from: impl Display, to: impl Display, amount: &str) -> Value {
    json!({
        "external_id": "trades", "order_date": Date::from_timestamp(clock::now()),
        "from": [{ "account_id": from.to_string(), "amount": amount }],
        "to": [{ "account_id": to.to_string(), "amount": amount }],
    })
}

/// Returns a server whose policy lets two board members approve book transfers.
fn home_with_book_transfers() -> ServerHome {
    let home = ServerHome::new();
    home.with_bus(async |bus| {
        bus.change_policy(|policy| policy.book_transfers = vec!["2 of board".parse().unwrap()])
            .await;
    });
    home
}

#[tokio::test]
async fn a_book_transfer_takes_effect_once() {
    let home = home_with_book_transfers();
    let server = home.serve().await;
    let ian = home.token("ian");
    let (limited, buyer) = token_for_one_client(&home, &server).await;
    let body = book_transfer(home.account, &buyer, "60000000");
    server.post(&limited, PATH, "b", &body).await.is_problem(403, "refused/role_missing");
    let first = server.post(&ian, PATH, "first", &body).await;
    assert_eq!(first.status, 202, "{first:?}");
    assert_eq!(first.body["state"], "pending_approval");
    let id = first.text("id");
    let pending = server.list(&home.token("bob"), "/approvals?state=pending").await;
    assert_eq!([&pending[0]["id"], &first.body["approval_id"]], [id.as_str(); 2]);
    server.reach_quorum(&home, &id).await;
    let completed = server.get(&ian, &format!("{PATH}/{id}")).await.body;
    assert_eq!(completed["state"], "completed");
    // The approval request has the same ID.
    let path = format!("/events?type=book_transfer.updated&object_id={id}");
    let events = server.list(&ian, &path).await;
    let versions: Vec<_> = events.iter().map(|event| &event["data"]).collect();
    assert_eq!(versions, [&first.body, &completed]);

    for key in ["first", "second"] {
        let repeated = server.post(&ian, PATH, key, &body).await;
        assert_eq!((repeated.status, &repeated.body), (202, &completed), "{key}");
    }
    let mut changed = book_transfer(home.account, &buyer, "1");
    changed["order_date"] = json!(Date::from_timestamp(clock::now()).minus(1));
    let conflict = server.post(&ian, PATH, "third", &changed).await;
    conflict.is_problem(422, "refused/external_id_conflict");
    assert_eq!(conflict.text("book_transfer_id"), id);
    assert_eq!(server.get(&ian, &format!("/accounts/{buyer}")).await.body["total"], "60000000");
    server.stop().await;
}

#[tokio::test]
async fn a_leg_can_have_a_decimal_amount_and_a_bad_leg_is_named() {
    let home = home_with_book_transfers();
    let server = home.serve().await;
    let ian = home.token("ian");
    let (_, buyer) = token_for_one_client(&home, &server).await;
    let seller = home.account;
    let send = async |from: Value| {
        let to = json!([{ "account_id": buyer, "amount": "25000000" }]);
        let body = json!({ "external_id": "trades", "from": from, "to": to });
        server.post(&ian, PATH, &Uuid::now_v7().to_string(), &body).await
    };
    let leg = |decimal: &str| json!({ "account_id": seller, "amount_decimal": decimal });
    let both = json!({ "account_id": seller, "amount": "25000000", "amount_decimal": "0.25" });
    for (from, field) in [
        (json!([leg("0.250000001")]), "from[0].amount_decimal"),
        (json!([both]), "from[0].amount"),
        (json!([{ "account_id": seller }]), "from[0].amount"),
        (json!([leg("0.25"), leg("0.25")]), "from[1].account_id"),
    ] {
        send(from).await.is_invalid_field(field);
    }
    let unknown = json!([{ "account_id": Uuid::now_v7(), "amount": "25000000" }]);
    send(unknown).await.is_problem(404, "not-found");
    assert!(server.list(&ian, PATH).await.is_empty());

    let created = send(json!([leg("0.25")])).await;
    let debit = json!({
        "account_id": seller, "asset": "litecoin-regtest/ltc", "amount": "25000000",
        "amount_decimal": "0.25000000",
    });
    assert_eq!(created.body["from"], json!([debit]), "{created:?}");
    assert_eq!(created.body["to"][0]["amount_decimal"], "0.25000000");
    let to = json!([{ "account_id": buyer, "amount": "25000000" }]);
    let unbalanced = json!({ "external_id": "fees", "from": [leg("0.26")], "to": to });
    server
        .post(&ian, PATH, "fees", &unbalanced)
        .await
        .is_problem(422, "refused/book_transfer_invalid");
    server.stop().await;
}

#[tokio::test]
async fn a_book_transfer_has_only_its_own_route() {
    let home = home_with_book_transfers();
    let server = home.serve().await;
    let (_, buyer) = token_for_one_client(&home, &server).await;
    let order = json!({
        "external_id": "trades", "order_date": Date::from_timestamp(clock::now()),
        "from": { home.account.to_string(): "7" }, "to": { buyer: "7" },
    });
    let body = json!({ "subject": { "book_transfer": order } });
    server.post(&home.token("ian"), "/approvals", "b", &body).await.is_problem(400, "malformed");
    server.stop().await;
}

/// The 404 shows that the request was parsed: it is rejected only because its accounts don't exist.
#[tokio::test]
async fn the_longest_book_transfer_fits_into_a_request() {
    let home = home_with_book_transfers();
    let server = home.serve().await;
    let leg = |_| json!({ "account_id": Uuid::now_v7(), "amount": u128::MAX.to_string() });
    let side = || (0..500).map(leg).collect::<Value>();
    let body = json!({ "external_id": "trades", "from": side(), "to": side() });
    let response = server.post(&home.token("ian"), PATH, "b", &body).await;
    response.is_problem(404, "not-found");
    server.stop().await;
}

#[tokio::test]
async fn the_event_of_a_posting_has_its_cause_and_amount() {
    let home = home_with_book_transfers();
    let mut erp = Receiver::start().await;
    let config = erp.configure(&home, &["posting.created"]) + "after = 0\n";
    let server = home.serve_with(&config).await;
    let ian = home.token("ian");
    let credited = erp.next_event(SECRET).await["data"].take();
    let deposit = server.list(&ian, "/deposits").await.remove(0);
    assert_eq!(credited["deposit_id"], deposit["id"].as_str().unwrap());
    assert_eq!(credited["received"], "100000000");

    let (limited, buyer) = token_for_one_client(&home, &server).await;
    let created = server.post(&ian, PATH, "b", &book_transfer(home.account, &buyer, "7")).await;
    server.reach_quorum(&home, &created.text("approval_id")).await;
    // The events of different accounts can arrive in any order.
    let mut events = [erp.next_event(SECRET).await, erp.next_event(SECRET).await];
    events.sort_by_key(|event| event["data"]["account_id"] == buyer);
    for (event, side) in events.iter().zip(["paid", "received"]) {
        let posting = &event["data"];
        assert_eq!(posting["book_transfer_id"], created.text("id"), "{event}");
        assert_eq!([&posting["external_id"], &posting[side]], ["trades", "7"], "{event}");
    }
    let [_, credit] = events;
    assert_eq!(server.list(&limited, "/events?type=posting.created").await, [credit]);
    server.stop().await;
}
