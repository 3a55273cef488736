//! Deposits on real nodes: how they are detected, credited and reverted, including after crashes
//! and outages. The watcher is the server job that reads blocks. Here it runs inside the test, on
//! an in-memory log. Tests wait for its results, so they don't depend on timing.

mod budget;
mod failover;
mod faults;
mod policy;
mod quirks;
mod reorgs;
mod tokens;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use strongroom_commands::deposits::Blocks;
use strongroom_commands::worker::Worker;
use strongroom_commands::{Bus, ChainNodes};
use strongroom_commands_testkit::{BusExt as _, TestWallet, empty_bus, simulated_signers};
use strongroom_domain::deposit::Deposit;
use strongroom_domain::{
    AccountId, Address, DepositId, Network, Reason, RecordedEntry, State, Stream, WalletId,
    reason::ReasonParam,
};
use strongroom_domain_testkit::names::clock;
use strongroom_eventlog::Position;
use strongroom_harness::cursors::MemoryCursors;
use strongroom_harness::logged::entries_after;
use strongroom_harness::prelude::*;
use strongroom_harness::steps::start_bitcoin;
use strongroom_sandbox::regtest::{Anvil, BitcoinRegtest, Core};

/// Longer than any step takes on a busy host.
const TIMEOUT: Duration = Duration::from_secs(90);
const CONFIRMATIONS: u32 = 3;
const PAID: u64 = 12_345_678;
const PAID_WEI: u128 = 1_234_567_890_123_456_789;

/// A deposit address, with the bus and the block cursors that its watcher keeps across restarts.
struct WatchedAddress {
    bus: Bus,
    network: Network,
    wallet: WalletId,
    account: AccountId,
    address: Address,
    cursors: Arc<MemoryCursors>,
}

/// The running deposit watcher.
struct Watching {
    worker: Worker,
    network: Network,
    nodes: Arc<ChainNodes>,
}

impl WatchedAddress {
    async fn open(network: Network) -> Self {
        let bus = empty_bus().await;
        bus.initialize_with(simulated_signers(), policy::with_tokens()).await;
        let TestWallet { id: wallet, account, address, .. } =
            bus.create_hot_wallet(network, &random_key()).await;
        let cursors = Arc::default();
        Self { bus, network, wallet, account, address, cursors }
    }

    fn read<T>(&self, look: impl FnOnce(&State) -> T) -> T {
        self.bus.read(look)
    }

    fn watch(&self, nodes: ChainNodes) -> Watching {
        let nodes = Arc::new(nodes);
        let mut worker = Worker::new(&self.bus);
        worker.start(Blocks {
            bus: self.bus.clone(),
            nodes: Arc::clone(&nodes),
            cursors: self.cursors.clone(),
            birth_heights: BTreeMap::new(),
            interval: Duration::from_millis(20),
            worker: worker.handle(),
        });
        Watching { worker, network: self.network, nodes }
    }

    fn watch_bitcoin(&self, node: &dyn BitcoinRegtest) -> Watching {
        let mut nodes = ChainNodes::new();
        nodes.add(self.network, Arc::new(node.client()));
        self.watch(nodes)
    }

    fn watch_anvil(&self, node: &Anvil) -> Watching {
        let mut nodes = ChainNodes::new();
        nodes.add(self.network, Arc::new(node.client()));
        self.watch(nodes)
    }

    async fn until(&self, what: &str, holds: impl Fn(&State) -> bool) {
        let started = Instant::now();
        while !self.read(&holds) {
            let deposits = self.read(|state| state.deposits.clone());
            assert!(started.elapsed() < TIMEOUT, "never {what}: {deposits:?}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    async fn until_credited(&self, deposit: DepositId) {
        self.until("credited", |state| is(state, deposit, "credited")).await;
    }

    async fn until_confirming(&self, deposit: DepositId) {
        self.until("confirming", |state| is(state, deposit, "confirming")).await;
    }

    /// Returns the client's balance, including locked amounts.
    fn total(&self) -> u128 {
        self.read(|state| state.accounts[&self.account].active().unwrap().total.units())
    }

    /// The balance of the wallet's UTXOs or address.
    fn held(&self) -> u128 {
        self.read(|state| {
            let funds = &state.wallets[&self.wallet].active().unwrap().funds;
            match funds {
                strongroom_domain::wallet::Funds::Utxos(utxos) => {
                    utxos.free.values().map(|utxo| utxo.amount.units()).sum()
                }
                strongroom_domain::wallet::Funds::Balance(balance) => {
                    balance.balance_in(self.network.native_asset()).amount.units()
                }
            }
        })
    }

    /// Returns the types of a deposit's events, without their prefix.
    async fn history(&self, deposit: DepositId) -> Vec<String> {
        let entries = entries_after(&*self.bus.log(), Position::START).await;
        let events = entries.iter().flat_map(RecordedEntry::each);
        let own = events.filter(|logged| logged.stream == Stream::Deposit(deposit));
        own.map(|logged| logged.event.kind().trim_start_matches("deposit.").to_owned()).collect()
    }

    /// Checks that replaying the log gives the same state.
    async fn assert_replays(&self) {
        let again = Bus::open(self.bus.log(), clock).await.unwrap();
        assert_eq!(again.read(|state| state.deposits.clone()), self.read(|s| s.deposits.clone()));
        assert_eq!(again.read(|state| state.accounts.clone()), self.read(|s| s.accounts.clone()));
        assert_eq!(again.read(|state| state.wallets.clone()), self.read(|s| s.wallets.clone()));
    }
}

impl Watching {
    /// Waits until the watcher is waiting for a block that `expected` accepts. `None` means that it
    /// is waiting for something else, because its node is down, behind, or on another chain.
    async fn until_waiting_for(&self, expected: impl Fn(Option<u64>) -> bool) {
        let started = Instant::now();
        loop {
            let waiting = self.worker.handle().waiting("blocks", self.network);
            let reason = waiting.map(|waiting| waiting.reason);
            let block = |reason: &Reason| match (reason.code(), reason.param("height")) {
                ("awaiting_block", Some(ReasonParam::Number(height))) => Some(*height),
                _ => None,
            };
            if reason.as_ref().is_some_and(|reason| expected(block(reason))) {
                return;
            }
            assert!(started.elapsed() < TIMEOUT, "it waits for {reason:?}");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Waits until the watcher has read all blocks up to a height.
    async fn until_read(&self, height: u64) {
        self.until_waiting_for(|next| next > Some(height)).await;
    }

    /// Waits until the watcher reports a problem with its node.
    async fn until_node_problem(&self) {
        self.until_waiting_for(|next| next.is_none()).await;
    }

    /// Stops the watcher at any point, like a crash.
    fn kill(self) {
        assert_eq!(self.worker.handle().fatal_error(), None);
        drop(self.worker);
    }
}

/// A wallet's key. It's random so that no two logs share an address.
fn random_key() -> k256::ecdsa::SigningKey {
    k256::ecdsa::SigningKey::random(&mut rand::rngs::OsRng)
}

fn is(state: &State, deposit: DepositId, name: &str) -> bool {
    state.deposits.get(&deposit).is_some_and(|deposit| deposit.name() == name)
}

/// Returns the deposit for a payment made by `fund`. The node's wallet chooses the output index.
fn deposit_of(node: &dyn BitcoinRegtest, watched: &WatchedAddress, txid: &str) -> DepositId {
    let entry = node.must("getrawtransaction", serde_json::json!([txid, 1]));
    let address = serde_json::json!(watched.address.as_str());
    let pays_us = |output: &serde_json::Value| {
        let script = &output["scriptPubKey"];
        script["address"] == address
            || script["addresses"].as_array().is_some_and(|addresses| addresses.contains(&address))
    };
    let outputs = entry["vout"].as_array().unwrap();
    let index = outputs.iter().position(pays_us).expect("an output to our address");
    DepositId::derive(watched.network, &format!("{txid}:{index}"))
}

fn deposit_at_hash(watched: &WatchedAddress, hash: &str) -> DepositId {
    DepositId::derive(watched.network, hash.trim_start_matches("0x"))
}

async fn a_deposit_is_credited_after_its_confirmations(
    node: &dyn BitcoinRegtest,
    network: Network,
) {
    let watched = WatchedAddress::open(network).await;
    let change = watched.bus.next_address(watched.wallet, None).await;
    let watching = watched.watch_bitcoin(node);
    node.fund(change.as_str(), PAID);
    let txid = node.fund(watched.address.as_str(), PAID);
    let deposit = deposit_of(node, &watched, &txid);
    node.mine(CONFIRMATIONS - 1);
    watched.until_confirming(deposit).await;
    watching.until_read(node.height()).await;
    assert_eq!((watched.total(), watched.held()), (0, 0));
    node.mine(1);
    watched.until_credited(deposit).await;
    assert_eq!((watched.total(), watched.held()), (u128::from(PAID), u128::from(PAID)));
    assert_eq!(watched.history(deposit).await, ["seen", "credited"]);
    assert_eq!(watched.read(|state| state.deposits.len()), 1, "change is not a deposit");
    watched.assert_replays().await;
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_litecoin_deposit_is_credited_after_its_confirmations() {
    let node = Core::litecoind();
    a_deposit_is_credited_after_its_confirmations(&node, Network::LITECOIN_REGTEST).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bitcoin_deposit_is_credited_after_its_confirmations() {
    let node = start_bitcoin();
    a_deposit_is_credited_after_its_confirmations(node.as_ref(), Network::BITCOIN_REGTEST).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ether_deposit_is_credited_after_its_confirmations() {
    let node = Anvil::start();
    let watched = WatchedAddress::open(Network::ETHEREUM_DEV).await;
    let watching = watched.watch_anvil(&node);
    let hash = node.fund(watched.address.as_str(), PAID_WEI);
    node.mine(1);
    let deposit = deposit_at_hash(&watched, &hash);
    watched.until_confirming(deposit).await;
    assert_eq!((watched.total(), watched.held()), (0, 0));
    node.mine(CONFIRMATIONS - 1);
    watched.until_credited(deposit).await;
    assert_eq!((watched.total(), watched.held()), (PAID_WEI, PAID_WEI));
    assert_eq!(watched.history(deposit).await, ["seen", "credited"]);
    watched.assert_replays().await;
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_made_while_the_watcher_runs_is_watched() {
    let node = Core::litecoind();
    let watched = WatchedAddress::open(Network::LITECOIN_REGTEST).await;
    let watching = watched.watch_bitcoin(&node);
    node.mine(2);
    watching.until_read(2).await;
    let mut later = Vec::new();
    for _ in 0..3 {
        later.push(watched.bus.next_address(watched.wallet, Some(watched.account)).await);
    }
    for address in &later {
        node.fund(address.as_str(), PAID);
    }
    node.mine(CONFIRMATIONS);
    watched
        .until("all credited", |state| {
            let credited = |deposit: &&Deposit| matches!(deposit, Deposit::Credited(_));
            state.deposits.values().filter(credited).count() == later.len()
        })
        .await;
    assert_eq!(watched.total(), 3 * u128::from(PAID));
    watching.kill();
}

/// Mines until the only deposit is one confirmation short of the number that it `needs` to be
/// spendable, checks it, and mines the last block.
async fn assert_credited_when_mature(
    watched: &WatchedAddress,
    node: &Core,
    needs: u32,
    amount: u64,
) {
    let watching = watched.watch_bitcoin(node);
    node.mine(needs - 2);
    watching.until_read(node.height()).await;
    let deposits: Vec<_> = watched.read(|state| state.deposits.keys().copied().collect());
    let [deposit] = deposits.as_slice() else { panic!("{deposits:?}") };
    watched.until_confirming(*deposit).await;
    assert_eq!((watched.total(), watched.held()), (0, 0));
    node.mine(1);
    watched.until_credited(*deposit).await;
    assert_eq!((watched.total(), watched.held()), (u128::from(amount), u128::from(amount)));
    watched.assert_replays().await;
    watching.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_coinbase_is_credited_when_it_can_be_spent() {
    let node = Core::litecoind();
    let watched = WatchedAddress::open(Network::LITECOIN_REGTEST).await;
    node.must("generatetoaddress", serde_json::json!([1, watched.address.as_str()]));
    assert_credited_when_mature(&watched, &node, 100, 50 * 100_000_000).await;
}

/// A peg-out moves funds out of Litecoin's extension block (MWEB).
#[tokio::test(flavor = "multi_thread")]
async fn a_peg_out_is_credited_when_it_can_be_spent() {
    let node = Core::litecoind();
    let watched = WatchedAddress::open(Network::LITECOIN_REGTEST).await;
    node.peg_out(watched.address.as_str(), PAID);
    node.mine(1);
    assert_credited_when_mature(&watched, &node, 6, PAID).await;
}
