//! Service accounts that sign their requests, and API tokens restricted to some IP ranges. Each
//! signature has a nonce, which the server accepts only once, so an attacker can't replay a
//! captured request.
//!
//! A server doesn't know the nonces used before it started, so it accepts only signatures with its
//! own random tag.

use std::{collections::BTreeSet, fmt::Write as _};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use ed25519_dalek::{Signer as _, SigningKey};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use strongroom_domain::{
    Bytes, UserId,
    governance::{Role, ServiceAccount, UserChange},
};
use strongroom_follower::{AskError, SIGNATURE_TAG_HEADER};

use crate::home::{Browser, Reply, ServerHome, TestClock, seeded, user};

/// The service account's ID, and the seed of its key.
const ID: &str = "00000000-0000-4000-8000-0000000000b1";
const SEED: u8 = 77;

fn service_account(clock: &TestClock, scopes: &[&str], networks: &[&str]) -> UserChange {
    UserChange::EnrollServiceAccount(ServiceAccount {
        id: ID.parse::<UserId>().unwrap(),
        key: Bytes(seeded(SEED).verifying_key().to_bytes().to_vec()),
        roles: BTreeSet::from([Role::Initiator]),
        scopes: scopes.iter().map(|scope| (*scope).to_owned().try_into().unwrap()).collect(),
        networks: networks.iter().map(|network| (*network).to_owned()).collect(),
        expires_at: clock.now().plus_seconds(3600),
    })
}

/// A signed request.
struct Signed {
    method: &'static str,
    path: &'static str,
    body: Value,
    headers: Vec<(&'static str, String)>,
}

/// Signs requests for one server process.
struct RequestSigner {
    origin: String,
    clock: TestClock,
    /// The process's tag, as a signature parameter. Empty until it is known.
    tag: String,
}

impl RequestSigner {
    /// Learns the server's tag from the refusal of a first request.
    async fn new(browser: &Browser, clock: &TestClock) -> Self {
        let (origin, clock) = (browser.origin.clone(), clock.clone());
        let untagged = Self { origin, clock, tag: String::new() };
        let first = sign(&untagged, &seeded(SEED), ME, Value::Null, "nonce-0000000000");
        let refusal = send(browser, &first).await;
        refusal.is_problem(409, "signature-tag-outdated");
        let tag = refusal.headers[SIGNATURE_TAG_HEADER].to_str().unwrap();
        Self { tag: format!(";tag=\"{tag}\""), ..untagged }
    }
}

fn sign(
    account: &RequestSigner,
    key: &SigningKey,
    route: (&'static str, &'static str),
    body: Value,
    nonce: &str,
) -> Signed {
    let RequestSigner { origin, clock, tag } = account;
    let (method, path) = route;
    let created = clock.now().micros() / 1_000_000;
    let mut covered = vec!["@method", "@target-uri"];
    let mut headers = Vec::new();
    if !body.is_null() {
        let digest = STANDARD.encode(Sha256::digest(body.to_string()));
        headers.push(("content-digest", format!("sha-256=:{digest}:")));
        headers.push(("idempotency-key", format!("key-{nonce}")));
        covered.extend(["content-digest", "idempotency-key"]);
    }
    let names: Vec<_> = covered.iter().map(|name| format!("\"{name}\"")).collect();
    let params = format!(
        "({});created={created};expires={};nonce=\"{nonce}\";keyid=\"{ID}\";alg=\"ed25519\"{tag}",
        names.join(" "),
        created + 30
    );
    let mut base = format!("\"@method\": {method}\n\"@target-uri\": {origin}{path}\n");
    for (name, value) in &headers {
        let _ = writeln!(base, "\"{name}\": {value}");
    }
    let _ = write!(base, "\"@signature-params\": {params}");
    let signature = STANDARD.encode(key.sign(base.as_bytes()).to_bytes());
    headers.push(("signature-input", format!("sig={params}")));
    headers.push(("signature", format!("sig=:{signature}:")));
    Signed { method, path, body, headers }
}

async fn send(browser: &Browser, signed: &Signed) -> Reply {
    let headers: Vec<_> =
        signed.headers.iter().map(|(name, value)| (*name, value.as_str())).collect();
    browser.send(signed.method, signed.path, &headers, &signed.body).await
}

const ME: (&str, &str) = ("GET", "/api/v1/me");
const ACCOUNTS: (&str, &str) = ("POST", "/api/v1/accounts");

#[tokio::test]
async fn a_service_account_signs_each_request_once_with_its_body() {
    let home = ServerHome::new();
    let clock = TestClock::default();
    home.approve_user_changes(vec![service_account(&clock, &[], &[])]);
    let server = home.serve_at(&clock).await;
    let browser = Browser::new(&server);
    let account = RequestSigner::new(&browser, &clock).await;
    let key = seeded(SEED);
    let signed = sign(&account, &key, ME, Value::Null, "nonce-0000000001");
    let me = send(&browser, &signed).await.expect_success();
    assert_eq!((&me["via"], &me["user"]), (&json!("service_account"), &json!(ID)));
    // An exact replay.
    send(&browser, &signed).await.is_problem(401, "request-signature-invalid");
    let body = json!({ "asset": "litecoin-regtest/ltc" });
    let mut open = sign(&account, &key, ACCOUNTS, body, "nonce-0000000002");
    let reply = send(&browser, &open).await;
    assert!(reply.status < 300, "{}", reply.body);
    // The body or the `Idempotency-Key` was changed in transit, or the body isn't signed.
    let mut changed = sign(&account, &key, ACCOUNTS, open.body.clone(), "nonce-0000000003");
    changed.body = json!({ "asset": "litecoin-regtest/ltc", "client_id": ID });
    send(&browser, &changed).await.is_problem(401, "request-signature-invalid");
    let mut other = sign(&account, &key, ACCOUNTS, open.body.clone(), "nonce-0000000004");
    other.headers[1].1 = "another".to_owned();
    send(&browser, &other).await.is_problem(401, "request-signature-invalid");
    let mut added = sign(&account, &key, ("GET", ACCOUNTS.1), Value::Null, "nonce-0000000005");
    added.body = open.body.take();
    send(&browser, &added).await.is_problem(401, "request-signature-invalid");
    let stranger = sign(&account, &seeded(78), ME, Value::Null, "nonce-0000000006");
    send(&browser, &stranger).await.is_problem(401, "request-signature-invalid");
    let expired = sign(&account, &key, ME, Value::Null, "nonce-0000000007");
    clock.pass(31);
    send(&browser, &expired).await.is_problem(401, "request-signature-invalid");
    server.stop().await;
}

#[tokio::test]
async fn a_suspended_service_account_is_refused() {
    let home = ServerHome::new();
    let clock = TestClock::default();
    home.approve_user_changes(vec![service_account(&clock, &[], &[])]);
    let officer = home.token_as(Role::SecurityOfficer);
    let server = home.serve_at(&clock).await;
    let browser = Browser::new(&server);
    let account = RequestSigner::new(&browser, &clock).await;
    let reason = json!({ "reason": "a leaked key" });
    assert_eq!(
        server.post(&officer, &format!("/users/{ID}/suspend"), "a", &reason).await.status,
        201
    );
    let signed = sign(&account, &seeded(SEED), ME, Value::Null, "nonce-0000000001");
    send(&browser, &signed).await.is_problem(401, "request-signature-invalid");
    server.stop().await;
}

#[tokio::test]
async fn the_compliance_servers_client_signs_what_the_server_expects() {
    let home = ServerHome::new();
    let UserChange::EnrollServiceAccount(usual) = service_account(&TestClock::default(), &[], &[])
    else {
        unreachable!()
    };
    let service_account = ServiceAccount { roles: [Role::Compliance].into(), ..usual };
    home.approve_user_changes(vec![UserChange::EnrollServiceAccount(service_account)]);
    let server = home.serve().await;
    let client = |seed| server.service_account(ID.parse().unwrap(), seed);
    assert!(!client(SEED).entries(0, 0).await.unwrap().is_empty());
    assert!(matches!(client(78).entries(0, 0).await, Err(AskError::Unavailable(_))));
    // The rules refuse it, so its signature and its body were accepted.
    let list = json!({ "list": "own", "sha256": "00".repeat(32) });
    let body = json!({ "subject": { "accept_list": list } });
    let refused = client(SEED).post("/api/v1/approvals", "once-0000000001", &body).await;
    let Err(AskError::Refused(message)) = refused else { panic!("{refused:?}") };
    assert!(!message.contains(&server.origin()), "{message}");
    server.stop().await;
}

#[tokio::test]
async fn a_new_server_refuses_a_replay_and_accepts_a_new_signature_at_once() {
    let home = ServerHome::new();
    // It stands still, so the result can't depend on the time.
    let clock = TestClock::default();
    home.approve_user_changes(vec![service_account(&clock, &[], &[])]);
    let server = home.serve_at(&clock).await;
    let browser = Browser::new(&server);
    let old = RequestSigner::new(&browser, &clock).await;
    let mut captured = sign(&old, &seeded(SEED), ME, Value::Null, "nonce-0000000001");
    send(&browser, &captured).await.expect_success();
    server.stop().await;
    // A restarted or different server doesn't know the nonce.
    let server = home.serve_at(&clock).await;
    let browser = Browser::new(&server);
    send(&browser, &captured).await.is_problem(409, "signature-tag-outdated");
    let new = RequestSigner::new(&browser, &clock).await;
    // That refusal has told the attacker the new tag, but the signature covers the old one.
    captured.headers[0].1 = captured.headers[0].1.replace(&old.tag, &new.tag);
    send(&browser, &captured).await.is_problem(401, "request-signature-invalid");
    let again = sign(&new, &seeded(SEED), ME, Value::Null, "nonce-0000000002");
    send(&browser, &again).await.expect_success();
    server.stop().await;
}

#[tokio::test]
async fn a_service_account_is_limited_to_its_networks_scopes_and_lifetime() {
    let home = ServerHome::new();
    let clock = TestClock::default();
    home.approve_user_changes(vec![service_account(&clock, &["read_me"], &["192.0.2.0/24"])]);
    let server = home.serve_at(&clock).await;
    let mut browser = Browser::new(&server);
    browser.address = "192.0.2.200";
    let account = RequestSigner::new(&browser, &clock).await;
    let key = seeded(SEED);
    let signed = sign(&account, &key, ME, Value::Null, "nonce-0000000001");
    browser.address = "198.51.100.9";
    send(&browser, &signed).await.is_problem(401, "request-signature-invalid");
    browser.address = "192.0.2.200";
    send(&browser, &signed).await.expect_success();
    let body = json!({ "asset": "litecoin-regtest/ltc" });
    let open = sign(&account, &key, ACCOUNTS, body, "nonce-0000000002");
    assert_eq!(send(&browser, &open).await.status, 403);
    // Service accounts can't step up, and have no sessions.
    let step_up = sign(&account, &key, ("GET", "/api/v1/session"), Value::Null, "nonce-0000000003");
    assert_eq!(send(&browser, &step_up).await.status, 403);
    clock.pass(3601);
    let late = sign(&account, &key, ME, Value::Null, "nonce-0000000004");
    send(&browser, &late).await.is_problem(401, "request-signature-invalid");
    server.stop().await;
}

#[tokio::test]
async fn a_stolen_token_is_useless_from_another_address() {
    let home = ServerHome::new();
    let out = home.path("bound.token");
    let issue = ["--user", &user("ian").to_string(), "--out", out.to_str().unwrap()];
    let bound = ["--role", "initiator", "--ip-range", "192.0.2.0/24"];
    home.api_token_command("create", &[&issue[..], &bound].concat()).unwrap();
    let token = std::fs::read_to_string(&out).unwrap().trim().to_owned();
    let server = home.serve_at(&TestClock::default()).await;
    let mut browser = Browser::new(&server);
    let bearer = format!("Bearer {token}");
    let headers = [("authorization", bearer.as_str())];
    let me = browser.send("GET", "/api/v1/me", &headers, &Value::Null).await.expect_success();
    assert_eq!(me["via"], "token");
    browser.address = "198.51.100.9";
    let stolen = browser.send("GET", "/api/v1/me", &headers, &Value::Null).await;
    stolen.is_problem(401, "unauthenticated");
    // An API token has no session, so its caller can't step up.
    browser.address = "192.0.2.7";
    let reply = browser.send("GET", "/api/v1/session", &headers, &Value::Null).await;
    assert_eq!(reply.status, 403);
    server.stop().await;
    // Without a trusted proxy, an attacker's spoofed header is ignored.
    let server = home.serve().await;
    let spoofed = [headers[0], ("x-forwarded-for", "192.0.2.7")];
    let reply = server.send("GET", "/api/v1/me", &spoofed, "").await;
    reply.is_problem(401, "unauthenticated");
    server.stop().await;
}
