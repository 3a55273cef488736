//! Gives a service an EVM node of its own, which can lag, restart, stay on a stale fork, or fail to
//! serve some blocks. It is a proxy in front of the deployment's anvil.

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpStream;
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};

use serde_json::{Value, json};
use strongroom_sandbox::regtest::Anvil;
use strongroom_sandbox::regtest::json_server::{exchange, listen};

use crate::prelude::*;

const BLOCK: &str = "eth_getBlockByNumber";
const RECEIPTS: &str = "eth_getBlockReceipts";
const TRACE: &str = "debug_traceBlockByHash";
const LOOKUPS: [&str; 2] = ["eth_getTransactionByHash", "eth_getTransactionReceipt"];

/// What is wrong with a [`LaggingNode`]. By default, nothing is.
#[derive(Clone, Default)]
pub struct NodeFaults {
    /// How many of the chain's last blocks it lacks.
    pub lag: u64,
    /// Whether it closes every connection, as during a restart.
    pub is_down: bool,
    /// The heights of the blocks for whose transactions it returns an error.
    pub unreadable: BTreeSet<u64>,
    /// The heights of the blocks that it serves without their transactions.
    pub emptied: BTreeSet<u64>,
    /// Requests for these blocks' transactions get no response until the range changes.
    pub stalled: Range<u64>,
    /// The branch that it stays on, instead of following the chain.
    pub fork: Option<Arc<StaleFork>>,
}

/// A copy of a chain's last blocks, which outlasts their reorg. Balances and nonces aren't copied.
pub struct StaleFork {
    heights: Range<u64>,
    /// The results of all calls about these blocks and their transactions, by [`key`].
    results: BTreeMap<String, Value>,
}

impl StaleFork {
    /// Copies the node's last `depth` blocks.
    pub fn copy(node: &Anvil, depth: u32) -> Self {
        let end = node.height() + 1;
        let heights = end - u64::from(depth)..end;
        let mut results = BTreeMap::new();
        let mut record = |method: &str, params: Value| {
            let result = node.must(method, params.clone());
            results.insert(key(method, &params), result.clone());
            result
        };
        for number in heights.clone().map(hex) {
            record(BLOCK, json!([number, true]));
            record(RECEIPTS, json!([number]));
            let block = record(BLOCK, json!([number, false]));
            record(TRACE, json!([block["hash"], { "tracer": "callTracer" }]));
            for transaction in block["transactions"].as_array().expect("transactions") {
                for method in LOOKUPS {
                    record(method, json!([transaction]));
                }
            }
        }
        Self { heights, results }
    }
}

/// Identifies a call by its subject, and by whether it requests a block's transactions.
fn key(method: &str, params: &Value) -> String {
    format!("{method} {} {}", params[0], params[1] == true)
}

fn hex(number: u64) -> String {
    format!("{number:#x}")
}

/// Parses a block number. Returns `None` for anything else, such as an address.
fn height(number: &Value) -> Option<u64> {
    let digits = number.as_str()?.strip_prefix("0x")?;
    u64::from_str_radix(digits, 16).ok().filter(|_| digits.len() <= 16)
}

/// A running proxy. It serves until this process exits.
pub struct LaggingNode {
    chain: Anvil,
    faults: Mutex<NodeFaults>,
    faults_changed: Condvar,
}

impl LaggingNode {
    /// Starts a proxy without faults, and puts it in the place of `chain` in a configuration file.
    pub fn insert(chain: &Anvil, config: &Path) -> Arc<Self> {
        let (faults, faults_changed) = (Mutex::default(), Condvar::new());
        let node = Arc::new(Self { chain: chain.shared(), faults, faults_changed });
        // The listener outlives the test, and must not keep the handle's directory.
        let serving = Arc::downgrade(&node);
        let url = listen(move |stream| {
            if let Some(node) = serving.upgrade() {
                std::thread::spawn(move || node.serve(stream));
            }
        });
        let text = std::fs::read_to_string(config).expect("a configuration");
        let quoted = |url: &str| format!("\"{url}\"");
        let text = text.replace(&quoted(&chain.url()), &quoted(&url));
        std::fs::write(config, text).expect("a configuration");
        node
    }

    /// Replaces the node's faults.
    pub fn set(&self, faults: NodeFaults) {
        *self.faults.lock().unwrap() = faults;
        self.faults_changed.notify_all();
    }

    fn serve(&self, stream: TcpStream) {
        if self.faults.lock().unwrap().is_down {
            return;
        }
        exchange(stream, |call| {
            let mut response = self.respond(call.clone());
            response["id"] = call["id"].clone();
            response
        });
    }

    fn respond(&self, mut call: Value) -> Value {
        let method = call["method"].as_str().expect("a method").to_owned();
        let is_read = method == BLOCK && call["params"][1] == true;
        let read = height(&call["params"][0]).filter(|_| is_read);
        let is_stalled =
            |faults: &mut NodeFaults| read.is_some_and(|height| faults.stalled.contains(&height));
        let faults = self.faults.lock().unwrap();
        let faults = self.faults_changed.wait_while(faults, is_stalled).unwrap().clone();
        if read.is_some_and(|height| faults.unreadable.contains(&height)) {
            return error("the block is corrupt");
        }
        let fork = faults.fork.as_deref();
        let tip = match fork {
            Some(fork) => fork.heights.end - 1,
            None => self.chain.height().saturating_sub(faults.lag),
        };
        let mut is_above_tip = false;
        for param in call["params"].as_array_mut().into_iter().flatten() {
            if *param == "latest" {
                *param = json!(hex(tip));
            }
            is_above_tip |= height(param).is_some_and(|height| height > tip);
        }
        if is_above_tip {
            let is_block = method == BLOCK || method == RECEIPTS;
            return if is_block { json!({ "result": null }) } else { error("header not found") };
        }
        if let Some(result) = fork.and_then(|fork| fork.results.get(&key(&method, &call["params"])))
        {
            return json!({ "result": result });
        }
        let mut response = self.chain.forward(&call);
        // A transaction of a block that this node lacks, or has replaced.
        let unknown_from = fork.map_or(tip + 1, |fork| fork.heights.start);
        if height(&response["result"]["blockNumber"]).is_some_and(|height| height >= unknown_from) {
            response["result"] = Value::Null;
        }
        if read.is_some_and(|height| faults.emptied.contains(&height)) {
            response["result"]["transactions"] = json!([]);
        }
        response
    }
}

fn error(message: &str) -> Value {
    json!({ "error": { "code": -32_000, "message": message } })
}
