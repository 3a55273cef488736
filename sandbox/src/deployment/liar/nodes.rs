//! Simulates a compromised server's lies about the chains, with proxies that falsify its nodes'
//! responses: invented deposits, and wrong outcomes of withdrawals.
//!
//! The server trusts its nodes, so it logs these lies itself, and signers cosign that log. Only an
//! observer, a separate service that checks the log against the real nodes, can detect them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::{
    Router,
    extract::State,
    http::{HeaderMap, StatusCode, header},
};
use serde_json::{Value, json};
use strongroom_domain::Network;
use tokio::runtime::Runtime;

use super::{Lie, listen, small_runtime};
use crate::deployment::{Deployment, ServerProcess};
use crate::journey::{text, unowned_address};
use crate::regtest::BitcoinRegtest as _;

/// Proxies between the custody server and its Litecoin and Ethereum nodes.
pub struct NodeLiar {
    memory: Arc<Mutex<Memory>>,
    runtime: Runtime,
}

#[derive(Default)]
struct Memory {
    misreports_outcomes: bool,
    /// What to replace in every response: an attacker's address, by a deposit address.
    disguises: Vec<(String, String)>,
    /// The transactions that Litecoin's node never got, by txid.
    withheld: BTreeMap<String, Withheld>,
}

struct Withheld {
    /// The block that supposedly contains the transaction.
    block: Value,
    /// The call that broadcasts it.
    call: NodeCall,
}

/// A JSON-RPC request of the server.
#[derive(Clone)]
struct NodeCall {
    node: Node,
    /// The server's credentials, if it has sent any.
    login: HeaderMap,
    body: Value,
}

#[derive(Clone)]
struct Node {
    http: reqwest::Client,
    url: String,
    memory: Arc<Mutex<Memory>>,
}

fn lock(memory: &Mutex<Memory>) -> MutexGuard<'_, Memory> {
    memory.lock().unwrap_or_else(PoisonError::into_inner)
}

impl NodeLiar {
    /// Starts honest proxies, which the server uses from its next start on.
    pub fn insert(server: &ServerProcess) -> Self {
        let (memory, runtime) = (Arc::<Mutex<Memory>>::default(), small_runtime());
        let mut config = std::fs::read_to_string(server.config()).expect("a configuration");
        for network in [Network::LITECOIN_REGTEST, Network::ETHEREUM_DEV] {
            let head = format!("network = \"{network}\"\nurl = \"");
            let url = config.split_once(&head).and_then(|(_, rest)| rest.split_once('"'));
            let url = url.expect("a node").0.to_owned();
            // At shutdown, litecoind waits 30 seconds for idle connections.
            let http = reqwest::Client::builder().no_proxy().pool_max_idle_per_host(0);
            let http = http.build().expect("a client");
            let node = Node { http, url: url.clone(), memory: Arc::clone(&memory) };
            let port = listen(&runtime, Router::new().fallback(serve).with_state(node));
            config =
                config.replace(&format!("{head}{url}"), &format!("{head}http://127.0.0.1:{port}"));
        }
        std::fs::write(server.config(), config).expect("a configuration");
        Self { memory, runtime }
    }

    /// Begins or ends [`Lie::Confirmation`]. At its end, the withheld transactions are broadcast.
    /// The server corrects its claims once they are confirmed.
    pub fn tell(&self, lie: Lie) {
        let mut memory = lock(&self.memory);
        memory.misreports_outcomes = lie == Lie::Confirmation;
        if memory.misreports_outcomes {
            return;
        }
        let withheld = std::mem::take(&mut memory.withheld);
        drop(memory);
        for Withheld { call, .. } in withheld.into_values() {
            self.runtime.block_on(call.send()).expect("a running node");
        }
    }

    /// Returns an attacker's new address. The server logs every payment to it as a deposit to `address`.
    pub fn disguise(&self, deployment: &Deployment, network: Network, address: &str) -> String {
        let attacker = unowned_address(network);
        let in_blocks = |address: &str| {
            if network == Network::LITECOIN_REGTEST {
                let node = &deployment.networks.litecoin;
                text(&node.must("validateaddress", json!([address])), "scriptPubKey")
            } else {
                address.trim_start_matches("0x").to_lowercase()
            }
        };
        let disguise = (in_blocks(&attacker), in_blocks(address));
        lock(&self.memory).disguises.push(disguise);
        attacker
    }
}

async fn serve(State(node): State<Node>, headers: HeaderMap, body: String) -> (StatusCode, String) {
    let mut login = HeaderMap::new();
    login.extend(
        headers.get(header::AUTHORIZATION).map(|value| (header::AUTHORIZATION, value.clone())),
    );
    let call = NodeCall { node, login, body: serde_json::from_str(&body).unwrap_or_default() };
    call.respond().await.unwrap_or_else(|error| (StatusCode::BAD_GATEWAY, error.to_string()))
}

impl NodeCall {
    /// Returns the real node's response. It stays text, because parsing would round its amounts.
    async fn send(&self) -> reqwest::Result<(StatusCode, String)> {
        let request = self.node.http.post(&self.node.url).headers(self.login.clone());
        let response = request.json(&self.body).send().await?;
        Ok((response.status(), response.text().await?))
    }

    /// Makes another call to the same node, and returns its result.
    async fn ask(&self, method: &str, params: Value) -> reqwest::Result<Value> {
        let body = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
        let (_, response) = Self { body, ..self.clone() }.send().await?;
        Ok(serde_json::from_str::<Value>(&response).unwrap_or_default()["result"].take())
    }

    async fn respond(self) -> reqwest::Result<(StatusCode, String)> {
        let misreports_outcomes = lock(&self.node.memory).misreports_outcomes;
        let method = self.body["method"].as_str().filter(|_| misreports_outcomes);
        let subject = &self.body["params"][0];
        let invented = if method == Some("sendrawtransaction") {
            let txid = self.ask("decoderawtransaction", json!([subject])).await?["txid"].take();
            let block = self.ask("getbestblockhash", json!([])).await?;
            let id = txid.as_str().unwrap_or_default().to_owned();
            let withheld = Withheld { block, call: self.clone() };
            lock(&self.node.memory).withheld.entry(id).or_insert(withheld);
            Some(txid)
        } else if method == Some("getrawtransaction") {
            let memory = lock(&self.node.memory);
            let withheld = memory.withheld.get(subject.as_str().unwrap_or_default());
            withheld.map(|withheld| json!({ "blockhash": withheld.block }))
        } else {
            None
        };
        if let Some(result) = invented {
            let response = json!({ "id": self.body["id"], "result": result, "error": null });
            return Ok((StatusCode::OK, response.to_string()));
        }
        let (status, mut response) = self.send().await?;
        if method == Some("eth_getTransactionReceipt") {
            response = response.replace("\"status\":\"0x1\"", "\"status\":\"0x0\"");
        }
        for (attacker, address) in &lock(&self.node.memory).disguises {
            response = response.replace(attacker, address);
        }
        Ok((status, response))
    }
}
