//! The observer's access to one network's nodes. The tip and recent blocks are cached for a few
//! seconds, because many deposits share a block.

use super::{progress::Progress, sightings::Sightings};
use crate::reasons;
use futures::{StreamExt as _, stream::BoxStream};
use std::{
    collections::BTreeMap,
    ops::RangeInclusive,
    sync::{self, Arc, MutexGuard, PoisonError},
    time::Duration,
};
use strongroom_domain::{
    BlockHash, DepositId, Network, State,
    deposit::{BlockRef, DepositSeen},
};
use strongroom_rpc::{
    BlockFilter, BlockReader, ChainNode, NodeError, NodePool, ReadState, ScannedBlock,
};
use strongroom_worker::StepError;
use tokio::{
    sync::{Mutex, OwnedMutexGuard},
    time::Instant,
};

/// A cached block's lifetime, in poll intervals. The block may have been reorged, or the node may
/// have responded too early.
const POLLS_PER_BLOCK: u32 = 3;

/// The deposits that the log should have for a block.
#[derive(Clone)]
pub(super) struct BlockDeposits {
    pub(super) at: BlockRef,
    /// The parent's hash. `None` for the genesis block.
    pub(super) previous: Option<BlockHash>,
    pub(super) filter: Arc<BlockFilter>,
    pub(super) by_id: Arc<BTreeMap<DepositId, DepositSeen>>,
    /// Whether payments from contracts may be missing.
    pub(super) lacks_traces: bool,
}

pub(super) struct Chain {
    pub(super) network: Network,
    pub(super) pool: Arc<NodePool>,
    /// The configured height below which no block is scanned, or 0.
    pub(super) birth_height: u64,
    /// `None` until the scan has started. It may be locked while the log's state is, but not the
    /// other way around.
    progress: sync::Mutex<Option<Progress>>,
    poll: Duration,
    /// When the node was last polled, and the height of its tip.
    tip: Mutex<Option<(Instant, u64)>>,
    pub(super) reader: BlockReader,
    /// Held while a single block is read, so invented deposits in thousands of blocks don't flood
    /// the node.
    reading: Arc<Mutex<()>>,
    /// The blocks whose last read has failed, each with a lock that is held instead of `reading`.
    /// A retry can take until its timeout, for which no other block must wait.
    retries: sync::Mutex<BTreeMap<u64, Arc<Mutex<()>>>>,
    cache: sync::Mutex<BlockCache>,
    pub(super) sightings: Sightings,
}

/// The blocks by their height, and when each was read.
type BlockCache = BTreeMap<u64, (Instant, BlockDeposits)>;

impl Chain {
    pub(super) fn new(network: Network, nodes: Arc<NodePool>, poll: Duration) -> Self {
        Self {
            network,
            pool: nodes,
            birth_height: 0,
            progress: sync::Mutex::default(),
            poll,
            tip: Mutex::default(),
            reader: BlockReader::new(network),
            reading: Arc::default(),
            retries: sync::Mutex::default(),
            cache: sync::Mutex::default(),
            sightings: Sightings::default(),
        }
    }

    /// Returns the active node. Call it only once for all the requests that lead to one conclusion,
    /// so that they go to the same node.
    pub(super) fn node(&self) -> &Arc<dyn ChainNode> {
        self.pool.active()
    }

    /// Switches to another node if one has caught up.
    pub(super) async fn fail_over(&self) {
        // A concurrent poll could return a tip that the new node hasn't reached.
        let _tip = self.tip.lock().await;
        self.pool.fail_over(0).await;
    }

    /// Returns the confirmations that the policy requires. If it sets none, nothing is ever
    /// confirmed.
    pub(super) fn required_confirmations(&self, state: &State) -> Option<u32> {
        state.governance.in_force().ok()?.policy.confirmations.get(&self.network).copied()
    }

    /// Returns the confirmations after which the policy expects no reorg.
    pub(super) fn final_depth(&self, state: &State) -> u32 {
        let governance = state.governance.in_force();
        governance.map_or(u32::MAX, |governance| governance.policy.finalized_after(self.network))
    }

    /// Locks the scan's progress. Setting it to `None` restarts the scan from the log's cursor.
    pub(super) fn progress(&self) -> MutexGuard<'_, Option<Progress>> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the hash of the chain's block at `height`, without reading its transactions.
    pub(super) async fn block_hash(&self, height: u64) -> Result<BlockHash, StepError> {
        let hash = self.node().resolve_block_hash(height).await.map_err(StepError::unavailable)?;
        hash.ok_or_else(|| StepError::Unavailable(reasons::node_missing_block(height)))
    }

    pub(super) async fn tip_height(&self) -> Result<u64, StepError> {
        let mut tip = self.tip.lock().await;
        if let Some((_, height)) = tip.filter(|(asked_at, _)| asked_at.elapsed() < self.poll) {
            return Ok(height);
        }
        let asked_at = Instant::now();
        // Every error counts as temporary, because an operator may repair the node at any time.
        let unavailable = |error: NodeError| StepError::unavailable(error);
        let height = self.pool.poll_tip().await.map_err(unavailable)?.height;
        *tip = Some((asked_at, height));
        Ok(height)
    }

    /// Returns the highest block with at least `confirmations`, or `None` if the chain is too
    /// short.
    pub(super) async fn confirmed_height(
        &self,
        confirmations: u32,
    ) -> Result<Option<u64>, StepError> {
        Ok(self.tip_height().await?.saturating_add(1).checked_sub(confirmations.into()))
    }

    /// Reads the block at this height with the same code as the custody server.
    pub(super) async fn deposits(
        &self,
        custody: &impl ReadState,
        height: u64,
    ) -> Result<BlockDeposits, StepError> {
        let cached = || self.fresh_cache().get(&height).map(|(_, deposits)| deposits.clone());
        if let Some(deposits) = cached() {
            return Ok(deposits);
        }
        let _turn = self.take_turn(height).await?;
        if let Some(deposits) = cached() {
            return Ok(deposits);
        }
        let block = self.reader.read_from_any_node(custody, &self.pool, height).await;
        self.cache_block(custody, height, block)
    }

    /// Waits for the turn to read a block. Fails if a retry of it is under way, so that its deposits
    /// don't occupy all of the job's steps.
    async fn take_turn(&self, height: u64) -> Result<OwnedMutexGuard<()>, StepError> {
        let retry_lock = || self.retries().get(&height).cloned();
        let lock = if let Some(lock) = retry_lock() {
            lock
        } else {
            let turn = Arc::clone(&self.reading).lock_owned().await;
            // The previous turn may have been for the same block.
            let Some(lock) = retry_lock() else { return Ok(turn) };
            lock
        };
        let turn = lock.try_lock_owned();
        turn.map_err(|_| StepError::Unavailable(reasons::node_missing_block(height)))
    }

    fn retries(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Mutex<()>>>> {
        self.retries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Like [`Self::deposits`], for a batch of blocks from the start of `heights`.
    pub(super) fn read_batch<'a>(
        &'a self,
        custody: &'a impl ReadState,
        heights: RangeInclusive<u64>,
    ) -> BoxStream<'a, (u64, Result<BlockDeposits, StepError>)> {
        let blocks = self.reader.read_batch(custody, self.node().as_ref(), heights);
        blocks
            .map(move |(height, block)| (height, self.cache_block(custody, height, block)))
            .boxed()
    }

    fn fresh_cache(&self) -> MutexGuard<'_, BlockCache> {
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let lifetime = self.poll.saturating_mul(POLLS_PER_BLOCK);
        cache.retain(|_, (read_at, _)| read_at.elapsed() < lifetime);
        cache
    }

    fn cache_block(
        &self,
        custody: &impl ReadState,
        height: u64,
        block: Result<Option<(ScannedBlock, BlockFilter)>, NodeError>,
    ) -> Result<BlockDeposits, StepError> {
        if matches!(block, Ok(Some(_))) {
            self.retries().remove(&height);
        } else {
            self.retries().entry(height).or_default();
        }
        let (block, filter) =
            block?.ok_or_else(|| StepError::Unavailable(reasons::node_missing_block(height)))?;
        let by_id = Arc::new(custody.read_state(|state| {
            let arrivals = block.arrivals.iter();
            let deposits = arrivals
                .filter_map(|arrival| self.reader.index().deposit(state, arrival, &block.at));
            deposits.map(|seen| (DepositId::derive(self.network, &seen.locator), seen)).collect()
        }));
        let ScannedBlock { at, previous, trace_gap, .. } = block;
        let (filter, lacks_traces) = (Arc::new(filter), trace_gap.is_some());
        let deposits = BlockDeposits { at, previous, filter, by_id, lacks_traces };
        self.fresh_cache().insert(height, (Instant::now(), deposits.clone()));
        Ok(deposits)
    }
}
