//! A stand-in for an Ethereum node on which every balance is [`BALANCE`]. It executes no code, so it
//! serves only to count requests and to measure the client.

use super::stub::{json_body, serve_with};
use serde_json::json;
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use strongroom_domain::{Address, Amount, Token, Tokens};

pub(crate) const BALANCE: u128 = 7;

/// Starts the node with `code` at Multicall3's address. Returns its URL and its request counter.
pub(crate) async fn start(code: &'static str, latency: Duration) -> (String, Arc<AtomicUsize>) {
    let requests = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&requests);
    let respond = move |request: &str| {
        counter.fetch_add(1, Ordering::Relaxed);
        let call = json_body(request);
        let data = call["params"][0]["data"].as_str().unwrap_or_default();
        // The selector is that of `tryAggregate`, whose third word is the number of calls.
        Some(match (call["method"].as_str()?, data.strip_prefix("0xbce38bd7")) {
            ("eth_chainId", _) => json!("0x1"),
            ("eth_getBlockByNumber", _) => json!({ "number": "0x5", "hash": "ab".repeat(32) }),
            ("eth_getCode", _) => json!(format!("0x{code}")),
            ("eth_getBalance", _) => json!(format!("{BALANCE:#x}")),
            ("eth_call", None) => json!(format!("0x{BALANCE:064x}")),
            ("eth_call", Some(words)) => {
                json!(outcomes(usize::from_str_radix(words.get(128..192)?, 16).ok()?))
            }
            _ => return None,
        })
    };
    (serve_with(latency, respond).await, requests)
}

/// Encodes the return data of `tryAggregate` for `count` successful calls.
fn outcomes(count: usize) -> String {
    let offsets: Vec<_> = (0..count).map(|n| format!("{:064x}", 32 * count + 128 * n)).collect();
    let outcome = format!("{:064x}{:064x}{:064x}{BALANCE:064x}", 1, 64, 32);
    format!("0x{:064x}{count:064x}{}{}", 32, offsets.concat(), outcome.repeat(count))
}

pub(crate) fn addresses(count: usize) -> Vec<Address> {
    (1..=count).map(|n| format!("0x{n:040x}").parse().unwrap()).collect()
}

/// Returns two ERC-20 tokens, which make three assets with ether.
pub(crate) fn two_tokens() -> Tokens {
    let tokens = [("ethereum/usdc", "11"), ("ethereum/usdt", "22")].map(|(asset, byte)| {
        let id = format!("erc20:0x{}", byte.repeat(20)).parse().unwrap();
        (
            asset.parse().unwrap(),
            Token { id, decimals: 6, min_sweep: Amount::new(1), closed: false },
        )
    });
    Tokens(tokens.into())
}
