//! Per-caller limits: request size and rate, connections, and objects created per day. They keep
//! one caller from locking out the others.

use crate::{
    attacks::token_for_one_client,
    home::{Running, ServerHome, payment},
};
use futures::{StreamExt as _, future::join_all, stream::FuturesUnordered};
use serde_json::json;
use std::net::SocketAddr;
use strongroom_domain::governance::Role;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpSocket, TcpStream},
};

#[tokio::test]
async fn a_body_over_the_limit_is_refused() {
    let home = ServerHome::new();
    let server = home.serve_with("[limits]\nmax_body_bytes = 1000\n").await;
    let bearer = format!("Bearer {}", home.token("ian"));
    let headers = [("authorization", bearer.as_str()), ("idempotency-key", "k")];
    let long = " ".repeat(1001);
    for path in ["/api/v1/accounts", "/graphql"] {
        let response = server.send("POST", path, &headers, long.clone()).await;
        response.is_problem(413, "too-large");
    }
    server.stop().await;
}

#[tokio::test]
async fn a_policy_can_have_thousands_of_destinations() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let mut policy = server.get(&ian, "/policy").await.body["policy"].clone();
    policy["version"] = 2.into();
    let payee = |n: u32| {
        let address = format!("0x{n:040x}");
        json!({ "network": "ethereum-dev", "address": address, "label": format!("payee-{n}") })
    };
    policy["destinations"].as_array_mut().unwrap().extend((1..=5_000).map(payee));
    let proposal = json!({ "subject": { "policy_change": policy } });
    let response = server.post(&ian, "/approvals", "p", &proposal).await;
    assert_eq!(response.status, 202, "{response:?}");
    // Signers keep open proposals in memory, so only policies may be this long.
    let bearer = format!("Bearer {ian}");
    let headers = [("authorization", bearer.as_str()), ("idempotency-key", "r")];
    let other = json!({ "subject": { "prove_reserves": {} } }).to_string() + &" ".repeat(65_536);
    server.send("POST", "/api/v1/approvals", &headers, other).await.is_problem(413, "too-large");
    server.stop().await;
}

#[tokio::test]
async fn a_token_or_address_with_too_many_requests_must_wait() {
    let home = ServerHome::new();
    let limits = "[limits]\nrequests_per_second = 1\nfailures_per_minute = 2\n";
    let server = home.serve_with(limits).await;
    let ian = home.token("ian");
    let eve = home.token("eve");
    // The second request within a second is refused. On a slow host it may take a few more.
    let mut last = server.get(&ian, "/me").await;
    for _ in 0..50 {
        if last.status == 429 {
            break;
        }
        last = server.get(&ian, "/me").await;
    }
    last.is_problem(429, "too-many-requests");
    assert_eq!(last.retry_after.as_deref(), Some("1"));
    // Other callers aren't affected.
    assert_eq!(server.get(&eve, "/me").await.status, 200);
    server.get("wrong", "/me").await.is_problem(401, "unauthenticated");
    server.get("wrong", "/me").await.is_problem(401, "unauthenticated");
    server.get("wrong", "/me").await.is_problem(429, "too-many-requests");
    server.stop().await;
}

#[tokio::test]
async fn each_token_can_create_only_so_much_in_a_day() {
    let home = ServerHome::new();
    let limits = "[limits]\ncreated_per_day = 3\nclient_created_per_day = 1\n";
    let server = home.serve_with(limits).await;
    let (token, account) = token_for_one_client(&home, &server).await;
    let client = server.get(&token, &format!("/accounts/{account}")).await;
    let client = client.body["client_id"].clone();
    let body = json!({ "asset": "litecoin-regtest/ltc", "client_id": client, "additional": true });
    assert_eq!(server.post(&token, "/accounts", "1", &body).await.status, 201);
    let refused = server.post(&token, "/accounts", "2", &body).await;
    refused.is_problem(429, "quota-exceeded");
    assert_eq!(refused.retry_after.as_deref(), Some("86400"));
    assert!(refused.text("detail").contains("`client_created_per_day`"), "{refused:?}");
    let mutation = format!(
        "mutation {{ createAccount(idempotencyKey: \"3\", asset: \"litecoin-regtest/ltc\", clientId: {client}, \
         additional: true) {{ id }} }}"
    );
    let refused = server.graphql(&token, &mutation).await;
    assert_eq!(refused["errors"][0]["extensions"]["status"], 429, "{refused}");

    // The same user's other token has opened one account before.
    let ian = home.token("ian");
    let pay = payment(home.account, home.wallet, 5000, &home.allowed);
    let response = server.post(&ian, "/transactions", "4", &pay).await;
    assert_eq!(server.post(&ian, "/accounts", "5", &body).await.status, 201);
    server.post(&ian, "/accounts", "6", &body).await.is_problem(429, "quota-exceeded");
    let cancel = format!("/transactions/{}/cancel", response.text("id"));
    assert_eq!(server.post(&ian, &cancel, "7", &json!({})).await.status, 200, "it stops a payment");
    server.stop().await;
}

#[tokio::test]
async fn all_addresses_of_an_ipv6_caller_count_as_one() {
    let home = ServerHome::new();
    let settings = "[limits]\nfailures_per_minute = 2\n\
                    [sign_in]\ntrusted_proxies = [\"127.0.0.1/32\"]\n";
    let server = home.serve_with(settings).await;
    let from = async |address: &str| {
        let headers = [("x-forwarded-for", address)];
        server.send("GET", "/api/v1/me", &headers, "").await.status
    };
    let same = [from("2001:db8::1").await, from("2001:db8::2").await, from("2001:db8::f:3").await];
    assert_eq!(same, [401, 401, 429]);
    assert_eq!(from("2001:db8:0:1::1").await, 401);
    server.stop().await;
}

#[tokio::test]
async fn subscriptions_over_the_limit_are_told_when_to_come_back() {
    let home = ServerHome::new();
    let server = home.serve_with("[limits]\nsubscriptions = 0\n").await;
    let headers = [
        ("connection", "upgrade"),
        ("upgrade", "websocket"),
        ("sec-websocket-version", "13"),
        ("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ=="),
        ("sec-websocket-protocol", "graphql-transport-ws"),
    ];
    let response = server.send("GET", "/graphql", &headers, "").await;
    response.is_problem(503, "unavailable");
    assert_eq!(response.retry_after.as_deref(), Some("1"));
    server.stop().await;
}

#[tokio::test]
async fn overload_is_refused_at_once() {
    let home = ServerHome::new();
    let server = home.serve_with("[limits]\nin_flight = 0\n").await;
    let response = server.get(&home.token("ian"), "/me").await;
    response.is_problem(503, "unavailable");
    assert_eq!(response.retry_after.as_deref(), Some("1"));
    // A process supervisor must not kill the server for being busy.
    assert_eq!(server.send("GET", "/healthz", &[], "").await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn requests_that_stop_payments_are_served_under_any_load() {
    let home = ServerHome::new();
    let officer = home.token_as(Role::SecurityOfficer);
    let server = home.serve_with("[limits]\nin_flight = 0\n").await;
    server.get(&officer, "/freezes").await.is_problem(503, "unavailable");
    let everything = json!({ "scope": "everything", "reason": "funds leave" });
    let frozen = server.post(&officer, "/freezes", "k", &everything).await;
    assert_eq!(frozen.status, 201, "{frozen:?}");
    // An officer without a session can still sign in.
    assert_eq!(server.send("GET", "/sign-in", &[], "").await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn one_callers_long_polls_delay_no_other_caller() {
    let home = ServerHome::new();
    let server = home.serve_with("[limits]\nin_flight = 8\n").await;
    let eve = home.token("eve");
    let ian = home.token("ian");
    let last = server.get(&eve, "/log/head").await.body["position"].clone();
    let path = format!("/log/entries?after={last}&wait_s=20");
    let mut polls: FuturesUnordered<_> = (0..8).map(|_| server.get(&eve, &path)).collect();
    // She may use a quarter of the slots, so two requests wait and the others are refused.
    for _ in 0..6 {
        polls.next().await.unwrap().is_problem(429, "too-many-requests");
    }
    let body = json!({ "asset": "litecoin-regtest/ltc" });
    assert_eq!(server.post(&ian, "/accounts", "k", &body).await.status, 201);
    while let Some(waited) = polls.next().await {
        assert_eq!(waited.status, 200, "{waited:?}");
    }
    drop(polls);
    server.stop().await;
}

/// A complete request, after which the connection closes.
const WHOLE: &str = "GET /healthz HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";

/// Opens a connection and sends only `sent`, which may be a partial request.
async fn connect(server: &Running, sent: &str) -> TcpStream {
    connect_from("127.0.0.1", server, sent).await
}

/// Like [`connect`], from another local address.
async fn connect_from(address: &str, server: &Running, sent: &str) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(format!("{address}:0").parse().unwrap()).unwrap();
    let to: SocketAddr = server.url.strip_prefix("http://").unwrap().parse().unwrap();
    let mut stream = socket.connect(to).await.unwrap();
    stream.write_all(sent.as_bytes()).await.unwrap();
    stream
}

#[tokio::test]
async fn a_connection_that_sends_half_a_request_or_nothing_is_closed() {
    let home = ServerHome::new();
    let server = home.serve_with("[limits]\nheader_timeout_s = 1\n").await;
    let responded = "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n";
    let half_line = "GET /healthz HT";
    let half_headers = "GET /healthz HTTP/1.1\r\nHost: x\r\nX-Slow: ";
    let requests = ["", half_line, half_headers, responded, &[responded, half_line].concat()];
    join_all(requests.map(async |sent| {
        let mut stream = connect(&server, sent).await;
        let mut response = String::new();
        // Returns only when the server closes the connection.
        stream.read_to_string(&mut response).await.unwrap();
        assert_eq!(
            response.contains("200 OK"),
            sent.starts_with(responded),
            "{sent:?}: {response}"
        );
    }))
    .await;
    server.stop().await;
}

#[tokio::test]
async fn a_caller_waits_if_all_connections_are_taken() {
    let home = ServerHome::new();
    let server = home.serve_with("[limits]\nconnections = 2\nheader_timeout_s = 60\n").await;
    let first = connect_from("127.0.0.2", &server, "GET /healthz HT").await;
    let second = connect_from("127.0.0.3", &server, "GET /healthz HT").await;
    let mut third = connect(&server, WHOLE).await;
    let mut response = String::new();
    let waited = std::time::Duration::from_millis(300);
    let early = tokio::time::timeout(waited, third.read_to_string(&mut response)).await;
    assert!(early.is_err(), "there was no place: {response}");
    drop(first);
    third.read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 200 OK"), "{response}");
    drop(second);
    server.stop().await;
}

#[tokio::test]
async fn one_address_cannot_take_all_connections() {
    let home = ServerHome::new();
    let server = home.serve_with("[limits]\nconnections = 4\nheader_timeout_s = 60\n").await;
    let first = connect_from("127.0.0.2", &server, "GET /healthz HT").await;
    let mut response = String::new();
    let more = connect_from("127.0.0.2", &server, WHOLE).await.read_to_string(&mut response).await;
    assert!(more.is_err() || response.is_empty(), "{response}");
    connect(&server, WHOLE).await.read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 200 OK"), "{response}");
    drop(first);
    server.stop().await;
}

#[tokio::test]
async fn a_running_request_gets_a_response_although_the_server_stops() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let body = r#"{"query":"{ me { user } }"}"#;
    let head = format!(
        "POST /graphql HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {}\r\nContent-Length: {}\r\n\
         Content-Type: application/json\r\nExpect: 100-continue\r\n\r\n",
        home.token("ian"),
        body.len()
    );
    let mut stream = connect(&server, &head).await;
    // The server asks for the body, so the request is running.
    let mut wanted = [0; 25];
    stream.read_exact(&mut wanted).await.unwrap();
    assert_eq!(&wanted, b"HTTP/1.1 100 Continue\r\n\r\n");
    let stopping = tokio::spawn(server.stop());
    stream.write_all(body.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 200 OK"), "{response}");
    assert!(response.contains("user"), "{response}");
    stopping.await.unwrap();
}
