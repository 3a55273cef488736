//! Token deposits are credited from their contracts' events, but only for tokens in the policy. An
//! item of a collection is credited only if the client already has an account in it.
//!
//! The policy of these tests names the first three contracts that anvil's first account creates: a
//! fungible token and two collections. Tests must deploy contracts in this order.

use super::{CONFIRMATIONS, PAID_WEI, WatchedAddress, policy};
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::{AccountId, Amount, Asset, Network, State, deposit::Deposit};
use strongroom_domain_testkit::commands::open_account;
use strongroom_harness::prelude::*;
use strongroom_harness::steps::{APES, Mode, SILENT_COIN, SWORDS};
use strongroom_sandbox::regtest::{Anvil, COIN};

/// The client's balance of the token, and the wallet's.
fn held(watched: &WatchedAddress) -> (u128, u128) {
    watched.read(|state| {
        let account = state.accounts.get(&account(watched, state));
        let claimed = account.map_or(Amount::ZERO, |account| account.active().unwrap().total);
        let wallet = state.wallets[&watched.wallet].active().unwrap();
        let balance = wallet.funds.balance().unwrap().balance_in(policy::coin());
        (claimed.units(), balance.amount.units())
    })
}

fn account(watched: &WatchedAddress, state: &State) -> AccountId {
    let client = state.accounts[&watched.account].active().unwrap().client;
    AccountId::derive(client, policy::coin())
}

/// Opens the client's account in another asset.
async fn open_account_in(watched: &WatchedAddress, asset: Asset) -> AccountId {
    let client = watched.read(|state| state.accounts[&watched.account].active().unwrap().client);
    let account = AccountId::derive(client, asset);
    watched.bus.run(open_account(account, client, asset)).await;
    account
}

async fn until_credited(watched: &WatchedAddress, count: usize) {
    let is_credited = |deposit: &&Deposit| matches!(deposit, Deposit::Credited(_));
    let are_all_credited =
        |state: &State| state.deposits.values().filter(is_credited).count() == count;
    watched.until("credited", are_all_credited).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_tokens_of_the_policy_are_credited() {
    let node = Anvil::start();
    let watched = WatchedAddress::open(Network::ETHEREUM_DEV).await;
    let watching = watched.watch_anvil(&node);
    let coin = node.deploy(COIN);
    assert!(coin.eq_ignore_ascii_case(policy::COIN_CONTRACT), "{coin}");
    // An unknown token with the same name, sent to the deposit address.
    let stranger = node.deploy(COIN);
    let address = watched.address.as_str();
    node.pay_token(&stranger, address, 700);
    node.pay_token(&coin, address, 5_000);
    // Zero-value transfers cost almost nothing, and aren't deposits.
    node.pay_token(&coin, address, 0);
    node.fund(address, PAID_WEI);
    node.mine(CONFIRMATIONS);
    until_credited(&watched, 2).await;
    assert_eq!(watched.read(|state| state.deposits.len()), 2);
    // The server's status names the ignored contract.
    let ignored = watching.nodes.ignored().remove(&watched.network).unwrap();
    let ignored: Vec<_> = ignored.iter().map(|contract| contract.as_str().to_lowercase()).collect();
    assert_eq!(ignored, [stranger.to_lowercase()]);
    assert_eq!(held(&watched), (5_000, 5_000));
    assert_eq!((watched.total(), watched.held()), (PAID_WEI, PAID_WEI));

    // Only the amount that arrives is credited, without the part that the issuer keeps.
    node.behave(&coin, Mode::KeepsHundredth);
    node.pay_token(&coin, address, 1_000);
    node.mine(CONFIRMATIONS);
    until_credited(&watched, 3).await;
    assert_eq!(held(&watched), (5_990, 5_990));
    watched.assert_replays().await;
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_deposit_that_is_reorged_away_is_reversed() {
    let node = Anvil::start();
    let watched = WatchedAddress::open(Network::ETHEREUM_DEV).await;
    let watching = watched.watch_anvil(&node);
    let coin = node.deploy(SILENT_COIN);
    node.pay_token(&coin, watched.address.as_str(), 5_000);
    node.mine(CONFIRMATIONS);
    until_credited(&watched, 1).await;
    assert_eq!(held(&watched), (5_000, 5_000));
    node.reorg(CONFIRMATIONS);
    node.mine(1);
    let is_gone = |state: &State| {
        state.deposits.values().all(|deposit| matches!(deposit, Deposit::Reverted(_)))
    };
    watched.until("reversed", is_gone).await;
    assert_eq!(held(&watched), (0, 0));
    watched.assert_replays().await;
    watching.kill();
}

/// ERC-721 also has a plain `transferFrom`, which doesn't call the recipient's code. It emits the
/// same event as the safe variant, so the two are indistinguishable, and the item is in the wallet.
#[tokio::test(flavor = "multi_thread")]
async fn an_item_is_credited_also_if_a_plain_transfer_brings_it() {
    let node = Anvil::start();
    let watched = WatchedAddress::open(Network::ETHEREUM_DEV).await;
    let watching = watched.watch_anvil(&node);
    let [_, apes, _] = [COIN, APES, SWORDS].map(|code| node.deploy(code));
    let ape: Asset = "ethereum-dev/apes#7804".parse().unwrap();
    let account = open_account_in(&watched, ape).await;
    node.pay_item_unsafely(&apes, watched.address.as_str(), ape.item().unwrap());
    node.mine(CONFIRMATIONS);
    until_credited(&watched, 1).await;
    watched.read(|state| assert_eq!(state.accounts[&account].active().unwrap().total.units(), 1));
    watched.assert_replays().await;
    watching.kill();
}

/// Anyone can mint items of this collection. Unsolicited items cost neither a log entry nor a fee.
#[tokio::test(flavor = "multi_thread")]
async fn an_expected_item_is_credited_among_thousands_of_others() {
    let node = Anvil::start();
    let watched = WatchedAddress::open(Network::ETHEREUM_DEV).await;
    let watching = watched.watch_anvil(&node);
    let [_, _, swords] = [COIN, APES, SWORDS].map(|code| node.deploy(code));
    let expected: Asset = "ethereum-dev/swords#1001".parse().unwrap();
    let account = open_account_in(&watched, expected).await;
    for first in (1_000..3_100).step_by(300) {
        node.scatter(&swords, watched.address.as_str(), first);
        node.mine(1);
    }
    node.fund(watched.address.as_str(), PAID_WEI);
    node.mine(CONFIRMATIONS);
    until_credited(&watched, 2).await;
    watched.read(|state| {
        assert_eq!(state.accounts[&account].active().unwrap().total.units(), 1);
        assert_eq!((state.deposits.len(), state.accounts.len()), (2, 2));
    });
    let ignored = watching.nodes.ignored().remove(&watched.network).unwrap();
    assert_eq!(ignored.len(), 1, "users can see which collection it was");
    watched.assert_replays().await;
    watching.kill();
}
