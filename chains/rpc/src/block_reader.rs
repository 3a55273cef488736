//! Fetches blocks for the server's deposit scanner and for observers, several at a time, because a
//! fast chain makes blocks faster than a remote node serves them one by one.

use crate::{AddressIndex, ChainNode, NodeError, NodePool, ReadState, ScannedBlock, TraceGap};
use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use std::{
    ops::RangeInclusive,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use strongroom_domain::{Address, Asset, Network, State, TokenId, Tokens};

/// An alert opens if a scan hasn't caught up with the chain for this long.
pub const MAX_SCAN_LAG: Duration = Duration::from_mins(10);
/// The maximum number of blocks in flight.
const MAX_WINDOW: usize = 8;
/// A batch has this many times as many blocks as are in flight.
const WINDOWS_PER_BATCH: usize = 8;

/// The result of [`ChainNode::block`], and the filter with which the block was read.
type FetchedBlock = Result<Option<(ScannedBlock, BlockFilter)>, NodeError>;

/// What the log said about a block's payments when it was read. Observers keep it until they know
/// that their copy of the log was current, because a compromised server could hold back an address.
pub struct BlockFilter {
    network: Network,
    /// The network's admitted tokens.
    tokens: Vec<(Asset, TokenId)>,
    /// The recipients that weren't ours.
    foreign: Vec<Address>,
}

impl BlockFilter {
    /// Returns the number of addresses and tokens that the filter keeps in memory.
    pub const fn size(&self) -> usize {
        self.foreign.len().saturating_add(self.tokens.len())
    }

    /// Returns whether reading the block with these addresses and tokens could find more payments.
    pub fn is_outdated(&self, index: &AddressIndex, tokens: &Tokens) -> bool {
        self.foreign.iter().any(|address| index.contains(address))
            || token_ids(tokens, self.network).any(|token| !self.tokens.contains(&token))
    }
}

fn token_ids(tokens: &Tokens, network: Network) -> impl Iterator<Item = (Asset, TokenId)> {
    tokens.on(network).map(|(asset, token)| (asset, token.id.clone()))
}

/// Finds the payments to our addresses in one network's blocks.
pub struct BlockReader {
    network: Network,
    index: Mutex<AddressIndex>,
    /// The number of blocks in flight in the next batch. It drops to 1 after an error and doubles
    /// with each batch, so that a rate limit or a slow link doesn't fail every batch.
    window: AtomicUsize,
}

impl BlockReader {
    /// Creates a reader with an empty address index.
    pub fn new(network: Network) -> Self {
        let index = Mutex::new(AddressIndex::new(network));
        Self { network, index, window: AtomicUsize::new(MAX_WINDOW) }
    }

    /// Locks the address index. A caller that also reads the log's state must lock that first.
    pub fn index(&self) -> MutexGuard<'_, AddressIndex> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Fetches the block at `height`. Returns `None` in the same cases as [`ChainNode::block`].
    pub async fn read(
        &self,
        log: &impl ReadState,
        node: &dyn ChainNode,
        height: u64,
    ) -> FetchedBlock {
        let mut is_fresh = false;
        let mut foreign = Vec::new();
        let mut is_ours = |address: &Address| {
            // Each block refreshes the index once it has arrived. Any address that it pays was
            // issued before then, though perhaps after the request was sent.
            if !is_fresh {
                log.read_state(|state| self.index().refresh(state));
                is_fresh = true;
            }
            let is_indexed = self.index().contains(address);
            if !is_indexed {
                foreign.push(address.clone());
            }
            is_indexed
        };
        let tokens = log.read_state(State::tokens);
        let block = node.block(height, &tokens, &mut is_ours).await?;
        let network = self.network;
        let tokens = token_ids(&tokens, network).collect();
        Ok(block.map(|block| (block, BlockFilter { network, tokens, foreign })))
    }

    /// Fetches a block from the active node, or else from another that has the same block in full.
    pub async fn read_from_any_node(
        &self,
        log: &impl ReadState,
        pool: &NodePool,
        height: u64,
    ) -> FetchedBlock {
        let active = pool.active();
        let fetched = self.read(log, active.as_ref(), height).await;
        if matches!(&fetched, Ok(Some((block, _))) if block.trace_failure().is_none()) {
            return fetched;
        }
        for node in pool.nodes() {
            if !Arc::ptr_eq(node, active)
                && let Ok(Some((block, filter))) = self.read(log, node.as_ref(), height).await
                && block.trace_failure().is_none()
                && active.resolve_block_hash(height).await == Ok(Some(block.at.hash.clone()))
            {
                return Ok(Some((block, filter)));
            }
        }
        fetched
    }

    /// Fetches up to 64 blocks from the start of `heights` concurrently, and yields them in order.
    pub fn read_batch<'a>(
        &'a self,
        log: &'a impl ReadState,
        node: &'a dyn ChainNode,
        heights: RangeInclusive<u64>,
    ) -> BoxStream<'a, (u64, FetchedBlock)> {
        let window = self.window.load(Ordering::Relaxed);
        self.window.store(window.saturating_mul(2).min(MAX_WINDOW), Ordering::Relaxed);
        let read = move |height| async move {
            let block = self.read(log, node, height).await;
            self.window.fetch_min(max_window_after(&block), Ordering::Relaxed);
            (height, block)
        };
        let batch = heights.take(window.saturating_mul(WINDOWS_PER_BATCH));
        stream::iter(batch).map(read).buffered(window).boxed()
    }
}

fn max_window_after(block: &FetchedBlock) -> usize {
    let Ok(block) = block else { return 1 };
    let gap = block.as_ref().and_then(|(block, _)| block.trace_gap.as_ref());
    let is_throttled = matches!(gap, Some(TraceGap::Failed(NodeError::Unavailable { .. })));
    // No lower, because the scan must keep up even if the node never serves a trace.
    if is_throttled { MAX_WINDOW / 2 } else { MAX_WINDOW }
}
