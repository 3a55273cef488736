//! A reason explains a refusal with a code, parameters and a message. Its message must show amounts
//! in whole units, and only the labels that the caller may read.

use axum::{Json, Router, routing::post};
use serde_json::{Value, from_value, json};
use strongroom_chains::ethereum::Chain;
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::Network;

use crate::home::{ServerHome, user};

const USDC: &str = "ethereum-dev/usdc";
const RECIPIENT: &str = "0x1111111111111111111111111111111111111111";

/// Starts a node stub that reports that no address is a contract. Returns its configuration.
async fn node_without_contracts() -> String {
    let handler = async |Json(request): Json<Value>| {
        let chain = Chain::for_network(Network::ETHEREUM_DEV).unwrap();
        let result = match request["method"].as_str() {
            Some("eth_chainId") => json!(format!("{:#x}", chain.id)),
            Some("eth_getCode") => json!("0x"),
            _ => Value::Null,
        };
        Json(json!({ "jsonrpc": "2.0", "id": request["id"], "result": result }))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(post(handler))).await });
    format!("[[nodes]]\nnetwork = \"ethereum-dev\"\nurl = \"http://{address}\"\n")
}

/// A server whose policy allows withdrawals of up to 5 USDC.
fn home_with_token() -> ServerHome {
    let contract = "erc20:0x2222222222222222222222222222222222222222";
    let token = json!({ "id": contract, "decimals": 6, "min_sweep": "1" });
    let destination = json!({ "network": "ethereum-dev", "address": RECIPIENT, "label": "broker" });
    let require = json!([{ "approvals": 2, "group": "board" }]);
    let rule = json!({ "id": "amounts-usdc", "effect": { "tiers": {
        "measure": { "asset_amount": USDC },
        "tiers": [{ "up_to": "5000000", "require": require, "delay_s": 0 }],
    }}});
    let home = ServerHome::new();
    home.with_bus(async move |bus| {
        bus.change_policy(|policy| {
            policy.tokens.0.insert(USDC.parse().unwrap(), from_value(token).unwrap());
            policy.destinations.push(from_value(destination).unwrap());
            policy.rules.push(from_value(rule).unwrap());
        })
        .await;
    });
    home
}

#[tokio::test]
async fn a_denied_token_withdrawal_is_explained_in_whole_units() {
    let home = home_with_token();
    let server = home.serve_with(&node_without_contracts().await).await;
    let ian = home.token("ian");
    let post = async |path: &str, key: &str, body: Value| server.post(&ian, path, key, &body).await;
    let wallet =
        post("/wallets", "1", json!({ "network": "ethereum-dev", "key_id": home.hsm_key })).await;
    let gas = post("/accounts", "2", json!({ "asset": "ethereum-dev/eth" })).await;
    let account =
        post("/accounts", "3", json!({ "asset": USDC, "client_id": gas.text("client_id") })).await;
    let withdrawal = json!({
        "external_id": "w-1",
        "account_id": account.text("id"), "fee_account_id": gas.text("id"),
        "wallet_id": wallet.text("id"), "asset": USDC, "amount": "6520000",
        "destination": RECIPIENT, "max_fee": "10000",
    });
    let denied = post("/transactions", "4", withdrawal).await;
    denied.is_problem(422, "refused/amount_tier");
    let detail = denied.text("detail");
    assert!(detail.contains("6.52 USDC") && detail.contains("5 USDC"), "{detail}");
    let (code, params) = (&denied.body["reason_code"], &denied.body["params"]);
    let reason = json!({ "code": code, "params": params, "message": detail });

    let path = format!("/transactions/{}/details", denied.text("transaction_id"));
    let stored = server.get(&ian, &path).await;
    assert_eq!(stored.body["transaction"]["failure"], reason);
    let verdicts = stored.body["decision"]["verdicts"].as_array().unwrap();
    let verdict = verdicts.iter().find(|verdict| verdict["rule"] == "amounts-usdc").unwrap();
    assert_eq!(verdict["reason"]["code"], "above_highest_tier");
    let amount = json!({ "asset": USDC, "amount": "6520000", "amount_decimal": "6.520000" });
    assert_eq!(verdict["reason"]["params"]["amount"], amount);
    let query = "{ transactions(limit: 1) { data { failure { code params message } } } }";
    let listed = server.graphql(&ian, query).await;
    assert_eq!(listed["data"]["transactions"]["data"][0]["failure"], reason, "{listed}");
    server.stop().await;
}

#[tokio::test]
async fn a_refusal_names_a_wallet_only_to_callers_who_may_read_its_label() {
    let home = ServerHome::new();
    let server = home.serve_with_nodes().await;
    let ian = home.token("ian");
    let body =
        json!({ "network": "ethereum-dev", "key_id": home.hsm_key, "label": "Main treasury" });
    let wallet = server.post(&ian, "/wallets", "1", &body).await.text("id");
    let ether = json!({ "asset": "ethereum-dev/eth" });
    let owner = server.post(&ian, "/accounts", "2", &ether).await;
    let other = server.post(&ian, "/accounts", "3", &ether).await;
    // The owner takes the only address of the HSM key.
    let path = format!("/wallets/{wallet}/addresses");
    server.post(&ian, &path, "4", &json!({ "account_id": owner.text("id") })).await;

    let out = home.path("limited.token");
    let grant = ["--user", &user("ian").to_string(), "--role", "initiator"];
    let scope = ["--client", &other.text("client_id"), "--out", out.to_str().unwrap()];
    home.api_token_command("create", &[grant, scope].concat()).unwrap();
    let body = json!({ "account_id": other.text("id") });
    for (name, may_read_label) in [("ian", true), ("limited", false)] {
        let refused = server.post(&home.token(name), &path, name, &body).await;
        refused.is_problem(422, "refused/wallet_single_address");
        assert_eq!(refused.body["reason_code"], "single_address_taken");
        assert_eq!(refused.body["params"], json!({ "wallet": wallet }));
        assert_eq!(refused.body.to_string().contains("Main treasury"), may_read_label, "{name}");
        assert_eq!(refused.text("detail").contains(&wallet), !may_read_label, "{name}");
    }
    server.stop().await;
}
