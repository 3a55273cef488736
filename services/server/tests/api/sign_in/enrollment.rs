//! Invitations: what they allow, and that each stops working once it has enrolled a passkey.

use serde_json::{Value, json};
use strongroom_credentials::{Invitation, ServiceKind};

use crate::{
    home::{Browser, ServerHome, TestClock, cli},
    proofs::witnessed,
};

#[tokio::test]
async fn an_invitation_enrolls_a_passkey_once_and_the_passkey_signs_in() {
    let home = ServerHome::new();
    let invitation = home.invite("ada");
    let clock = TestClock::default();
    let server = home.serve_at(&clock).await;
    let mut ada = Browser::new(&server);
    let reply = ada.enroll_passkey(&invitation, "Ada").await;
    let cookie = reply.set_cookie().unwrap();
    for part in ["; HttpOnly", "; SameSite=Strict", "; Path=/"] {
        assert!(cookie.contains(part), "{cookie}");
    }
    let enrolled_session = ada.adopt_session(reply);
    assert_eq!(enrolled_session["recovery_codes"].as_array().unwrap().len(), 10);
    assert_eq!(
        (&enrolled_session["method"], enrolled_session["stepped_up_at"].is_string()),
        (&json!("passkey"), true)
    );
    let me = ada.get("/me").await.expect_success();
    assert_eq!((&me["via"], &me["user"]), (&json!("session"), &enrolled_session["user"]));
    assert_eq!(me["token"], Value::Null);
    // A second attempt, from the beginning or from the middle.
    ada.by_invitation(&invitation).await.is_problem(403, "invitation-refused");
    ada.enroll("ada").await.is_problem(403, "invitation-refused");
    let first = ada.cookie.clone();
    let reply = ada.sign_in("ada").await;
    ada.adopt_session(reply);
    assert_ne!(ada.cookie, first, "a new id at each sign-in");
    server.stop().await;
}

#[tokio::test]
async fn without_a_passkey_a_newcomer_reads_as_often_as_they_like() {
    let home = ServerHome::new();
    let invitation = home.invite("ada");
    let clock = TestClock::default();
    let server = home.serve_at(&clock).await;
    let mut ada = Browser::new(&server);
    for _ in 0..2 {
        let reply = ada.by_invitation(&invitation).await;
        let session = ada.adopt_session(reply);
        assert_eq!(
            (&session["method"], &session["stepped_up_at"]),
            (&json!("invitation"), &Value::Null)
        );
        ada.get("/wallets").await.expect_success();
        let page = ada.send("GET", "/passkey", &[], &Value::Null).await.expect_success();
        assert!(page.as_str().unwrap().contains("Create your passkey"), "{page}");
        clock.pass(20 * 60);
        ada.get("/wallets").await.is_problem(401, "unauthenticated");
    }
    let reply = ada.by_invitation(&invitation).await;
    ada.adopt_session(reply);
    // A session by invitation can't write, not even where no step-up (a fresh passkey check) is
    // normally needed.
    let vote = json!({ "vote": "approve", "key": "00", "signature": "00" });
    let id = format!("/approvals/{}", uuid::Uuid::new_v4());
    ada.send_as_console("POST", &id, &vote).await.is_problem(403, "step-up-needed");
    let stepping = ada.send_as_console("POST", "/session/step-up", &Value::Null).await;
    stepping.is_problem(403, "refused/role_missing");
    ada.add_passkey().await.is_problem(403, "step-up-needed");
    let reply = ada.enroll("ada").await;
    ada.adopt_session(reply);
    let voted = ada.send_as_console("POST", &id, &vote).await;
    assert_ne!(voted.body["code"], "step_up_needed");
    assert!([400, 404, 422].contains(&voted.status), "{}", voted.body);
    server.stop().await;
}

#[tokio::test]
async fn the_first_passkey_ends_all_other_sessions_by_invitation() {
    let home = ServerHome::new();
    let invitation = home.invite("ada");
    let server = home.serve_at(&TestClock::default()).await;
    let mut slow = Browser::new(&server);
    let reply = slow.by_invitation(&invitation).await;
    slow.adopt_session(reply);
    let begun = slow
        .send_as_console("POST", "/enrollment", &json!({ "name": "eve" }))
        .await
        .expect_success();
    Browser::new(&server).enroll_passkey(&invitation, "ada").await.expect_success();
    let credential = slow.create_passkey(&begun["passkey"]);
    let made = json!({ "ceremony": begun["ceremony"], "credential": credential });
    let late = slow.send_as_console("POST", "/enrollment/finish", &made).await;
    late.is_problem(401, "unauthenticated");
    slow.get("/me").await.is_problem(401, "unauthenticated");
    server.stop().await;
}

#[tokio::test]
async fn all_invalid_invitations_get_the_same_response() {
    let home = ServerHome::new();
    let old = home.invite("ada");
    let clock = TestClock::default();
    let server = home.serve_at(&clock).await;
    let mut attacker = Browser::new(&server);
    let reply = attacker.by_invitation(&old).await;
    attacker.adopt_session(reply);
    server.stop().await;
    let [new, to_compliance] = home.invite_to_both("ada");
    let server = home.serve_at(&clock).await;
    // The new invitation also ends the sessions that the old one opened.
    let mut browser = Browser::new(&server);
    browser.cookie = attacker.cookie;
    browser.get("/me").await.is_problem(401, "unauthenticated");
    let mut details = Vec::new();
    for wrong in [old.as_str(), &to_compliance, &"0".repeat(192), "nonsense", ""] {
        let reply = browser.by_invitation(wrong).await;
        reply.is_problem(403, "invitation-refused");
        details.push(reply.body);
    }
    assert!(details.windows(2).all(|pair| pair[0] == pair[1]));
    let reply = browser.by_invitation(&new).await;
    browser.adopt_session(reply);
    for name in ["a", "two words", "ada:x", &"a".repeat(65), "ädä"] {
        browser.enroll(name).await.is_problem(400, "malformed");
    }
    server.stop().await;
}

/// The server then can't tell which invitations were used.
#[tokio::test]
async fn no_invitation_works_after_the_servers_state_is_lost() {
    let home = ServerHome::new();
    let old = home.invite("ada");
    let (server, _witnesses) = witnessed(&home, "").await;
    while !home.path("data/checkpoint").exists() {
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    server.stop().await;
    for file in ["state.db", "state.db-wal", "state.db-shm"] {
        let _ = std::fs::remove_file(home.path("data").join(file));
    }
    let clock = TestClock::default();
    // Also after another restart.
    for _ in 0..2 {
        let server = home.serve_at(&clock).await;
        let refused = Browser::new(&server).by_invitation(&old).await;
        refused.is_problem(403, "invitation-refused");
        server.stop().await;
    }
    let new = home.invite("ada");
    let server = home.serve_at(&clock).await;
    Browser::new(&server).enroll_passkey(&new, "ada").await.expect_success();
    server.stop().await;
}

/// Enrolling with the new invitation also ends the user's earlier sessions.
#[tokio::test]
async fn a_new_invitation_replaces_the_account_of_its_user() {
    let home = ServerHome::new();
    let clock = TestClock::default();
    let first = home.invite("ada");
    let second = home.invite("bob");
    let server = home.serve_at(&clock).await;
    let mut ada = Browser::new(&server);
    let reply = ada.enroll_passkey(&first, "ada").await;
    ada.adopt_session(reply);
    let mut bob = Browser::new(&server);
    bob.enroll_passkey(&second, "ADA ").await.is_problem(400, "malformed");
    let reply = bob.enroll("bob").await;
    bob.adopt_session(reply);
    let Browser { cookie, passkey, .. } = ada;
    let of_bob = bob.cookie;
    server.stop().await;
    let again = home.invite("ada");
    let server = home.serve_at(&clock).await;
    let mut ada = Browser::new(&server);
    ada.cookie = cookie;
    // The new invitation changes nothing until it has enrolled a passkey. Sessions continue after a
    // restart.
    ada.get("/me").await.expect_success();
    let mut other = Browser::new(&server);
    let reply = other.by_invitation(&again).await;
    other.adopt_session(reply);
    ada.get("/me").await.expect_success();
    other.enroll("ada.l").await.expect_success();
    ada.get("/me").await.is_problem(401, "unauthenticated");
    ada.passkey = passkey;
    let begun = ada
        .send_as_console("POST", "/sign-in/passkey", &json!({ "name": "ada" }))
        .await
        .expect_success();
    assert!(!begun["passkey"]["publicKey"]["allowCredentials"].as_array().unwrap().is_empty());
    let mut bob = Browser::new(&server);
    bob.cookie = of_bob;
    bob.get("/me").await.expect_success();
    server.stop().await;
}

#[test]
fn an_invitation_works_at_one_service_only() {
    let invitations = Invitation::for_each_service();
    let services = [ServiceKind::Custody, ServiceKind::Compliance, ServiceKind::Mirror];
    let governance = invitations[0].hash(ServiceKind::Custody);
    for (invitation, own) in invitations.iter().zip(services) {
        for service in services {
            assert_eq!(invitation.hash(service) == governance, service == own);
        }
    }
}

#[test]
fn the_command_line_makes_an_invitation_and_shows_only_its_hash() {
    let directory = tempfile::tempdir().unwrap();
    let out = directory.path().join("invitation");
    let result = cli(&["user", "invite", "--out", out.to_str().unwrap()]).unwrap();
    let text = std::fs::read_to_string(&out).unwrap();
    let invitation = Invitation::read(text.trim()).unwrap();
    assert_eq!(result["invitation_sha256"], invitation.hash(ServiceKind::Custody).to_string());
    assert!(!result.to_string().contains(text.trim()));
    // An existing file isn't overwritten.
    assert!(cli(&["user", "invite", "--out", out.to_str().unwrap()]).is_err());
}
