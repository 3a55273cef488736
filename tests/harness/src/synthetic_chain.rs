//! A synthetic EVM chain for testing and benchmarking the deposit scanner. Unlike anvil, it makes
//! thousands of blocks at once, and several nodes with different faults can serve it.

use serde_json::{Value, json};
use std::sync::{
    Arc, Mutex,
    atomic::{AtomicUsize, Ordering},
};
use strongroom_chains::ethereum::Chain;
use strongroom_domain::{Address, DepositId, Network};
use strongroom_rpc::{ChainNode, Credentials, Endpoint, connect};
use strongroom_sandbox::regtest::json_server;

const STRANGER: &str = "0x7777777777777777777777777777777777777777";

/// A chain in which each block has a payment of 1 wei, and a third party's transaction that makes
/// the scanner trace it.
pub struct SyntheticChain {
    network: Network,
    blocks: Mutex<Vec<SyntheticBlock>>,
    next_id: AtomicUsize,
    requests: AtomicUsize,
}

struct SyntheticBlock {
    /// Also the hash of its payment.
    hash: String,
    payee: String,
}

impl SyntheticChain {
    /// Creates a chain with only a genesis block.
    pub fn new(network: Network) -> Arc<Self> {
        let chain =
            Self { network, blocks: Mutex::default(), next_id: 1.into(), requests: 0.into() };
        chain.mine(1);
        Arc::new(chain)
    }

    /// Adds blocks that pay a stranger.
    pub fn mine(&self, blocks: u32) {
        for _ in 0..blocks {
            self.pay(&STRANGER.parse().unwrap());
        }
    }

    /// Adds a block that pays `payee`, and returns the ID of that deposit.
    pub fn pay(&self, payee: &Address) -> DepositId {
        let txid = format!("{:064x}", self.next_id.fetch_add(1, Ordering::Relaxed));
        let block = SyntheticBlock { hash: format!("0x{txid}"), payee: payee.to_string() };
        self.blocks.lock().unwrap().push(block);
        DepositId::derive(self.network, &txid)
    }

    /// Removes the blocks above `height`.
    pub fn truncate(&self, height: usize) {
        self.blocks.lock().unwrap().truncate(height + 1);
    }

    /// Returns the height of the tip.
    pub fn height(&self) -> u64 {
        u64::try_from(self.blocks.lock().unwrap().len() - 1).unwrap()
    }

    /// Returns the number of requests to all nodes since the last call.
    pub fn take_requests(&self) -> usize {
        self.requests.swap(0, Ordering::Relaxed)
    }

    /// Starts a node and returns its client. `intercept` runs first for each request. It may block,
    /// change the request, or return a JSON-RPC error code.
    pub fn node(
        self: &Arc<Self>,
        intercept: impl Fn(&mut Value) -> Option<i64> + Send + Sync + 'static,
    ) -> Arc<dyn ChainNode> {
        let chain = Arc::clone(self);
        let url = serve_json_concurrently(move |mut request| {
            chain.requests.fetch_add(1, Ordering::Relaxed);
            let id = request.get("id").cloned();
            match intercept(&mut request) {
                Some(code) => json!({ "id": id, "error": { "code": code, "message": "injected" } }),
                None => json!({ "id": id, "result": chain.result(&request) }),
            }
        });
        connect(self.network, Endpoint::new(&url, Credentials::None).unwrap()).unwrap()
    }

    fn result(&self, request: &Value) -> Option<Value> {
        let method = request.get("method")?.as_str()?;
        if method == "eth_chainId" {
            return Some(json!(format!("{:#x}", Chain::for_network(self.network).unwrap().id)));
        }
        let blocks = self.blocks.lock().unwrap();
        let height = match request.pointer("/params/0")?.as_str()? {
            "latest" => blocks.len() - 1,
            hash if hash.len() > 64 => blocks.iter().rposition(|block| block.hash == hash)?,
            number => usize::from_str_radix(number.strip_prefix("0x")?, 16).ok()?,
        };
        let SyntheticBlock { hash, payee } = blocks.get(height)?;
        let other = hash.replacen("0x0", "0xf", 1);
        let transactions = [(hash.as_str(), payee.as_str()), (other.as_str(), STRANGER)];
        let each = |show: &dyn Fn(&str, &str) -> Value| transactions.map(|(id, to)| show(id, to));
        let body =
            each(&|id, to| json!({ "hash": id, "from": STRANGER, "to": to, "value": "0x1" }));
        let receipts = each(
            &|id, _| json!({ "transactionHash": id, "blockHash": hash, "status": "0x1", "logs": [] }),
        );
        let traces = each(&|id, _| json!({ "txHash": id, "result": { "type": "CALL" } }));
        match method {
            "eth_getBlockByNumber" => Some(json!({
                "number": format!("{height:#x}"), "hash": hash, "transactions": body,
                "parentHash": blocks.get(height.saturating_sub(1))?.hash,
            })),
            "eth_getBlockReceipts" => Some(json!(receipts)),
            "debug_traceBlockByHash" => Some(json!(traces)),
            _ => None,
        }
    }
}

/// Like [`json_server::serve_json`], with a thread for each request.
fn serve_json_concurrently(respond: impl Fn(Value) -> Value + Send + Sync + 'static) -> String {
    let respond = Arc::new(respond);
    json_server::listen(move |stream| {
        let respond = Arc::clone(&respond);
        std::thread::spawn(move || json_server::exchange(stream, &*respond));
    })
}
