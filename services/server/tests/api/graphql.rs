//! GraphQL: parity with REST in reads and refusals, query limits, and subscriptions. Ian initiates
//! withdrawals, Bob approves them, and Eve is a read-only auditor.

use crate::home::{Running, ServerHome, payment, user};
use futures::{SinkExt as _, StreamExt as _};
use serde_json::{Value, json};
use strongroom_domain::governance::Role;
use tokio::net::TcpStream;
use tokio_tungstenite::{
    MaybeTlsStream, WebSocketStream, connect_async,
    tungstenite::{Message, client::IntoClientRequest as _},
};

#[tokio::test]
async fn reads_and_mutations_are_those_of_rest() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let eve = home.token("eve");
    let query = format!(
        "{{ me {{ roles }} walletDetails(id: \"{}\") {{ wallet {{ network }} addresses {{ path }} }}
            account(id: \"{}\") {{ available }} balances {{ balanced }}
            governance {{ genesis }} policy {{ version }} logHead {{ position }}
            keys(limit: 5) {{ data {{ state }} }} approvals {{ data {{ id }} }} }}",
        home.wallet, home.account
    );
    let result = server.graphql(&eve, &query).await;
    assert!(result["errors"].is_null(), "{result}");
    assert_eq!(result["data"]["account"]["available"], "100000000");
    assert_eq!(result["data"]["governance"]["genesis"], home.genesis);
    assert_eq!(result["data"]["keys"]["data"].as_array().unwrap().len(), 3);
    let pay = |to| {
        let request = payment(home.account, home.wallet, 5000, to);
        format!(
            "mutation {{ createTransaction(idempotencyKey: \"{to}\", externalId: \"{to}\", \
             accountId: {}, walletId: {}, asset: {}, amount: {}, destination: {}, maxFee: {}) \
             {{ id approvalId }} }}",
            request["account_id"],
            request["wallet_id"],
            request["asset"],
            request["amount"],
            request["destination"],
            request["max_fee"]
        )
    };
    let response = server.graphql(&ian, &pay(&home.allowed)).await;
    assert!(response["errors"].is_null(), "{response}");
    assert_eq!(server.graphql(&ian, &pay(&home.allowed)).await, response);
    let refused = server.graphql(&ian, &pay(&home.stranger)).await;
    let extensions = &refused["errors"][0]["extensions"];
    assert_eq!(extensions["code"], "destination_allowlist", "{refused}");
    assert_eq!(extensions["status"], 422);
    let wrong = server.graphql(&eve, &pay(&home.allowed)).await;
    assert_eq!(wrong["errors"][0]["extensions"]["code"], "role_missing", "{wrong}");
    let proposal = response["data"]["createTransaction"]["approvalId"].as_str().unwrap();
    let signed = server.signed(&home, "bob", proposal).await;
    let result = format!(
        "mutation {{ castVote(idempotencyKey: \"a\", id: \"{proposal}\", \
         vote: approve, key: {}, signature: {}) {{ state voteCount }} }}",
        signed["key"], signed["signature"]
    );
    let responded = server.graphql(&home.token("bob"), &result).await;
    let expected = json!({ "state": "pending", "voteCount": 1 });
    assert_eq!(responded["data"]["castVote"], expected, "{responded}");
    let create = format!(
        "mutation {{ createWallet(idempotencyKey: \"w\", network: \"litecoin-regtest\", \
         keyId: \"{}\") {{ id }} }}",
        home.free_key
    );
    let created = server.graphql(&ian, &create).await;
    assert!(created["data"]["createWallet"]["id"].is_string(), "{created}");
    server.stop().await;
}

#[tokio::test]
async fn a_blocked_withdrawal_among_several_is_null_and_its_error_names_it() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let fields =
        [("a", &home.allowed), ("b", &home.stranger), ("c", &home.allowed)].map(|(name, to)| {
            format!(
                r#"{name}: createTransaction(externalId: "{name}", accountId: "{}", walletId: "{}",
               asset: "litecoin-regtest/ltc", amount: "5000", maxFee: "10000", destination: "{to}")
               {{ externalId }}"#,
                home.account, home.wallet
            )
        });
    let mutation = format!("mutation {{ {} }}", fields.join(" "));
    let posted = server.graphql(&ian, &mutation).await;
    let mut socket = start_subscription(&server, &ian, json!({ "query": mutation })).await;
    let streamed = next(&mut socket).await["payload"].take();
    drop(socket);
    server.stop().await;
    for response in [posted, streamed] {
        let data = json!({ "a": { "externalId": "a" }, "b": null, "c": { "externalId": "c" } });
        assert_eq!(response["data"], data, "{response}");
        let [error] = response["errors"].as_array().unwrap().as_slice() else {
            panic!("{response}")
        };
        assert_eq!(
            [&error["path"], &error["extensions"]["blocked"]],
            [&json!(["b"]), &json!(true)]
        );
    }
}

#[tokio::test]
async fn a_failed_field_of_an_event_is_reported_and_the_stream_continues() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let query = "subscription { events { id data { ... on Posting { account { postings(limit: 0)
        { hasMore } } } } } }";
    let ian = home.token("ian");
    let mut socket = start_subscription(&server, &ian, json!({ "query": query })).await;
    let failed = loop {
        let response = next(&mut socket).await["payload"].take();
        if !response["errors"].is_null() {
            break response;
        }
    };
    assert_eq!(failed["errors"][0]["path"], json!(["events", "data", "account", "postings"]));
    assert_eq!(failed["data"]["events"]["data"], json!({ "account": { "postings": null } }));
    server.post(&ian, "/clients", "c", &json!({ "external_id": "c-1" })).await;
    let later = next(&mut socket).await["payload"].take();
    assert!(later["data"]["events"]["id"].is_string() && later["errors"].is_null(), "{later}");
    drop(socket);
    server.stop().await;
}

#[tokio::test]
async fn a_client_can_be_followed_to_its_accounts_and_their_transfers() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let request = payment(home.account, home.wallet, 5000, &home.allowed);
    let response = server.post(&ian, "/transactions", "t", &request).await;
    let account = server.get(&ian, &format!("/accounts/{}", home.account)).await;
    let query = format!(
        "{{ accounts(clientId: {}, limit: 5) {{ data {{ id transactions(limit: 5) {{ data {{ \
         id wallet {{ network }} approval {{ state }} }} }} }} }} }}",
        account.body["client_id"]
    );
    let result = server.graphql(&home.token("eve"), &query).await;
    assert!(result["errors"].is_null(), "{result}");
    let found_account = &result["data"]["accounts"]["data"][0];
    assert_eq!(found_account["id"], json!(home.account));
    let transfer = &found_account["transactions"]["data"][0];
    assert_eq!(transfer["id"], response.text("id"), "{result}");
    assert_eq!(transfer["wallet"]["network"], "litecoin-regtest");
    assert_eq!(transfer["approval"]["state"], "pending", "{result}");
    server.stop().await;
}

#[tokio::test]
async fn queries_that_are_too_deep_or_too_wide_are_refused() {
    let home = ServerHome::new();
    let limits = "[limits]\ngraphql_depth = 3\ngraphql_complexity = 50\n";
    let server = home.serve_with(limits).await;
    let eve = home.token("eve");
    let deep = "{ transactions(limit: 1) { data { initiatorId } } }";
    assert!(server.graphql(&eve, deep).await["errors"].is_null());
    let deeper = "{ wallets(limit: 1) { data { unverified { leftBehind } } } }";
    let refused = server.graphql(&eve, deeper).await;
    assert!(refused["errors"][0]["message"].as_str().unwrap().contains("deep"), "{refused}");
    let wide = "{ wallets(limit: 500) { data { id } } }";
    let refused = server.graphql(&eve, wide).await;
    assert!(refused["errors"][0]["message"].as_str().unwrap().contains("complex"), "{refused}");
    // A variable's default counts too.
    let wide = "query Q($rows: Int = 500) { wallets(limit: $rows) { data { id } } }";
    let refused = server.graphql(&eve, wide).await;
    assert!(refused["errors"][0]["message"].as_str().unwrap().contains("complex"), "{refused}");
    server.stop().await;
}

pub(crate) type Socket = WebSocketStream<MaybeTlsStream<TcpStream>>;

async fn connect(server: &Running) -> Socket {
    let url = format!("{}/graphql", server.url.replace("http", "ws"));
    let mut request = url.into_client_request().unwrap();
    let protocol = "graphql-transport-ws".parse().unwrap();
    request.headers_mut().insert("sec-websocket-protocol", protocol);
    connect_async(request).await.unwrap().0
}

async fn send(socket: &mut Socket, message: Value) {
    socket.send(Message::text(message.to_string())).await.unwrap();
}

pub(crate) async fn next(socket: &mut Socket) -> Value {
    let message = socket.next().await.unwrap().unwrap();
    serde_json::from_str(message.to_text().unwrap()).unwrap()
}

/// Opens a connection, and starts the subscription in `payload`.
pub(crate) async fn start_subscription(server: &Running, token: &str, payload: Value) -> Socket {
    let mut socket = connect(server).await;
    send(&mut socket, json!({ "type": "connection_init", "payload": { "token": token } })).await;
    assert_eq!(next(&mut socket).await["type"], "connection_ack");
    send(&mut socket, json!({ "id": "1", "type": "subscribe", "payload": payload })).await;
    socket
}

/// Subscribes to the log, and reads its newest entry.
async fn subscribe(server: &Running, token: &str) -> Socket {
    let head = server.get(token, "/log/head").await.body["position"].as_u64().unwrap();
    let after = head - 1;
    let query = format!("subscription {{ logEntries(after: {after}) {{ position payload }} }}");
    let mut socket = start_subscription(server, token, json!({ "query": query })).await;
    let first = next(&mut socket).await;
    assert_eq!(first["payload"]["data"]["logEntries"]["position"], head, "{first}");
    socket
}

#[tokio::test]
async fn a_subscription_ends_when_its_caller_loses_the_role() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let mut socket = subscribe(&server, &ian).await;
    // Ian stays in the governance configuration, so his token is still valid, but it doesn't carry
    // his new role.
    let rights = json!({ "user": user("ian"), "roles": ["auditor"], "groups": [] });
    let body = json!({ "subject": { "users": { "change_rights": rights } } });
    let proposal = server.post(&ian, "/approvals", "p", &body).await.text("id");
    let mut changed_at = 0;
    for name in ["bob", "cyd"] {
        let signed = server.signed(&home, name, &proposal).await;
        let path = format!("/approvals/{proposal}");
        let responded = server.post(&home.token(name), &path, "a", &signed).await;
        changed_at = responded.body["log_position"].as_u64().unwrap();
    }
    let mut message = next(&mut socket).await;
    while let Some(position) = message["payload"]["data"]["logEntries"]["position"].as_u64() {
        assert!(position < changed_at, "{message}");
        message = next(&mut socket).await;
    }
    assert!(message.to_string().contains("read_log_entries"), "{message}");
    drop(socket);
    server.stop().await;
}

#[tokio::test]
async fn durable_events_are_pushed_to_callers_with_a_token() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let mut stranger = connect(&server).await;
    send(&mut stranger, json!({ "type": "connection_init" })).await;
    let refused = stranger.next().await.unwrap().unwrap();
    assert!(!refused.to_string().contains("connection_ack"), "{refused}");
    let mut socket = subscribe(&server, &ian).await;
    let body = json!({ "asset": "litecoin-regtest/ltc" });
    server.post(&ian, "/accounts", "k", &body).await;
    let second = next(&mut socket).await;
    let payload = second["payload"]["data"]["logEntries"]["payload"].as_str().unwrap();
    assert!(payload.contains("account.opened"), "{payload}");
    // Once the token is revoked, the connection gets no more events and no responses.
    let me = server.get(&ian, "/me").await;
    home.api_token_command("revoke", &[&me.text("token")]).unwrap();
    server.post(&home.token("cyd"), "/accounts", "k", &body).await;
    let third = next(&mut socket).await;
    assert!(third["payload"]["data"].is_null(), "{third}");
    drop(socket);
    drop(stranger);
    server.stop().await;
}

#[tokio::test]
async fn the_examples_of_the_guide_work() {
    let guide = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/integrate/graphql.md");
    let guide = std::fs::read_to_string(guide).unwrap();
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let request = payment(home.account, home.wallet, 5000, &home.allowed);
    server.post(&ian, "/transactions", "t", &request).await;
    let account = server.get(&ian, &format!("/accounts/{}", home.account)).await;
    let client = account.body["client_id"].as_str().unwrap();
    let variables = json!({ "client": client, "labeled": format!("client-{client}") });
    let bearer = format!("Bearer {ian}");
    let mut results = Vec::new();
    for block in guide.split("```graphql\n").skip(1) {
        let (query, _) = block.split_once("```").unwrap();
        let payload = json!({ "query": query, "variables": variables });
        let result = if query.starts_with("subscription") {
            let mut socket = start_subscription(&server, &ian, payload).await;
            next(&mut socket).await["payload"].clone()
        } else {
            let headers = [("authorization", bearer.as_str())];
            server.send("POST", "/graphql", &headers, payload.to_string()).await.body
        };
        assert!(result["errors"].is_null() && result["data"].is_object(), "{query}: {result}");
        results.push(result["data"].clone());
    }
    let oldest = server.list(&ian, "/events?limit=1").await.remove(0);
    server.stop().await;
    let [overview, activity, labeled, followed] = results.as_slice() else { panic!("{results:?}") };
    assert_eq!(overview["deposits"]["data"][0]["state"], "credited");
    assert_eq!(activity["accounts"]["data"][0]["transactions"]["data"][0]["amount"], "5000");
    assert_eq!(labeled["changeLabel"]["label"], "Example Ltd");
    assert_eq!(followed["events"]["id"], oldest["id"].as_str().unwrap());
}

#[tokio::test]
async fn no_page_loads_a_script_from_elsewhere() {
    let home = ServerHome::new();
    let server = home.serve().await;
    assert_eq!(reqwest::get(format!("{}/graphiql", server.url)).await.unwrap().status(), 404);
    for path in ["/", "/sign-in", "/enroll", "/reference"] {
        let page = reqwest::get(format!("{}{path}", server.url)).await.unwrap();
        let policy = page.headers()["content-security-policy"].to_str().unwrap().to_owned();
        assert!(policy.starts_with("default-src 'none'; script-src 'self'"), "{path}: {policy}");
        assert!(!page.text().await.unwrap().contains("src=\"http"), "{path}");
    }
    server.stop().await;
}

#[tokio::test]
async fn the_schema_can_be_read_with_the_default_limits() {
    let home = ServerHome::new();
    let server = home.serve().await;
    // Introspection tools nest this deeply.
    let kind = "ofType { kind name ".repeat(9) + &"}".repeat(9);
    let query = format!(
        "{{ __schema {{ queryType {{ name }} types {{ name fields(includeDeprecated: true) {{ name \
         args {{ name type {{ kind name {kind} }} }} type {{ kind name {kind} }} }} }} }} }}"
    );
    let response = server.graphql(&home.token("eve"), &query).await;
    assert!(response["errors"].is_null(), "{response}");
    server.stop().await;
}

#[tokio::test]
async fn introspection_and_waiting_are_bounded() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    // The shape of the query that GraphiQL and code generators send.
    let reference = "kind name ofType { ".repeat(7) + "kind name" + &" }".repeat(7);
    let standard = format!(
        "{{ __schema {{ queryType {{ name }} types {{ kind name description \
           fields {{ name description isDeprecated deprecationReason args {{ ...Input }} type {{ ...Ref }} }} \
           inputFields {{ ...Input }} interfaces {{ ...Ref }} possibleTypes {{ ...Ref }} \
           enumValues {{ name description isDeprecated deprecationReason }} }} }} }} \
         fragment Input on __InputValue {{ name description defaultValue type {{ ...Ref }} }} \
         fragment Ref on __Type {{ {reference} }}"
    );
    let described = server.graphql(&ian, &standard).await;
    assert!(described["errors"].is_null(), "{}", described["errors"]);
    let nested = "fields { type { ".repeat(5) + "name" + &" } }".repeat(5);
    for query in [
        format!("{{ __schema {{ types {{ {nested} }} }} }}"),
        "{ a: events(wait: 1, limit: 1) { hasMore } b: events(wait: 1, limit: 1) { hasMore } }"
            .to_owned(),
        "subscription { a: events { id } b: events { id } }".to_owned(),
    ] {
        let refused = server.graphql(&ian, &query).await;
        let message = refused["errors"][0]["message"].as_str().unwrap_or_default();
        assert!(message.contains("at most"), "{query}: {refused}");
    }
    server.stop().await;
}

#[tokio::test]
async fn failed_websocket_logins_count_against_their_address() {
    let home = ServerHome::new();
    let server = home.serve_with("[limits]\nfailures_per_minute = 2\n").await;
    // Another server's token is well formed, but unknown here.
    for token in ["malformed", &ServerHome::new().token_as(Role::SecurityOfficer)] {
        let mut socket = connect(&server).await;
        send(&mut socket, json!({ "type": "connection_init", "payload": { "token": token } }))
            .await;
        assert!(socket.next().await.unwrap().unwrap().is_close());
    }
    server.get("wrong", "/me").await.is_problem(429, "too-many-requests");
    server.stop().await;
}
