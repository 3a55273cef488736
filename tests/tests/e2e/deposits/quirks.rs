//! A node with quirks that real nodes have shown. A proxy in front of anvil changes its responses
//! about three blocks, each of which contains deposits:
//! - Block 2 also has a third-party transaction whose value needs more than 128 bits.
//! - For a while, the node doesn't know the outcome of the transactions in block 3.
//! - It refuses to send all receipts of block 4 at once.

use super::{CONFIRMATIONS, PAID_WEI, WatchedAddress, policy};
use serde_json::{Value, json};
use strongroom_chains::ethereum::Chain;
use strongroom_commands::ChainNodes;
use strongroom_domain::{Network, deposit::Deposit};
use strongroom_harness::prelude::*;
use strongroom_rpc::{Credentials, Endpoint, EthereumNode};
use strongroom_sandbox::regtest::{Anvil, COIN, serve_json};

/// The proxy's responses to calls about each block.
struct Oddities {
    node: Anvil,
    /// The remaining number of responses that lack the outcome of the transactions in block 3.
    late: u32,
}

impl Oddities {
    fn respond(&mut self, call: &Value) -> Value {
        let method = call["method"].as_str().unwrap();
        let params = &call["params"];
        let mut response = self.node.forward(call);
        let is_about = |height: &str| params[0] == height;
        match method {
            "eth_getBlockByNumber" if is_about("0x2") && params[1] == json!(true) => {
                let from = format!("0x{:040x}", 1);
                let to = format!("0x{:040x}", 2);
                let foreign = json!({
                    "hash": format!("0x{}", "7e".repeat(32)), "from": from, "to": to, "nonce": "0x0",
                    "value": format!("0x1{}", "0".repeat(50)), "input": "0x",
                });
                response["result"]["transactions"].as_array_mut().unwrap().insert(0, foreign);
            }
            "eth_getBlockReceipts" if is_about("0x3") && self.late > 0 => {
                response["result"] = json!([]);
            }
            "eth_getTransactionReceipt"
                if self.late > 0 && response["result"]["blockNumber"] == "0x3" =>
            {
                self.late -= 1;
                response["result"] = Value::Null;
            }
            "eth_getBlockReceipts" if is_about("0x4") => {
                let error = json!({ "code": -32_000, "message": "more than 10000 results" });
                response = json!({ "id": call["id"], "error": error });
            }
            _ => {}
        }
        response
    }
}

/// Runs until the test's process ends.
fn proxy(node: Anvil) -> ChainNodes {
    let mut oddities = Oddities { node, late: 3 };
    let url = serve_json(move |call| oddities.respond(call));
    let endpoint = Endpoint::new(&url, Credentials::None).unwrap();
    let client =
        EthereumNode::new(endpoint, Chain::for_network(Network::ETHEREUM_DEV).unwrap()).unwrap();
    let mut nodes = ChainNodes::new();
    nodes.add(Network::ETHEREUM_DEV, std::sync::Arc::new(client));
    nodes
}

#[tokio::test(flavor = "multi_thread")]
async fn odd_responses_of_a_node_lose_no_deposit() {
    let node = Anvil::start();
    let watched = WatchedAddress::open(Network::ETHEREUM_DEV).await;
    let watching = watched.watch(proxy(node.shared()));
    let coin = node.deploy(COIN);
    assert!(coin.eq_ignore_ascii_case(policy::COIN_CONTRACT), "{coin}");
    // Each of the quirky blocks, and an ordinary one after them.
    for _ in 2..=5 {
        node.fund(watched.address.as_str(), PAID_WEI);
        node.pay_token(&coin, watched.address.as_str(), 5_000);
        node.mine(1);
    }
    node.mine(CONFIRMATIONS);
    let is_credited = |deposit: &&Deposit| matches!(deposit, Deposit::Credited(_));
    watched
        .until("credited", |state| state.deposits.values().filter(is_credited).count() == 8)
        .await;
    watching.until_read(5 + u64::from(CONFIRMATIONS)).await;
    watching.kill();
    for deposit in watched.read(|state| state.deposits.keys().copied().collect::<Vec<_>>()) {
        assert_eq!(watched.history(deposit).await, ["seen", "credited"]);
    }
    assert_eq!((watched.total(), watched.held()), (4 * PAID_WEI, 4 * PAID_WEI));

    // Another node returns everything at once. Rereading its blocks has no effect.
    let head = watched.bus.log().head();
    watched.cursors.saved().clear();
    let watching = watched.watch_anvil(&node);
    watching.until_read(5 + u64::from(CONFIRMATIONS)).await;
    watching.kill();
    assert_eq!(watched.bus.log().head(), head);
}
