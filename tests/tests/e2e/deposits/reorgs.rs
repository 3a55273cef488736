//! Chain reorgs. Every deposit that drops out of the chain is reverted by an event, whether or not
//! it was credited.

use super::{CONFIRMATIONS, PAID, PAID_WEI, WatchedAddress, deposit_at_hash, deposit_of};
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_sandbox::regtest::{Anvil, BitcoinRegtest, Core};

#[tokio::test(flavor = "multi_thread")]
async fn a_reorg_before_the_credit_delays_it() {
    let node = Core::litecoind();
    let watched = WatchedAddress::open(Network::LITECOIN_REGTEST).await;
    let watching = watched.watch_bitcoin(&node);
    let txid = node.fund(watched.address.as_str(), PAID);
    let deposit = deposit_of(&node, &watched, &txid);
    node.mine(1);
    watched.until_confirming(deposit).await;
    let first = node.block_hash(node.height());
    // The payment returns to the mempool and is included in the new branch's first block. That
    // branch is one block longer, so the payment has two confirmations.
    node.reorg(1);
    watched
        .until("seen in another block", |state| {
            let seen = state.deposits[&deposit].seen().unwrap();
            seen.block.hash.as_str() != first && state.deposits[&deposit].name() == "confirming"
        })
        .await;
    watching.until_read(node.height()).await;
    assert_eq!(watched.total(), 0);
    node.mine(CONFIRMATIONS - 2);
    watched.until_credited(deposit).await;
    assert_eq!(watched.history(deposit).await, ["seen", "reverted", "seen_again", "credited"]);
    assert_eq!((watched.total(), watched.held()), (u128::from(PAID), u128::from(PAID)));
    watched.assert_replays().await;
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_credited_deposit_that_is_mined_again_is_credited_again() {
    let node = Core::litecoind();
    let watched = WatchedAddress::open(Network::LITECOIN_REGTEST).await;
    let watching = watched.watch_bitcoin(&node);
    let txid = node.fund(watched.address.as_str(), PAID);
    let deposit = deposit_of(&node, &watched, &txid);
    let first = node.mine(CONFIRMATIONS).remove(0);
    watched.until_credited(deposit).await;
    node.reorg(CONFIRMATIONS);
    watched
        .until("credited in another block", |state| {
            let current = &state.deposits[&deposit];
            current.seen().unwrap().block.hash.as_str() != first && current.name() == "credited"
        })
        .await;
    assert_eq!(
        watched.history(deposit).await,
        ["seen", "credited", "reverted", "seen_again", "credited"]
    );
    assert_eq!((watched.total(), watched.held()), (u128::from(PAID), u128::from(PAID)));
    watched.assert_replays().await;
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deposit_is_reversed_if_its_inputs_are_spent_elsewhere() {
    let node = Core::litecoind();
    let watched = WatchedAddress::open(Network::LITECOIN_REGTEST).await;
    let watching = watched.watch_bitcoin(&node);
    let txid = node.fund(watched.address.as_str(), PAID);
    let deposit = deposit_of(&node, &watched, &txid);
    node.mine(CONFIRMATIONS);
    watched.until_credited(deposit).await;
    node.reorg_away(&txid);
    watched.until("reversed", |state| super::is(state, deposit, "reverted")).await;
    watching.until_read(node.height()).await;
    assert_eq!(watched.history(deposit).await, ["seen", "credited", "reverted"]);
    assert_eq!((watched.total(), watched.held()), (0, 0));
    watched.assert_replays().await;
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reorg_while_the_watcher_was_down_is_found() {
    let node = Core::litecoind();
    let watched = WatchedAddress::open(Network::LITECOIN_REGTEST).await;
    let watching = watched.watch_bitcoin(&node);
    let gone = node.fund(watched.address.as_str(), PAID);
    let gone_deposit = deposit_of(&node, &watched, &gone);
    node.mine(CONFIRMATIONS);
    watched.until_credited(gone_deposit).await;
    watching.kill();
    node.reorg_away(&gone);
    let new = node.fund(watched.address.as_str(), 2 * PAID);
    let new_deposit = deposit_of(&node, &watched, &new);
    // Also after a long time.
    node.mine(200);
    let watching = watched.watch_bitcoin(&node);
    watched.until_credited(new_deposit).await;
    assert_eq!(watched.history(gone_deposit).await, ["seen", "credited", "reverted"]);
    assert_eq!(watched.total(), 2 * u128::from(PAID));
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_that_is_shorter_for_a_while_reverses_no_deposit() {
    let node = Core::litecoind();
    let watched = WatchedAddress::open(Network::LITECOIN_REGTEST).await;
    let watching = watched.watch_bitcoin(&node);
    let txid = node.fund(watched.address.as_str(), PAID);
    let deposit = deposit_of(&node, &watched, &txid);
    node.mine(CONFIRMATIONS);
    watched.until_credited(deposit).await;
    // The node loses its last blocks, as after a restore from a backup, and gets them again.
    let lowest = node.height() - u64::from(CONFIRMATIONS) + 1;
    let lost = node.block_hash(lowest);
    let height = node.height();
    node.take_back(CONFIRMATIONS);
    watching.until_node_problem().await;
    node.must("reconsiderblock", serde_json::json!([lost]));
    node.mine(1);
    watching.until_read(height + 1).await;
    assert_eq!(watched.history(deposit).await, ["seen", "credited"]);
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ether_deposit_that_is_reorged_away_is_reversed() {
    let node = Anvil::start();
    let watched = WatchedAddress::open(Network::ETHEREUM_DEV).await;
    let watching = watched.watch_anvil(&node);
    let hash = node.fund(watched.address.as_str(), PAID_WEI);
    let deposit = deposit_at_hash(&watched, &hash);
    node.mine(CONFIRMATIONS);
    watched.until_credited(deposit).await;
    node.reorg(CONFIRMATIONS);
    node.mine(1);
    watched.until("reversed", |state| super::is(state, deposit, "reverted")).await;
    assert_eq!(watched.history(deposit).await, ["seen", "credited", "reverted"]);
    assert_eq!((watched.total(), watched.held()), (0, 0));
    watched.assert_replays().await;
    watching.kill();
}
