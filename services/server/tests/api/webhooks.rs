//! Webhooks: endpoints from the configuration file and from the API, the hosts that they can reach,
//! their secrets, and their deliveries. Ian and Cyd are initiators, Eve is an auditor, and Kim is
//! an administrator.

use std::{io::ErrorKind, time::Duration};

use axum::{
    Router,
    body::Bytes,
    http::HeaderMap,
    response::{IntoResponse, Redirect},
};
use serde_json::{Value, json};
use standardwebhooks::Webhook;
use strongroom_domain::governance::{Role, UserChange};
use tokio::{
    net::TcpListener,
    sync::mpsc,
    time::{sleep, timeout},
};

use crate::{
    events::events_of,
    home::{ApiResponse, Running, ServerHome, payment, user, write_private},
    suspensions::{issue_token, suspend, user_command, with_officer},
};

/// The secret of the endpoints in configuration files.
pub(crate) const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
const ENDPOINTS: &str = "/webhook-endpoints";
/// Lets the API create an endpoint for any [`Receiver`].
const ALLOW_LOOPBACK: &str =
    "[webhooks]\nallowed_origins = [{ origin = \"http://127.0.0.1:*\", allow_private = true }]\n";
/// A test fails after this time instead of hanging.
const WAIT_TIMEOUT: Duration = Duration::from_mins(1);

/// A request that a [`Receiver`] recorded.
struct Received {
    headers: HeaderMap,
    body: Bytes,
}

impl Received {
    /// Verifies the signature with a third-party implementation.
    fn is_signed_with(&self, secret: &str) -> bool {
        Webhook::new(secret).unwrap().verify(&self.body, &self.headers).is_ok()
    }
}

/// An HTTP server that records every request.
pub(crate) struct Receiver {
    pub(crate) url: String,
    requests: mpsc::UnboundedReceiver<Received>,
}

impl Receiver {
    pub(crate) async fn start() -> Self {
        Self::responding(()).await
    }

    async fn responding(response: impl IntoResponse + Clone + Send + Sync + 'static) -> Self {
        let (sender, requests) = mpsc::unbounded_channel();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/hook", listener.local_addr().unwrap());
        let record = move |headers: HeaderMap, body: Bytes| async move {
            let _ = sender.send(Received { headers, body });
            response
        };
        let router = Router::new().fallback(record);
        tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        Self { url, requests }
    }

    /// Writes the secret's file, and returns the configuration of an endpoint `erp` for this
    /// receiver.
    pub(crate) fn configure(&self, home: &ServerHome, events: &[&str]) -> String {
        write_private(&home.path("erp.secret"), SECRET);
        format!(
            "[[webhooks.endpoints]]\nid = \"erp\"\nurl = \"{}\"\nsecret_file = \"erp.secret\"\n\
             events = {events:?}\nallow_private = true\n",
            self.url
        )
    }

    fn origin(&self) -> &str {
        self.url.trim_end_matches("/hook")
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    async fn next_request(&mut self) -> Received {
        timeout(WAIT_TIMEOUT, self.requests.recv()).await.unwrap().unwrap()
    }

    /// Returns the next event, which must be signed with `secret`.
    pub(crate) async fn next_event(&mut self, secret: &str) -> Value {
        let request = self.next_request().await;
        assert!(request.is_signed_with(secret));
        let event: Value = serde_json::from_slice(&request.body).unwrap();
        assert_eq!(event["id"], request.headers["webhook-id"].to_str().unwrap());
        event
    }
}

/// Has Ian request an endpoint for the events of [`Running::create_client`].
async fn create(home: &ServerHome, server: &Running, url: &str) -> ApiResponse {
    let body = json!({ "url": url, "events": ["client.updated"] });
    server.post(&home.token("ian"), ENDPOINTS, "-", &body).await
}

async fn delete(server: &Running, token: &str, id: &str) -> ApiResponse {
    let bearer = format!("Bearer {token}");
    let path = format!("/api/v1{ENDPOINTS}/{id}");
    server.send("DELETE", &path, &[("authorization", &bearer)], "").await
}

async fn resend(server: &Running, token: &str, event: &Value, endpoint: &str) -> ApiResponse {
    let path = format!("/events/{}/resend", event["id"].as_str().unwrap());
    server.post(token, &path, "-", &json!({ "webhook_endpoint_id": endpoint })).await
}

/// Waits until the server has recorded an attempt of the endpoint's newest delivery, and returns
/// the delivery. A server that stops before that sends the event again.
async fn await_attempt(home: &ServerHome, server: &Running, endpoint: &str) -> Value {
    let path = format!("{ENDPOINTS}/{endpoint}/deliveries");
    let polling = async {
        loop {
            let newest = server.list(&home.token("eve"), &path).await.pop();
            if let Some(delivery) = newest.filter(|delivery| delivery["last_result"].is_string()) {
                return delivery;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(WAIT_TIMEOUT, polling).await.unwrap()
}

#[tokio::test]
async fn a_configured_endpoint_gets_the_events_of_the_feed_and_misses_none() {
    let home = ServerHome::new();
    let mut erp = Receiver::start().await;
    let config = erp.configure(&home, &["client.*"]);
    let server = home.serve_with(&config).await;
    let eve = home.token("eve");
    let client = server.create_client(&home, "first").await;
    let events = events_of(&server, &eve, client["id"].as_str().unwrap()).await;
    assert_eq!(events, [erp.next_event(SECRET).await]);
    assert_eq!(await_attempt(&home, &server, "erp").await["state"], "delivered");
    let listed = server.list(&eve, ENDPOINTS).await.remove(0);
    assert_eq!([&listed["id"], &listed["url"]], ["erp", erp.origin()]);
    assert!(!listed.to_string().contains("whsec"));
    server.get(&home.token("bob"), ENDPOINTS).await.is_problem(403, "refused/role_missing");
    delete(&server, &home.token("kim"), "erp").await.is_invalid_field("id");
    server.stop().await;

    // Events that occurred while the endpoint wasn't configured are delivered afterward.
    let server = home.serve().await;
    let missed = server.create_client(&home, "missed").await;
    server.stop().await;
    let server = home.serve_with(&config).await;
    assert_eq!(erp.next_event(SECRET).await["data"], missed);
    server.stop().await;
}

#[tokio::test]
async fn each_object_that_an_entry_changes_gets_its_events_in_order() {
    let home = ServerHome::new();
    let mut erp = Receiver::start().await;
    let server = home.serve_with(&erp.configure(&home, &["transaction.*", "approval.*"])).await;
    let ian = home.token("ian");
    // The endpoint doesn't subscribe to this one.
    server.create_client(&home, "user-17").await;
    let body = payment(home.account, home.wallet, 1_000_000, &home.allowed);
    let requested = server.post(&ian, "/transactions", "t", &body).await;
    server.approve(&home, "bob", &requested.text("approval_id")).await;
    let mut received = Vec::new();
    for _ in 0..3 {
        received.push(erp.next_event(SECRET).await);
    }
    // The events of different objects can arrive in any order.
    received.sort_by_key(|event| event["type"] == "approval.updated");
    let mut expected = events_of(&server, &ian, &requested.text("id")).await;
    expected.extend(events_of(&server, &ian, &requested.text("approval_id")).await);
    assert_eq!(received, expected);
    server.stop().await;
}

#[tokio::test]
async fn a_server_does_not_start_with_an_unusable_endpoint() {
    let home = ServerHome::new();
    write_private(&home.path("erp.secret"), SECRET);
    write_private(&home.path("bad.secret"), "not a secret of this form");
    for (url, secret, event, reason) in [
        ("http://example.com/x", "erp.secret", "*", "https"),
        ("https://10.0.0.1/x", "erp.secret", "*", "private"),
        ("https://example.com/x", "bad.secret", "*", "whsec_"),
        ("https://example.com/x", "missing.secret", "*", "missing.secret"),
        ("https://example.com/x", "erp.secret", "transfer.*", "`transfer.*`"),
    ] {
        let config = format!(
            "[[webhooks.endpoints]]\nid = \"erp\"\nurl = \"{url}\"\nsecret_file = \"{secret}\"\n\
             events = [\"{event}\"]\n"
        );
        let refused = home.refused_with(&config).await;
        assert!(refused.contains(reason), "{url}: {refused}");
        assert!(!refused.contains("not a secret"), "{refused}");
    }
}

#[tokio::test]
async fn no_endpoint_can_be_created_by_default() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    for url in ["https://erp.example/hook", "http://127.0.0.1:9/hook"] {
        create(&home, &server, url).await.is_invalid_field("url");
    }
    assert!(server.list(&eve, ENDPOINTS).await.is_empty());
    server.stop().await;
    // Nothing was stored that would start to work once its origin is allowed.
    let server = home.serve_with(ALLOW_LOOPBACK).await;
    assert!(server.list(&eve, ENDPOINTS).await.is_empty());
    server.stop().await;
}

#[tokio::test]
async fn a_url_must_have_exactly_an_allowed_origin() {
    let home = ServerHome::new();
    let config = "[webhooks]\nallowed_origins = [\"https://erp.example\", \"https://127.0.0.1\"]\n";
    let server = home.serve_with(config).await;
    let ian = home.token("ian");
    for url in [
        "http://erp.example/hook",
        "https://erp.example:8443/hook",
        "https://erp.example@evil.test/hook",
        "https://user:password@erp.example/hook",
        "https://erp.example.evil.test/hook",
        "https://evil.test/https://erp.example",
        // It is listed, but without `allow_private`.
        "https://127.0.0.1/hook",
    ] {
        create(&home, &server, url).await.is_invalid_field("url");
    }
    let url = "https://erp.example/hook";
    let unknown_type = json!({ "url": url, "events": ["transfer.*"] });
    server.post(&ian, ENDPOINTS, "-", &unknown_type).await.is_invalid_field("events");
    assert_eq!(create(&home, &server, url).await.status, 201);
    // A retry creates no duplicate.
    create(&home, &server, url).await.is_invalid_field("url");
    assert_eq!(server.list(&ian, ENDPOINTS).await.len(), 1);
    server.stop().await;
}

#[tokio::test]
async fn a_name_that_resolves_to_a_private_address_gets_no_connection() {
    let home = ServerHome::new();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let origin = format!("https://localhost:{}", listener.local_addr().unwrap().port());
    let server = home.serve_with(&format!("[webhooks]\nallowed_origins = [{origin:?}]\n")).await;
    let id = create(&home, &server, &format!("{origin}/hook")).await.text("id");
    server.create_client(&home, "user-17").await;
    let delivery = await_attempt(&home, &server, &id).await;
    assert!(delivery["last_result"].as_str().unwrap().contains("no public address"), "{delivery}");
    server.stop().await;
    assert_eq!(listener.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[tokio::test]
async fn a_redirect_is_not_followed() {
    let home = ServerHome::new();
    let target = Receiver::start().await;
    let erp = Receiver::responding(Redirect::temporary(&target.url)).await;
    let origin = format!("{{ origin = {:?}, allow_private = true }}", erp.origin());
    let server = home.serve_with(&format!("[webhooks]\nallowed_origins = [{origin}]\n")).await;
    let id = create(&home, &server, &erp.url).await.text("id");
    server.create_client(&home, "user-17").await;
    let delivery = await_attempt(&home, &server, &id).await;
    assert_eq!([&delivery["state"], &delivery["last_result"]], ["pending", "307"]);
    assert!(delivery["next_attempt_at"].is_string(), "{delivery}");
    server.stop().await;
    assert!(!erp.is_empty() && target.is_empty());
}

#[tokio::test]
async fn a_secret_is_shown_once_and_signs_until_it_expires() {
    let home = ServerHome::new();
    let mut erp = Receiver::start().await;
    let server = home.serve_with(ALLOW_LOOPBACK).await;
    let ian = home.token("ian");
    let created = create(&home, &server, &erp.url).await;
    let path = format!("{ENDPOINTS}/{}", created.text("id"));
    let rotate = format!("{path}/rotate-secret");
    let first = created.text("secret");
    server.create_client(&home, "first").await;
    assert!(erp.next_request().await.is_signed_with(&first));

    let second = server.post(&ian, &rotate, "-", &json!({})).await.text("secret");
    assert_ne!(first, second);
    server.create_client(&home, "second").await;
    let request = erp.next_request().await;
    assert!(request.is_signed_with(&first) && request.is_signed_with(&second));

    let too_long = json!({ "expires_in_s": 86_401 });
    server.post(&ian, &rotate, "-", &too_long).await.is_invalid_field("expires_in_s");
    let third = server.post(&ian, &rotate, "-", &json!({ "expires_in_s": 0 })).await.text("secret");
    server.create_client(&home, "third").await;
    let request = erp.next_request().await;
    let signers = [first, second, third].map(|secret| request.is_signed_with(&secret));
    assert_eq!(signers, [false, false, true]);

    for shown in [
        server.get(&ian, &path).await.body,
        server.list(&ian, ENDPOINTS).await.remove(0),
        delete(&server, &ian, &created.text("id")).await.body,
    ] {
        assert_eq!(shown.get("secret"), Some(&Value::Null), "{shown}");
        assert!(!shown.to_string().contains("whsec"), "{shown}");
    }
    server.stop().await;
}

#[tokio::test]
async fn only_the_creator_rotates_and_an_administrator_can_also_delete() {
    let home = ServerHome::new();
    let server = home.serve_with(ALLOW_LOOPBACK).await;
    for deleter in ["ian", "kim"] {
        let id = create(&home, &server, "http://127.0.0.1:9/hook").await.text("id");
        let path = format!("{ENDPOINTS}/{id}");
        let rotate = format!("{path}/rotate-secret");
        for name in ["cyd", "eve", "kim"] {
            let refused = server.post(&home.token(name), &rotate, "-", &json!({})).await;
            refused.is_problem(403, "refused/role_missing");
        }
        for name in ["cyd", "eve"] {
            delete(&server, &home.token(name), &id).await.is_problem(403, "refused/role_missing");
        }
        assert_eq!(delete(&server, &home.token(deleter), &id).await.text("state"), "deleted");
        server.get(&home.token("ian"), &path).await.is_problem(404, "not-found");
    }
    server.stop().await;
    let server = home.serve_with(ALLOW_LOOPBACK).await;
    assert!(server.list(&home.token("ian"), ENDPOINTS).await.is_empty());
    server.stop().await;
}

#[tokio::test]
async fn deliveries_are_listed_and_any_subscribed_event_can_be_resent() {
    let home = ServerHome::new();
    let mut erp = Receiver::start().await;
    let server = home.serve_with(ALLOW_LOOPBACK).await;
    let (ian, eve) = (home.token("ian"), home.token("eve"));
    let older = server.list(&eve, "/events?type=client.updated").await.remove(0);
    let created = create(&home, &server, &erp.url).await;
    let (id, secret) = (created.text("id"), created.text("secret"));
    let client = server.create_client(&home, "user-17").await;
    let event = erp.next_event(&secret).await;
    assert_eq!(event["data"], client);
    let delivery = json!({
        "object": "webhook_delivery", "webhook_endpoint_id": id, "event_id": event["id"],
        "event_type": "client.updated", "state": "delivered", "attempts": 1, "last_result": "200",
        "next_attempt_at": null,
    });
    assert_eq!(await_attempt(&home, &server, &id).await, delivery);
    let deliveries = format!("{ENDPOINTS}/{id}/deliveries");
    assert_eq!(server.list(&eve, &format!("{deliveries}?state=delivered")).await, [delivery]);
    assert!(server.list(&eve, &format!("{deliveries}?state=pending")).await.is_empty());
    server.get(&eve, &format!("{ENDPOINTS}/other/deliveries")).await.is_problem(404, "not-found");

    resend(&server, &eve, &event, &id).await.is_problem(403, "refused/role_missing");
    resend(&server, &home.token("cyd"), &event, &id).await.is_problem(403, "refused/role_missing");
    resend(&server, &home.token("kim"), &older, &id).await.is_problem(403, "refused/role_missing");
    let seen_by_others = server.get(&eve, &format!("{ENDPOINTS}/{id}")).await;
    assert_eq!(seen_by_others.text("url"), erp.origin());
    for resent in [&event, &older] {
        let queued = resend(&server, &ian, resent, &id).await;
        assert_eq!((queued.status, &queued.body["event_id"]), (202, &resent["id"]), "{queued:?}");
        assert_eq!(&erp.next_event(&secret).await, resent);
    }
    let unsubscribed = server.list(&eve, "/events?type=posting.created").await.remove(0);
    resend(&server, &ian, &unsubscribed, &id).await.is_invalid_field("webhook_endpoint_id");
    let first = server.get(&eve, &format!("{deliveries}?limit=1")).await;
    assert_eq!(first.body["has_more"], true);
    let rest = format!("{deliveries}?cursor={}", first.text("next_cursor"));
    let rest = server.list(&eve, &rest).await;
    assert_eq!((rest.len(), &rest[0]["event_id"]), (1, &older["id"]));
    server.stop().await;
}

#[tokio::test]
async fn an_endpoint_survives_a_restart_and_works_only_while_its_origin_is_allowed() {
    let home = ServerHome::new();
    let ian = home.token("ian");
    let mut erp = Receiver::start().await;
    let server = home.serve_with(ALLOW_LOOPBACK).await;
    let created = create(&home, &server, &erp.url).await;
    let (id, secret) = (created.text("id"), created.text("secret"));
    let path = format!("{ENDPOINTS}/{id}");
    server.stop().await;
    let server = home.serve_with(ALLOW_LOOPBACK).await;
    assert_eq!(server.get(&ian, &path).await.body["state"], "enabled");
    let client = server.create_client(&home, "first").await;
    assert_eq!(erp.next_event(&secret).await["data"], client);
    await_attempt(&home, &server, &id).await;
    server.stop().await;

    // A second endpoint shows when the server has sent the next event.
    let mut control = Receiver::start().await;
    let server = home.serve_with(&control.configure(&home, &["client.updated"])).await;
    assert_eq!(server.get(&ian, &path).await.body["state"], "disabled");
    await_alert(&home, &server, "webhook_origin_not_allowed").await;
    server.create_client(&home, "second").await;
    let withheld = control.next_event(SECRET).await;
    resend(&server, &ian, &withheld, &id).await.is_invalid_field("webhook_endpoint_id");
    assert_eq!(server.list(&ian, &format!("{path}/deliveries")).await.len(), 1);
    server.stop().await;
    assert!(erp.is_empty());

    let server = home.serve_with(ALLOW_LOOPBACK).await;
    assert_eq!(erp.next_event(&secret).await, withheld);
    server.stop().await;
}

async fn await_alert(home: &ServerHome, server: &Running, code: &str) {
    let opened = async {
        while !server.get(&home.token("kim"), "/alerts").await.body.to_string().contains(code) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(WAIT_TIMEOUT, opened).await.unwrap();
}

#[tokio::test]
async fn an_endpoint_gets_no_events_once_its_creator_has_lost_access() {
    let home = with_officer();
    let mut erp = Receiver::start().await;
    let server = home.serve_with(ALLOW_LOOPBACK).await;
    let created = create(&home, &server, &erp.url).await;
    let path = format!("{ENDPOINTS}/{}", created.text("id"));
    suspend(&home, &server, "ian");
    let body = json!({ "external_id": "withheld" });
    let withheld = server.post(&home.token("cyd"), "/clients", "c", &body).await;
    await_alert(&home, &server, "webhook_creator_unauthorized").await;
    let proposed =
        user_command(&home, &server, "officer", &["reinstate", &user("ian").to_string()]);
    server.reach_quorum(&home, proposed["id"].as_str().unwrap()).await;
    await_alert(&home, &server, "webhook_secret_revoked").await;
    assert!(erp.is_empty());

    issue_token(&home, "new", "ian", "initiator");
    let rotated =
        server.post(&home.token("new"), &format!("{path}/rotate-secret"), "r", &json!({})).await;
    server.stop().await;
    let server = home.serve_with(ALLOW_LOOPBACK).await;
    let request = erp.next_request().await;
    assert_eq!(serde_json::from_slice::<Value>(&request.body).unwrap()["data"], withheld.body);
    assert!(request.is_signed_with(&rotated.text("secret")));
    assert!(!request.is_signed_with(&created.text("secret")), "a revoked secret gets no overlap");
    server.stop().await;

    let (roles, groups) = ([Role::Viewer].into(), [].into());
    home.approve_user_changes(vec![UserChange::ChangeRights { user: user("ian"), roles, groups }]);
    let server = home.serve_with(ALLOW_LOOPBACK).await;
    assert_eq!(server.get(&home.token("kim"), &path).await.body["state"], "disabled");
    server.stop().await;
}
