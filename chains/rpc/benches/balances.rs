//! Benchmarks a full read of three assets at 100,000 addresses, from a stub node that responds
//! after 100 ms.
//!
//! Run `cargo bench -p strongroom-rpc --bench balances`, optionally with `--profile dev`.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed run has no result")]
#![expect(clippy::print_stdout, reason = "a benchmark reports on its standard output")]

#[path = "../src/tests/stub.rs"]
mod stub;
#[path = "../src/tests/uniform_node.rs"]
mod uniform_node;

use std::{sync::atomic::Ordering, time::Duration};
use strongroom_domain::Network;
use strongroom_rpc::{Credentials, Endpoint, NftCandidates, ScanScope, connect};
use strongroom_testkit::data::multicall3_code;
use tokio::time::Instant;

const LATENCY: Duration = Duration::from_millis(100);

#[tokio::main]
async fn main() {
    for (method, code, count) in [
        ("with Multicall3 (target: 60 s)", multicall3_code(), 100_000),
        ("without Multicall3", "", 1_000),
    ] {
        let (url, requests) = uniform_node::start(code, LATENCY).await;
        let endpoint = Endpoint::new(&url, Credentials::None).unwrap();
        let node = connect(Network::ETHEREUM, endpoint).unwrap();
        let scope = ScanScope {
            addresses: &uniform_node::addresses(count),
            tokens: &uniform_node::two_tokens(),
            items: &NftCandidates::new(),
            height: 5,
        };
        let started = Instant::now();
        let balances = node.on_chain_balances(scope).await.unwrap().unwrap();
        let elapsed = started.elapsed();
        assert!(balances.unreadable.is_empty() && balances.held.len() == 3 * count);
        let requests = requests.load(Ordering::Relaxed);
        println!("{count} addresses, 3 assets, {method}: {elapsed:.1?}, {requests} requests");
    }
}
