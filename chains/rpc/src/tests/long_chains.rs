//! Tests that searching for a transaction takes few requests, on stub nodes whose chains and
//! account histories are as long as on mainnet.

use super::stub::{json_body, serve_with};
use crate::{ChainNode, Credentials, Endpoint, TransactionStatus, connect};
use serde_json::{Value, json};
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use strongroom_chains::bitcoin::Chain;
use strongroom_domain::{Network, Timestamp, Txid, wallet::ConflictKey};

const TIP: u64 = 900_000;
/// Added to the height in the hashes and txids of a fork.
const FORK: u64 = 1 << 32;

/// Starts a node whose `respond` gets a request's method and parameters.
async fn start(
    network: Network,
    respond: impl Fn(&str, &Value) -> Value + Send + Sync + 'static,
) -> Arc<dyn ChainNode> {
    let url = serve_with(Duration::ZERO, move |request: &str| {
        let body = json_body(request);
        Some(respond(body["method"].as_str().unwrap(), &body["params"]))
    });
    connect(network, Endpoint::new(&url.await, Credentials::None).unwrap()).unwrap()
}

/// A stub Bitcoin chain with a block every ten minutes. Each block's only txid equals its hash.
struct BitcoinChain {
    /// The error message of `getrawtransaction`, which reveals whether the node has an index.
    not_found: &'static str,
    tip: u64,
    forked_from: u64,
    fails_once_at: Option<u64>,
    blocks_read: u64,
}

fn txid(number: u64) -> Txid {
    format!("{number:064x}").into()
}

impl BitcoinChain {
    fn hash(&self, height: u64) -> Txid {
        txid(if height < self.forked_from { height } else { height + FORK })
    }

    fn respond(&mut self, method: &str, parameter: &Value) -> Value {
        match method {
            "getblockhash" if *parameter == 0 => {
                json!(Chain::for_network(Network::BITCOIN_REGTEST).unwrap().genesis)
            }
            "getblockhash" => json!(self.hash(parameter.as_u64().unwrap())),
            "getblockchaininfo" => {
                json!({ "blocks": self.tip, "bestblockhash": self.hash(self.tip) })
            }
            "getrawtransaction" => json!({ "code": -5, "message": self.not_found }),
            _ => {
                let height = u64::from_str_radix(parameter.as_str().unwrap(), 16).unwrap() % FORK;
                if self.fails_once_at.take_if(|failing| *failing == height).is_some() {
                    return json!({ "code": -1, "message": "Block not found on disk" });
                }
                self.blocks_read += u64::from(method == "getblock");
                json!({
                    "height": height, "time": height * 600, "tx": [parameter],
                    "previousblockhash": self.hash(height - 1),
                })
            }
        }
    }
}

async fn bitcoin(not_found: &'static str) -> (Arc<dyn ChainNode>, Arc<Mutex<BitcoinChain>>) {
    let chain = BitcoinChain {
        not_found,
        tip: TIP,
        forked_from: FORK,
        fails_once_at: None,
        blocks_read: 0,
    };
    let chain = Arc::new(Mutex::new(chain));
    let served = Arc::clone(&chain);
    let respond =
        move |method: &str, params: &Value| served.lock().unwrap().respond(method, &params[0]);
    (start(Network::BITCOIN_REGTEST, respond).await, chain)
}

#[tokio::test]
async fn no_block_is_read_if_the_node_has_an_index() {
    for message in [
        "No such mempool or blockchain transaction. Use gettransaction for wallet transactions.",
        "No information available about transaction 01",
    ] {
        let (node, chain) = bitcoin(message).await;
        assert_eq!(node.status(&txid(1), TIP).await, Ok(TransactionStatus::Unknown));
        assert_eq!(chain.lock().unwrap().blocks_read, 0);
    }
}

#[tokio::test]
async fn searches_read_each_block_once_despite_errors_new_blocks_and_reorgs() {
    let (node, chain) = bitcoin("No such mempool transaction. Use -txindex").await;
    let blocks_read = || std::mem::take(&mut chain.lock().unwrap().blocks_read);
    let wanted = txid(TIP + FORK);
    assert_eq!(node.indexed_status(&wanted).await, Ok(None));
    // The search starts 12 blocks before the signing, because timestamps can lag by two hours.
    let signed_at = Timestamp::EPOCH.plus_seconds((TIP - 450) * 600);
    let since = node.search_start(signed_at).await.unwrap();
    assert_eq!((since, blocks_read()), (TIP - 462, 0));

    // The search goes another 100 blocks below `since`, so with one new block it reads 564. The
    // error is below the 512 blocks that the cache holds.
    chain.lock().unwrap().fails_once_at = Some(TIP - 550);
    assert!(node.status(&wanted, since).await.is_err());
    chain.lock().unwrap().tip += 1;
    assert_eq!(node.status(&wanted, since).await, Ok(TransactionStatus::Unknown));
    assert_eq!(blocks_read(), 564);

    let other = node.status(&txid(TIP - 300), since).await.unwrap();
    assert!(matches!(other, TransactionStatus::InBlock(block) if block.confirmations == 302));
    assert_eq!(blocks_read(), 0);

    chain.lock().unwrap().forked_from = TIP;
    let reorged = node.status(&wanted, since).await.unwrap();
    assert!(matches!(reorged, TransactionStatus::InBlock(block) if block.at.height == TIP));
    assert_eq!(blocks_read(), 2);
}

/// Returns the page of a history of `length` mentions that `options` select. Each mention's
/// signature is its number. Only every 400th succeeded.
fn solana_history(length: u64, options: &Value) -> Value {
    let bound = |name: &str| options[name].as_str().map(|id| id.parse::<u64>().unwrap());
    let numbers = bound("until").map_or(0, |until| until + 1)..bound("before").unwrap_or(length);
    let mention = |n: u64| {
        let err = (!n.is_multiple_of(400)).then_some("failed");
        json!({ "signature": n.to_string(), "slot": n, "err": err })
    };
    numbers.rev().take(1_000).map(mention).collect()
}

#[tokio::test]
async fn a_solana_receipts_history_has_no_length_limit_and_its_search_resumes() {
    const LENGTH: u64 = 52_000;
    let fetched = Arc::new(Mutex::new(Vec::<u64>::new()));
    let recorded = Arc::clone(&fetched);
    let respond = move |method: &str, params: &Value| match method {
        "getGenesisHash" => json!("5eykt4UsFv8P8NJdTREpY1vzqKqZKvdpKuc147dw2N9d"),
        "getSignaturesForAddress" => solana_history(LENGTH, &params[1]),
        _ => {
            let mut recorded = recorded.lock().unwrap();
            recorded.push(params[0].as_str().unwrap().parse().unwrap());
            let meta = json!({ "err": null, "fee": 1, "preBalances": [], "postBalances": [] });
            let executed = json!({ "transaction": ["", "base64"], "meta": meta });
            if recorded.len() == 70 { Value::Null } else { executed }
        }
    };
    let node = start(Network::SOLANA, respond).await;
    let receipt = ConflictKey::Receipt("receipt".parse().unwrap());
    assert!(node.spender(&receipt, 0).await.is_err(), "the node lacks the 70th");
    assert_eq!(node.spender(&receipt, 0).await, Ok(None));
    let mut expected: Vec<_> = (0..LENGTH).step_by(400).collect();
    expected.insert(69, expected[69]);
    assert_eq!(*fetched.lock().unwrap(), expected);
}

#[tokio::test]
async fn a_solana_node_that_ignores_the_bounds_of_a_history_is_an_error() {
    let respond = |method: &str, _: &Value| match method {
        "getGenesisHash" => json!("5eykt4UsFv8P8NJdTREpY1vzqKqZKvdpKuc147dw2N9d"),
        _ => solana_history(2_000, &Value::Null),
    };
    let node = start(Network::SOLANA, respond).await;
    let receipt = ConflictKey::Receipt("receipt".parse().unwrap());
    assert!(node.spender(&receipt, 0).await.is_err());
}
