//! Attempts to exceed an API token's permissions: other roles, other clients, internal fields, and
//! floods within one request. Ian is an initiator, Bob is an approver, and Eve is an auditor.

use std::fmt::Write as _;

use serde_json::{Value, json};

use crate::home::{Running, ServerHome, payment, user};

/// An ID that doesn't exist.
const ID: &str = "00000000-0000-7000-8000-00000000ffff";

/// Some mutations with valid arguments.
fn mutations(home: &ServerHome) -> Vec<(&'static str, String)> {
    let pay = payment(home.account, home.wallet, 5000, &home.allowed);
    let pay = format!(
        "createTransaction(idempotencyKey: \"k\", externalId: \"w-1\", accountId: {}, walletId: {}, \
         asset: {}, amount: {}, destination: {}, maxFee: {}) {{ id }}",
        pay["account_id"],
        pay["wallet_id"],
        pay["asset"],
        pay["amount"],
        pay["destination"],
        pay["max_fee"]
    );
    let response = format!(
        "castVote(idempotencyKey: \"k\", id: \"{ID}\", vote: \"approve\", \
         key: \"00\", signature: \"00\") {{ id }}"
    );
    let wallet = format!(
        "createWallet(idempotencyKey: \"k\", network: \"litecoin-regtest\", keyId: \"{}\") \
         {{ id }}",
        home.free_key
    );
    vec![("createTransaction", pay), ("castVote", response), ("createWallet", wallet)]
}

/// Returns the error codes of a GraphQL response.
fn rules(response: &Value) -> Vec<&str> {
    let errors = response["errors"].as_array().map_or_default(Vec::as_slice);
    errors.iter().filter_map(|error| error["extensions"]["code"].as_str()).collect()
}

#[tokio::test]
async fn no_mutation_works_without_the_right_role() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let head = server.get(&home.token("eve"), "/log/head").await.body;
    for (name, mutation) in &mutations(&home) {
        // The auditor only reads, the approver can't request, and the initiator can't vote.
        let other = if *name == "castVote" { "ian" } else { "bob" };
        for user in ["eve", other] {
            let token = home.token(user);
            let once = server.graphql(&token, &format!("mutation {{ {mutation} }}")).await;
            assert_eq!(rules(&once), ["role_missing"], "{user} {name}: {once}");
            // Under misleading aliases, and several at once.
            let aliased = format!("mutation {{ me: {mutation} logHead: {mutation} }}");
            let aliased = server.graphql(&token, &aliased).await;
            assert!(rules(&aliased).iter().all(|code| *code == "role_missing"), "{aliased}");
            assert_eq!(rules(&aliased).len(), 2, "{aliased}");
            assert_eq!(aliased["data"], json!({ "me": null, "logHead": null }));
            // Through a fragment, and as one of several operations.
            let inside = format!("mutation M {{ ...F }} fragment F on Mutation {{ {mutation} }}");
            let inside = server.graphql(&token, &inside).await;
            assert_eq!(rules(&inside), ["role_missing"], "{inside}");
        }
    }
    assert_eq!(server.get(&home.token("eve"), "/log/head").await.body, head);
    server.stop().await;
}

/// Only the refused field fails: the query's other fields are still returned.
#[tokio::test]
async fn a_refused_field_is_refused_under_every_alias() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let (token, _) = token_for_one_client(&home, &server).await;
    let query = "{ me { user } a: balances { asset } b: balances { asset } }";
    let response = server.graphql(&token, query).await;
    assert_eq!(rules(&response), ["role_missing", "role_missing"], "{response}");
    let data = &response["data"];
    assert!(data["me"]["user"].is_string(), "{response}");
    assert!(data["a"].is_null() && data["b"].is_null(), "{response}");
    server.stop().await;
}

#[tokio::test]
async fn batches_and_floods_of_aliases_are_refused() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let bearer = format!("Bearer {}", home.token("eve"));
    let headers = [("authorization", bearer.as_str())];
    let batch = json!([{ "query": "{ me { user } }" }, { "query": "{ me { user } }" }]);
    let response = server.send("POST", "/graphql", &headers, batch.to_string()).await;
    response.is_problem(400, "malformed");
    let flood = |field: &str, count: usize| {
        let fields: Vec<_> = (0..count).map(|n| format!("a{n}: {field}")).collect();
        format!("{{ {} }}", fields.join(" "))
    };
    let few = server.graphql(&home.token("eve"), &flood("logHead { position }", 8)).await;
    assert!(few["errors"].is_null(), "{few}");
    for (field, count) in [("logHead { position }", 33), ("__typename", 600)] {
        let many = server.graphql(&home.token("eve"), &flood(field, count)).await;
        let message = many["errors"][0]["message"].as_str().unwrap().to_owned();
        assert!(message.contains("at most"), "{many}");
    }
    // Hidden in nested fragments.
    let mut bomb = "{ ...F0 }".to_owned();
    for n in 0..12 {
        let next = n + 1;
        let _ = write!(bomb, " fragment F{n} on Query {{ ...F{next} ...F{next} }}");
    }
    bomb.push_str(" fragment F12 on Query { a: logHead { position } b: logHead { position } }");
    let response = server.graphql(&home.token("eve"), &bomb).await;
    assert!(response["errors"].is_array(), "{response}");
    server.stop().await;
}

#[tokio::test]
async fn internal_fields_are_refused_and_not_ignored() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let mut pay = payment(home.account, home.wallet, 5000, &home.allowed);
    let extra = [
        ("initiator_id", json!(user("ada"))),
        ("approval_id", json!(ID)),
        ("state", json!("approved")),
        ("quorum", json!([])),
    ];
    for (field, value) in extra {
        pay[field] = value;
        server.post(&ian, "/transactions", "k", &pay).await.is_problem(400, "malformed");
        pay.as_object_mut().unwrap().remove(field);
    }
    let account = json!({ "asset": "litecoin-regtest/ltc", "total": "1" });
    server.post(&ian, "/accounts", "k", &account).await.is_problem(400, "malformed");
    let page = server.get(&ian, "/accounts?client_limit=none").await;
    page.is_problem(400, "malformed");
    let unknown = format!(
        "mutation {{ createWallet(idempotencyKey: \"k\", network: \"litecoin-regtest\", \
         keyId: \"{}\", by: \"{ID}\") {{ id }} }}",
        home.free_key
    );
    let response = server.graphql(&ian, &unknown).await;
    assert!(response["errors"].is_array() && response["data"].is_null(), "{response}");
    server.stop().await;
}

/// Returns an initiator's token for one client, and this client's account.
pub(crate) async fn token_for_one_client(home: &ServerHome, server: &Running) -> (String, String) {
    let body = json!({ "asset": "litecoin-regtest/ltc" });
    let opened = server.post(&home.token("ian"), "/accounts", "of-another", &body).await;
    let client = opened.text("client_id");
    let account = opened.text("id");
    let out = home.path("limited.token");
    let out = out.to_str().unwrap();
    let ian = ["--user", &user("ian").to_string(), "--role", "initiator"];
    let rest = ["--client", &client, "--out", out];
    home.api_token_command("create", &[&ian[..], &rest].concat()).unwrap();
    (std::fs::read_to_string(out).unwrap().trim().to_owned(), account)
}

#[tokio::test]
async fn a_token_for_one_client_finds_nothing_of_another() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let (token, own) = token_for_one_client(&home, &server).await;
    let ian = home.token("ian");
    // A withdrawal of the other client.
    let pay = payment(home.account, home.wallet, 5000, &home.allowed);
    let response = server.post(&ian, "/transactions", "p", &pay).await;
    assert_eq!(response.status, 202, "{response:?}");
    let other = home.account.to_string();
    let transaction = response.text("id");
    // Lists contain the client's own account, and nothing of others.
    assert_eq!(server.get(&token, &format!("/accounts/{own}")).await.status, 200);
    let listed = server.get(&token, "/accounts").await.body["data"].clone();
    assert_eq!(listed.as_array().unwrap().len(), 1, "{listed}");
    assert_eq!(listed[0]["id"], own);
    for path in ["/transactions", "/deposits", &format!("/transactions?account_id={other}")] {
        let listed = server.get(&token, path).await;
        assert_eq!(listed.body["data"], json!([]), "{path}: {listed:?}");
        let others = server.get(&ian, path).await;
        assert_ne!(others.body["data"], json!([]), "{path}: there is something to find");
    }
    // Another client's data looks as if it didn't exist.
    for path in [format!("/accounts/{other}"), format!("/transactions/{transaction}")] {
        let hidden = server.get(&token, &path).await;
        let never = format!("{}/{ID}", path.rsplit_once('/').unwrap().0);
        let never = server.get(&token, &never).await;
        hidden.is_problem(404, "not-found");
        let detail = |body: &Value| {
            let id = path.rsplit_once('/').unwrap().1;
            body["detail"].as_str().unwrap().replace(id, "").replace(ID, "")
        };
        assert_eq!(detail(&hidden.body), detail(&never.body));
    }
    for path in [format!("/accounts/{other}"), format!("/transactions/{transaction}")] {
        server.get(&token, &format!("{path}/details")).await.is_problem(404, "not-found");
    }
    // It can't be acted on either.
    let sign = format!("/transactions/{transaction}/sign");
    server.post(&token, &sign, "s", &json!({})).await.is_problem(404, "not-found");
    let cancel = format!("/transactions/{transaction}/cancel");
    server.post(&token, &cancel, "c", &json!({})).await.is_problem(404, "not-found");
    server.post(&token, "/transactions", "q", &pay).await.is_problem(404, "not-found");
    // Not even with the Idempotency-Key of the other client's request.
    server.post(&token, "/transactions", "p", &pay).await.is_problem(404, "not-found");
    let derive = format!("/wallets/{}/addresses", home.wallet);
    let body = json!({ "account_id": other });
    server.post(&token, &derive, "d", &body).await.is_problem(404, "not-found");
    let open = json!({ "asset": "litecoin-regtest/ltc" });
    server.post(&token, "/accounts", "o", &open).await.is_problem(403, "refused/role_missing");
    // Data that concerns all clients isn't available either, by REST or GraphQL.
    for path in ["/log/entries", "/balances", "/wallets", "/approvals", "/receipts/1", "/keys"] {
        server.get(&token, path).await.is_problem(403, "refused/role_missing");
    }
    let query = format!("{{ account(id: \"{other}\") {{ total }} }}");
    let result = server.graphql(&token, &query).await;
    assert_eq!(result["errors"][0]["extensions"]["status"], 404, "{result}");
    for query in [
        "{ balances { asset } }",
        "{ logEntries { items { payload } } }",
        "{ approvals { data { id } } }",
        "{ wallets { data { id } } }",
    ] {
        let result = server.graphql(&token, query).await;
        assert_eq!(rules(&result), ["role_missing"], "{query}: {result}");
    }
    let listed = server.graphql(&token, "{ accounts { data { id } } }").await;
    assert_eq!(listed["data"]["accounts"]["data"], json!([{ "id": own }]), "{listed}");
    server.stop().await;
}

/// A page links to a next page only if there are more rows.
#[tokio::test]
async fn a_token_for_one_client_gets_full_pages() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let (token, first) = token_for_one_client(&home, &server).await;
    let client = server.get(&token, &format!("/accounts/{first}")).await.body["client_id"].clone();
    let mut own = vec![json!(first)];
    for n in 0..2 {
        // Each is preceded by an account of another client.
        let mut body = json!({ "asset": "litecoin-regtest/ltc" });
        server.post(&ian, "/accounts", &format!("another{n}"), &body).await;
        body["client_id"] = client.clone();
        body["additional"] = true.into();
        own.push(
            server.post(&ian, "/accounts", &format!("own{n}"), &body).await.body["id"].clone(),
        );
    }
    let mut path = "/accounts?limit=1".to_owned();
    let mut pages = Vec::new();
    loop {
        let page = server.get(&token, &path).await.body;
        pages.push(page["data"][0]["id"].clone());
        if page["has_more"] == false {
            break;
        }
        path = format!("/accounts?limit=1&cursor={}", page["next_cursor"].as_str().unwrap());
    }
    assert_eq!(pages, own);
    let whole = server.get(&token, "/accounts?limit=3").await.body;
    assert_eq!((whole["data"].as_array().unwrap().len(), &whole["has_more"]), (3, &json!(false)));
    // Another client's accounts are missing even if the filter names the client.
    let accounts = server.get(&ian, "/accounts").await.body;
    let another = &accounts["data"][0]["client_id"];
    let named =
        server.get(&token, &format!("/accounts?client_id={}", another.as_str().unwrap())).await;
    assert_eq!((&named.body["data"], &named.body["has_more"]), (&json!([]), &json!(false)));
    server.stop().await;
}
