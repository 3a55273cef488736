//! The feeds that other systems consume: events with their objects, and raw log entries.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    attacks::token_for_one_client,
    graphql::{next, start_subscription},
    home::{Running, ServerHome, payment},
};

const ALL: &str = "/events?limit=500";

/// Returns an object as events carry it: with null in its `unverified` field.
fn as_in_event(mut object: Value) -> Value {
    if let Some(unverified) = object.get_mut("unverified") {
        *unverified = Value::Null;
    }
    object
}

/// Returns the events of an object, oldest first.
pub(crate) async fn events_of(server: &Running, token: &str, id: &str) -> Vec<Value> {
    server.list(token, &format!("/events?object_id={id}")).await
}

/// Returns the cursor after the newest event.
async fn end_of_feed(server: &Running, token: &str) -> String {
    server.get(token, "/events?order=desc&limit=1").await.text("next_cursor")
}

#[tokio::test]
async fn an_object_is_the_same_in_responses_and_in_its_newest_event() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let mut objects = Vec::new();
    for (path, body) in [
        ("/clients", json!({ "external_id": "user-17", "label": "Example Ltd" })),
        ("/wallets", json!({ "network": "litecoin-regtest", "key_id": home.free_key })),
        ("/transactions", payment(home.account, home.wallet, 5000, &home.allowed)),
        ("/approvals", json!({ "subject": { "prove_reserves": {} } })),
    ] {
        objects.push((path, server.post(&ian, path, path, &body).await.body));
    }
    for path in ["/deposits", "/postings"] {
        objects.push((path, server.list(&ian, path).await.remove(0)));
    }
    for (path, object) in objects {
        let object = as_in_event(object);
        let id = object["id"].as_str().unwrap_or_else(|| panic!("{path}: {object}"));
        let read = server.get(&ian, &format!("{path}/{id}")).await;
        assert_eq!(as_in_event(read.body), object, "{path}");
        let event = events_of(&server, &ian, id).await.pop().unwrap();
        assert_eq!(event["data"], object, "{path}");
        assert_eq!(event["log_position"], object["log_position"], "{path}");
    }
    server.stop().await;
}

#[tokio::test]
async fn an_event_keeps_its_object_as_of_then() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let body = payment(home.account, home.wallet, 1_000_000, &home.allowed);
    let requested = server.post(&ian, "/transactions", "t", &body).await;
    let (id, approval_id) = (requested.text("id"), requested.text("approval_id"));
    let opened = server.get(&ian, &format!("/approvals/{approval_id}")).await.body;
    let with_one_vote = server.approve(&home, "bob", &approval_id).await;
    server.approve(&home, "cyd", &approval_id).await;

    let events = events_of(&server, &ian, &approval_id).await;
    assert_eq!(events[0]["data"], as_in_event(opened));
    assert_eq!(events[0].get("previous_attributes"), Some(&Value::Null));
    assert_eq!(events[1]["data"], as_in_event(with_one_vote));
    assert_eq!(events[1]["previous_attributes"], json!({ "vote_count": 0, "votes": [] }));
    assert_eq!(events[2]["data"]["votes"].as_array().unwrap().len(), 2);
    let previous =
        json!({ "state": "pending", "vote_count": 1, "votes": events[1]["data"]["votes"] });
    assert_eq!(events[2]["previous_attributes"], previous);

    let events = events_of(&server, &ian, &id).await;
    assert_eq!(events[0]["data"], as_in_event(requested.body));
    assert_eq!(events[1]["data"]["state"], "approved");
    let previous = json!({ "state": "pending_approval", "approved_at": null });
    assert_eq!(events[1]["previous_attributes"], previous);
    server.stop().await;
}

#[tokio::test]
async fn following_the_cursor_returns_each_event_once() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    // This withdrawal's log entry yields two events, so a page of one event ends between them.
    let body = payment(home.account, home.wallet, 5000, &home.allowed);
    assert_eq!(server.post(&home.token("ian"), "/transactions", "t", &body).await.status, 202);
    let mut paged = Vec::new();
    let mut cursor = String::new();
    loop {
        let page = server.get(&eve, &format!("/events?limit=1&cursor={cursor}")).await;
        cursor = page.text("next_cursor");
        assert_eq!(page.body["data"][0]["cursor"], cursor);
        paged.push(page.body["data"][0].clone());
        if page.body["has_more"] == false {
            break;
        }
    }
    assert_eq!(paged, server.list(&eve, ALL).await);
    let ids: BTreeSet<_> = paged.iter().map(|event| event["id"].as_str().unwrap()).collect();
    assert_eq!(ids.len(), paged.len());
    let empty = json!({ "object": "list", "data": [], "has_more": false, "next_cursor": cursor });
    assert_eq!(server.get(&eve, &format!("/events?cursor={cursor}")).await.body, empty);
    paged.reverse();
    assert_eq!(paged, server.list(&eve, &format!("{ALL}&order=desc")).await);
    server.stop().await;
}

#[tokio::test]
async fn a_long_poll_returns_at_the_next_event() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    let path = format!("/events?wait=20&cursor={}", end_of_feed(&server, &eve).await);
    let write = async {
        // This entry yields no event, so the poll must keep waiting.
        let label = json!({ "labeled": format!("account-{}", home.account), "label": "Aurora" });
        assert!(server.post(&home.token("ian"), "/labels", "l", &label).await.status < 300);
        server.create_client(&home, "user-17").await
    };
    let (events, client) = tokio::join!(server.list(&eve, &path), write);
    let [event] = events.as_slice() else { panic!("{events:?}") };
    assert_eq!((&event["type"], &event["data"]), (&json!("client.updated"), &client));
    server.stop().await;
}

#[tokio::test]
async fn a_foreign_cursor_or_an_unknown_type_is_rejected() {
    // Both logs get an event at the same position, as after a rollback.
    let other_home = ServerHome::new();
    let other = other_home.serve().await;
    other.create_client(&other_home, "user-18").await;
    let of_other_log = end_of_feed(&other, &other_home.token("eve")).await;
    other.stop().await;
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    server.create_client(&home, "user-17").await;
    let of_other_list = server.get(&eve, "/accounts").await.text("next_cursor");
    for (field, value) in [
        ("cursor", of_other_log.as_str()),
        ("cursor", of_other_list.as_str()),
        ("cursor", "7"),
        ("type", "transfer.requested"),
        ("wait", "21"),
    ] {
        server.get(&eve, &format!("/events?{field}={value}")).await.is_invalid_field(field);
    }
    server.stop().await;
}

#[tokio::test]
async fn a_token_for_one_client_sees_only_its_events() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let (limited, account) = token_for_one_client(&home, &server).await;
    let client = server.get(&ian, &format!("/accounts/{account}")).await.text("client_id");
    let body = payment(home.account, home.wallet, 5000, &home.allowed);
    let of_other = server.post(&ian, "/transactions", "t", &body).await.text("id");
    let own = events_of(&server, &ian, &client).await;
    assert!(!own.is_empty());
    assert_eq!(server.list(&limited, ALL).await, own);
    assert!(events_of(&server, &limited, &of_other).await.is_empty());
    for event in server.list(&ian, ALL).await {
        let path = format!("/events/{}", event["id"].as_str().unwrap());
        let response = server.get(&limited, &path).await;
        if own.contains(&event) {
            assert_eq!(response.body, event);
        } else {
            response.is_problem(404, "not-found");
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn a_subscription_returns_the_events_after_its_cursor_with_their_objects() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    let cursor = end_of_feed(&server, &eve).await;
    server.create_client(&home, "user-17").await;
    let query = "subscription Follow($cursor: String) { events(cursor: $cursor) { type data { \
                 __typename ... on Client { externalId } ... on Transaction { amountDecimal } } } }";
    let payload = json!({ "query": query, "variables": { "cursor": cursor } });
    let mut socket = start_subscription(&server, &eve, payload).await;
    let stored = next(&mut socket).await;
    let client = json!({ "__typename": "Client", "externalId": "user-17" });
    let expected = json!({ "type": "client.updated", "data": client });
    assert_eq!(stored["payload"]["data"]["events"], expected, "{stored}");

    let body = payment(home.account, home.wallet, 5000, &home.allowed);
    assert_eq!(server.post(&home.token("ian"), "/transactions", "t", &body).await.status, 202);
    for object in [
        json!({ "__typename": "Transaction", "amountDecimal": "0.00005000" }),
        json!({ "__typename": "Approval" }),
    ] {
        let pushed = next(&mut socket).await;
        assert_eq!(pushed["payload"]["data"]["events"]["data"], object, "{pushed}");
    }
    drop(socket);
    server.stop().await;
}

#[tokio::test]
async fn a_reader_of_the_log_waits_for_new_entries_and_misses_none() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let eve = home.token("eve");
    let mut cursor = 0;
    loop {
        let page = server.get(&eve, &format!("/log/entries?after={cursor}&limit=7")).await.body;
        let items = page["items"].as_array().unwrap();
        for (item, position) in items.iter().zip(cursor + 1..) {
            assert_eq!(item["position"], position);
        }
        cursor = page["cursor"].as_u64().unwrap();
        if page["next"].is_null() {
            break;
        }
    }
    assert_eq!(server.get(&eve, "/log/head").await.body["position"], cursor);
    // There is nothing yet: the response is empty, and the cursor stays.
    let empty = server.get(&eve, &format!("/log/entries?after={cursor}")).await.body;
    assert_eq!((&empty["items"], &empty["cursor"]), (&json!([]), &json!(cursor)));
    let path = format!("/log/entries?after={cursor}&wait_s=20");
    let body = json!({ "asset": "litecoin-regtest/ltc" });
    let (waited, _) =
        tokio::join!(server.get(&eve, &path), server.post(&ian, "/accounts", "k", &body));
    let payload = waited.body["items"][0]["payload"].as_str().unwrap();
    assert!(payload.contains("account.opened"), "{payload}");
    server.get(&eve, "/log/entries?wait_s=21").await.is_invalid_field("wait_s");
    server.get(&eve, "/log/entries?order=desc").await.is_invalid_field("order");
    server.stop().await;
}
