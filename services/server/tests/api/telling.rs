//! How other systems learn what happens: the feed with a cursor, and webhooks.

use crate::home::{ServerHome, payment, write_private};
use axum::{Router, body::Bytes, extract::State, http::HeaderMap, routing::post};
use serde_json::{Value, json};
use standardwebhooks::Webhook;
use tokio::sync::mpsc;

pub(crate) const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

pub(crate) type Came = (HeaderMap, Value);

/// Receives messages, and verifies them with a third-party implementation.
pub(crate) async fn receiver() -> (String, mpsc::UnboundedReceiver<Came>) {
    let (sender, came) = mpsc::unbounded_channel();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/hook", listener.local_addr().unwrap());
    let take = |State(sender): State<mpsc::UnboundedSender<Came>>,
                headers: HeaderMap,
                body: Bytes| async move {
        Webhook::new(SECRET).unwrap().verify(&body, &headers).unwrap();
        sender.send((headers, serde_json::from_slice(&body).unwrap())).unwrap();
    };
    let router = Router::new().route("/hook", post(take)).with_state(sender);
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    (url, came)
}

#[tokio::test]
async fn a_webhook_message_says_only_what_happened_and_to_what() {
    let home = ServerHome::new();
    let (url, mut came) = receiver().await;
    write_private(&home.path("erp.secret"), SECRET);
    let config = format!(
        "[[webhooks]]\nid = \"erp\"\nurl = \"{url}\"\nsecret_file = \"erp.secret\"\n\
         events = [\"account.*\"]\nallow_private = true\n"
    );
    let server = home.serve_with(&config).await;
    let ian = home.token("ian");
    let eve = home.token("eve");
    let body = json!({ "asset": "litecoin-regtest/ltc" });
    let opened = server.post(&ian, "/accounts", "k", &body).await;
    let (headers, told) = came.recv().await.unwrap();
    assert_eq!(told["type"], "account.opened");
    assert_eq!(told["data"]["position"], opened.body["position"]);
    let ids = json!({ "account": opened.body["account"], "asset": "litecoin-regtest/ltc" });
    assert_eq!(told["data"]["ids"], ids);
    assert!(!told.to_string().contains(&opened.text("client")), "{told}");
    // It ends with the entry's position and the event's number in it.
    let id = headers["webhook-id"].to_str().unwrap();
    assert!(id.ends_with(&format!("_{}_1", opened.body["position"])), "{id}");
    // An administrator sees how far it is. Others don't.
    let message = loop {
        let page = server.get(&eve, "/webhooks/erp/messages").await;
        let message = page.body["data"][0].clone();
        if message["state"] == "delivered" {
            break message;
        }
        tokio::task::yield_now().await;
    };
    assert_eq!(
        (message["message"].as_str(), message["last_result"].as_str()),
        (Some(id), Some("200"))
    );
    let webhooks = server.get(&eve, "/webhooks").await;
    assert_eq!(webhooks.body[0]["webhook"], "erp");
    assert_eq!(webhooks.body[0]["origin"], url.trim_end_matches("/hook"));
    assert!(!webhooks.body.to_string().contains("whsec"));
    server.get(&eve, "/webhooks/other/messages").await.is_problem(404, "not-found");
    server.get(&ian, "/webhooks").await.is_problem(403, "refused/role_missing");
    let resend = format!("/webhooks/erp/messages/{id}/resend");
    server.post(&eve, &resend, "r", &json!({})).await.is_problem(403, "refused/role_missing");
    // Messages about the time without a server are sent afterwards.
    server.stop().await;
    let server = home.serve().await;
    let away = server.post(&ian, "/accounts", "away", &body).await;
    server.stop().await;
    let server = home.serve_with(&config).await;
    let (_, told) = came.recv().await.unwrap();
    assert_eq!(told["data"]["ids"]["account"], away.body["account"]);
    server.stop().await;
}

#[tokio::test]
async fn each_event_of_an_entry_is_a_message_about_its_transfer() {
    let home = ServerHome::new();
    let (url, mut came) = receiver().await;
    write_private(&home.path("erp.secret"), SECRET);
    let config = format!(
        "[[webhooks]]\nid = \"erp\"\nurl = \"{url}\"\nsecret_file = \"erp.secret\"\n\
         events = [\"transfer.*\", \"account.hold_placed\", \"proposal.*\"]\nallow_private = true\n"
    );
    let server = home.serve_with(&config).await;
    let body = payment(home.account, home.wallet, 1_000_000, &home.allowed);
    let response = server.post(&home.token("ian"), "/transactions", "t", &body).await;
    let proposal = response.text("proposal");
    let vote = server.signed(&home, "bob", &proposal).await;
    let path = format!("/approvals/{proposal}");
    let responded = server.post(&home.token("bob"), &path, "a", &vote).await;
    for (entry, number, kind) in [
        (&response, 1, "transfer.requested"),
        (&response, 2, "account.hold_placed"),
        (&response, 3, "proposal.opened"),
        (&responded, 1, "proposal.approved"),
    ] {
        let (headers, told) = came.recv().await.unwrap();
        assert_eq!(told["type"], kind);
        assert_eq!(told["data"]["ids"]["transaction"], response.body["transaction"], "{told}");
        let id = headers["webhook-id"].to_str().unwrap();
        assert!(id.ends_with(&format!("_{}_{number}", entry.body["position"])), "{id}");
    }
    server.stop().await;
}

#[tokio::test]
async fn a_server_does_not_start_with_an_unusable_webhook() {
    let home = ServerHome::new();
    write_private(&home.path("erp.secret"), SECRET);
    write_private(&home.path("bad.secret"), "not a secret of this form");
    let config = |url: &str, secret: &str| {
        format!("[[webhooks]]\nid = \"erp\"\nurl = \"{url}\"\nsecret_file = \"{secret}\"\n")
    };
    for (url, secret, reason) in [
        ("http://example.com/x", "erp.secret", "https"),
        ("https://10.0.0.1/x", "erp.secret", "private"),
        ("https://example.com/x", "bad.secret", "whsec_"),
        ("https://example.com/x", "missing.secret", "missing.secret"),
    ] {
        let refused = home.refused_with(&config(url, secret)).await;
        assert!(refused.contains(reason), "{url}: {refused}");
        assert!(!refused.contains("not a secret"), "{refused}");
    }
}

#[tokio::test]
async fn a_reader_of_the_feed_waits_for_new_entries_and_misses_none() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let eve = home.token("eve");
    let mut cursor = 0;
    loop {
        let page = server.get(&eve, &format!("/events?after={cursor}&limit=7")).await.body;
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
    let empty = server.get(&eve, &format!("/events?after={cursor}")).await.body;
    assert_eq!((&empty["items"], &empty["cursor"]), (&json!([]), &json!(cursor)));
    let path = format!("/events?after={cursor}&wait_s=20");
    let body = json!({ "asset": "litecoin-regtest/ltc" });
    let (waited, _) =
        tokio::join!(server.get(&eve, &path), server.post(&ian, "/accounts", "k", &body));
    let payload = waited.body["items"][0]["payload"].as_str().unwrap();
    assert!(payload.contains("account.opened"), "{payload}");
    server.get(&eve, "/events?wait_s=21").await.is_problem(400, "malformed");
    server.get(&eve, "/events?order=desc").await.is_problem(400, "malformed");
    server.stop().await;
}
