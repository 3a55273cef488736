//! The console's security section: interruptions (conditions that currently block withdrawals),
//! signers, keys, and serving the section at its own address. Also tests the access log.

use crate::home::{Browser, Running, ServerHome, TestClock};
use crate::suspensions::with_officer;
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread")]
async fn the_server_refuses_a_protocol_version_that_it_does_not_know() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let protocol_version = strongroom_domain::governance::NEWEST_PROTOCOL_VERSION + 1;
    let body = json!({ "subject": { "users": { "change_protocol_version": { "protocol_version": protocol_version } } } });
    let response = server.post(&home.token("ian"), "/approvals", "p", &body).await;
    assert_eq!(response.body["code"], "protocol_version", "{response:?}");
    server.stop().await;
}

#[tokio::test]
async fn the_first_line_says_whether_withdrawals_work() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    let ian = home.token("ian");
    // No signer runs, so no witness cosigns the log, and the wallet can't pay.
    let stops = server.get(&eve, "/interruptions").await.body;
    assert_eq!(stops[0]["reason"]["code"], "interrupted_by_missing_witnesses", "{stops}");
    // Interruptions of all withdrawals are listed before those of only some.
    let everything: Vec<_> = stops
        .as_array()
        .unwrap()
        .iter()
        .map(|interruption| interruption["everything"] == true)
        .collect();
    assert_eq!((everything.first(), everything.last()), (Some(&true), Some(&false)), "{stops}");
    let wallet = format!("wallet {}", home.wallet);
    assert!(
        stops.as_array().unwrap().iter().any(|interruption| interruption["covers"] == wallet),
        "{stops}"
    );

    let read = async |token: &str, path: &str| {
        let page = server.raw(path, Some(token)).await;
        (page.status, page.text())
    };
    let (status, page) = read(&eve, "/security").await;
    assert_eq!(status, 200);
    assert!(
        page.contains("All withdrawals are stopped.") && page.contains("Unreachable"),
        "{page}"
    );
    for path in ["log", "log?stream=freezes&period=7", "events.csv", "keys"] {
        let (status, page) = read(&eve, &format!("/security/{path}")).await;
        assert_eq!(status, 200, "{page}");
    }
    let (status, page) = read(&ian, "/security").await;
    assert!(status == 200 && !page.contains("Failed authentications"), "{status} {page}");
    server.stop().await;
}

/// Starts a server that serves `/security` alone at the second URL.
async fn apart(home: &ServerHome) -> (Running, String) {
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = free.local_addr().unwrap();
    drop(free);
    let more = format!(
        "[sign_in]\norigin = \"http://localhost:3008\"\ntrusted_proxies = [\"127.0.0.1/32\"]\n\
         [console.security]\nlisten = \"{address}\"\norigin = \"http://localhost:8505\"\n"
    );
    let clock = TestClock::default();
    let server = Running::start_at(&home.write_config(&more), clock.clock()).await;
    (server, format!("http://{address}"))
}

/// That address is a separate web origin, so requests from the main console's pages are cross-site.
#[tokio::test]
async fn a_section_at_its_own_address_offers_nothing_else() {
    let home = ServerHome::new();
    let invitation = home.invite("ada");
    let (server, url) = apart(&home).await;
    let mut ada = Browser::new(&server);
    let reply = ada.enroll_passkey(&invitation, "ada").await;
    ada.adopt_session(reply);

    // Her passkey works at both addresses, but only from the pages of each.
    let mut there = Browser::at(&url);
    there.passkey = ada.passkey;
    let name = json!({ "name": "ada" });
    there.send_as_console("POST", "/sign-in/passkey", &name).await.is_problem(403, "cross-site");
    there.origin = "http://localhost:8505".to_owned();
    let reply = there.sign_in("ada").await;
    there.adopt_session(reply);
    let foreign = [("origin", "http://localhost:3008"), ("x-csrf-token", there.csrf.as_str())];
    let ending = there.send("DELETE", "/api/v1/session", &foreign, &Value::Null).await;
    ending.is_problem(403, "cross-site");

    there.get("/interruptions").await.expect_success();
    let page = there.send("GET", "/security", &[], &Value::Null).await;
    assert!(page.expect_success().as_str().unwrap().contains("withdrawals are stopped"));
    for path in ["/wallets", "/transactions", "/me"] {
        there.get(path).await.is_problem(404, "not-found");
    }
    assert_eq!(there.send_as_console("DELETE", "/session", &Value::Null).await.status, 204);
    server.stop().await;
}

#[tokio::test]
async fn an_address_where_passkeys_dont_work_is_refused() {
    let home = ServerHome::new();
    let elsewhere =
        "[console.security]\nlisten = \"127.0.0.1:0\"\norigin = \"https://a.example\"\n";
    let refused = home.refused_with(elsewhere).await;
    assert!(refused.contains("passkeys work only at http://localhost"), "{refused}");
}

#[tokio::test]
async fn signers_show_whether_their_build_is_admitted() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    assert_eq!(server.get(&eve, "/signers").await.body["data"][0]["admitted"], true);
    assert!(!server.raw("/security", Some(&eve)).await.text().contains("not admitted"));

    let builds = json!({ "7e".repeat(32): "1.0.0" });
    let body = json!({ "subject": { "users": { "change_builds": { "builds": builds } } } });
    let proposal = server.post(&home.token("ian"), "/approvals", "p", &body).await.text("id");
    for name in ["bob", "cyd"] {
        let vote = server.signed(&home, name, &proposal).await;
        let path = format!("/approvals/{proposal}");
        let response = server.post(&home.token(name), &path, "a", &vote).await;
        assert_eq!(response.status, 200, "{response:?}");
    }

    assert_eq!(server.get(&eve, "/governance").await.body["builds"], builds);
    assert_eq!(server.get(&eve, "/signers").await.body["data"][0]["admitted"], false);
    assert!(server.raw("/security", Some(&eve)).await.text().contains("not admitted"));
    server.stop().await;
}

#[tokio::test]
async fn the_access_log_names_callers_but_nothing_that_they_wrote() {
    let home = ServerHome::new();
    let file = home.path("access.jsonl");
    let officer = home.token_as(strongroom_domain::governance::Role::SecurityOfficer);
    let server = home.serve_with("access_log = 'access.jsonl'").await;
    server.get(&officer, &format!("/wallets/{}?q=Aurora", home.wallet)).await;
    // Rotation needs no signal.
    let rotated = home.path("access.jsonl.1");
    std::fs::rename(&file, &rotated).unwrap();
    server.get(&officer, "/wallets/Aurora").await;
    for _ in 0..3 {
        assert_eq!(server.get("guess", "/me").await.status, 401);
    }
    server.stop().await;

    let text = [rotated, file].map(|file| std::fs::read_to_string(file).unwrap()).concat();
    assert!(!text.contains("Aurora") && !text.contains(officer.trim()), "{text}");
    let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let find = |field: &str, value: Value| {
        lines.iter().find(|line| line[field] == value).unwrap_or_else(|| panic!("{value}: {text}"))
    };
    let read = find("ids", json!([home.wallet]));
    assert_eq!(read["route"], "/api/v1/wallets/{id}");
    assert_eq!((&read["status"], &read["ip"]), (&json!(200), &json!("127.0.0.1")));
    assert!(officer.contains(read["token"].as_str().unwrap()), "{read}");
    assert_eq!(find("status", json!(401))["count"], 3);
}

#[tokio::test]
async fn an_interruption_has_a_label_only_for_callers_who_may_read_it() {
    let home = with_officer();
    let server = home.serve().await;
    let client = json!({ "external_id": "c-1", "label": "Aurora Capital" });
    let client = server.post(&home.token("ian"), "/clients", "c", &client).await.text("id");
    let freeze = json!({ "scope": { "client": client }, "reason": "An investigation" });
    let frozen = server.post(&home.token("officer"), "/freezes", "f", &freeze).await;
    assert_eq!(frozen.status, 201, "{frozen:?}");
    for (name, may_read) in [("eve", true), ("kim", false)] {
        let listed = server.get(&home.token(name), "/interruptions").await.body.to_string();
        assert!(listed.contains(&client), "{listed}");
        assert_eq!(listed.contains("Aurora"), may_read, "{listed}");
    }
    server.stop().await;
}

#[tokio::test]
async fn only_users_who_may_propose_a_signer_get_the_form() {
    let home = ServerHome::new();
    let server = home.serve().await;
    for (name, may_propose) in [("kim", true), ("eve", false)] {
        let page = server.raw("/security", Some(&home.token(name))).await.text();
        assert_eq!(page.contains("Enroll signer…"), may_propose, "{name}: {page}");
    }
    server.stop().await;
}

#[tokio::test]
async fn a_keys_page_has_the_command_that_backs_it_up() {
    let home = ServerHome::new();
    let server = home.serve().await;
    for (key, has_shares) in [(home.free_key, true), (home.hsm_key, false)] {
        let page = server.raw(&format!("/security/keys/{key}"), Some(&home.token("ian"))).await;
        assert_eq!(page.status, 200);
        assert_eq!(page.text().contains(&format!("share backup --key {key}")), has_shares);
    }
    server.stop().await;
}
