//! Content negotiation: callers choose the format and compression, and needn't refetch what they
//! have cached.

use std::process::Command;

use reqwest::Response;
use serde_json::{Value, json};

use crate::home::{Browser, Running, ServerHome, TestClock};

async fn get(server: &Running, token: &str, path: &str, headers: &[(&str, &str)]) -> Response {
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let mut request = client.get(format!("{}/api/v1{path}", server.url)).bearer_auth(token);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.send().await.unwrap()
}

fn header<'a>(response: &'a Response, name: &str) -> &'a str {
    response.headers().get(name).map_or("", |value| value.to_str().unwrap())
}

#[tokio::test]
async fn the_weights_in_accept_choose_the_format() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    for (accept, format) in [
        ("text/csv;q=0.1, application/json", "application/json"),
        ("text/csv;q=0", "application/json"),
        ("text/*, text/csv;q=0", "application/json"),
        ("text/csv;q=0.5, */*", "application/json"),
        ("text/csv;q=much", "application/json"),
        ("*/*", "application/json"),
        ("image/png", "application/json"),
        ("application/json;q=0.9, TEXT/CSV; charset=utf-8; Q=0.901", "text/csv"),
        ("application/json;q=0, */*", "text/csv"),
        ("*/*, text/csv", "text/csv"),
        ("text/*", "text/csv"),
    ] {
        let response = get(&server, &eve, "/accounts", &[("accept", accept)]).await;
        assert!(header(&response, "content-type").starts_with(format), "{accept}");
    }
    server.stop().await;
}

#[tokio::test]
async fn long_responses_are_compressed_if_the_caller_allows_it() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    let path = "/log/entries?limit=3";
    let plain = get(&server, &eve, path, &[]).await.bytes().await.unwrap();
    for (accepted, encoding) in [
        ("br, gzip", "gzip"),
        ("*", "gzip"),
        ("gzip;q=0, *", ""),
        ("gzip;q=0.5, identity", ""),
        ("br", ""),
    ] {
        let response = get(&server, &eve, path, &[("accept-encoding", accepted)]).await;
        assert_eq!(header(&response, "content-encoding"), encoding, "{accepted}");
        assert_eq!(header(&response, "vary"), "Accept, Accept-Encoding");
    }
    let response = get(&server, &eve, path, &[("accept-encoding", "gzip")]).await;
    let compressed = response.bytes().await.unwrap();
    assert!(compressed.len() < plain.len());
    // An independent implementation must accept the checksum and the length.
    std::fs::write(home.path("events.gz"), compressed).unwrap();
    let unpacked = Command::new("gzip").arg("-dc").arg(home.path("events.gz")).output().unwrap();
    assert!(unpacked.status.success());
    assert_eq!(unpacked.stdout, plain.to_vec());
    server.stop().await;
}

#[tokio::test]
async fn nothing_is_compressed_for_a_session() {
    let home = ServerHome::new();
    let invitation = home.invite("ada");
    let server = home.serve_at(&TestClock::default()).await;
    let mut ada = Browser::new(&server);
    let enrolled = ada.enroll_passkey(&invitation, "ada").await;
    ada.adopt_session(enrolled);
    for path in ["/api/v1/session", "/api/v1/governance", "/approvals"] {
        let reply = ada.send("GET", path, &[("accept-encoding", "gzip")], &Value::Null).await;
        assert_eq!(reply.status, 200, "{path}");
        assert!(!reply.headers.contains_key("content-encoding"), "{path}");
    }
    server.stop().await;
}

#[tokio::test]
async fn an_etag_gives_304_until_the_response_changes() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let first = get(&server, &ian, "/accounts", &[]).await;
    let tag = header(&first, "etag");
    assert!(tag.starts_with("W/\""), "{tag}");
    let tags = format!("\"other\", {tag}");
    let condition = ("if-none-match", tags.as_str());

    let unchanged = get(&server, &ian, "/accounts", &[condition]).await;
    assert_eq!(unchanged.status(), 304);
    assert_eq!(header(&unchanged, "etag"), tag);
    assert_eq!(header(&unchanged, "cache-control"), "no-store");
    let as_csv = get(&server, &ian, "/accounts", &[condition, ("accept", "text/csv")]).await;
    assert_eq!(as_csv.status(), 200);
    let stranger = get(&server, "wrong", "/accounts", &[condition]).await;
    assert_eq!(stranger.status(), 401);
    assert_eq!(header(&stranger, "etag"), "");

    server.post(&ian, "/accounts", "1", &json!({ "asset": "litecoin-regtest/ltc" })).await;
    assert_eq!(get(&server, &ian, "/accounts", &[condition]).await.status(), 200);
    server.stop().await;
}
