//! Tests `strongroom approval auto` against a compromised server. This auto-approver compares each
//! withdrawal in the log with its *order* in the institution's accounting system, and votes
//! accordingly. It runs as the user Ada.
//!
//! A compromised server can request a withdrawal that has no order, which the user Ian simulates
//! here. It can also falsify its responses, which a proxy simulates.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use axum::{
    Router,
    extract::State,
    http::{HeaderMap, Method, StatusCode, Uri},
};
use serde_json::{Value, json};
use strongroom_cli::{AutoApproverArguments, UserConfigFile};
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::{
    AccountId, Date, Network, Timestamp, UserId,
    governance::{Role, User, UserChange},
    signed_order::MAX_ORDER_AGE_DAYS,
};
use strongroom_domain_testkit::{
    genesis::{quorum, user},
    names::{key_of, public, sign},
};
use strongroom_eventlog::{Entry, Payload, leaf_hash};
use strongroom_service::clock;
use uuid::Uuid;

use crate::{
    book_transfers::book_transfer,
    home::{Running, ServerHome, payment},
};

/// The bearer token that the accounting system requires.
const CALLBACK_TOKEN: &str = "callback-token";

/// A proxy between the auto-approver and the server, which also plays the accounting system.
struct LyingProxy {
    client: reqwest::Client,
    server: String,
    /// The responses that the proxy substitutes, by path and query.
    own_responses: Mutex<BTreeMap<String, (StatusCode, String)>>,
    /// The entries that the proxy substitutes in every page of the log, by position.
    own_entries: Mutex<BTreeMap<u64, Value>>,
    /// The path and query of each `GET` so far.
    read: Mutex<Vec<String>>,
    /// The `Idempotency-Key` of each `POST` so far. The auto-approver posts only signatures. A bulk
    /// approval is listed once per proposal.
    signed: Mutex<Vec<String>>,
    /// Whether a long poll has begun.
    has_long_poll: AtomicBool,
}

/// Returns a substituted response if there is one, and otherwise forwards the request to the
/// server. Paths under `/orders/` belong to the accounting system.
async fn pass_on(
    State(proxy): State<Arc<LyingProxy>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: String,
) -> (StatusCode, String) {
    let path = uri.path_and_query().unwrap().to_string();
    let own_response = proxy.own_responses.lock().unwrap().get(&path).cloned();
    let key = headers.get("idempotency-key").map(|key| key.to_str().unwrap().to_owned());
    let sent: Value = serde_json::from_str(&body).unwrap_or_default();
    let proposals = sent["proposals"].as_array().map_or(1, Vec::len);
    let bearer = format!("Bearer {CALLBACK_TOKEN}");
    let is_authorized = headers.get("authorization").is_some_and(|sent| *sent == bearer);
    if path.contains("&wait=") {
        proxy.has_long_poll.store(true, Ordering::SeqCst);
    }
    let mut result = if path.starts_with("/orders/") && !is_authorized {
        (StatusCode::UNAUTHORIZED, String::new())
    } else if let Some(result) = own_response {
        result
    } else if path.starts_with("/orders/") {
        (StatusCode::NOT_FOUND, String::new())
    } else {
        let request = proxy.client.request(method, format!("{}{path}", proxy.server));
        let response = request.headers(headers).body(body).send().await.unwrap();
        (response.status(), response.text().await.unwrap())
    };
    if path.starts_with("/api/v1/log/entries") {
        let mut page: Value = serde_json::from_str(&result.1).unwrap();
        for item in page["items"].as_array_mut().unwrap() {
            let position = item["position"].as_u64().unwrap();
            if let Some(own) = proxy.own_entries.lock().unwrap().get(&position) {
                *item = with(own, "/position", position.into());
            }
        }
        result.1 = page.to_string();
    }
    match key {
        Some(key) => proxy.signed.lock().unwrap().extend(vec![key; proposals]),
        None => proxy.read.lock().unwrap().push(path),
    }
    result
}

/// A server whose policy lets the board approve book transfers.
struct ProxiedServer {
    home: ServerHome,
    server: Running,
    other_account: AccountId,
    proxy: Arc<LyingProxy>,
    proxy_url: String,
}

/// A withdrawal of 2,000,000 litoshi, and the server's genuine responses about it.
struct ShownWithdrawal {
    proposal: String,
    transfer: String,
    /// The response with the approval message for an approving vote.
    approval: Value,
    /// The position of the entry that opened the proposal, and the page that has only that entry.
    position: u64,
    entry: Value,
}

impl ShownWithdrawal {
    /// Returns the entry with a payload whose amount is 1,000,000 instead.
    fn false_payload(&self) -> Value {
        let mut page = self.entry.clone();
        let payload = page["items"][0]["payload"].as_str().unwrap();
        page["items"][0]["payload"] = payload.replace("\"2000000\"", "\"1000000\"").into();
        page
    }

    /// Like [`Self::false_payload`], with an entry that matches the payload.
    fn false_entry(&self) -> Value {
        let page = self.false_payload();
        let payload = page["items"][0]["payload"].as_str().unwrap().as_bytes();
        let root = Payload::parse(payload).unwrap().root();
        changed_entry(page, |entry| entry.payload_root = root)
    }

    /// The response with an approval message whose last line names the entry of `page`.
    fn approval_naming(&self, page: &Value) -> Value {
        let approval_message = self.approval["message"].as_str().unwrap();
        let (start, _) = approval_message.rsplit_once("entry ").unwrap();
        let item = &page["items"][0];
        let leaf = item["leaf"].as_str().unwrap();
        let mut approval = self.approval.clone();
        approval["message"] =
            format!("{start}entry {} with hash {leaf}\n", item["position"]).into();
        approval
    }
}

/// Changes the entry in a page of the log, and updates its hash.
fn changed_entry(mut page: Value, change: impl FnOnce(&mut Entry)) -> Value {
    let item = &mut page["items"][0];
    let mut entry = Entry::parse(item["entry"].as_str().unwrap().as_bytes()).unwrap();
    change(&mut entry);
    let bytes = entry.encode().unwrap();
    item["leaf"] = leaf_hash(&bytes).to_string().into();
    item["entry"] = String::from_utf8(bytes).unwrap().into();
    page
}

fn message_path(proposal: &str, vote: &str) -> String {
    format!("/api/v1/approvals/{proposal}/message?vote={vote}")
}

/// The body with one field replaced.
fn with(body: &Value, pointer: &str, value: Value) -> Value {
    let mut changed = body.clone();
    *changed.pointer_mut(pointer).unwrap() = value;
    changed
}

async fn until(mut is_done: impl FnMut() -> bool) {
    while !is_done() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

impl ProxiedServer {
    async fn open() -> Self {
        let home = ServerHome::new();
        let other_account = home.with_bus(async |bus| {
            bus.change_policy(|policy| policy.book_transfers = vec!["2 of board".parse().unwrap()])
                .await;
            bus.open_account(Network::LITECOIN_REGTEST).await
        });
        let server = home.serve().await;
        let proxy = Arc::new(LyingProxy {
            client: reqwest::Client::builder().no_proxy().build().unwrap(),
            server: server.url.clone(),
            own_responses: Mutex::default(),
            own_entries: Mutex::default(),
            read: Mutex::default(),
            signed: Mutex::default(),
            has_long_poll: AtomicBool::default(),
        });
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy_url = format!("http://{}", listener.local_addr().unwrap());
        // The auto-approver hangs up once the list shows its vote, which would cancel the handler
        // before it has counted the signature.
        let detached = async |proxy, method, uri, headers, body| {
            tokio::spawn(pass_on(proxy, method, uri, headers, body)).await.unwrap()
        };
        let router = Router::new().fallback(detached).with_state(Arc::clone(&proxy));
        tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        Self { home, server, other_account, proxy, proxy_url }
    }

    fn respond_with(&self, path: &str, status: StatusCode, body: String) {
        self.proxy.own_responses.lock().unwrap().insert(path.to_owned(), (status, body));
    }

    /// Makes the proxy respond to `path` with `body`.
    fn show(&self, path: &str, body: &Value) {
        self.respond_with(path, StatusCode::OK, body.to_string());
    }

    /// Makes the proxy replace the entry that opened `withdrawal` with the first one of `page`.
    fn show_entry(&self, withdrawal: &ShownWithdrawal, page: &Value) {
        self.proxy
            .own_entries
            .lock()
            .unwrap()
            .insert(withdrawal.position, page["items"][0].clone());
    }

    /// Returns a withdrawal dated today, which the accounting system doesn't have yet.
    fn withdrawal(&self, external_id: &str, amount: u64) -> Value {
        let mut body = payment(self.home.account, self.home.wallet, amount, &self.home.allowed);
        body["external_id"] = external_id.into();
        body["order_date"] = json!(Date::from_timestamp(clock::now()));
        body
    }

    fn book_transfer(&self, external_id: &str, amount: &str) -> Value {
        let mut body = book_transfer(self.home.account, self.other_account, amount);
        body["external_id"] = external_id.into();
        body
    }

    /// Returns the body of the response.
    async fn post(&self, path: &str, body: &Value) -> Value {
        let key = Uuid::now_v7().to_string();
        self.server.post(&self.home.token("ian"), path, &key, body).await.body
    }

    /// Requests a withdrawal or a book transfer, and returns its proposal.
    async fn request(&self, body: &Value) -> String {
        let path = if body["from"].is_null() { "/transactions" } else { "/book-transfers" };
        let response = self.post(path, body).await;
        response["approval_id"].as_str().unwrap_or_else(|| panic!("{response}")).to_owned()
    }

    /// Requests a withdrawal of 2,000,000 for an order of `ordered_amount`.
    async fn request_shown(&self, external_id: &str, ordered_amount: u64) -> ShownWithdrawal {
        self.show(&format!("/orders/{external_id}"), &self.withdrawal(external_id, ordered_amount));
        let response = self.post("/transactions", &self.withdrawal(external_id, 2_000_000)).await;
        let text = |field: &str| response[field].as_str().unwrap().to_owned();
        let proposal = text("approval_id");
        let ada = self.home.token("ada");
        let approval = self.server.get(&ada, &format!("/approvals/{proposal}/message")).await.body;
        let (_, end) = approval["message"].as_str().unwrap().rsplit_once("entry ").unwrap();
        let position: u64 = end.split(' ').next().unwrap().parse().unwrap();
        let path = format!("/log/entries?limit=1&after={}", position - 1);
        let entry = self.server.get(&ada, &path).await.body;
        ShownWithdrawal { proposal, transfer: text("id"), approval, position, entry }
    }

    /// Returns the auto-approver's vote as recorded in the log, or null.
    async fn recorded_vote(&self, proposal: &str) -> Value {
        let path = format!("/approvals/{proposal}");
        let shown = self.server.get(&self.home.token("ian"), &path).await;
        assert!(shown.body["votes"].is_array(), "{shown:?}");
        shown.body["votes"][0]["vote"].clone()
    }

    fn signatures(&self) -> usize {
        self.proxy.signed.lock().unwrap().len()
    }

    /// Waits until the auto-approver has read the proposal's entry twice by itself, so that its first
    /// attempt is over.
    async fn await_retry(&self, proposal: &str) {
        let shown =
            self.server.get(&self.home.token("ian"), &format!("/approvals/{proposal}")).await;
        let after = shown.body["leaf_position"].as_u64().unwrap() - 1;
        let path = format!("/api/v1/log/entries?limit=1&after={after}");
        let attempts =
            || self.proxy.read.lock().unwrap().iter().filter(|read| **read == path).count();
        until(|| attempts() >= 2).await;
    }

    /// Runs the auto-approver until `work` is done.
    async fn follow(&self, work: impl Future<Output = ()>) {
        self.follow_asking(format!("{}/orders/", self.proxy_url), work).await;
    }

    async fn follow_asking(&self, url: String, work: impl Future<Output = ()>) {
        let token_file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&token_file, CALLBACK_TOKEN).unwrap();
        let orders_token_file = Some(token_file.path().to_owned());
        let arguments = AutoApproverArguments { orders_url: url, orders_token_file };
        let config = UserConfigFile { config: Some(self.home.user_config("ada", &self.proxy_url)) };
        tokio::select! {
            ended = Box::pin(arguments.run(&config)) => panic!("{ended:?}"),
            done = tokio::time::timeout(Duration::from_mins(1), work) => done.unwrap(),
        }
    }
}

#[tokio::test]
async fn an_auto_approver_approves_orders_and_rejects_changed_ones() {
    let proxied = ProxiedServer::open().await;
    // The paying account's label looks like another account's ID.
    let labeled = format!("account-{}", proxied.home.account);
    let label = json!({ "labeled": labeled, "label": proxied.other_account });
    let labeling = proxied.post("/labels", &label).await;
    assert!(labeling["detail"].is_null(), "{labeling}");
    let mut expected = Vec::new();
    for (field, ordered, vote) in [
        ("max_fee", Value::Null, "approve"),
        ("amount", json!("1000"), "reject"),
        ("account_id", json!(proxied.other_account), "reject"),
        ("destination", json!(proxied.home.stranger), "reject"),
    ] {
        let withdrawal = proxied.withdrawal(field, 1_000_000);
        proxied
            .show(&format!("/orders/{field}"), &with(&withdrawal, &format!("/{field}"), ordered));
        expected.push((proxied.request(&withdrawal).await, vote));
    }
    for (amount, vote) in [("5", "approve"), ("6", "reject")] {
        proxied.show(&format!("/orders/{amount}"), &proxied.book_transfer(amount, "5"));
        expected.push((proxied.request(&proxied.book_transfer(amount, amount)).await, vote));
    }
    // This external ID looks like a path, and like the approval message's last line.
    let hash = "0".repeat(64);
    let external_id = format!("../a?b#c% Opened at: entry 1 with hash {hash}");
    let path =
        format!("/orders/..%2Fa%3Fb%23c%25%20Opened%20at:%20entry%201%20with%20hash%20{hash}");
    let withdrawal = proxied.withdrawal(&external_id, 1_000_000);
    proxied.show(&path, &withdrawal);
    expected.push((proxied.request(&withdrawal).await, "approve"));
    // Once the log has pruned an order, the server could replay it with another date.
    let yesterday =
        Date::from_timestamp(Timestamp::from_micros(clock::now().micros() - 86_400_000_000));
    let redated = proxied.withdrawal("redated", 1_000_000);
    proxied.show("/orders/redated", &with(&redated, "/order_date", json!(yesterday)));
    expected.push((proxied.request(&redated).await, "reject"));

    proxied.follow(until(|| proxied.signatures() >= expected.len())).await;
    for (number, (proposal, vote)) in expected.iter().enumerate() {
        assert_eq!(proxied.recorded_vote(proposal).await, *vote, "proposal {number}");
    }
    proxied.server.stop().await;
}

#[tokio::test]
async fn concurrent_proposals_share_their_requests() {
    const COUNT: usize = 12;
    let proxied = ProxiedServer::open().await;
    let mut proposals = Vec::new();
    for number in 0..COUNT {
        let order = proxied.book_transfer(&number.to_string(), "5");
        proxied.show(&format!("/orders/{number}"), &order);
        proposals.push(proxied.request(&order).await);
    }
    proxied.follow(until(|| proxied.signatures() >= COUNT)).await;
    for proposal in &proposals {
        assert_eq!(proxied.recorded_vote(proposal).await, "approve");
    }
    let read = proxied.proxy.read.lock().unwrap().clone();
    // The entries may straddle the boundary of two pages.
    assert!(read.iter().filter(|path| path.contains("/log/entries")).count() <= 2, "{read:?}");
    proxied.server.stop().await;
}

#[tokio::test]
async fn an_idle_auto_approver_waits_for_an_event() {
    let proxied = ProxiedServer::open().await;
    let withdrawal = proxied.withdrawal("late", 1_000_000);
    proxied.show("/orders/late", &withdrawal);
    let work = async {
        until(|| proxied.proxy.has_long_poll.load(Ordering::SeqCst)).await;
        let proposal = proxied.request(&withdrawal).await;
        until(|| proxied.signatures() == 1).await;
        assert_eq!(proxied.recorded_vote(&proposal).await, "approve");
    };
    proxied.follow(work).await;
    proxied.server.stop().await;
}

#[tokio::test]
async fn an_auto_approvers_rejection_opens_an_alert() {
    let home = ServerHome::new();
    let bots = [0xe1, 0xe2].map(|id| UserId(Uuid::from_u128(id)));
    let bot = |id| User { auto_approver: true, ..user(id, &[Role::Approver], &["bots"]) };
    home.approve_user_changes(bots.map(|id| UserChange::Enroll(bot(id))).into());
    let payee = home.with_bus(async |bus| {
        bus.change_policy(|policy| policy.book_transfers = quorum(2, "bots")).await;
        bus.open_account(Network::LITECOIN_REGTEST).await
    });
    let server = home.serve().await;
    let body = book_transfer(home.account, payee, "5");
    let created = server.post(&home.token("ian"), "/book-transfers", "a", &body).await;
    let proposal = created.text("approval_id");
    let token_file = home.path("bot.token").display().to_string();
    let grant = ["--user", &bots[0].to_string(), "--role", "approver", "--out", &token_file];
    home.api_token_command("create", &grant).unwrap();
    let (token, key) = (home.token("bot"), key_of(bots[0].0));
    let shown = server.get(&token, &message_path(&proposal, "reject").replace("/api/v1", "")).await;
    let signature = sign(&key, &shown.text("message"));
    let vote = json!({ "vote": "reject", "key": public(&key), "signature": signature });
    let response = server.post(&token, &format!("/approvals/{proposal}"), "b", &vote).await;
    assert!(response.status < 300, "{response:?}");

    let alerted = async {
        loop {
            let alerts = server.get(&home.token("eve"), "/alerts").await.body;
            let mut open = alerts["data"].as_array().unwrap().iter();
            if let Some(alert) = open.find(|alert| alert["job"] == "rejections") {
                break alert.clone();
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let alert = tokio::time::timeout(Duration::from_secs(90), alerted).await.unwrap();
    assert_eq!(alert["unverified"]["reason"]["code"], "auto_approver_rejected");
    assert_eq!(alert["unverified"]["reason"]["params"]["proposal"], proposal);
    server.stop().await;
}

#[tokio::test]
async fn an_auto_approver_signs_nothing_if_the_server_lies() {
    let proxied = ProxiedServer::open().await;
    // This withdrawal matches its order. It is canceled, and the server substitutes its data for
    // that of the others.
    let honest = proxied.request_shown("honest", 2_000_000).await;
    proxied.post(&format!("/transactions/{}/cancel", honest.transfer), &json!({})).await;
    let mut proposals = Vec::new();
    for lie in 0..7 {
        let ordered_amount = if lie < 6 { 1_000_000 } else { 2_000_000 };
        let withdrawal = proxied.request_shown(&format!("lie-{lie}"), ordered_amount).await;
        let approval_path = message_path(&withdrawal.proposal, "approve");
        match lie {
            // Lies 0 to 4 pass off a withdrawal of 2,000,000 as one that may be approved, with a
            // falsified entry or with data of the honest withdrawal.
            0 => proxied.show_entry(&withdrawal, &withdrawal.false_payload()),
            1 => proxied.show_entry(&withdrawal, &withdrawal.false_entry()),
            2 => proxied.show_entry(&withdrawal, &honest.entry),
            3 => {
                proxied.show_entry(&withdrawal, &honest.entry);
                proxied.show(&approval_path, &withdrawal.approval_naming(&honest.entry));
            }
            4 => {
                proxied.show_entry(&withdrawal, &withdrawal.false_entry());
                proxied.show(&approval_path, &honest.approval);
            }
            // The auto-approver wants to reject, but is given the message for approving.
            5 => proxied.show(&message_path(&withdrawal.proposal, "reject"), &withdrawal.approval),
            // A forged approval message and its entry try to make the auto-approver reject a
            // genuine order, by signing the genuine approval message.
            _ => {
                proxied.show_entry(&withdrawal, &withdrawal.false_entry());
                proxied
                    .show(&approval_path, &withdrawal.approval_naming(&withdrawal.false_entry()));
            }
        }
        proposals.push(withdrawal.proposal);
    }
    let retries = async {
        for proposal in &proposals {
            proxied.await_retry(proposal).await;
        }
    };
    proxied.follow(retries).await;
    assert_eq!(proxied.signatures(), 0);
    proxied.server.stop().await;
}

#[tokio::test]
async fn an_auto_approver_signs_no_list_with_an_unchecked_entry() {
    let proxied = ProxiedServer::open().await;
    let honest = proxied.request_shown("honest", 2_000_000).await;
    // The auto-approver compares a forged entry with the order, and then gets the genuine bulk
    // approval from the server.
    let changed = proxied.request_shown("changed", 1_000_000).await;
    proxied.show_entry(&changed, &changed.false_entry());
    let approval = changed.approval_naming(&changed.false_entry());
    proxied.show(&message_path(&changed.proposal, "approve"), &approval);
    proxied.follow(until(|| proxied.signatures() >= 3)).await;
    assert!(proxied.recorded_vote(&changed.proposal).await.is_null());
    assert_eq!(proxied.recorded_vote(&honest.proposal).await, "approve");
    proxied.server.stop().await;
}

#[tokio::test]
async fn an_auto_approver_approves_no_unsigned_order_that_may_have_been_refunded() {
    let proxied = ProxiedServer::open().await;
    // The server prepares entries for later days, which it could withhold until after a refund.
    let mut proposals = Vec::new();
    for days in [MAX_ORDER_AGE_DAYS, MAX_ORDER_AGE_DAYS + 1] {
        let withdrawal = proxied.request_shown(&format!("after-{days}"), 2_000_000).await;
        let late = changed_entry(withdrawal.entry.clone(), |entry| {
            entry.time = entry.time.plus_seconds(days * 86_400);
        });
        let path = message_path(&withdrawal.proposal, "approve");
        proxied.show_entry(&withdrawal, &late);
        proxied.show(&path, &withdrawal.approval_naming(&late));
        proposals.push(withdrawal.proposal);
    }
    let retries = async {
        for proposal in &proposals {
            proxied.await_retry(proposal).await;
        }
    };
    proxied.follow(retries).await;
    let read = proxied.proxy.read.lock().unwrap().clone();
    let is_rejecting = |proposal: &String| read.contains(&message_path(proposal, "reject"));
    assert_eq!(proposals.iter().map(is_rejecting).collect::<Vec<_>>(), [false, true]);
    proxied.server.stop().await;
}

#[tokio::test]
async fn a_signature_for_a_false_entry_is_worthless() {
    let proxied = ProxiedServer::open().await;
    let withdrawal = proxied.request_shown("withdrawal", 1_000_000).await;
    proxied.show_entry(&withdrawal, &withdrawal.false_entry());
    let approval = withdrawal.approval_naming(&withdrawal.false_entry());
    proxied.show(&message_path(&withdrawal.proposal, "approve"), &approval);
    proxied.follow(until(|| proxied.signatures() >= 2)).await;
    assert!(proxied.recorded_vote(&withdrawal.proposal).await.is_null());
    // With the same key, the second attempt would get the stored refusal of the first.
    let keys = proxied.proxy.signed.lock().unwrap().clone();
    assert_ne!(keys[0], keys[1]);
    proxied.server.stop().await;
}

#[tokio::test]
async fn an_auto_approver_signs_nothing_until_it_has_the_order() {
    let proxied = ProxiedServer::open().await;
    let home = &proxied.home;
    let unordered = payment(home.account, home.wallet, 1_000_000, &home.allowed);
    let mut proposals = vec![proxied.request(&unordered).await];
    let order = |external_id: &str| proxied.withdrawal(external_id, 1_000_000);
    let responses = [
        ("missing", StatusCode::NOT_FOUND, String::new()),
        ("failing", StatusCode::INTERNAL_SERVER_ERROR, order("failing").to_string()),
        ("rubbish", StatusCode::OK, "<html>".to_owned()),
        ("only-yes", StatusCode::OK, json!({ "approve": true }).to_string()),
        ("endless", StatusCode::OK, order("endless").to_string() + &" ".repeat(300_000)),
    ];
    for (external_id, status, body) in &responses {
        proxied.respond_with(&format!("/orders/{external_id}"), *status, body.clone());
        proposals.push(proxied.request(&order(external_id)).await);
    }
    let work = async {
        for proposal in &proposals {
            proxied.await_retry(proposal).await;
        }
        assert_eq!(proxied.signatures(), 0);
        for (external_id, _, _) in &responses {
            proxied.show(&format!("/orders/{external_id}"), &order(external_id));
        }
        until(|| proxied.signatures() >= responses.len()).await;
    };
    proxied.follow(work).await;
    assert!(proxied.recorded_vote(&proposals[0]).await.is_null());
    for proposal in &proposals[1..] {
        assert_eq!(proxied.recorded_vote(proposal).await, "approve");
    }
    proxied.server.stop().await;
}

#[tokio::test]
async fn an_auto_approver_signs_nothing_while_the_accounting_is_down() {
    let proxied = ProxiedServer::open().await;
    let proposal = proxied.request(&proxied.withdrawal("withdrawal", 1_000_000)).await;
    let unreachable_url = "http://127.0.0.1:1/orders".to_owned();
    proxied.follow_asking(unreachable_url, proxied.await_retry(&proposal)).await;
    assert_eq!(proxied.signatures(), 0);
    proxied.server.stop().await;
}
