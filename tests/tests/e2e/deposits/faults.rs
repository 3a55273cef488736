//! Crashes of the deposit watcher and outages of its node. No deposit may be lost or credited
//! twice.
//!
//! The watcher keeps a *cursor* outside the log, which records the blocks that it has read and the
//! log's head at that time. The cursor is only an optimization: if it is lost or doesn't match the
//! log, blocks are read again, and deposits that the log already has are ignored.

use super::{CONFIRMATIONS, PAID, PAID_WEI, WatchedAddress, deposit_at_hash, deposit_of};
use serde_json::json;
use std::sync::Arc;
use strongroom_commands::ChainNodes;
use strongroom_domain::{DepositId, Network, Position};
use strongroom_harness::prelude::*;
use strongroom_sandbox::regtest::{Anvil, BitcoinRegtest, Core};

async fn assert_all_credited_once(watched: &WatchedAddress, deposits: &[DepositId]) {
    for deposit in deposits {
        watched.until_credited(*deposit).await;
        assert_eq!(watched.history(*deposit).await, ["seen", "credited"]);
    }
    let total = u128::from(PAID) * u128::try_from(deposits.len()).unwrap();
    assert_eq!((watched.total(), watched.held()), (total, total));
    watched.assert_replays().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_watcher_loses_no_deposit_and_credits_none_twice() {
    let node = Core::litecoind();
    let watched = WatchedAddress::open(Network::LITECOIN_REGTEST).await;
    let mut deposits = Vec::new();
    for round in 0..12 {
        let txid = node.fund(watched.address.as_str(), PAID);
        deposits.push(deposit_of(&node, &watched, &txid));
        let watching = watched.watch_bitcoin(&node);
        node.mine(1);
        // Each round hits a different point in the processing of this block.
        tokio::time::sleep(std::time::Duration::from_millis(4 * round)).await;
        watching.kill();
    }
    node.mine(CONFIRMATIONS);
    let watching = watched.watch_bitcoin(&node);
    assert_all_credited_once(&watched, &deposits).await;
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn blocks_are_read_again_after_a_lost_or_old_cursor() {
    let node = Core::litecoind();
    let watched = WatchedAddress::open(Network::LITECOIN_REGTEST).await;
    let txid = node.fund(watched.address.as_str(), PAID);
    let mut deposits = vec![deposit_of(&node, &watched, &txid)];
    node.mine(CONFIRMATIONS);
    let watching = watched.watch_bitcoin(&node);
    assert_all_credited_once(&watched, &deposits).await;
    watching.until_read(node.height()).await;
    watching.kill();
    let entries = watched.bus.log().head();
    let kept = watched.cursors.saved()[&watched.network].clone();
    let changed = |change: fn(&mut strongroom_commands::deposits::Cursor)| {
        let mut cursor = kept.clone();
        change(&mut cursor);
        cursor
    };
    let stale = [
        changed(|cursor| cursor.blocks.iter_mut().for_each(|at| at.hash = "00".repeat(32).into())),
        changed(|cursor| cursor.blocks.iter_mut().for_each(|at| at.hash = "none".into())),
        changed(|cursor| cursor.blocks.last_mut().unwrap().hash = "00".repeat(32).into()),
        changed(|cursor| cursor.blocks.reverse()),
        changed(|cursor| cursor.blocks.clear()),
        changed(|cursor| cursor.log.position = Position::LAST),
        changed(|cursor| cursor.log.position = cursor.log.position.previous().unwrap()),
        changed(|cursor| cursor.log.position = Position::START),
        kept.clone(),
    ];
    for cursor in stale {
        watched.cursors.saved().insert(watched.network, cursor.clone());
        let watching = watched.watch_bitcoin(&node);
        watching.until_read(node.height()).await;
        watching.kill();
        assert_eq!(watched.bus.log().head(), entries, "{cursor:?}");
    }
    watched.cursors.saved().clear();
    let watching = watched.watch_bitcoin(&node);
    let txid = node.fund(watched.address.as_str(), PAID);
    deposits.push(deposit_of(&node, &watched, &txid));
    node.mine(CONFIRMATIONS);
    assert_all_credited_once(&watched, &deposits).await;
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cursor_of_another_log_hides_no_deposit() {
    let node = Core::litecoind();
    let before = WatchedAddress::open(Network::LITECOIN_REGTEST).await;
    let watched = WatchedAddress::open(Network::LITECOIN_REGTEST).await;
    let txid = node.fund(watched.address.as_str(), PAID);
    let deposit = deposit_of(&node, &watched, &txid);
    node.mine(CONFIRMATIONS);
    // The cursor of a log without this address is already past the deposit's block.
    let watching = before.watch_bitcoin(&node);
    watching.until_read(node.height()).await;
    watching.kill();
    let cursor = before.cursors.saved()[&before.network].clone();
    watched.cursors.saved().insert(watched.network, cursor);
    let watching = watched.watch_bitcoin(&node);
    assert_all_credited_once(&watched, &[deposit]).await;
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_on_another_chain_raises_an_alert() {
    let node = Anvil::start();
    node.must("anvil_setChainId", json!([5]));
    let watched = WatchedAddress::open(Network::ETHEREUM_DEV).await;
    let watching = watched.watch_anvil(&node);
    watching.until_node_problem().await;
    let (_, alert) = watching.worker.handle().alerts().pop_first().expect("an alert");
    assert_eq!(alert.reason.code(), "node_on_wrong_chain");
    assert!(
        alert.reason.diagnostic().unwrap().contains("wrong chain: expected 31337"),
        "{alert:?}"
    );
    node.must("anvil_setChainId", json!([31_337]));
    watching.until_read(0).await;
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_node_was_down_no_block_is_skipped() {
    let mut node = Core::litecoind();
    let watched = WatchedAddress::open(Network::LITECOIN_REGTEST).await;
    let watching = watched.watch_bitcoin(&node);
    let txid = node.fund(watched.address.as_str(), PAID);
    let mut deposits = vec![deposit_of(&node, &watched, &txid)];
    node.mine(1);
    watched.until_confirming(deposits[0]).await;
    node.stop();
    watching.until_node_problem().await;
    assert_eq!(watched.total(), 0);
    node.restart();
    let txid = node.fund(watched.address.as_str(), PAID);
    deposits.push(deposit_of(&node, &watched, &txid));
    node.mine(CONFIRMATIONS);
    assert_all_credited_once(&watched, &deposits).await;
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn no_block_is_read_again_after_a_node_was_behind() {
    let node = Core::litecoind();
    let watched = WatchedAddress::open(Network::LITECOIN_REGTEST).await;
    let watching = watched.watch_bitcoin(&node);
    // The node will lack more blocks than the 100 that a cursor remembers.
    node.mine(130);
    watching.until_read(130).await;
    let lost = node.block_hash(11);
    node.take_back(120);
    watching.until_node_problem().await;
    watching.kill();
    let watching = watched.watch_bitcoin(&node);
    watching.until_node_problem().await;
    let read = watched.cursors.saved()[&watched.network].clone();
    assert_eq!(read.blocks.last().map(|block| block.height), Some(130));
    node.must("reconsiderblock", json!([lost]));
    let txid = node.fund(watched.address.as_str(), PAID);
    let deposit = deposit_of(&node, &watched, &txid);
    node.mine(CONFIRMATIONS);
    assert_all_credited_once(&watched, &[deposit]).await;
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_hangs_does_not_delay_other_networks() {
    let hanging = Core::litecoind();
    let node = Anvil::start();
    let watched = WatchedAddress::open(Network::ETHEREUM_DEV).await;
    let mut nodes = ChainNodes::new();
    nodes.add(Network::LITECOIN_REGTEST, Arc::new(hanging.client()));
    nodes.add(watched.network, Arc::new(node.client()));
    hanging.signal("STOP");
    let watching = watched.watch(nodes);
    let hash = node.fund(watched.address.as_str(), PAID_WEI);
    node.mine(CONFIRMATIONS);
    watched.until_credited(deposit_at_hash(&watched, &hash)).await;
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watcher_starts_while_its_node_is_down() {
    let mut node = Core::litecoind();
    let watched = WatchedAddress::open(Network::LITECOIN_REGTEST).await;
    let txid = node.fund(watched.address.as_str(), PAID);
    let deposit = deposit_of(&node, &watched, &txid);
    node.mine(CONFIRMATIONS);
    node.stop();
    let watching = watched.watch_bitcoin(&node);
    watching.until_node_problem().await;
    node.restart();
    assert_all_credited_once(&watched, &[deposit]).await;
    watching.kill();
}
