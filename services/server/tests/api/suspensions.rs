//! Suspensions through the API and the CLI: what a suspended user's credentials can still do, and
//! how approvers recover from an officer who suspends them all.
//!
//! A security officer can suspend a user alone, but reinstating one needs a quorum. Ada, Bob and
//! Cyd are approvers, Ian is an initiator, and Kim is an administrator.

use serde_json::{Value, json};
use strongroom_domain::governance::{Role, UserChange};
use strongroom_domain_testkit::names::label;

use crate::home::{Browser, Running, ServerHome, TestClock, cli, payment, user};

/// Makes Ada a security officer as well as an approver. Her token for that role is `officer`.
pub(crate) fn with_officer() -> ServerHome {
    let home = ServerHome::new();
    let roles = [Role::Approver, Role::Initiator, Role::SecurityOfficer].into();
    let groups = [label("board")].into();
    home.approve_user_changes(vec![UserChange::ChangeRights { user: user("ada"), roles, groups }]);
    issue_token(&home, "officer", "ada", "security_officer");
    home
}

pub(crate) fn issue_token(home: &ServerHome, file: &str, name: &str, role: &str) {
    let out = home.path(&format!("{file}.token")).display().to_string();
    let arguments = ["--user", &user(name).to_string(), "--role", role, "--out", &out];
    home.api_token_command("create", &arguments).unwrap();
}

/// Runs `strongroom user` with the token `file`.
pub(crate) fn user_command(
    home: &ServerHome,
    server: &Running,
    file: &str,
    arguments: &[&str],
) -> Value {
    let config = home.path("user.toml");
    std::fs::write(&config, format!("server = {:?}\ntoken_file = '{file}.token'\n", server.url))
        .unwrap();
    cli(&[&["user"], arguments, &["--config", config.to_str().unwrap()]].concat()).unwrap()
}

pub(crate) fn suspend(home: &ServerHome, server: &Running, name: &str) {
    let arguments = ["suspend", &user(name).to_string(), "--reason", "a stolen laptop"];
    user_command(home, server, "officer", &arguments);
}

async fn approve(home: &ServerHome, server: &Running, names: &[&str], proposal: &str) {
    for name in names {
        // Only the CLI has Ada's key.
        if *name == "ada" {
            let config = home.user_config(name, &server.url).display().to_string();
            cli(&["approval", "approve", proposal, "--yes", "--config", &config]).unwrap();
            continue;
        }
        let body = server.signed(home, name, proposal).await;
        let path = format!("/approvals/{proposal}");
        let response = server.post(&home.token(name), &path, proposal, &body).await;
        assert!(response.status < 300, "{response:?}");
    }
}

#[tokio::test]
async fn credentials_from_before_a_suspension_never_work_again() {
    let home = with_officer();
    let invitation = home.invite("bob");
    let clock = TestClock::default();
    let server = home.serve_at(&clock).await;
    let mut browser = Browser::new(&server);
    let reply = browser.enroll_passkey(&invitation, "bob").await;
    browser.adopt_session(reply);
    let withdrawal = payment(home.account, home.wallet, 1_000_000, &home.allowed);
    let requested = server.post(&home.token("ian"), "/transactions", "a", &withdrawal).await;
    let path = format!("/approvals/{}", requested.text("approval_id"));
    approve(&home, &server, &["bob"], &requested.text("approval_id")).await;

    suspend(&home, &server, "bob");
    browser.get("/me").await.is_problem(401, "unauthenticated");
    let stolen = home.token("bob");
    for path in [path.as_str(), &format!("{path}/message"), "/accounts", "/transactions"] {
        assert_eq!(server.get(&stolen, path).await.status, 403, "{path}");
    }
    let result = server.graphql(&stolen, "{ accounts { data { id } } }").await;
    assert!(result["data"]["accounts"].is_null(), "{result}");
    assert_eq!(server.get(&stolen, "/me").await.body["suspended"], true);
    // Bob's vote no longer counts, so one more approval is not a quorum.
    approve(&home, &server, &["cyd"], &requested.text("approval_id")).await;
    let shown = server.get(&home.token("ada"), &path).await.body;
    assert_eq!(shown["unverified"]["lapsed_voter_ids"], json!([user("bob")]), "{shown}");
    assert_eq!(shown["state"], "pending", "{shown}");

    let proposal = user_command(&home, &server, "ian", &["reinstate", &user("bob").to_string()]);
    approve(&home, &server, &["ada", "cyd"], proposal["id"].as_str().unwrap()).await;
    assert_eq!(server.get(&stolen, "/me").await.status, 401);
    browser.get("/me").await.is_problem(401, "unauthenticated");
    // The log dated the reinstatement by the real clock.
    clock.overtake_real_time();
    let reply = browser.sign_in("bob").await;
    browser.adopt_session(reply);
    assert_eq!(browser.get("/me").await.expect_success()["suspended"], false);
    server.stop().await;
}

#[tokio::test]
async fn approvers_remove_an_officer_who_has_suspended_everyone_else() {
    let home = with_officer();
    let server = home.serve().await;
    let withdrawal = payment(home.account, home.wallet, 1_000_000, &home.allowed);
    let requested = server.post(&home.token("ian"), "/transactions", "a", &withdrawal).await;
    for name in ["bob", "cyd"] {
        suspend(&home, &server, name);
    }
    approve(&home, &server, &["ada"], &requested.text("approval_id")).await;
    let path = format!("/transactions/{}", requested.text("id"));
    let details = server.get(&home.token("ian"), &path).await.body;
    assert_eq!(details["state"], "pending_approval", "{details}");
    for name in ["ian", "kim"] {
        suspend(&home, &server, name);
    }
    let refused = server.post(&home.token("ian"), "/transactions", "b", &withdrawal).await;
    assert_eq!(refused.status, 403, "{refused:?}");

    let demotion = user_command(&home, &server, "ian", &["demote", &user("ada").to_string()]);
    let demotion = demotion["id"].as_str().unwrap();
    let listed = user_command(&home, &server, "bob", &["suspensions"]);
    assert_eq!(listed[0]["officer_removals"], json!([demotion]), "{listed}");
    approve(&home, &server, &["bob", "cyd"], demotion).await;
    let path = format!("/users/{}/suspend", user("eve"));
    let late = server.post(&home.token("officer"), &path, "c", &json!({ "reason": "no" })).await;
    assert_eq!(late.status, 403, "{late:?}");

    let ids = ["bob", "cyd", "ian", "kim"].map(|name| user(name).to_string());
    let arguments = [&["reinstate"], &ids.each_ref().map(String::as_str)[..]].concat();
    let proposal = user_command(&home, &server, "ian", &arguments);
    approve(&home, &server, &["bob", "cyd"], proposal["id"].as_str().unwrap()).await;
    issue_token(&home, "new", "ian", "initiator");
    assert_eq!(user_command(&home, &server, "new", &["suspensions"]), json!([]));
    let withdrawal = payment(home.account, home.wallet, 1_000_000, &home.allowed);
    assert_eq!(
        server.post(&home.token("new"), "/transactions", "d", &withdrawal).await.status,
        202
    );
    server.stop().await;
}
