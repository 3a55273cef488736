//! Tests that the deposit watcher, the job that scans blocks, makes few requests to its node. A
//! synthetic chain is long enough for the count to be meaningful.

use super::{CONFIRMATIONS, WatchedAddress, Watching};
use serde_json::{Value, json};
use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicBool, AtomicUsize, Ordering},
};
use strongroom_commands::ChainNodes;
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::Network;
use strongroom_harness::synthetic_chain::SyntheticChain;
use strongroom_rpc::ChainNode;

pub(super) const NETWORK: Network = Network::ETHEREUM_DEV;

pub(super) async fn setup() -> (WatchedAddress, Arc<SyntheticChain>) {
    (WatchedAddress::open(NETWORK).await, SyntheticChain::new(NETWORK))
}

fn watch(watched: &WatchedAddress, node: &Arc<dyn ChainNode>) -> Watching {
    let mut nodes = ChainNodes::new();
    nodes.add(NETWORK, Arc::clone(node));
    watched.watch(nodes)
}

/// Returns a node, and a function that counts its matching requests since the last call.
fn counting_node(
    chain: &Arc<SyntheticChain>,
    matches: fn(&Value) -> bool,
) -> (Arc<dyn ChainNode>, impl Fn() -> usize) {
    let count = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&count);
    let node = chain.node(move |request| {
        counter.fetch_add(matches(request).into(), Ordering::Relaxed);
        None
    });
    (node, move || count.swap(0, Ordering::Relaxed))
}

/// Returns whether `request` fetches a block with its full transactions.
pub(super) fn is_download(request: &Value) -> bool {
    request["params"][1] == json!(true)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_block_costs_six_requests_with_900_watched_heights() {
    let (watched, chain) = setup().await;
    watched.bus.change_policy(|policy| _ = policy.finalized_after.insert(NETWORK, 901)).await;
    for _ in 0..900 {
        chain.pay(&watched.address);
    }
    // Polls of the tip depend on time, so one is added per block instead.
    let (node, requests) = counting_node(&chain, |request| request["params"][0] != "latest");
    let watching = watch(&watched, &node);
    watching.until_read(900).await;
    requests();
    // Each of these blocks has a deposit, confirms another, and finalizes a third.
    for height in 901..905 {
        chain.pay(&watched.address);
        watching.until_read(height).await;
        assert_eq!(requests() + 1, 6, "block {height}");
    }
    assert_eq!(watched.total(), 902);

    chain.truncate(903);
    chain.mine(2);
    watching.until_read(905).await;
    let requests = requests();
    assert!(requests < 20, "a reorg of one block took {requests} requests");
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_a_takeover_nor_a_150_block_reorg_starts_over() {
    let (watched, chain) = setup().await;
    watched.bus.change_policy(|policy| _ = policy.finalized_after.insert(NETWORK, 160)).await;
    chain.mine(249);
    let kept = chain.pay(&watched.address);
    let lost = chain.pay(&watched.address);
    chain.mine(149);
    let (node, downloads) = counting_node(&chain, is_download);
    for expected in [401, 0] {
        let watching = watch(&watched, &node);
        watching.until_read(400).await;
        watching.kill();
        assert_eq!(downloads(), expected);
    }

    chain.truncate(250);
    let new = chain.pay(&watched.address);
    chain.mine(150);
    let watching = watch(&watched, &node);
    watching.until_read(401).await;
    assert_eq!(downloads(), 261, "the remembered blocks, `finalized_after` more, and the new one");
    assert_eq!(watched.history(kept).await, ["seen", "credited"]);
    assert_eq!(watched.history(new).await, ["seen", "credited"]);
    assert_eq!(watched.history(lost).await, ["seen", "credited", "reverted"]);
    assert_eq!(watched.total(), 2);
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_derived_during_a_prefetch_is_not_missed() {
    let (watched, chain) = setup().await;
    let first = chain.pay(&watched.address);
    chain.mine(1);
    let is_requested = Arc::new(AtomicBool::new(false));
    let release = Arc::new(OnceLock::<()>::new());
    let (requested, released) = (Arc::clone(&is_requested), Arc::clone(&release));
    let node = chain.node(move |request| {
        if request["params"] == json!(["0x2", true]) {
            requested.store(true, Ordering::Relaxed);
            released.wait();
        }
        None
    });
    let watching = watch(&watched, &node);
    watched.until_confirming(first).await;
    watched.until("requested", |_| is_requested.load(Ordering::Relaxed)).await;
    let address = watched.bus.next_address(watched.wallet, Some(watched.account)).await;
    chain.truncate(1);
    let second = chain.pay(&address);
    chain.mine(CONFIRMATIONS);
    release.set(()).unwrap();
    watched.until_credited(second).await;
    watching.kill();
}
