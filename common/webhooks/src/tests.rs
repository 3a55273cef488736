//! Tests of webhook delivery, with a receiver that verifies signatures using an independent
//! library.
//!
//! The endpoint's ID is `erp`. Messages in the same *lane* are delivered in order.

use std::{collections::VecDeque, net::SocketAddr, sync::Arc};

use axum::{
    Router,
    body::Bytes,
    extract::State,
    http::{HeaderMap, StatusCode, header::LOCATION},
    response::{IntoResponse as _, Response},
    routing::post,
};
use futures::future::BoxFuture;
use standardwebhooks::Webhook as Verifier;
use strongroom_domain::Timestamp;
use strongroom_worker::{Log, Wake, Worker};
use tempfile::TempDir;
use tokio::sync::{Mutex, Notify, mpsc};

use super::{
    ALERT_UPDATED, Announcement, Delivery, Endpoint, EndpointError, Outbox, REMINDER_DUE, Secrets,
    WebhookConfig, Webhooks, endpoint::is_public, message::NewMessage,
};

/// A webhook's secret, and the one that replaces it.
const OLD: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
const NEW: &str = "whsec_C2FVsBQIhrscChlQIMV+b5sSYspob7oDMfKQ9r8GKYqr";

/// A received message: headers and body.
type ReceivedMessage = (HeaderMap, String);

/// A receiver that returns the configured responses, and then status 200.
#[derive(Clone)]
struct Receiver {
    responses: Arc<Mutex<VecDeque<StubResponse>>>,
    inbox: mpsc::UnboundedSender<ReceivedMessage>,
}

enum StubResponse {
    Status(u16),
    Redirect(String),
    /// Responds only after the test has killed the sender.
    Never(Arc<Notify>),
}

async fn receive(State(this): State<Receiver>, headers: HeaderMap, body: Bytes) -> Response {
    let response = this.responses.lock().await.pop_front();
    this.inbox.send((headers, String::from_utf8(body.to_vec()).unwrap())).unwrap();
    match response {
        None => StatusCode::OK.into_response(),
        Some(StubResponse::Status(status)) => StatusCode::from_u16(status).unwrap().into_response(),
        Some(StubResponse::Redirect(to)) => {
            (StatusCode::TEMPORARY_REDIRECT, [(LOCATION, to)]).into_response()
        }
        Some(StubResponse::Never(until)) => {
            until.notified().await;
            StatusCode::OK.into_response()
        }
    }
}

struct Fixture {
    directory: TempDir,
    address: SocketAddr,
    receiver: Receiver,
    inbox: mpsc::UnboundedReceiver<ReceivedMessage>,
}

impl Fixture {
    async fn new(responses: impl IntoIterator<Item = StubResponse>) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (sender, inbox) = mpsc::unbounded_channel();
        let responses = Arc::new(Mutex::new(responses.into_iter().collect()));
        let receiver = Receiver { responses, inbox: sender };
        let router = Router::new().route("/hook", post(receive)).with_state(receiver.clone());
        tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        let fixture = Self { directory: tempfile::tempdir().unwrap(), address, receiver, inbox };
        fixture.write_secret(OLD);
        fixture
    }

    fn write_secret(&self, text: &str) {
        use std::os::unix::fs::PermissionsExt as _;
        let path = self.directory.path().join("secret");
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
    }

    fn config(&self) -> WebhookConfig {
        WebhookConfig {
            id: "erp".to_owned(),
            url: format!("http://{}/hook", self.address),
            secret_file: self.directory.path().join("secret"),
            events: Vec::new(),
            allow_private: true,
            after: None,
            attempts: 3,
            first_pause_ms: 1,
            timeout_s: 10,
        }
    }

    fn webhooks(&self) -> Webhooks {
        self.webhooks_with(self.config())
    }

    fn webhooks_with(&self, config: WebhookConfig) -> Webhooks {
        let outbox = Outbox::open(&self.directory.path().join("webhooks.db")).unwrap();
        Webhooks::new(Endpoint::all(&[config], &[ALERT_UPDATED, REMINDER_DUE]).unwrap(), outbox)
    }

    async fn next(&mut self) -> ReceivedMessage {
        self.inbox.recv().await.unwrap()
    }
}

fn message(number: u64, lane: u8) -> NewMessage {
    NewMessage {
        id: format!("msg_n{number}"),
        kind: "deposit.updated".to_owned(),
        position: 0,
        lane: lane.to_string(),
        body: format!(r#"{{"id":"p{number}"}}"#),
    }
}

fn header<'a>(received: &'a ReceivedMessage, name: &str) -> &'a str {
    received.0[name].to_str().unwrap()
}

/// A log without entries, on the wall clock.
#[derive(Clone)]
pub(crate) struct EmptyLog;

impl Log for EmptyLog {
    fn now(&self) -> Timestamp {
        strongroom_service::clock::now()
    }
    fn durable(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }
    fn follow(&self, _: Wake) -> BoxFuture<'static, String> {
        Box::pin(std::future::pending())
    }
}

/// Starts only the delivery job.
fn start(webhooks: &Webhooks) -> Worker {
    let mut worker = Worker::new(&EmptyLog);
    webhooks.start_without_events(&mut worker);
    worker
}

/// Waits until every message has been delivered or has failed.
async fn settled(webhooks: &Webhooks) {
    while webhooks.outbox().queue_status("erp").unwrap().pending > 0 {
        tokio::time::sleep(std::time::Duration::from_millis(2)).await;
    }
}

#[tokio::test]
async fn a_message_verifies_by_the_standard() {
    let mut fixture = Fixture::new([]).await;
    let webhooks = fixture.webhooks();
    webhooks.put("erp", message(1, 7)).unwrap();
    let worker = start(&webhooks);
    let received = fixture.next().await;
    Verifier::new(OLD).unwrap().verify(received.1.as_bytes(), &received.0).unwrap();
    assert!(Verifier::new(NEW).unwrap().verify(received.1.as_bytes(), &received.0).is_err());
    let changed = received.1.replace("p1", "p2");
    assert!(Verifier::new(OLD).unwrap().verify(changed.as_bytes(), &received.0).is_err());
    settled(&webhooks).await;
    drop(worker);
}

#[tokio::test]
async fn while_a_secret_is_replaced_both_verify_without_a_restart() {
    let mut fixture = Fixture::new([]).await;
    let webhooks = fixture.webhooks();
    let worker = start(&webhooks);
    for (number, file, good) in
        [(1, format!("{NEW}\n{OLD}\n"), vec![NEW, OLD]), (2, NEW.to_owned(), vec![NEW])]
    {
        fixture.write_secret(&file);
        webhooks.put("erp", message(number, 7)).unwrap();
        let received = fixture.next().await;
        for secret in [OLD, NEW] {
            let verified =
                Verifier::new(secret).unwrap().verify(received.1.as_bytes(), &received.0);
            assert_eq!(verified.is_ok(), good.contains(&secret), "{number} {secret}");
        }
        settled(&webhooks).await;
    }
    drop(worker);
}

#[tokio::test]
async fn a_lanes_messages_are_sent_in_order_and_others_do_not_wait() {
    let held = Arc::new(Notify::new());
    let mut fixture = Fixture::new([StubResponse::Never(Arc::clone(&held))]).await;
    let webhooks = fixture.webhooks();
    webhooks.put("erp", message(1, 7)).unwrap();
    webhooks.put("erp", message(2, 7)).unwrap();
    let worker = start(&webhooks);
    assert_eq!(header(&fixture.next().await, "webhook-id"), "msg_n1");
    webhooks.put("erp", message(3, 8)).unwrap();
    assert_eq!(header(&fixture.next().await, "webhook-id"), "msg_n3");
    held.notify_one();
    assert_eq!(header(&fixture.next().await, "webhook-id"), "msg_n2");
    settled(&webhooks).await;
    drop(worker);
}

/// A rejected message is retried before it is marked as failed.
#[tokio::test]
async fn a_message_that_was_given_up_can_be_sent_again() {
    let responses = [500, 429, 404].map(StubResponse::Status);
    let mut fixture = Fixture::new(responses).await;
    let webhooks = fixture.webhooks();
    webhooks.put("erp", message(1, 7)).unwrap();
    let worker = start(&webhooks);
    for _ in 0..3 {
        assert_eq!(header(&fixture.next().await, "webhook-id"), "msg_n1");
    }
    settled(&webhooks).await;
    let listed = webhooks.outbox().list("erp", Some(Delivery::Failed), 0, 10).unwrap();
    assert_eq!((listed[0].attempts, listed[0].last.as_deref()), (3, Some("404")));
    assert!(webhooks.resend("erp", "msg_unknown").unwrap().is_none());
    assert!(webhooks.resend("erp", "msg_n1").unwrap().is_some());
    assert_eq!(header(&fixture.next().await, "webhook-id"), "msg_n1");
    settled(&webhooks).await;
    let listed = webhooks.outbox().list("erp", Some(Delivery::Delivered), 0, 10).unwrap();
    assert_eq!(listed.len(), 1);
    drop(worker);
}

#[tokio::test]
async fn all_messages_that_a_receiver_rejects_share_one_alert() {
    let fixture = Fixture::new((0..100).map(|_| StubResponse::Status(500))).await;
    let config = WebhookConfig { attempts: 100, ..fixture.config() };
    let webhooks = fixture.webhooks_with(config);
    webhooks.put("erp", message(1, 7)).unwrap();
    webhooks.put("erp", message(2, 8)).unwrap();
    let worker = start(&webhooks);
    while worker.handle().alerts().values().map(|open| open.items).sum::<usize>() < 2 {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    let subjects: Vec<_> = worker.handle().alerts().into_keys().collect();
    assert_eq!(subjects, [("webhooks", "erp".to_owned())]);
    drop(worker);
}

#[tokio::test]
async fn waiting_messages_are_sent_at_once_when_the_receiver_is_back() {
    let mut fixture = Fixture::new([StubResponse::Status(502)]).await;
    let config = WebhookConfig { first_pause_ms: 3_600_000, ..fixture.config() };
    let webhooks = fixture.webhooks_with(config);
    let worker = start(&webhooks);
    webhooks.put("erp", message(1, 7)).unwrap();
    assert_eq!(header(&fixture.next().await, "webhook-id"), "msg_n1");
    while webhooks.outbox().list("erp", None, 0, 10).unwrap()[0].attempts == 0 {
        tokio::time::sleep(std::time::Duration::from_millis(2)).await;
    }
    webhooks.put("erp", message(2, 8)).unwrap();
    assert_eq!(header(&fixture.next().await, "webhook-id"), "msg_n2");
    assert_eq!(header(&fixture.next().await, "webhook-id"), "msg_n1");
    settled(&webhooks).await;
    drop(worker);
}

#[tokio::test]
async fn a_redirect_is_not_followed() {
    let mut fixture = Fixture::new([]).await;
    let elsewhere = format!("http://{}/hook?elsewhere", fixture.address);
    fixture.receiver.responses.lock().await.push_back(StubResponse::Redirect(elsewhere));
    let webhooks = fixture.webhooks();
    webhooks.put("erp", message(1, 7)).unwrap();
    let worker = start(&webhooks);
    fixture.next().await;
    // The next attempt uses the configured URL again.
    fixture.next().await;
    settled(&webhooks).await;
    let listed = webhooks.outbox().list("erp", None, 0, 10).unwrap();
    assert_eq!(listed[0].attempts, 2);
    drop(worker);
}

#[tokio::test]
async fn a_message_is_sent_again_with_the_same_id_after_a_crash() {
    let forever = Arc::new(Notify::new());
    let mut fixture = Fixture::new([StubResponse::Never(forever)]).await;
    let webhooks = fixture.webhooks();
    webhooks.put("erp", message(1, 7)).unwrap();
    webhooks.put("erp", message(2, 7)).unwrap();
    let worker = start(&webhooks);
    let first = fixture.next().await;
    // The receiver has the message, but the outbox doesn't know that, as after SIGKILL.
    drop(worker);
    drop(webhooks);
    let webhooks = fixture.webhooks();
    let worker = start(&webhooks);
    let again = fixture.next().await;
    assert_eq!(header(&first, "webhook-id"), header(&again, "webhook-id"));
    assert_eq!(first.1, again.1);
    assert_eq!(header(&fixture.next().await, "webhook-id"), "msg_n2");
    settled(&webhooks).await;
    drop(worker);
}

/// This ensures that no pending message is lost along with the server's state.
#[tokio::test]
async fn the_outbox_says_up_to_where_all_messages_were_delivered() {
    let fixture = Fixture::new([]).await;
    let webhooks = fixture.webhooks();
    let outbox = webhooks.outbox();
    assert_eq!(outbox.delivered_up_to("erp").unwrap(), None);
    outbox.begin("erp", 3).unwrap();
    assert_eq!(outbox.delivered_up_to("erp").unwrap(), Some(3));
    // Two events of the same entry.
    let messages = [1, 2].map(|number| NewMessage { position: 5, ..message(number, 7) });
    outbox.advance("erp", &messages, 6).unwrap();
    for (place, delivered) in [(1, 4), (2, 6)] {
        assert_eq!(outbox.delivered_up_to("erp").unwrap(), Some(4));
        outbox.delivered(place, "200").unwrap();
        assert_eq!(outbox.delivered_up_to("erp").unwrap(), Some(delivered));
    }
}

#[tokio::test]
async fn an_announcement_goes_once_to_the_webhooks_that_want_it() {
    let mut fixture = Fixture::new([]).await;
    let config = WebhookConfig { events: vec!["reminder.*".to_owned()], ..fixture.config() };
    let webhooks = fixture.webhooks_with(config);
    let announce = |kind| {
        let (key, at) = ("a".to_owned(), Timestamp::from_micros(1));
        let (object_id, data) = (uuid::Uuid::from_u128(1), serde_json::json!({}));
        webhooks.announce(&Announcement { key, kind, at, object_id, data }).unwrap();
    };
    [REMINDER_DUE, REMINDER_DUE, ALERT_UPDATED].into_iter().for_each(announce);
    let worker = start(&webhooks);
    let received = fixture.next().await;
    let event: serde_json::Value = serde_json::from_str(&received.1).unwrap();
    assert_eq!([&event["type"], &event["id"]], [REMINDER_DUE, header(&received, "webhook-id")]);
    settled(&webhooks).await;
    assert_eq!(webhooks.outbox().list("erp", None, 0, 10).unwrap().len(), 1);
    drop(worker);
}

#[tokio::test]
async fn reminders_are_opt_in_and_an_unknown_event_type_is_refused() {
    let fixture = Fixture::new([]).await;
    let subscribed =
        |pattern: &str| WebhookConfig { events: vec![pattern.to_owned()], ..fixture.config() };
    for config in [fixture.config(), subscribed("*")] {
        assert!(config.wants(ALERT_UPDATED) && !config.wants(REMINDER_DUE));
    }
    let refused = Endpoint::all(&[subscribed("alert.opened")], &[ALERT_UPDATED]);
    assert!(matches!(refused, Err(EndpointError::Events { .. })));
}

#[tokio::test]
async fn a_private_address_is_refused_unless_it_is_configured() {
    let fixture = Fixture::new([]).await;
    let open = |url: &str, allow_private| {
        let url = url.to_owned();
        Endpoint::all(&[WebhookConfig { url, allow_private, ..fixture.config() }], &[])
    };
    for url in [
        "http://example.com/hook",
        "https://127.0.0.1/hook",
        "https://[::1]/hook",
        "https://10.0.0.8/hook",
        "https://169.254.169.254/latest/meta-data",
        "https://[::ffff:10.0.0.8]/hook",
        // Browsers read this as 127.0.0.1.
        "https://2130706433/hook",
        "https://0x7f.1/hook",
        "https://user:password@example.com/hook",
        "file:///etc/passwd",
        "nonsense",
    ] {
        let refused = open(url, false);
        assert!(matches!(refused, Err(EndpointError::Url { .. })), "{url}");
    }
    open("https://example.com/hook", false).unwrap();
    open("http://10.0.0.8/hook", true).unwrap();
    // A name with a private address is refused when it is resolved.
    let port = fixture.address.port();
    let config = WebhookConfig {
        url: format!("https://localhost:{port}/hook"),
        allow_private: false,
        attempts: 1,
        ..fixture.config()
    };
    let webhooks = fixture.webhooks_with(config);
    webhooks.put("erp", message(1, 7)).unwrap();
    let worker = start(&webhooks);
    settled(&webhooks).await;
    let listed = webhooks.outbox().list("erp", None, 0, 10).unwrap();
    let last = listed[0].last.clone().unwrap();
    assert!(last.contains("no public address"), "{last}");
    drop(worker);
}

#[test]
fn special_addresses_are_not_public() {
    for special in [
        "0.0.0.0",
        "10.1.2.3",
        "100.64.0.1",
        "127.0.0.1",
        "169.254.169.254",
        "172.16.0.1",
        "192.0.0.1",
        "192.168.1.1",
        "198.18.0.1",
        "203.0.113.1",
        "224.0.0.1",
        "255.255.255.255",
        "::",
        "::1",
        "::ffff:127.0.0.1",
        "64:ff9b::a00:1",
        "fc00::1",
        "fd12::1",
        "fe80::1",
        "ff02::1",
        "2001::1",
        "2001:db8::1",
        "2002:7f00:1::1",
    ] {
        assert!(!is_public(special.parse().unwrap()), "{special}");
    }
    for public in ["1.1.1.1", "8.8.8.8", "100.128.0.1", "2606:4700::1111", "2a00:1450::1"] {
        assert!(is_public(public.parse().unwrap()), "{public}");
    }
}

#[test]
fn a_secret_is_one_or_two_lines_of_enough_bytes() {
    for wrong in [
        "",
        "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
        "whsec_c2hvcnQ=",
        "whsec_!!!!",
        &format!("{OLD}\n{OLD}\n{OLD}"),
    ] {
        assert!(Secrets::parse(wrong).is_none(), "{wrong}");
    }
    // The example from the Standard Webhooks specification.
    let secrets = Secrets::parse(OLD).unwrap();
    let signed =
        secrets.sign("msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, r#"{"test": 2432232314}"#);
    assert_eq!(signed, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
}

/// The domain's tests compare the golden files with the events.
#[test]
fn the_documented_events_and_their_fields_exist() {
    let read = |path: &str| {
        std::fs::read_to_string(format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"))).expect(path)
    };
    let document = read("docs/security/log-feed.md");
    let (_, table) = document.split_once("| event | fields | meaning |\n|---|---|---|\n").unwrap();
    for row in table.lines().take_while(|line| line.starts_with('|')) {
        let cells: Vec<_> = row.split('|').collect();
        let names = |column: usize| cells[column].split('`').skip(1).step_by(2);
        for event in names(1) {
            let golden = read(&format!("domain/tests/golden/{event}.json"));
            let example: serde_json::Value = serde_json::from_str(&golden).unwrap();
            for field in names(2) {
                assert!(example.get(field).is_some(), "{event} has no field {field}");
            }
        }
    }
}
