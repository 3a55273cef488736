//! Periodically reconciles the log with the chains and the read model. If funds are missing (a
//! *shortfall*), the job records a *discrepancy*, which a responsible user must explain. Extra
//! funds (a *surplus*) are credited as a *balance deposit*, a deposit known only from an address's
//! balance, or else listed for operators.
//!
//! | compared | the log's side | the other side |
//! |---|---|---|
//! | a wallet with UTXOs | its UTXOs, free and reserved | the chain's UTXOs at its addresses, with the policy's confirmations |
//! | a wallet with balances | each selected address's balance of each admitted asset | the same on chain, with the policy's confirmations |
//! | the read model | counters of the state | the same counters of its tables, at the same entry |
//!
//! A discrepancy counts only once two consecutive comparisons find it, because funds may have been
//! in flight during one of them. Each address and UTXO is tracked separately, even if the two
//! amounts differ. Whatever one of our transfers has spent or will get back counts as ours until
//! the transfer finishes. A chain isn't compared until all deposits in its blocks are in the log.
//!
//! Our own Lightning node is compared every minute. An alert opens if its outbound liquidity is
//! low, or if it has no inbound liquidity.

mod coverage;
mod shortfalls;
mod surpluses;
#[cfg(test)]
mod tests;

pub use coverage::Coverage;
pub use surpluses::UncreditedSurplus;

use self::shortfalls::ShortfallHistory;
use crate::{
    Bus, ChainNodes, PortError,
    lookup::confirmations,
    reasons,
    screenings::wait_for_reorg,
    worker::{Job, Next, StateReason, StepError, Wakeup, after},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use strongroom_domain::{
    Address, Amount, Asset, Command, DepositId, DiscrepancyId, Network, Reason, State, Stream,
    Timestamp, UserId, WalletId,
    account::AccountTotals,
    deposit::BlockRef,
    governance::Role,
    policy::Label,
    proposal::Proposal,
    reconciliation::{DiscrepancyFound, DiscrepancyKind, Gap, ReconciledRecord},
};
use strongroom_rpc::{
    AddressSelection, Liquidity, NodeError, ScanBreadth, ScanResult, SliceRotation, WalletScan,
};
use strongroom_store::BoxFuture;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

/// How often the job tries to count the read model and the state at the same entry.
const MAX_TRIES: usize = 20;
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Time limit for counting the read model once.
const COUNT_TIMEOUT: Duration = Duration::from_mins(1);
/// How often to check whether a network is ready to be compared.
const LOOK_AGAIN: Duration = Duration::from_secs(5);
/// How often an item's state reason is updated with the progress of the node's scan.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// Time limit for the response after a scan has ended.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause after a long scan has failed. Starting over at once would use up a provider's quota.
const RESCAN_DELAY: Duration = Duration::from_mins(5);
/// The maximum interval between two comparisons with our own Lightning node, in seconds.
const OWN_NODE_INTERVAL_S: u64 = 60;
/// The maximum seconds before rechecking a new shortfall, or a network that had nothing to compare.
const RECHECK_INTERVAL_S: u64 = 60;
/// An alert opens if a comparison that is due doesn't finish within this time. Unreadable blocks
/// alone can delay it by an hour.
const STALLED_AFTER: Duration = Duration::from_hours(2);

/// The reconciliation job. Its items are the networks, the read model, and the open discrepancies.
pub struct Reconciliation {
    /// Records discrepancies and balance deposits.
    pub bus: Bus,
    /// Provides the on-chain balances.
    pub nodes: Arc<ChainNodes>,
    /// The read model whose counters are compared with the state's.
    pub read_model: Arc<dyn ReadModel>,
    /// The user who is responsible for new discrepancies. By default, a security officer.
    pub owner: Option<UserId>,
    /// Seconds between two comparisons.
    pub every_s: u64,
    /// Where the job publishes its results.
    pub last: LastComparison,
}

/// The latest comparison of each network, and of the read model. Clones share the results.
#[derive(Clone)]
pub struct LastComparison(Arc<Mutex<BTreeMap<Item, Option<Compared>>>>);

/// The result of one comparison.
#[derive(Clone, Default)]
pub struct Compared {
    /// When the comparison finished.
    pub at: Timestamp,
    /// When the configured interval ends. The next comparison can come earlier.
    pub next_due: Timestamp,
    /// The last block that was counted. `None` if no wallet was compared.
    pub block: Option<BlockRef>,
    /// The on-chain balance and shortfall of each wallet and asset.
    pub balances: Arc<BTreeMap<(WalletId, Asset), Balance>>,
    /// Whether every funded address was read, as a proof of reserves requires.
    pub is_exhaustive: bool,
    /// The surpluses that couldn't be credited, dust last.
    pub surpluses: Arc<Vec<UncreditedSurplus>>,
    /// The alert about a surplus worth sweeping that the previous comparison found too.
    pub surplus_alert: Option<Reason>,
    /// The sibling wallets' addresses when the comparison began.
    pub mirrored: MirroredAddresses,
    /// The liquidity of our own Lightning node. `None` for a node that holds none of our funds.
    pub liquidity: Option<Liquidity>,
}

/// Tracks a network's *mirrored* addresses: those that a *sibling* wallet takes over from a wallet
/// with the same key on another EVM network. They may have received deposits earlier, which only
/// reconciliation can find.
#[derive(Clone, Copy, Default)]
pub struct MirroredAddresses {
    count: usize,
    /// The tip when `count` last changed. Comparisons repeat until that block is confirmed.
    tip: u64,
}

/// A wallet's on-chain balance of an asset, in base units.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Balance {
    /// The total at the addresses that were read.
    pub chain: Amount,
    /// How much less the chain has than the log. `None` for a shortfall that the next comparison
    /// must confirm.
    pub missing: Option<Amount>,
}

impl Compared {
    /// Returns whether the comparison found a shortfall that the previous one didn't.
    fn has_unconfirmed_shortfall(&self) -> bool {
        self.balances.values().any(|balance| balance.missing.is_none())
    }
}

impl LastComparison {
    /// Creates an empty result for the read model and for each network that has a node.
    pub fn new(nodes: &ChainNodes) -> Self {
        let networks = nodes.networks().into_iter().map(Item::Chain);
        let items = networks.chain([Item::ReadModel]).map(|item| (item, None));
        Self(Arc::new(Mutex::new(items.collect())))
    }

    /// Returns when each item was last compared, or `None` if it hasn't been since startup.
    pub fn times(&self) -> BTreeMap<Item, Option<Timestamp>> {
        let at = |compared: &Option<Compared>| compared.as_ref().map(|compared| compared.at);
        self.lock().iter().map(|(item, compared)| (*item, at(compared))).collect()
    }

    /// Returns the network's latest comparison, if there has been one since startup.
    pub fn get(&self, network: Network) -> Option<Compared> {
        self.lock().get(&Item::Chain(network)).cloned().flatten()
    }

    /// Returns the surpluses that the last comparisons couldn't credit.
    pub fn surpluses(&self) -> Vec<UncreditedSurplus> {
        self.lock()
            .values()
            .flatten()
            .flat_map(|compared| compared.surpluses.iter().cloned())
            .collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Item, Option<Compared>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Counts of accounts, transfers and so on, and per-asset totals, under the names that [`counters`]
/// uses.
pub type Counters = BTreeMap<String, Amount>;

/// Returns the state's counters if its head is durable and at the given position.
pub type CountLedger = Box<dyn Fn(u64) -> Option<Counters> + Send + Sync>;

/// The read model's side of reconciliation.
pub trait ReadModel: Send + Sync {
    /// Returns the counters of the state, obtained from `ledger`, and of the read model, both at
    /// the read model's last entry. Returns `None` if the state is at a different entry.
    fn count(
        &self,
        ledger: CountLedger,
    ) -> BoxFuture<'_, Result<Option<(Counters, Counters)>, PortError>>;
}

/// An item of the job: something to compare with the log, or an open discrepancy.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Item {
    /// The wallets on a network.
    Chain(Network),
    /// The read model's counters.
    ReadModel,
    /// An open discrepancy, which has its own alert.
    Discrepancy(DiscrepancyId),
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Chain(network) => network.fmt(f),
            Self::ReadModel => f.write_str("read model"),
            Self::Discrepancy(id) => write!(f, "discrepancy {id}"),
        }
    }
}

/// The job's in-memory state for a network or the read model.
#[derive(Default)]
pub struct ReconciliationScratch {
    /// The read model's counters that differed at the last comparison.
    counters: BTreeSet<ReconciledRecord>,
    shortfalls: ShortfallHistory,
    slices: SliceRotation,
    /// The addresses that the next scan reads in any case.
    recheck: BTreeSet<Address>,
    /// Since when each balance deposit has lacked attestations.
    unattested: BTreeMap<DepositId, Timestamp>,
    mirrored: MirroredAddresses,
    scan: Option<WalletScan>,
    /// Whether `scan` reads every funded address.
    is_exhaustive: bool,
    /// When `scan` began.
    started_at: Timestamp,
}

/// The result of one step of a comparison.
enum Comparison {
    /// The result, without its times and liquidity, and what the item waits for next.
    Complete(Box<Compared>, Reason),
    Waiting(StateReason),
}

impl Comparison {
    fn without_wallets() -> Self {
        Self::Complete(Box::default(), reasons::awaiting_reconciliation())
    }
}

impl Job for Reconciliation {
    const NAME: &'static str = "reconciliation";
    /// The read model is counted up to 20 times, and each time can take a minute.
    const STEP_TIMEOUT: Duration = Duration::from_hours(1);
    type Item = Item;
    type Scratch = ReconciliationScratch;

    fn items(&self) -> Vec<Item> {
        self.last.times().into_keys().chain(self.open_discrepancies()).collect()
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<Item> {
        match wakeup {
            Wakeup::Entry(Stream::Reconciliation) => self.open_discrepancies(),
            Wakeup::Entry(Stream::Wallet(id)) => {
                self.newly_mirrored(id).map(Item::Chain).into_iter().collect()
            }
            Wakeup::Entry(_) | Wakeup::Block(_) | Wakeup::Signers => Vec::new(),
        }
    }

    fn dependency(&self, item: &Item) -> String {
        item.to_string()
    }

    async fn step(
        &self,
        item: &Item,
        scratch: &mut ReconciliationScratch,
    ) -> Result<Next, StepError> {
        let comparison = match item {
            Item::Chain(network) => self.compare_chain(*network, scratch).await?,
            Item::ReadModel => {
                let results = self.compare_read_model().await?;
                for kind in &results {
                    if scratch.counters.contains(&kind.about()) {
                        self.record(kind.clone()).await?;
                    }
                }
                scratch.counters = results.iter().map(DiscrepancyKind::about).collect();
                Comparison::without_wallets()
            }
            Item::Discrepancy(id) => return Ok(self.report(*id)),
        };
        let (compared, next) = match comparison {
            Comparison::Complete(compared, next) => (compared, next),
            Comparison::Waiting(wait) => return Ok(self.unfinished(item, wait)),
        };
        let liquidity = self.liquidity(item).await?;
        let now = self.bus.now();
        let next_due = now.plus_seconds(self.every_s);
        let compared = Compared { at: now, next_due, liquidity, ..*compared };
        let due = now.plus_seconds(self.pause_s(item, &compared));
        self.last.lock().insert(*item, Some(compared));
        // An address was mirrored during the scan, so its wakeup only continued that scan.
        if let Item::Chain(network) = item
            && self.last.get(*network).is_some_and(|compared| compared.block.is_some())
            && self.bus.read(|state| mirrored_addresses(state, *network)) != scratch.mirrored.count
        {
            return Ok(Next::Continue);
        }
        let wait = StateReason::new(next).until(due);
        Ok(Next::Wait(self.with_alert(item, wait)))
    }
}

impl Reconciliation {
    fn open_discrepancies(&self) -> Vec<Item> {
        let open = |state: &State| {
            state.reconciliation.open().map(|(id, _)| Item::Discrepancy(id)).collect()
        };
        self.bus.read(open)
    }

    /// Returns a sibling wallet's network if it has mirrored addresses that no comparison has read.
    fn newly_mirrored(&self, id: WalletId) -> Option<Network> {
        let (network, mirrored) = self.bus.read(|state| {
            let wallet = state.wallets.get(&id)?.active().ok()?;
            wallet.sibling.as_ref()?;
            Some((wallet.network, mirrored_addresses(state, wallet.network)))
        })?;
        self.nodes.node(network)?;
        (self.last.get(network).unwrap_or_default().mirrored.count != mirrored).then_some(network)
    }

    /// Returns the seconds until the next comparison.
    fn pause_s(&self, item: &Item, compared: &Compared) -> u64 {
        let is_empty = matches!(item, Item::Chain(_)) && compared.block.is_none();
        let is_early =
            compared.block.as_ref().is_some_and(|block| block.height < compared.mirrored.tip);
        if compared.liquidity.is_some() {
            self.every_s.min(OWN_NODE_INTERVAL_S)
        } else if is_empty || is_early || compared.has_unconfirmed_shortfall() {
            self.every_s.min(RECHECK_INTERVAL_S)
        } else {
            self.every_s
        }
    }

    /// Waits for a comparison that is due, with an alert if it takes too long. No loss is detected
    /// meanwhile, so whatever keeps postponing it must not go unnoticed.
    fn unfinished(&self, item: &Item, wait: StateReason) -> Next {
        let wait = self.with_alert(item, wait);
        if wait.alert.is_some() {
            return Next::Wait(wait);
        }
        let wait = StateReason { reason: reasons::reconciliation_unfinished(wait.reason), ..wait };
        Next::Wait(wait.alert(Role::Administrator).delayed(STALLED_AFTER))
    }

    /// Raises an alert while the discrepancy is open.
    fn report(&self, id: DiscrepancyId) -> Next {
        let about = |state: &State| {
            let mut open = state.reconciliation.open();
            open.find(|(open, _)| *open == id).map(|(_, discrepancy)| discrepancy.kind.about())
        };
        let Some(about) = self.bus.read(about) else { return Next::Done };
        let wait = StateReason::new(match about {
            ReconciledRecord::Balance(wallet, asset) => {
                reasons::balance_discrepancy_open(wallet, asset)
            }
            ReconciledRecord::Counter(counter) => reasons::counter_discrepancy_open(&counter),
        });
        Next::Wait(wait.alert(Role::SecurityOfficer))
    }

    async fn liquidity(&self, item: &Item) -> Result<Option<Liquidity>, StepError> {
        let Item::Chain(network) = item else { return Ok(None) };
        let Some(node) = self.nodes.node(*network) else { return Ok(None) };
        Ok(node.liquidity().await?)
    }

    /// Adds an alert if, at the last comparison, our Lightning node lacked liquidity or a surplus
    /// persisted.
    fn with_alert(&self, item: &Item, wait: StateReason) -> StateReason {
        let Item::Chain(network) = item else { return wait };
        let Some(compared) = self.last.get(*network) else { return wait };
        // These alerts must not take the place of the one about a stalled comparison.
        if self.bus.now() > after(compared.next_due, STALLED_AFTER) {
            return wait;
        }
        let liquidity =
            compared.liquidity.and_then(|liquidity| missing_liquidity(*network, &liquidity));
        match (liquidity, compared.surplus_alert) {
            (Some(reason), _) => StateReason { reason, ..wait }.alert(Role::Initiator),
            (None, Some(reason)) => StateReason { reason, ..wait }.alert(Role::SecurityOfficer),
            (None, None) => wait,
        }
    }

    /// Starts a scan of the wallets' addresses, or waits a few seconds for the running one.
    /// Compares the result with the log.
    async fn compare_chain(
        &self,
        network: Network,
        scratch: &mut ReconciliationScratch,
    ) -> Result<Comparison, StepError> {
        let nothing = || Ok(Comparison::without_wallets());
        let Some(node) = self.nodes.node(network) else { return nothing() };
        let Some(required) = self.bus.read(|state| confirmations(state, network)) else {
            return nothing();
        };
        if scratch.scan.is_none() {
            // Reorgs that are not in the log yet would look like shortfalls, and so would
            // everything that a node lacks because it is behind.
            let Some(tip) = self.nodes.recorded_tip(network) else {
                // If the node is down, report that instead.
                node.tip().await?;
                return Ok(self.wait_for_deposit_scan(network));
            };
            let count = self.bus.read(|state| mirrored_addresses(state, network));
            if count != scratch.mirrored.count {
                scratch.mirrored = MirroredAddresses { count, tip: tip.height };
            }
            let reverted =
                self.revert_stale(network, node.as_ref(), &mut scratch.unattested).await?;
            scratch.recheck.extend(reverted);
            let for_reserves = self.bus.read(|state| has_uncounted_reserves(state, network));
            let breadth = scratch.slices.breadth(self.bus.now(), for_reserves);
            scratch.is_exhaustive =
                network.funds().has_utxos() || !matches!(breadth, ScanBreadth::Routine(_));
            let selection = AddressSelection { breadth, named: scratch.recheck.clone() };
            scratch.started_at = self.bus.now();
            scratch.scan =
                WalletScan::start(&self.bus, network, Arc::clone(node), required, &selection)
                    .await?;
        }
        let Some(scan) = &mut scratch.scan else { return nothing() };
        // Spread the wait over as many steps as the node needs, so that the state reason shows its
        // progress.
        let response = match timeout(PROGRESS_INTERVAL, &mut scan.response).await {
            Ok(response) => response,
            Err(_elapsed) => match node.balances_progress().await? {
                Some(percent) => {
                    let reason = reasons::balance_scan_running(percent);
                    return Ok(self.wait(Duration::ZERO, reason));
                }
                // The scan is over, so its response must come soon.
                None => timeout(RESPONSE_TIMEOUT, &mut scan.response).await.unwrap_or_else(|_| {
                    let reason = "the node finished its scan, but its response was lost".to_owned();
                    Err(NodeError::Unavailable {
                        node: network.to_string(),
                        reason,
                        is_rate_limited: false,
                    })
                }),
            },
        };
        let Some(scan) = scratch.scan.take() else { return nothing() };
        // The worker backs off only after consecutive failed steps, but a long scan's earlier steps
        // succeed.
        if let Err(error) = &response
            && self.bus.now() > after(scratch.started_at, RESCAN_DELAY)
        {
            let reason = reasons::balance_scan_failed(RESCAN_DELAY).with_diagnostic(error);
            return Ok(self.wait(RESCAN_DELAY, reason));
        }
        let on_chain_balances = response.map_err(StepError::failed)?;
        let Some((on_chain_balances, is_look_up)) = on_chain_balances else {
            let percent = node.balances_progress().await?.unwrap_or_default();
            let reason = reasons::node_busy_scanning(percent);
            return Ok(self.wait(LOOK_AGAIN, reason));
        };
        let result = scan.compare(&self.bus, on_chain_balances).await?;
        let compared = self.conclude(network, &result, scratch).await?;
        Ok(Comparison::Complete(Box::new(compared), next_reason(&result, is_look_up)))
    }

    /// Records a scan's confirmed shortfalls, and then credits its surpluses.
    async fn conclude(
        &self,
        network: Network,
        result: &ScanResult,
        scratch: &mut ReconciliationScratch,
    ) -> Result<Compared, StepError> {
        for kind in self.bus.read(|state| scratch.shortfalls.unrecorded(state, result)) {
            self.record(kind).await?;
        }
        let balances = Arc::new(scratch.shortfalls.balances(result));
        scratch.shortfalls.update(result);
        scratch.slices.advance();
        scratch.recheck = self.bus.read(|state| result.addresses_to_recheck(state));
        let surpluses = self.credit_surpluses(network, result).await;
        scratch.recheck.extend(surpluses.iter().map(|surplus| surplus.location.address.clone()));
        let earlier = self.last.get(network).unwrap_or_default().surpluses;
        let persistent = surpluses.iter().find(|surplus| {
            surplus.is_worth_sweeping
                && earlier.iter().any(|other| other.location == surplus.location)
        });
        let surplus_alert = persistent.map(|UncreditedSurplus { location, reason, .. }| {
            reasons::surplus_uncredited(&location.address, location.asset, reason.clone())
        });
        Ok(Compared {
            block: Some(result.block.clone()),
            balances,
            mirrored: scratch.mirrored,
            is_exhaustive: scratch.is_exhaustive,
            surpluses: Arc::new(surpluses),
            surplus_alert,
            ..Compared::default()
        })
    }

    /// Waits for the scan to record the tip. If observers hold that up, shares their alert.
    fn wait_for_deposit_scan(&self, network: Network) -> Comparison {
        let wait = self.bus.read(|state| wait_for_reorg(state, network));
        let wait = wait.unwrap_or_else(|| StateReason::new(reasons::awaiting_deposit_scan()));
        Comparison::Waiting(wait.until(after(self.bus.now(), LOOK_AGAIN)))
    }

    fn wait(&self, delay: Duration, reason: Reason) -> Comparison {
        Comparison::Waiting(StateReason::new(reason).until(after(self.bus.now(), delay)))
    }

    /// Records a discrepancy unless the log has it already.
    async fn record(&self, kind: DiscrepancyKind) -> Result<(), StepError> {
        let discrepancy = DiscrepancyId(Uuid::now_v7());
        let owner = self.bus.read(|state| owner(state, self.owner));
        let command = Command::FindDiscrepancy(DiscrepancyFound { discrepancy, kind, owner });
        self.bus.record(command).await?;
        Ok(())
    }

    /// Returns every counter of the read model that differs from the state's.
    async fn compare_read_model(&self) -> Result<Vec<DiscrepancyKind>, StepError> {
        for _ in 0..MAX_TRIES {
            let bus = self.bus.clone();
            let ledger: CountLedger = Box::new(move |position| {
                let is_there = |state: &State| state.head.position.get() == position;
                bus.read_settled(|state| is_there(state).then(|| counters(state))).flatten()
            });
            let counted = timeout(COUNT_TIMEOUT, self.read_model.count(ledger)).await;
            let counted =
                counted.map_err(|_| StepError::Unavailable(reasons::read_model_unresponsive()))?;
            if let Some((ledger, model)) = counted.map_err(StepError::unavailable)? {
                return Ok(differing_counters(&ledger, &model));
            }
            sleep(RETRY_DELAY).await;
        }
        let reason = reasons::read_model_count_overtaken();
        Err(StepError::Unavailable(reason))
    }
}

/// Returns the owner of a new discrepancy. A security officer or another user stands in if the
/// configured one has left, because the discrepancy couldn't be recorded otherwise.
fn owner(state: &State, configured: Option<UserId>) -> UserId {
    let users =
        state.governance.in_force().into_iter().flat_map(|governance| governance.users.values());
    let best = users.max_by_key(|user| {
        (Some(user.id) == configured, user.roles.contains(&Role::SecurityOfficer))
    });
    best.map_or(UserId::SERVER, |user| user.id)
}

/// Returns the number of addresses in the network's sibling wallets.
fn mirrored_addresses(state: &State, network: Network) -> usize {
    let wallets = state.wallets.values().filter_map(|wallet| wallet.active().ok());
    let siblings = wallets.filter(|wallet| wallet.network == network && wallet.sibling.is_some());
    siblings.map(|wallet| wallet.addresses.len()).sum()
}

/// Returns whether the open proof of reserves needs the balances of a wallet on this network.
fn has_uncounted_reserves(state: &State, network: Network) -> bool {
    let mut reserves = state.reserves.open().into_iter().flat_map(|epoch| epoch.wallets.values());
    reserves.any(|reserve| reserve.network == network && reserve.block.is_none())
}

/// Returns the state reason after a scan, which includes what the node couldn't determine.
fn next_reason(result: &ScanResult, is_look_up: bool) -> Reason {
    let next = if is_look_up {
        reasons::awaiting_utxo_lookup()
    } else {
        reasons::awaiting_reconciliation()
    };
    if result.unreadable.is_empty() {
        return next;
    }
    reasons::token_balances_unreadable(result.unreadable.iter().copied().collect(), next)
}

/// Returns why our Lightning node needs a channel or a refill, or `None` if it can send a tenth of
/// its funds and has inbound liquidity.
fn missing_liquidity(network: Network, liquidity: &Liquidity) -> Option<Reason> {
    let Liquidity { total, can_send, can_receive, .. } = liquidity;
    if can_send.units().saturating_mul(10) < total.units() {
        let asset = network.native_asset();
        return Some(reasons::outbound_liquidity_low(
            asset.amount(*total),
            asset.amount(*can_send),
        ));
    }
    can_receive.is_zero().then(reasons::inbound_liquidity_exhausted)
}

fn differing_counters(ledger: &Counters, model: &Counters) -> Vec<DiscrepancyKind> {
    let names: BTreeSet<_> = ledger.keys().chain(model.keys()).collect();
    let count = |counters: &Counters, name| counters.get(name).copied().unwrap_or_default();
    let compared = names.into_iter().filter_map(|name| {
        let counter = Label::try_from(name.clone()).ok()?;
        Some(DiscrepancyKind::ReadModel {
            counter,
            ledger: count(ledger, name),
            model: count(model, name),
        })
    });
    compared.filter(|kind| kind.gap() != Gap::None).collect()
}

/// Returns the state's counters. The read model computes the same ones under the same names.
pub fn counters(state: &State) -> BTreeMap<String, Amount> {
    let mut counters = BTreeMap::new();
    let size = |count: usize| Amount::new(u128::try_from(count).unwrap_or(u128::MAX));
    for (name, count) in [
        ("accounts", state.accounts.len()),
        ("wallets", state.wallets.len()),
        ("transfers", state.transfers.len().saturating_add(state.closed.transfers)),
        ("proposals", state.proposals.len().saturating_add(state.closed.proposals)),
        ("deposits", state.deposits.len().saturating_add(state.closed.deposits)),
        ("keys", state.keys.len()),
        ("signers", state.signers.len()),
        ("freezes_active", state.freezes.active().count()),
    ] {
        counters.insert(name.to_owned(), size(count));
    }
    let proposals = state.opened_at.keys().filter_map(|id| state.proposals.get(id));
    let open = proposals.filter(|proposal| matches!(proposal, Proposal::Open(_))).count();
    counters.insert("proposals_open".to_owned(), size(open));
    for (asset, AccountTotals { total, locked, overdraft }) in &state.account_totals {
        let asset = asset.to_string().replace('/', "-");
        for (name, amount) in [("claimed", total), ("held", locked), ("owed", overdraft)] {
            counters.insert(format!("{name}-{asset}"), *amount);
        }
    }
    counters
}
