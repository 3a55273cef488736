//! The configured chain nodes, and the last known tip and fees of each network.
//!
//! Each tip also tracks whether the log has the deposits of all blocks up to it. Until it does, the
//! chain can't be reconciled with the log.
//!
//! The `blocks` job scans each chain for deposits, and other jobs pass work to it through this
//! module. An *observer* is an independent service that checks the log against its own nodes. An
//! *item* is an NFT.

use crate::{energy::EnergyHook, reasons, worker::StepError};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use strongroom_chains::TxParams;
use strongroom_domain::{
    Address, DepositId, Network, Priority, Timestamp, UserId, deposit::BlockRef, scan::SignedScans,
};
use strongroom_rpc::{ChainNode, MAX_SCAN_LAG, NodePool};
use tokio::time::Instant;

/// The nodes of each network, shared by all jobs.
#[derive(Default)]
pub struct ChainNodes {
    nodes: BTreeMap<Network, Arc<NodePool>>,
    /// How long the deposit scan may stay behind the tip before an alert opens.
    pub max_scan_lag: Duration,
    /// How long a node's fee estimate is reused.
    pub fees_for: Duration,
    /// How long approved transfers wait for others to batch with. Networks that aren't listed don't
    /// batch.
    pub batch_delays: BTreeMap<Network, Duration>,
    /// The energy hook of each Tron network that has one.
    pub energy_hooks: BTreeMap<Network, EnergyHook>,
    /// The deposits in the nodes' mempools.
    pub unconfirmed: crate::mempool::UnconfirmedDeposits,
    tx_params: BTreeMap<Network, tokio::sync::Mutex<CachedTxParams>>,
    tips: Mutex<BTreeMap<Network, SeenTip>>,
    /// The contracts of tokens and items that were paid to us but not credited to any account.
    ignored: Mutex<BTreeMap<Network, BTreeSet<Address>>>,
    /// The heights of blocks in which observers have found deposits that the log lacks.
    unread: Mutex<BTreeMap<Network, UnreadBlocks>>,
    scans: Mutex<BTreeMap<Network, ScanStatus>>,
    /// When an observer signed the latest scan that was skipped for ending above the tip.
    skipped_scans: Mutex<BTreeMap<Network, Timestamp>>,
    /// Deposits that other jobs have recorded, until the `blocks` job takes them over.
    unwatched: Mutex<BTreeMap<Network, Vec<DepositId>>>,
}

/// The progress of a network's deposit scan.
#[derive(Clone, Copy, Debug)]
pub struct ScanStatus {
    /// The number of blocks between the last scanned one and the node's tip.
    pub blocks_behind: u64,
    /// When the scan fell behind. `None` while it is at the tip.
    pub behind_since: Option<Instant>,
}

/// The maximum number of ignored contracts kept per network, because anyone can deploy more.
const MAX_IGNORED: usize = 1_000;

/// The maximum number of blocks per network and observer that are queued to be read again. Observers
/// report any dropped ones again.
const MAX_UNREAD: usize = 100;

/// Each observer's heights. They are served round-robin, so that a compromised one can't starve the others.
type UnreadBlocks = VecDeque<(UserId, BTreeSet<u64>)>;

/// The last fees for each priority, and when the node returned them.
type CachedTxParams = BTreeMap<Priority, (Instant, TxParams)>;

/// The last tip that the `blocks` job saw.
struct SeenTip {
    tip: BlockRef,
    /// Whether the log has the deposits of all blocks up to it.
    is_recorded: bool,
}

impl ChainNodes {
    /// Creates an empty set of nodes. Unlike `default`, it caches fee estimates for 10 seconds and
    /// allows the standard scan lag.
    pub fn new() -> Self {
        Self { fees_for: Duration::from_secs(10), max_scan_lag: MAX_SCAN_LAG, ..Self::default() }
    }

    /// Sets the network's only node, without an alert for a stalled tip.
    pub fn add(&mut self, network: Network, node: Arc<dyn ChainNode>) {
        self.add_pool(network, Arc::new(NodePool::new(node, Vec::new(), None)));
    }

    /// Sets the network's nodes.
    pub fn add_pool(&mut self, network: Network, pool: Arc<NodePool>) {
        self.nodes.insert(network, pool);
        self.tx_params.insert(network, tokio::sync::Mutex::default());
    }

    /// Returns the network's active node. It can change at any time, so call this only once for
    /// requests whose responses are combined into one conclusion.
    pub fn node(&self, network: Network) -> Option<&Arc<dyn ChainNode>> {
        self.pool(network).map(NodePool::active)
    }

    /// Returns all of the network's nodes. Only the `blocks` job polls them and fails over.
    pub fn pool(&self, network: Network) -> Option<&NodePool> {
        self.nodes.get(&network).map(Arc::as_ref)
    }

    /// Like [`Self::tx_params_for`], at the default priority, which internal transfers use.
    pub(crate) async fn tx_params(&self, network: Network) -> Result<TxParams, StepError> {
        self.tx_params_for(network, Priority::default()).await
    }

    /// Returns the current transaction parameters and fees. Caches the node's response briefly,
    /// because many jobs request it at once.
    pub(crate) async fn tx_params_for(
        &self,
        network: Network,
        priority: Priority,
    ) -> Result<TxParams, StepError> {
        let node = self.node(network).zip(self.tx_params.get(&network));
        let (node, last) = node.ok_or_else(|| no_node(network))?;
        let mut last = last.lock().await;
        if let Some((fetched_at, tx_params)) = last.get(&priority)
            && fetched_at.elapsed() < self.fees_for
        {
            return Ok(tx_params.clone());
        }
        let tx_params = node.tx_params(priority).await?;
        last.insert(priority, (Instant::now(), tx_params.clone()));
        Ok(tx_params)
    }

    /// Clears the cached parameters after a transaction has expired, so that the next caller
    /// queries the node.
    pub(crate) async fn forget_tx_params(&self, network: Network) {
        if let Some(tx_params) = self.tx_params.get(&network) {
            tx_params.lock().await.clear();
        }
    }

    /// Returns the last tip that the `blocks` job saw, or `None` if the node hasn't responded yet
    /// or is behind blocks that were already read.
    pub fn last_tip(&self, network: Network) -> Option<BlockRef> {
        self.tips().get(&network).map(|seen| seen.tip.clone())
    }

    /// Like [`Self::last_tip`], but `None` until the log has the deposits of all blocks up to it.
    pub fn recorded_tip(&self, network: Network) -> Option<BlockRef> {
        self.tips().get(&network).filter(|seen| seen.is_recorded).map(|seen| seen.tip.clone())
    }

    /// Returns the networks whose scan ends above the [last tip](Self::last_tip), or that have none.
    /// [`strongroom_domain::Command::RecordScans`] must skip them.
    pub fn scans_above_tip(&self, signed: &SignedScans) -> BTreeSet<Network> {
        let above = signed.scans.iter().filter(|(network, scan)| {
            self.last_tip(**network).is_none_or(|tip| tip.height < scan.block.height)
        });
        above.map(|(network, _)| *network).collect()
    }

    /// Records that verified scans of these networks were [skipped](Self::scans_above_tip).
    pub fn note_skipped_scans(&self, networks: &BTreeSet<Network>, signed_at: Timestamp) {
        let mut skipped = self.skipped_scans.lock().unwrap_or_else(PoisonError::into_inner);
        for network in networks {
            let latest = skipped.entry(*network).or_insert(signed_at);
            *latest = signed_at.max(*latest);
        }
    }

    /// Returns when the network's latest skipped scan was signed.
    pub(crate) fn last_skipped_scan(&self, network: Network) -> Option<Timestamp> {
        self.skipped_scans.lock().unwrap_or_else(PoisonError::into_inner).get(&network).copied()
    }

    /// Records the node's tip, and returns whether it is new.
    pub(crate) fn set_tip(&self, network: Network, tip: &BlockRef) -> bool {
        let mut tips = self.tips();
        let is_new = tips.get(&network).is_none_or(|seen| seen.tip != *tip);
        if is_new {
            tips.insert(network, SeenTip { tip: tip.clone(), is_recorded: false });
        }
        is_new
    }

    /// Records that the log has the deposits of all blocks up to the last tip.
    pub(crate) fn set_recorded(&self, network: Network) {
        if let Some(seen) = self.tips().get_mut(&network) {
            seen.is_recorded = true;
        }
    }

    /// Clears the last tip, so that [`Self::recorded_tip`] returns `None`. The `blocks` job calls
    /// this if the node is behind, and before it records deposits in an old block.
    pub(crate) fn forget_tip(&self, network: Network) {
        self.tips().remove(&network);
    }

    /// Records the contracts of assets that were paid to us but not credited to any account.
    pub(crate) fn ignore(&self, network: Network, contracts: &BTreeSet<Address>) {
        if contracts.is_empty() {
            return;
        }
        let mut ignored = self.ignored.lock().unwrap_or_else(PoisonError::into_inner);
        let remembered = ignored.entry(network).or_default();
        let room = MAX_IGNORED.saturating_sub(remembered.len());
        remembered.extend(contracts.iter().take(room).cloned());
    }

    /// Returns the contracts of assets that were received since the server started but not
    /// credited: tokens that no policy admits, or items for which the client had no account.
    pub fn ignored(&self) -> BTreeMap<Network, BTreeSet<Address>> {
        self.ignored.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Queues a block for the `blocks` job to read again, because `observer` found a deposit in it
    /// that the log lacks.
    pub fn read_again(&self, network: Network, height: u64, observer: UserId) {
        let mut unread = self.unread.lock().unwrap_or_else(PoisonError::into_inner);
        let queues = unread.entry(network).or_default();
        match queues.iter_mut().find(|(id, _)| *id == observer) {
            Some((_, heights)) => heights.extend((heights.len() < MAX_UNREAD).then_some(height)),
            None => queues.push_back((observer, [height].into())),
        }
    }

    /// Returns the next block that must be read again.
    pub(crate) fn take_unread(&self, network: Network) -> Option<u64> {
        let mut unread = self.unread.lock().unwrap_or_else(PoisonError::into_inner);
        let queues = unread.get_mut(&network)?;
        queues.rotate_left(queues.len().min(1));
        let height = *queues.back()?.1.first()?;
        queues.retain_mut(|(_, heights)| {
            heights.remove(&height);
            !heights.is_empty()
        });
        Some(height)
    }

    /// Hands a deposit that wasn't found by scanning to the `blocks` job, which credits it, or
    /// reverts it after a reorg.
    pub fn watch_deposit(&self, network: Network, id: DepositId) {
        let mut unwatched = self.unwatched.lock().unwrap_or_else(PoisonError::into_inner);
        unwatched.entry(network).or_default().push(id);
    }

    pub(crate) fn take_unwatched(&self, network: Network) -> Vec<DepositId> {
        let mut unwatched = self.unwatched.lock().unwrap_or_else(PoisonError::into_inner);
        unwatched.remove(&network).unwrap_or_default()
    }

    /// Returns the progress of the deposit scan. `None` until the node has responded once.
    pub fn scan_status(&self, network: Network) -> Option<ScanStatus> {
        self.scans.lock().unwrap_or_else(PoisonError::into_inner).get(&network).copied()
    }

    pub(crate) fn set_blocks_behind(&self, network: Network, blocks_behind: u64) {
        let mut scans = self.scans.lock().unwrap_or_else(PoisonError::into_inner);
        let earlier = scans.get(&network).and_then(|status| status.behind_since);
        let behind_since = (blocks_behind > 0).then(|| earlier.unwrap_or_else(Instant::now));
        scans.insert(network, ScanStatus { blocks_behind, behind_since });
    }

    fn tips(&self) -> MutexGuard<'_, BTreeMap<Network, SeenTip>> {
        self.tips.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the networks that have a node.
    pub fn networks(&self) -> Vec<Network> {
        self.nodes.keys().copied().collect()
    }
}

/// Returns the error for a network without a node. The worker sets the item aside, because only a
/// restart with a different configuration can fix it.
pub(crate) fn no_node(network: Network) -> StepError {
    StepError::Failed(reasons::node_not_configured(network))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_observer_cannot_starve_anothers_rescans() {
        let (nodes, network) = (ChainNodes::new(), Network::BITCOIN);
        let [hostile, honest] = [1, 2].map(|n| UserId(uuid::Uuid::from_u128(n)));
        (0..1_000).for_each(|height| nodes.read_again(network, height, hostile));
        for height in [0, 5_000] {
            nodes.read_again(network, height, honest);
        }
        let served: Vec<_> = std::iter::from_fn(|| nodes.take_unread(network)).collect();
        assert!(served.starts_with(&[0, 5_000, 1, 2]), "{served:?}");
        assert_eq!(served.len(), MAX_UNREAD + 1);
    }

    #[test]
    fn only_a_thousand_contracts_of_worthless_tokens_are_kept() {
        let nodes = ChainNodes::new();
        let network = Network::ETHEREUM_DEV;
        for number in 0..MAX_IGNORED + 10 {
            let contract: Address = format!("0x{number:040x}").parse().unwrap();
            nodes.ignore(network, &BTreeSet::from([contract]));
        }
        assert_eq!(nodes.ignored()[&network].len(), MAX_IGNORED);
    }
}
