//! Searches blocks for a transaction that the node can't look up.
//!
//! A search walks back from the tip along parent hashes. Its progress stays in the client, so the
//! next call continues after an error or a timeout, and later ones read only new blocks. Everything
//! is keyed by block hash, which commits to the block's ancestors, so no reorg invalidates it.
//!
//! In this file, `since` is a height at or below that of the tip when the transaction was first
//! broadcast or seen.

use super::{BitcoinNode, none_if_stale_block};
use crate::{NodeError, bisect::first_height, hash::Hash};
use serde::Deserialize;
use serde_json::json;
use std::{
    collections::BTreeMap,
    hash::{BuildHasher as _, RandomState},
    ops::ControlFlow,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use strongroom_domain::{
    BlockHash, Bytes, Timestamp, Txid,
    deposit::BlockRef,
    wallet::{ConflictKey, OutPoint},
};
use tokio::time::Instant;

/// How many blocks below `since` a search covers, because a reorg can confirm a transaction below
/// the tip at the time of its broadcast. Deeper than any ordinary Bitcoin or Litecoin reorg.
const REORG_MARGIN: u64 = 100;
/// How far a block's timestamp can lag real time, as in Bitcoin Core's `TIMESTAMP_WINDOW`.
const TIMESTAMP_WINDOW_S: u64 = 2 * 3_600;
/// The number of blocks whose txids all searches share. A full block takes about 32 kB.
const MAX_CACHED_BLOCKS: usize = 512;
/// The number of tips for which a search keeps its progress, in case the newest are reorged out.
const MAX_TIPS: usize = 8;
/// A search that isn't continued for this long is evicted.
const MAX_IDLE: Duration = Duration::from_hours(1);

/// What a block yields: the result, or else its parent's hash.
type Visit<T> = ControlFlow<T, Option<BlockHash>>;

/// The state that one node's searches keep between calls.
#[derive(Default)]
pub(super) struct Searches {
    /// By the transaction, or the spent output, that is searched for.
    progress: Mutex<BTreeMap<ConflictKey, Progress>>,
    blocks: Mutex<BTreeMap<BlockRef, CachedBlock>>,
    /// Held while a block is fetched, so that concurrent searches fetch it once.
    fetching: tokio::sync::Mutex<()>,
    /// Shortens txids. Its key is random, so an attacker can't construct a collision.
    hasher: RandomState,
}

struct Progress {
    /// For each tip, its highest ancestor that has yet to be ruled out.
    resume_at: BTreeMap<BlockRef, BlockRef>,
    updated: Instant,
}

struct CachedBlock {
    previous: Option<BlockHash>,
    short_txids: Vec<u64>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Searches {
    fn resume_at(&self, target: &ConflictKey, block: &BlockRef) -> Option<BlockRef> {
        lock(&self.progress).get(target)?.resume_at.get(block).cloned()
    }

    fn save(&self, target: &ConflictKey, tip: &BlockRef, next: &BlockRef) {
        let mut searches = lock(&self.progress);
        let mut resume_at = searches.remove(target).map_or_default(|old| old.resume_at);
        if resume_at.len() >= MAX_TIPS && !resume_at.contains_key(tip) {
            resume_at.pop_first();
        }
        resume_at.insert(tip.clone(), next.clone());
        searches.insert(target.clone(), Progress { resume_at, updated: Instant::now() });
    }

    fn visit(&self, block: &CachedBlock, at: &BlockRef, id: &Txid) -> Visit<BlockRef> {
        if block.short_txids.contains(&self.hasher.hash_one(id.as_str())) {
            ControlFlow::Break(at.clone())
        } else {
            ControlFlow::Continue(block.previous.clone())
        }
    }

    fn visit_cached(&self, at: &BlockRef, id: &Txid) -> Option<Visit<BlockRef>> {
        lock(&self.blocks).get(at).map(|block| self.visit(block, at, id))
    }

    fn cache(&self, at: BlockRef, block: CachedBlock) {
        let mut blocks = lock(&self.blocks);
        blocks.insert(at, block);
        if blocks.len() > MAX_CACHED_BLOCKS {
            blocks.pop_first();
        }
    }

    /// Visits the blocks from `tip` down to [`REORG_MARGIN`] below `since`, except those that
    /// earlier calls have ruled out. Cancellation-safe.
    async fn walk<T, F: Future<Output = Result<Visit<T>, NodeError>>>(
        &self,
        target: ConflictKey,
        tip: &BlockRef,
        since: u64,
        visit: impl Fn(BlockRef) -> F,
    ) -> Result<Option<T>, NodeError> {
        lock(&self.progress).retain(|_, search| search.updated.elapsed() < MAX_IDLE);
        let lowest = since.saturating_sub(REORG_MARGIN).min(tip.height);
        let mut at = tip.clone();
        while at.height >= lowest {
            at = if let Some(next) = self.resume_at(&target, &at) {
                next
            } else {
                let parent = match visit(at.clone()).await? {
                    ControlFlow::Break(found) => return Ok(Some(found)),
                    ControlFlow::Continue(previous) => at.height.checked_sub(1).zip(previous),
                };
                let Some((height, hash)) = parent else { break };
                BlockRef { height, hash }
            };
            self.save(&target, tip, &at);
        }
        Ok(None)
    }
}

impl BitcoinNode {
    /// Returns the block that contains a transaction.
    pub(super) async fn search_txid(
        &self,
        id: &Txid,
        tip: &BlockRef,
        since: u64,
    ) -> Result<Option<BlockRef>, NodeError> {
        let target = ConflictKey::Transaction(id.clone());
        self.searches.walk(target, tip, since, |at| self.visit_txids(at, id)).await
    }

    async fn visit_txids(&self, at: BlockRef, id: &Txid) -> Result<Visit<BlockRef>, NodeError> {
        #[derive(Deserialize)]
        struct Response {
            height: u64,
            previousblockhash: Option<Hash<BlockHash>>,
            tx: Vec<Hash<Txid>>,
        }
        let searches = &self.searches;
        if let Some(visit) = searches.visit_cached(&at, id) {
            return Ok(visit);
        }
        let _fetching = searches.fetching.lock().await;
        if let Some(visit) = searches.visit_cached(&at, id) {
            return Ok(visit);
        }
        let response = self.rpc.request::<Response>("getblock", json!([at.hash, 1])).await;
        let response = none_if_stale_block(response)?.ok_or_else(|| self.lacks(at.height))?;
        self.rpc.expect_height("getblock", at.height, response.height)?;
        let shorten = |txid: &Hash<Txid>| searches.hasher.hash_one(txid.0.as_str());
        let block = CachedBlock {
            previous: response.previousblockhash.map(|hash| hash.0),
            short_txids: response.tx.iter().map(shorten).collect(),
        };
        let visit = searches.visit(&block, &at, id);
        searches.cache(at, block);
        Ok(visit)
    }

    /// Returns the raw transaction that spent an output in a block.
    pub(super) async fn search_spender(
        &self,
        spent: &OutPoint,
        since: u64,
    ) -> Result<Option<Bytes>, NodeError> {
        let target = ConflictKey::Output(spent.clone());
        let tip = self.tip().await?;
        self.searches.walk(target, &tip, since, |at| self.visit_inputs(at, spent)).await
    }

    async fn visit_inputs(
        &self,
        at: BlockRef,
        spent: &OutPoint,
    ) -> Result<Visit<Bytes>, NodeError> {
        let block = self.block(&at.hash).await?.ok_or_else(|| self.lacks(at.height))?;
        self.rpc.expect_height("getblock", at.height, block.height)?;
        let mut transactions = block.transactions.into_iter();
        let spender = transactions.find(|transaction| transaction.inputs.contains(spent));
        let raw = spender.and_then(|transaction| transaction.raw);
        Ok(raw.map_or(ControlFlow::Continue(block.previous), ControlFlow::Break))
    }

    /// Implements [`ChainNode::search_start`](crate::ChainNode::search_start). Reads only headers,
    /// which pruned nodes keep.
    pub(super) async fn height_at(&self, time: Timestamp) -> Result<u64, NodeError> {
        let earliest_s = (time.micros() / 1_000_000).saturating_sub(TIMESTAMP_WINDOW_S);
        let tip = self.tip().await?;
        first_height(tip.height, |height| self.is_dated_from(height, earliest_s)).await
    }

    async fn is_dated_from(&self, height: u64, earliest_s: u64) -> Result<bool, NodeError> {
        #[derive(Deserialize)]
        struct Response {
            time: u64,
        }
        let hash = self.block_hash(height).await?.ok_or_else(|| self.lacks(height))?;
        let header: Response = self.rpc.request("getblockheader", json!([hash, true])).await?;
        Ok(header.time >= earliest_s)
    }

    /// Returns the error for a block that was reorged out, or that a lagging replica doesn't have.
    fn lacks(&self, height: u64) -> NodeError {
        self.rpc.unavailable(format!("it lacks block {height} of the chain that it reported"))
    }
}
