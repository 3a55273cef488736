//! Two servers that share a log on PostgreSQL. The second takes over with an old copy of the first
//! one's data directory. It still knows which sessions, codes and tokens have ended, because both
//! servers keep that in the database.

use crate::home::{Browser, ServerHome, TestClock, admin};
use serde_json::{Value, json};
use strongroom_store_testkit::postgres::Cluster;

#[tokio::test]
#[ignore = "needs postgres"]
async fn after_a_takeover_nothing_that_ended_works_again() {
    let home = ServerHome::new();
    let [invitation, of_bob] = ["ada", "bob"].map(|name| home.invite(name));
    let cluster = Cluster::start();
    let log = cluster.database();
    let file = home.path("data/log.db");
    admin(&["log", "migrate", "--from", file.to_str().unwrap(), "--to", &log]).unwrap();
    let store = format!("[log_store]\nlocation = {log:?}\n");
    let second = home.twin();
    let clock = TestClock::default();

    let server = home.serve_with_at(&store, &clock).await;
    let mut ada = Browser::new(&server);
    let reply = ada.enroll_passkey(&invitation, "ada").await;
    let codes = ada.adopt_session(reply)["recovery_codes"].clone();
    let codes = [0, 1].map(|place| codes[place].as_str().unwrap().to_owned());
    ada.by_recovery_code("ada", &codes[0]).await.expect_success();
    let begun = ada
        .send_as_console("POST", "/sign-in/passkey", &json!({ "name": "ada" }))
        .await
        .expect_success();
    let credential = ada.sign_challenge(&begun["passkey"]);
    let proof = json!({ "ceremony": begun["ceremony"], "credential": credential });
    ada.send_as_console("POST", "/sign-in/passkey/finish", &proof).await.expect_success();
    let mut bob = Browser::new(&server);
    let reply = bob.enroll_passkey(&of_bob, "bob").await;
    bob.adopt_session(reply);
    assert_eq!(bob.send_as_console("DELETE", "/session", &Value::Null).await.status, 204);
    let token = server.get(&home.token("ian"), "/me").await.text("token");
    home.write_config("");
    let elsewhere = home.api_token_command("revoke", &[&token]).unwrap_err();
    assert!(elsewhere.to_string().contains("[log_store]"), "{elsewhere}");
    home.write_config(&store);
    home.api_token_command("revoke", &[&token]).unwrap();
    server.get(&home.token("ian"), "/me").await.is_problem(401, "unauthenticated");
    let cookies = [ada.cookie, bob.cookie];
    server.stop().await;

    let server = second.serve_with_at(&store, &clock).await;
    server.get(&home.token("ian"), "/me").await.is_problem(401, "unauthenticated");
    assert_eq!(server.get(&home.token("kim"), "/me").await.status, 200);
    let mut there = Browser::new(&server);
    there.by_invitation(&invitation).await.is_problem(403, "invitation-refused");
    there.by_recovery_code("ada", &codes[0]).await.is_problem(401, "sign-in-refused");
    there.by_recovery_code("ada", &codes[1]).await.expect_success();
    let again = there.send_as_console("POST", "/sign-in/passkey/finish", &proof).await;
    again.is_problem(401, "sign-in-refused");
    // Ada's session continues. Bob has ended his.
    for (cookie, status) in cookies.into_iter().zip([200, 401]) {
        there.cookie = cookie;
        assert_eq!(there.get("/me").await.status, status);
    }
    there.passkey = ada.passkey;
    there.sign_in("ada").await.expect_success();
    server.stop().await;
}
