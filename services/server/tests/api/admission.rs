//! The server checks a new token or wallet against its chain before recording it in the log.

use axum::{Json, Router, routing::post};
use serde_json::{Value, json};

use crate::home::{ApiResponse, Running, ServerHome, admin, unreachable_nodes};

/// An ERC-20 token with 6 decimals, and the only contract on [`stub_node`].
pub(crate) const TOKEN: &str = "0x2222222222222222222222222222222222222222";

/// Starts a node that poses as `ethereum-dev`, and as a Starknet mainnet without any class. Returns
/// its configuration as the node of `network`.
pub(crate) async fn stub_node(network: &str) -> String {
    let handler = async |Json(request): Json<Value>| {
        let first = &request["params"][0];
        let selector = first["data"].as_str().and_then(|data| data.get(..10));
        let result = match (request["method"].as_str().unwrap(), selector) {
            ("eth_chainId", _) => json!("0x7a69"),
            ("eth_getBlockByNumber", _) => json!({ "number": "0x0", "hash": "ab".repeat(32) }),
            ("eth_getCode", _) if first == TOKEN => json!("0x00"),
            // `decimals` and `balanceOf`.
            ("eth_call", Some("0x313ce567" | "0x70a08231")) => json!(format!("0x{:064x}", 6)),
            ("eth_getCode" | "eth_call", _) => json!("0x"),
            ("starknet_chainId", _) => json!("0x534e5f4d41494e"),
            ("starknet_getClass", _) => {
                let error = json!({ "code": 28, "message": "Class hash not found" });
                return Json(json!({ "jsonrpc": "2.0", "id": request["id"], "error": error }));
            }
            _ => Value::Null,
        };
        Json(json!({ "jsonrpc": "2.0", "id": request["id"], "result": result }))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(post(handler))).await });
    format!("[[nodes]]\nnetwork = \"{network}\"\nurl = \"http://{address}\"\n")
}

async fn propose_token(
    home: &ServerHome,
    server: &Running,
    asset: &str,
    id: &str,
    decimals: u8,
) -> ApiResponse {
    let ian = home.token("ian");
    let mut policy = server.get(&ian, "/policy").await.body["policy"].take();
    policy["version"] = json!(2);
    policy["tokens"] = json!({ asset: { "id": id, "decimals": decimals, "min_sweep": "1" } });
    let body = json!({ "subject": { "policy_change": policy } });
    server.post(&ian, "/approvals", &format!("{asset}-{id}-{decimals}"), &body).await
}

#[tokio::test]
async fn a_token_is_proposed_only_if_its_chain_confirms_it() {
    let home = ServerHome::new();
    let nodes = stub_node("ethereum-dev").await + &unreachable_nodes(&["ethereum-sepolia"]);
    let server = home.serve_with(&nodes).await;
    let (usdx, erc20) = ("ethereum-dev/usdx", format!("erc20:{TOKEN}"));
    for (asset, id, decimals, reason) in [
        (usdx, erc20.clone(), 2, "token_decimals_differ"),
        (usdx, format!("erc20:0x{}", "33".repeat(20)), 6, "token_not_on_chain"),
        (usdx, format!("erc721:{TOKEN}"), 0, "token_standard_differs"),
        ("polygon/usdx", erc20.clone(), 6, "node_not_configured"),
    ] {
        let response = propose_token(&home, &server, asset, &id, decimals).await;
        response.is_problem(422, "refused/policy_invalid");
        assert_eq!(response.body["reason_code"], reason);
    }
    for (asset, status) in [("ethereum-sepolia/usdx", 503), (usdx, 202)] {
        let response = propose_token(&home, &server, asset, &erc20, 6).await;
        assert_eq!(response.status, status, "{response:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn a_genesis_policy_has_its_tokens_checked() {
    let home = ServerHome::new();
    let config = home.write_config(&stub_node("ethereum-dev").await);
    let specification = std::fs::read_to_string(home.path("governance.toml")).unwrap();
    for (decimals, is_accepted) in [(2, false), (6, true)] {
        let with_token = format!(
            "{specification}\n[policy.tokens.\"ethereum-dev/usdx\"]\n\
             id = \"erc20:{TOKEN}\"\ndecimals = {decimals}\nmin_sweep = \"1\"\n"
        );
        std::fs::write(home.path("governance.toml"), with_token).unwrap();
        let config = config.display().to_string();
        let out = home.path("with-token.json").display().to_string();
        let draft = move || admin(&["genesis", "draft", "--config", &config, "--out", &out]);
        let result = tokio::task::spawn_blocking(draft).await.unwrap();
        assert_eq!(result.is_ok(), is_accepted, "{result:?}");
    }
}

#[test]
fn a_genesis_policy_can_name_only_the_default_gas_station_account() {
    let home = ServerHome::new();
    let specification = std::fs::read_to_string(home.path("governance.toml")).unwrap();
    let (config, out) = (home.server_config(), home.path("gas.json").display().to_string());
    let stranger = "account = \"019b3f6e-52c1-7a48-9d07-4e8b1c6a2f35\"";
    for (account, is_accepted) in [(stranger, false), ("", true)] {
        let with_station = format!(
            "{specification}\n[policy.gas_station.ethereum-dev]\n\
             max_fee = \"0.01\"\nper_day = \"0.1\"\n{account}\n"
        );
        std::fs::write(home.path("governance.toml"), with_station).unwrap();
        let result = admin(&["genesis", "draft", "--config", &config, "--out", &out]);
        assert_eq!(result.is_ok(), is_accepted, "{result:?}");
    }
}

#[tokio::test]
async fn a_wallet_needs_its_account_class_and_the_right_custom_network() {
    let home = ServerHome::new();
    let nodes = [stub_node("starknet").await, stub_node("evm-777-tst").await].concat();
    let server = home.serve_with(&nodes).await;
    let create = async |network: &str| {
        let body = json!({ "network": network, "key_id": home.hsm_key });
        server.post(&home.token("ian"), "/wallets", network, &body).await
    };
    assert_eq!(create("starknet").await.body["reason_code"], "account_class_undeclared");
    assert_eq!(create("evm-777-tst").await.status, 503);
    server.stop().await;
}
