//! Tests how the deposit watcher, the job that scans blocks, fails over between blockchain nodes,
//! and the alerts that it raises when that doesn't help.

use super::{
    CONFIRMATIONS, PAID_WEI, TIMEOUT, WatchedAddress, Watching,
    budget::{NETWORK, is_download, setup},
    deposit_at_hash,
};
use serde_json::{Value, json};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};
use strongroom_commands::ChainNodes;
use strongroom_harness::prelude::*;
use strongroom_harness::synthetic_chain::SyntheticChain;
use strongroom_rpc::{ChainNode, NodeConfig, NodeConfigErrorKind, NodePool};
use strongroom_sandbox::regtest::Anvil;

const SERVER_ERROR: i64 = -32_000;
const METHOD_NOT_FOUND: i64 = -32_601;

fn nodes(pool: impl Into<Arc<NodePool>>) -> ChainNodes {
    let mut nodes = ChainNodes::new();
    nodes.add_pool(NETWORK, pool.into());
    nodes
}

/// A node that fails the matching requests while the returned flag is set, as it is at first.
fn failing_node(
    chain: &Arc<SyntheticChain>,
    matches: fn(&Value) -> bool,
) -> (Arc<dyn ChainNode>, Arc<AtomicBool>) {
    let is_failing = Arc::new(AtomicBool::new(true));
    let fails = Arc::clone(&is_failing);
    let node = chain.node(move |request| {
        (fails.load(Ordering::Relaxed) && matches(request)).then_some(SERVER_ERROR)
    });
    (node, is_failing)
}

/// A node whose tip stays at the genesis block.
fn frozen_node(chain: &Arc<SyntheticChain>) -> Arc<dyn ChainNode> {
    chain.node(|request| {
        if request["params"][0] == "latest" {
            request["params"][0] = json!("0x0");
        }
        None
    })
}

fn is_trace(request: &Value) -> bool {
    request["method"] == "debug_traceBlockByHash"
}

async fn until_alert(watching: &Watching, code: &str) {
    let (worker, started) = (watching.worker.handle(), Instant::now());
    while !worker.alerts().values().any(|open| open.reason.code() == code) {
        assert!(started.elapsed() < TIMEOUT, "no alert {code}: {:?}", worker.all_waiting());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_first_url_and_a_wrong_chain_are_passed_over() {
    let (node, other_chain) = (Anvil::start(), Anvil::start());
    other_chain.must("anvil_setChainId", json!([5]));
    let watched = WatchedAddress::open(NETWORK).await;
    let hash = node.fund(watched.address.as_str(), PAID_WEI);
    node.mine(CONFIRMATIONS);
    let config = json!({
        "network": NETWORK, "url": "http://127.0.0.1:9",
        "fallbacks": [{ "url": other_chain.url() }, { "url": node.url() }],
    });
    let config: NodeConfig = serde_json::from_value(config).unwrap();
    let pools = NodeConfig::clients(&[config], |_| Err(NodeConfigErrorKind::GateUnsupported));
    let pool = pools.unwrap().remove(&NETWORK).unwrap();
    let watching = watched.watch(nodes(Arc::clone(&pool)));
    let deposit = deposit_at_hash(&watched, &hash);
    watched.until_credited(deposit).await;
    assert_eq!(watched.history(deposit).await, ["seen", "credited"]);
    assert_eq!(pool.failovers(), 1);
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_node_that_has_reached_the_last_tip_is_adopted() {
    let chain = SyntheticChain::new(NETWORK);
    chain.mine(5);
    let (primary, primary_fails) = failing_node(&chain, |_| true);
    let (synced, synced_fails) = failing_node(&chain, |_| true);
    let pool = NodePool::new(primary, vec![frozen_node(&chain), synced], None);
    // Each step: whether the primary and the synced node fail, the expected tip, and the number of
    // failovers so far.
    for (fails, height, failovers) in [
        ([false, false], Some(5), 0),
        ([true, true], None, 0),
        ([true, false], Some(5), 1),
        ([false, false], Some(5), 1),
        ([false, true], Some(5), 2),
    ] {
        primary_fails.store(fails[0], Ordering::Relaxed);
        synced_fails.store(fails[1], Ordering::Relaxed);
        assert_eq!(pool.poll_tip().await.ok().map(|tip| tip.height), height, "{fails:?}");
        assert_eq!(pool.failovers(), failovers, "{fails:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_lacks_blocks_is_replaced() {
    let (watched, chain) = setup().await;
    let deposit = chain.pay(&watched.address);
    chain.mine(CONFIRMATIONS);
    let (primary, _) = failing_node(&chain, is_download);
    let watching = watched.watch(nodes(NodePool::new(primary, vec![chain.node(|_| None)], None)));
    watching.until_read(chain.height()).await;
    assert_eq!(watched.history(deposit).await, ["seen", "credited"]);
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_node_is_replaced_and_a_stalled_chain_raises_an_alert() {
    let (watched, chain) = setup().await;
    let deposit = chain.pay(&watched.address);
    chain.mine(CONFIRMATIONS);
    let stall_after = Some(Duration::from_millis(200));
    let pool = NodePool::new(frozen_node(&chain), vec![chain.node(|_| None)], stall_after);
    let watching = watched.watch(nodes(pool));
    watched.until_credited(deposit).await;
    until_alert(&watching, "chain_tip_stalled").await;
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lagging_scan_raises_an_alert_until_it_catches_up() {
    let (watched, chain) = setup().await;
    chain.mine(9);
    let (node, is_failing) = failing_node(&chain, is_download);
    let mut nodes = nodes(NodePool::new(node, Vec::new(), None));
    nodes.max_scan_lag = Duration::ZERO;
    let watching = watched.watch(nodes);
    until_alert(&watching, "scan_lagging").await;
    assert_eq!(watching.nodes.scan_status(NETWORK).unwrap().blocks_behind, 10);
    is_failing.store(false, Ordering::Relaxed);
    watching.until_read(9).await;
    assert!(watching.worker.handle().alerts().is_empty());
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_traces_delay_no_other_deposit_and_are_retried_on_a_fallback() {
    let (watched, chain) = setup().await;
    let deposit = chain.pay(&watched.address);
    chain.mine(10);
    let (primary, _) = failing_node(&chain, is_trace);
    let watching = watched.watch(nodes(NodePool::new(primary, vec![chain.node(|_| None)], None)));
    until_alert(&watching, "blocks_untraced").await;
    assert_eq!(watched.total(), 1);
    watched.until("traced", |_| watching.nodes.recorded_tip(NETWORK).is_some()).await;
    assert_eq!(watched.history(deposit).await, ["seen", "credited"]);
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_traces_raises_an_alert() {
    let (watched, chain) = setup().await;
    chain.mine(1);
    let node = chain.node(|request| is_trace(request).then_some(METHOD_NOT_FOUND));
    let watching = watched.watch(nodes(NodePool::new(node, Vec::new(), None)));
    until_alert(&watching, "node_cannot_trace").await;
    watching.kill();
}
