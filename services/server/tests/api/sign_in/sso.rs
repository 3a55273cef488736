//! Single sign-on with a real OpenID Connect provider, which some tests make hostile.
//!
//! A single sign-on session can only read until its user steps up by presenting a passkey.

use std::{collections::BTreeMap, fs};

use reqwest::{Url, redirect::Policy};
use serde_json::{Value, json};
use strongroom_api::{
    access::MAX_S,
    authorization::{Authorization, AuthorizationConfig},
    op::Op,
    rest::operations::{Route, TABLE, permissions},
};
use strongroom_domain::{
    Bytes, UserId,
    governance::{Role, ServiceAccount, UserChange},
};
use strongroom_domain_testkit::names::label;
use strongroom_server_testkit::IdentityProvider;

use super::secrets;
use crate::home::{Browser, Reply, Running, ServerHome, TestClock, payment, seeded, user};

const ORIGIN: &str = "http://localhost:3008";

/// Starts a provider at which Ada's and Bob's subjects are their names, and returns its settings.
fn provider(home: &ServerHome, tls: &Value) -> (IdentityProvider, String) {
    let provider = IdentityProvider::start(&[ORIGIN], tls);
    let subjects = ["ada", "bob"].map(|name| (name, user(name).to_string()));
    let settings = format!("[sign_in.sso]\n{}", provider.configure(&home.path(""), &subjects));
    (provider, settings)
}

/// Gives Ada every role that can move funds or stop them.
fn empower_ada(home: &ServerHome) {
    let roles = [Role::Approver, Role::Initiator, Role::SecurityOfficer].into();
    let groups = [label("board")].into();
    home.approve_user_changes(vec![UserChange::ChangeRights { user: user("ada"), roles, groups }]);
}

fn client() -> reqwest::Client {
    let builder = reqwest::Client::builder().no_proxy().redirect(Policy::none());
    builder.danger_accept_invalid_certs(true).build().unwrap()
}

/// Makes the test provider rotate its key or misbehave, depending on `path`.
async fn control(provider: &IdentityProvider, path: &str) {
    client().get(format!("{}/{path}", provider.issuer)).send().await.unwrap();
}

/// Logs in at the provider, and returns the request that finishes the sign-in `begun`.
async fn log_in(begun: &Value, subject: &str) -> Value {
    let client = client();
    let mut url: Url = begun["url"].as_str().unwrap().parse().unwrap();
    let mut cookies = Vec::new();
    while !url.as_str().starts_with(ORIGIN) {
        if url.path().starts_with("/interaction/") {
            url.query_pairs_mut().append_pair("subject", subject);
        }
        let request = client.get(url.clone()).header("cookie", cookies.join("; "));
        let response = request.send().await.unwrap();
        assert!(response.status().is_redirection(), "{:?}", response.text().await);
        for cookie in response.headers().get_all("set-cookie") {
            cookies.push(cookie.to_str().unwrap().split(';').next().unwrap().to_owned());
        }
        url = url.join(response.headers()["location"].to_str().unwrap()).unwrap();
    }
    let query: BTreeMap<_, _> = url.query_pairs().collect();
    json!({ "ceremony": begun["ceremony"], "state": query["state"], "code": query["code"] })
}

impl Browser {
    async fn begin_sso(&self) -> Reply {
        self.send_as_console("POST", "/sign-in/sso", &Value::Null).await
    }

    async fn finish_sso(&self, response: &Value) -> Reply {
        self.send_as_console("POST", "/sign-in/sso/finish", response).await
    }

    async fn by_sso(&self, subject: &str) -> Reply {
        self.finish_sso(&log_in(&self.begin_sso().await.expect_success(), subject).await).await
    }

    async fn enter_by_sso(&mut self, subject: &str) {
        let reply = self.by_sso(subject).await;
        assert_eq!(self.adopt_session(reply)["method"], "sso");
    }
}

/// Returns how many of today's authentication events have this kind.
async fn count(home: &ServerHome, server: &Running, kind: &str) -> u64 {
    let events = server.get(&home.token("eve"), "/authentication-events").await.body;
    let events = events.as_array().unwrap().iter().filter(|event| event["kind"] == kind);
    events.map(|event| event["count"].as_u64().unwrap()).sum()
}

#[tokio::test]
#[ignore = "needs oidc"]
async fn a_compromised_provider_only_reads() {
    let home = ServerHome::new();
    empower_ada(&home);
    let invitation = home.invite("ada");
    let (_provider, settings) = provider(&home, &Value::Null);
    let clock = TestClock::default();
    let server = home.serve_with_at(&settings, &clock).await;
    let mut attacker = Browser::new(&server);
    attacker.enter_by_sso("ada").await;
    attacker.enroll("mallory").await.is_problem(403, "invitation-refused");
    let step_up = attacker.send_as_console("POST", "/session/step-up", &Value::Null).await;
    assert_eq!(step_up.body["reason_code"], "passkey_missing");
    let mut ada = Browser::new(&server);
    let reply = ada.enroll_passkey(&invitation, "ada").await;
    ada.adopt_session(reply);

    for _ in 0..9 {
        // The oldest session is evicted, and a stopped clock would leave that choice to chance.
        clock.pass(1);
        attacker.enter_by_sso("ada").await;
    }
    assert_eq!(
        ada.get("/sessions").await.expect_success()["data"].as_array().unwrap().len(),
        1 + 8
    );
    attacker.get("/accounts").await.expect_success();
    let authorization = Authorization::new(AuthorizationConfig::default(), permissions());
    // Signing out and stepping up affect only this session. Enrollment failed above, and GraphQL's
    // fields are checked like their routes.
    let exempt = [Op::EndSession, Op::StepUp, Op::Enroll, Op::AskGraphql];
    for operation in TABLE.iter().filter(|operation| !exempt.contains(&operation.op)) {
        for Route { method, path, .. } in
            operation.routes.iter().filter(|route| route.method != "GET")
        {
            if authorization.is_public(operation.op) || path.ends_with("/passkeys/finish") {
                continue;
            }
            let path = path.replace("/api/v1", "").replace("{id}", &user("ada").to_string());
            let reply = attacker.send_as_console(method, &path, &json!({})).await;
            assert_eq!(reply.status, 403, "{method} {path}: {}", reply.body);
        }
    }
    let creation = ada.send_as_console("POST", "/passkeys", &Value::Null).await.expect_success();
    let credential = attacker.create_passkey(&creation["passkey"]);
    let passkey = json!({ "ceremony": creation["ceremony"], "credential": credential });
    attacker
        .send_as_console("POST", "/passkeys/finish", &passkey)
        .await
        .is_problem(403, "step-up-needed");
    // The console shows no more than the API.
    attacker.get("/authentication-events").await.is_problem(403, "step-up-needed");
    for (browser, is_shown) in [(&attacker, false), (&ada, true)] {
        let path = "/security?category=authentication";
        let page = browser.send("GET", path, &[], &Value::Null).await.expect_success();
        assert_eq!(page.as_str().unwrap().contains(ada.address), is_shown);
    }

    // Ada's own passkey gives her single sign-on session all of her permissions.
    ada.enter_by_sso("ada").await;
    let withdrawal = payment(home.account, home.wallet, 5000, &home.allowed);
    ada.send_as_console("POST", "/transactions", &withdrawal)
        .await
        .is_problem(403, "step-up-needed");
    let reply = ada.step_up().await;
    ada.adopt_session(reply);
    ada.send_as_console("POST", "/transactions", &withdrawal).await.expect_success();
    attacker
        .send_as_console("POST", "/transactions", &withdrawal)
        .await
        .is_problem(403, "step-up-needed");
    server.stop().await;

    let server = home.serve_at(&clock).await;
    let mut browser = Browser::new(&server);
    browser.cookie = attacker.cookie;
    browser.get("/me").await.is_problem(401, "unauthenticated");
    server.stop().await;
}

#[tokio::test]
#[ignore = "needs oidc"]
async fn a_response_works_once_and_only_for_its_own_sign_in() {
    let home = ServerHome::new();
    let (_provider, settings) = provider(&home, &Value::Null);
    let clock = TestClock::default();
    let server = home.serve_with_at(&settings, &clock).await;
    let browser = Browser::new(&server);
    let begin = async || browser.begin_sso().await.expect_success();
    let own = log_in(&begin().await, "ada").await;
    let other = log_in(&begin().await, "bob").await;
    for (field, value) in [
        ("state", &other["state"]),
        ("ceremony", &other["ceremony"]),
        ("ceremony", &json!("")),
        ("code", &Value::Null),
        // PKCE keeps an attacker from redeeming a stolen code in a sign-in of their own.
        ("code", &other["code"]),
    ] {
        let mut response = own.clone();
        response[field] = value.clone();
        browser.finish_sso(&response).await.is_problem(401, "sso-failed");
    }
    let foreign = [("origin", "https://evil.example")];
    let forged = browser.send("POST", "/api/v1/sign-in/sso/finish", &foreign, &own).await;
    forged.is_problem(403, "cross-site");
    assert_eq!(browser.finish_sso(&own).await.expect_success()["user"], user("ada").to_string());
    browser.finish_sso(&own).await.is_problem(401, "sso-failed");

    let mut altered = begin().await;
    altered["url"] = altered["url"].as_str().unwrap().replace("nonce=", "nonce=other").into();
    browser.finish_sso(&log_in(&altered, "ada").await).await.is_problem(401, "sso-failed");
    assert_eq!(count(&home, &server, "sso_used").await, 1);
    assert_eq!(count(&home, &server, "sso_rejected").await, 7);
    let late = log_in(&begin().await, "ada").await;
    clock.pass(5 * 60);
    browser.finish_sso(&late).await.is_problem(401, "sso-failed");
    server.stop().await;
}

#[tokio::test]
#[ignore = "needs oidc"]
async fn only_users_whom_a_quorum_has_admitted_sign_in() {
    let home = ServerHome::new();
    empower_ada(&home);
    let clock = TestClock::default();
    let [robot, stranger] = [77, 78].map(|number| UserId(uuid::Uuid::from_u128(number << 64)));
    home.approve_user_changes(vec![UserChange::EnrollServiceAccount(ServiceAccount {
        id: robot,
        key: Bytes(seeded(77).verifying_key().to_bytes().to_vec()),
        roles: [Role::Initiator].into(),
        scopes: [].into(),
        networks: [].into(),
        expires_at: clock.now().plus_seconds(3600),
    })]);
    let invitation = home.invite("ada");
    let (provider, settings) = provider(&home, &Value::Null);
    let server = home.serve_with_at(&settings, &clock).await;
    let mut bob = Browser::new(&server);
    bob.enter_by_sso("bob").await;
    let mut ada = Browser::new(&server);
    let reply = ada.enroll_passkey(&invitation, "ada").await;
    ada.adopt_session(reply);
    let path = format!("/users/{}/suspend", user("bob"));
    ada.send_as_console("POST", &path, &json!({ "reason": "a stolen laptop" }))
        .await
        .expect_success();
    bob.get("/me").await.is_problem(401, "unauthenticated");
    bob.by_sso("bob").await.is_problem(403, "refused/user_suspended");

    // The file is read at each sign-in.
    let subjects = [("robot", robot), ("stranger", stranger), ("cyd", user("cyd"))];
    provider.configure(&home.path(""), &subjects.map(|(name, id)| (name, id.to_string())));
    bob.by_sso("cyd").await.expect_success();
    for subject in ["robot", "stranger", "ada", "CYD", "<b>call us</b>\n"] {
        let refused = bob.by_sso(subject).await;
        refused.is_problem(403, "sso-unknown");
        assert!(!refused.body["detail"].as_str().unwrap().contains(['<', '\n']));
    }
    assert_eq!(count(&home, &server, "sso_rejected").await, 6);
    server.stop().await;
}

#[tokio::test]
#[ignore = "needs oidc"]
async fn required_single_sign_on_leaves_no_other_way_in() {
    let home = ServerHome::new();
    let [of_ada, of_bob] = ["ada", "bob"].map(|name| home.invite(name));
    let (_provider, settings) = provider(&home, &Value::Null);
    let clock = TestClock::default();
    let server = home.serve_with_at(&settings, &clock).await;
    let mut earlier = Browser::new(&server);
    let reply = earlier.enroll_passkey(&of_ada, "ada").await;
    let codes = earlier.adopt_session(reply)["recovery_codes"].clone();
    let code = codes[0].as_str().unwrap();
    server.stop().await;

    let server = home.serve_with_at(&format!("{settings}required = true\n"), &clock).await;
    let mut ada = Browser::new(&server);
    (ada.cookie, ada.passkey) = (earlier.cookie, earlier.passkey);
    ada.get("/me").await.is_problem(401, "unauthenticated");
    let name = json!({ "name": "ada" });
    ada.send_as_console("POST", "/sign-in/passkey", &name).await.is_problem(403, "sso-required");
    ada.by_recovery_code("ada", code).await.is_problem(403, "sso-required");
    ada.by_invitation(&of_bob).await.is_problem(403, "sso-required");
    assert_eq!(server.get(&home.token("ada"), "/me").await.status, 200);

    // One user's single sign-on doesn't admit another.
    let mut bob = Browser::new(&server);
    bob.enter_by_sso("bob").await;
    bob.by_recovery_code("ada", code).await.is_problem(403, "sso-required");
    ada.enter_by_sso("ada").await;
    ada.by_invitation(&of_bob).await.is_problem(403, "sso-required");
    let reply = bob.enroll_passkey(&of_bob, "bob").await;
    bob.adopt_session(reply);
    bob.get("/me").await.expect_success();

    // The challenge of a step-up opens no new session.
    let begun =
        ada.send_as_console("POST", "/session/step-up", &Value::Null).await.expect_success();
    let credential = ada.sign_challenge(&begun["passkey"]);
    let proof = json!({ "ceremony": begun["ceremony"], "credential": credential });
    ada.send_as_console("POST", "/sign-in/passkey/finish", &proof)
        .await
        .is_problem(403, "sso-required");

    // A recovery code works within the session, but doesn't prolong it.
    for _ in 1..MAX_S / 600 {
        clock.pass(600);
        ada.get("/me").await.expect_success();
    }
    let reply = ada.by_recovery_code("ada", code).await;
    ada.adopt_session(reply);
    let reply = ada.add_passkey().await;
    ada.adopt_session(reply);
    ada.get("/me").await.expect_success();
    clock.pass(600);
    ada.get("/me").await.is_problem(401, "unauthenticated");
    server.stop().await;
}

#[tokio::test]
#[ignore = "needs oidc"]
async fn a_provider_can_rotate_its_key_but_not_break_the_protocol() {
    let home = ServerHome::new();
    let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    fs::write(home.path("ca.pem"), identity.cert.pem()).unwrap();
    let tls = json!({ "cert": identity.cert.pem(), "key": identity.signing_key.serialize_pem() });
    let (provider, settings) = provider(&home, &tls);
    let clock = TestClock::default();
    let server = home.serve_with_at(&settings, &clock).await;
    Browser::new(&server).begin_sso().await.is_problem(503, "unavailable");
    server.stop().await;

    let settings = format!("{settings}certificate_file = 'ca.pem'\n");
    let server = home.serve_with_at(&settings, &clock).await;
    let browser = Browser::new(&server);
    browser.by_sso("bob").await.expect_success();
    for fault in ["issuer", "script", "plaintext", "huge", "redirect"] {
        control(&provider, &format!("fault/{fault}")).await;
        assert_eq!(browser.begin_sso().await.status, 503, "{fault}");
    }
    for fault in ["unsigned", "forged"] {
        control(&provider, &format!("fault/{fault}")).await;
        assert_eq!(browser.by_sso("bob").await.body["code"], "sso_failed", "{fault}");
    }
    control(&provider, "fault/none").await;
    control(&provider, "rotate-key").await;
    browser.by_sso("bob").await.expect_success();
    server.stop().await;

    drop(provider);
    let server = home.serve_with_at(&settings, &clock).await;
    Browser::new(&server).begin_sso().await.is_problem(503, "unavailable");
    server.stop().await;
    for (wrong, advice) in [
        (settings.replace("https://127.0.0.1", "http://login.example"), "must use https://"),
        // Subjects are unique only within their issuer.
        (settings.replace("127.0.0.1", "login.example"), "list the subjects"),
        (settings.replace("sso.secret", "missing.secret"), "missing.secret"),
        (settings.replace("ca.pem", "subjects.toml"), "PEM"),
    ] {
        let error = home.refused_with(&wrong).await;
        assert!(error.contains(advice), "{error}");
    }
}

#[tokio::test]
#[ignore = "needs oidc"]
async fn the_logs_have_the_sign_in_but_not_its_code() {
    let home = ServerHome::new();
    let (_provider, settings) = provider(&home, &Value::Null);
    let settings = format!("access_log = 'access.jsonl'\n{settings}");
    let (served, url) = secrets::serve(&home, &settings).await;
    let browser = Browser::at(&url);
    let response = log_in(&browser.begin_sso().await.expect_success(), "ada").await;
    let code = response["code"].as_str().unwrap();
    browser.send("GET", &format!("/sign-in?code={code}"), &[], &Value::Null).await.expect_success();
    browser.finish_sso(&response).await.expect_success();
    browser.finish_sso(&response).await.is_problem(401, "sso-failed");
    drop(served);
    let [log, access, secret] = ["server.log", "access.jsonl", "sso.secret"]
        .map(|file| fs::read_to_string(home.path(file)).unwrap());
    assert!(log.contains("invalid_grant"), "{log}");
    let line: Value = serde_json::from_str(access.lines().next().unwrap()).unwrap();
    assert_eq!(line["route"], "/api/v1/sign-in/sso/finish");
    assert_eq!(line["user"], user("ada").to_string());
    assert!([log, access].iter().all(|text| !text.contains(code) && !text.contains(&secret)));
}
