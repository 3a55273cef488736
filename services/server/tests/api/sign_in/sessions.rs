//! Sessions: IDs are always fresh, lifetimes are limited, and a cookie alone can't change anything.
//!
//! A step-up is a fresh passkey check within a session.

use crate::home::{Browser, Running, ServerHome, TestClock};
use serde_json::{Value, json};

async fn signed_in(server: &Running, invitation: &str) -> Browser {
    let mut ada = Browser::new(server);
    let reply = ada.enroll_passkey(invitation, "ada").await;
    ada.adopt_session(reply);
    ada
}

#[tokio::test]
async fn an_id_that_an_attacker_planted_is_never_a_session() {
    let home = ServerHome::new();
    let invitation = home.invite("ada");
    let server = home.serve_at(&TestClock::default()).await;
    let mut ada = Browser::new(&server);
    let planted = "5".repeat(64);
    ada.cookie = Some(planted.clone());
    let reply = ada.enroll_passkey(&invitation, "ada").await;
    ada.adopt_session(reply);
    assert_ne!(ada.cookie.as_deref(), Some(planted.as_str()));
    // A step-up also issues a new ID, and invalidates the old one.
    let before = ada.cookie.clone();
    let csrf = ada.csrf.clone();
    let reply = ada.step_up().await;
    ada.adopt_session(reply);
    assert!(ada.cookie != before && ada.csrf != csrf);
    for old in [Some(planted), before] {
        let mut attacker = Browser::new(&server);
        attacker.cookie = old;
        attacker.get("/me").await.is_problem(401, "unauthenticated");
    }
    // Two cookies with this name count as none.
    let two = format!("strongroom={}; strongroom={}", ada.cookie.as_ref().unwrap(), "5".repeat(64));
    let mut none = Browser::new(&server);
    none.cookie = None;
    let reply = none.send("GET", "/api/v1/me", &[("cookie", &two)], &Value::Null).await;
    reply.is_problem(401, "unauthenticated");
    server.stop().await;
}

#[tokio::test]
async fn a_cookie_without_our_own_page_changes_nothing() {
    let home = ServerHome::new();
    let invitation = home.invite("ada");
    let server = home.serve_at(&TestClock::default()).await;
    let ada = signed_in(&server, &invitation).await;
    let origin = ("origin", ada.origin.as_str());
    let csrf = ("x-csrf-token", ada.csrf.as_str());
    let forged = ("x-csrf-token", "0".repeat(64));
    for headers in [
        &[][..],
        &[origin],
        &[csrf],
        &[origin, (forged.0, &forged.1)],
        &[("origin", "https://evil.example"), csrf],
        &[origin, csrf, ("sec-fetch-site", "cross-site")],
    ] {
        for (method, path) in [("POST", "/api/v1/recovery-codes"), ("DELETE", "/api/v1/session")] {
            ada.send(method, path, headers, &Value::Null).await.is_problem(403, "cross-site");
        }
        let query = json!({ "query": "{ me { user } }" });
        ada.send("POST", "/graphql", headers, &query).await.is_problem(403, "cross-site");
    }
    // Another site can't sign a user in either.
    let body = json!({ "name": "ada" });
    let foreign = [("origin", "https://evil.example")];
    ada.send("POST", "/api/v1/sign-in/passkey", &foreign, &body)
        .await
        .is_problem(403, "cross-site");
    ada.get("/me").await.expect_success();
    ada.send_as_console("POST", "/recovery-codes", &Value::Null).await.expect_success();
    server.stop().await;
}

#[tokio::test]
async fn a_session_ends_when_idle_or_after_twelve_hours() {
    let home = ServerHome::new();
    let invitation = home.invite("ada");
    let clock = TestClock::default();
    let server = home.serve_at(&clock).await;
    let mut ada = signed_in(&server, &invitation).await;
    clock.pass(14 * 60);
    ada.get("/me").await.expect_success();
    clock.pass(14 * 60);
    ada.get("/me").await.expect_success();
    clock.pass(16 * 60);
    ada.get("/me").await.is_problem(401, "unauthenticated");
    let reply = ada.sign_in("ada").await;
    ada.adopt_session(reply);
    for _ in 0..(12 * 6 - 1) {
        clock.pass(10 * 60);
        ada.get("/me").await.expect_success();
    }
    // A step-up doesn't extend the session.
    let reply = ada.step_up().await;
    ada.adopt_session(reply);
    clock.pass(10 * 60);
    ada.get("/me").await.is_problem(401, "unauthenticated");
    server.stop().await;
}

#[tokio::test]
async fn a_user_sees_their_sessions_and_ends_one_or_all() {
    let home = ServerHome::new();
    let invitation = home.invite("ada");
    let of_bob = home.invite("bob");
    let server = home.serve_at(&TestClock::default()).await;
    let mut ada = signed_in(&server, &invitation).await;
    let first = ada.cookie.clone();
    let reply = ada.sign_in("ada").await;
    ada.adopt_session(reply);
    let mut bob = Browser::new(&server);
    let reply = bob.enroll_passkey(&of_bob, "bob").await;
    bob.adopt_session(reply);
    let items = ada.get("/sessions").await.expect_success()["data"].clone();
    assert_eq!(items.as_array().unwrap().len(), 2);
    assert!(items.as_array().unwrap().iter().all(|session| session["csrf"].is_null()));
    let here = ada.get("/session").await.expect_success()["session"].clone();
    let other =
        items.as_array().unwrap().iter().find(|session| session["session"] != here).unwrap();
    let other = format!("/sessions/{}", other["session"].as_str().unwrap());
    // A user can't end another user's session.
    bob.send_as_console("DELETE", &other, &Value::Null).await.is_problem(404, "not-found");
    assert_eq!(ada.send_as_console("DELETE", &other, &Value::Null).await.status, 204);
    let mut old = Browser::new(&server);
    old.cookie = first;
    old.get("/me").await.is_problem(401, "unauthenticated");
    let reply = ada.send_as_console("DELETE", "/sessions", &Value::Null).await;
    assert!(reply.status == 204 && reply.set_cookie().unwrap().contains("Max-Age=0"));
    ada.get("/me").await.is_problem(401, "unauthenticated");
    let reply = bob.send_as_console("DELETE", "/session", &Value::Null).await;
    assert_eq!(reply.status, 204);
    bob.get("/me").await.is_problem(401, "unauthenticated");
    server.stop().await;
}

/// The step-up must also have come from the same IP address as the request.
#[tokio::test]
async fn an_important_request_needs_a_recent_step_up() {
    let home = ServerHome::new();
    let invitation = home.invite("ada");
    let clock = TestClock::default();
    let server = home.serve_at(&clock).await;
    let mut ada = signed_in(&server, &invitation).await;
    ada.send_as_console("POST", "/recovery-codes", &Value::Null).await.expect_success();
    clock.pass(5 * 60);
    ada.send_as_console("POST", "/recovery-codes", &Value::Null)
        .await
        .is_problem(403, "step-up-needed");
    ada.add_passkey().await.is_problem(403, "step-up-needed");
    let reply = ada.step_up().await;
    ada.adopt_session(reply);
    ada.send_as_console("POST", "/recovery-codes", &Value::Null).await.expect_success();
    // From another address the session can still read, but its proof doesn't count.
    ada.address = "198.51.100.9";
    assert_eq!(ada.get("/me").await.expect_success()["stepped_up_at"], Value::Null);
    ada.send_as_console("POST", "/recovery-codes", &Value::Null)
        .await
        .is_problem(403, "step-up-needed");
    let reply = ada.step_up().await;
    ada.adopt_session(reply);
    ada.send_as_console("POST", "/recovery-codes", &Value::Null).await.expect_success();
    let reply = ada.add_passkey().await;
    ada.adopt_session(reply);
    let reply = ada.sign_in("ada").await;
    ada.adopt_session(reply);
    server.stop().await;
}

#[tokio::test]
async fn a_challenge_works_once_and_only_for_its_user() {
    let home = ServerHome::new();
    let invitation = home.invite("ada");
    let of_bob = home.invite("bob");
    let server = home.serve_at(&TestClock::default()).await;
    let mut ada = signed_in(&server, &invitation).await;
    let mut bob = Browser::new(&server);
    let reply = bob.enroll_passkey(&of_bob, "bob").await;
    bob.adopt_session(reply);
    let begun = ada
        .send_as_console("POST", "/sign-in/passkey", &json!({ "name": "ada" }))
        .await
        .expect_success();
    let credential = ada.sign_challenge(&begun["passkey"]);
    let shown = json!({ "ceremony": begun["ceremony"], "credential": credential });
    ada.send_as_console("POST", "/sign-in/passkey/finish", &shown).await.expect_success();
    let again = ada.send_as_console("POST", "/sign-in/passkey/finish", &shown).await;
    again.is_problem(401, "sign-in-refused");
    // One user's proof can't step up another user's session.
    let begun =
        ada.send_as_console("POST", "/session/step-up", &Value::Null).await.expect_success();
    let credential = ada.sign_challenge(&begun["passkey"]);
    let shown = json!({ "ceremony": begun["ceremony"], "credential": credential });
    let stolen = bob.send_as_console("POST", "/session/step-up/finish", &shown).await;
    stolen.is_problem(401, "sign-in-refused");
    server.stop().await;
}
