//! Reads a chain's blocks into its [`Progress`], from which the observer signs its scans.
//!
//! Three items share the work, so that none delays the others: one reads new blocks in sequence,
//! one retries those that were left unread, and one looks up the blocks in which the log has booked
//! something. While the observer keeps up with an honest log, only the first makes requests.

use super::{
    ObservedLog, Observer, ObserverItem, ObserverScratch,
    chain::{BlockDeposits, Chain},
    progress::Progress,
};
use crate::reasons;
use futures::StreamExt as _;
use std::{cmp::Reverse, collections::BTreeMap, ops::RangeInclusive};
use strongroom_domain::{State, deposit::BlockRef, governance::Role};
use strongroom_rpc::MAX_SCAN_LAG;
use strongroom_worker::{Next, StepError, reasons::chain_tip_stalled, with_lag_alert};
use tokio::time::Instant;

/// After this many consecutive failures, each further one triggers a failover.
const FAILURES_BEFORE_FAILOVER: u32 = 3;
/// After this many consecutive failures, a block is left unread, and the scan moves on.
const MAX_FAILURES: u32 = 8;
/// An alert opens if the policy's confirmations take longer than this many seconds (a day).
const MAX_FINALITY_S: u64 = 86_400;
/// The maximum number of booked blocks that one step looks up.
const MAX_LOOKUPS: usize = 64;

/// Why a batch ended early.
enum Interruption {
    /// The block at this height doesn't extend the last one.
    Unlinked(u64),
    Unreadable(StepError),
}

impl<L: ObservedLog> Observer<L> {
    /// Reads each block once it is confirmed, and creates an item for any block with a deposit that
    /// the log lacks.
    pub(super) async fn read_new_blocks(
        &self,
        chain: &Chain,
        scratch: &mut ObserverScratch,
    ) -> Result<Next, StepError> {
        let Some(confirmations) =
            self.custody.read_state(|state| chain.required_confirmations(state))
        else {
            return Ok(Next::Done);
        };
        // The server can tighten the policy without any user's signature, and only confirmed blocks
        // are compared.
        if chain.network.seconds_for(confirmations.into()).unwrap_or(confirmations.into())
            > MAX_FINALITY_S
        {
            let reason = reasons::excessive_confirmations(confirmations);
            return Ok(self.disagree(reason, scratch));
        }
        let tip = chain.tip_height().await?;
        let confirmed_height = tip.saturating_add(1).saturating_sub(confirmations.into());
        let first_height = self.custody.read_state(|state| resume(chain, state, tip));
        let heights = first_height..=confirmed_height;
        let result = match self.read_batch(chain, heights, tip, scratch).await {
            Ok(()) => Ok(()),
            Err(interruption) => self.recover(chain, interruption, tip, scratch).await,
        };
        let next_height = chain.progress().as_ref().map_or(first_height, Progress::next_height);
        let blocks_behind = confirmed_height.saturating_add(1).saturating_sub(next_height);
        if blocks_behind > 0 {
            let result = result.map(|()| Next::Continue);
            if scratch.behind_since.get_or_insert_with(Instant::now).elapsed() < MAX_SCAN_LAG {
                return result;
            }
            return with_lag_alert(result, chain.network, blocks_behind, self.custody.now());
        }
        scratch.behind_since = None;
        let wait = |reason| self.wait(reason, self.settings.poll());
        Ok(Next::Wait(match chain.pool.stalled_for() {
            Some(threshold) => {
                wait(chain_tip_stalled(chain.network, tip, threshold)).alert(Role::Administrator)
            }
            None => wait(reasons::awaiting_next_block()),
        }))
    }

    async fn read_batch(
        &self,
        chain: &Chain,
        heights: RangeInclusive<u64>,
        tip: u64,
        scratch: &mut ObserverScratch,
    ) -> Result<(), Interruption> {
        let mut blocks = chain.read_batch(&self.custody, heights);
        while let Some((height, block)) = blocks.next().await {
            let block = block.map_err(Interruption::Unreadable)?;
            let now = self.custody.now();
            if !chain.progress().as_mut().is_some_and(|progress| progress.push(&block, tip, now)) {
                return Err(Interruption::Unlinked(height));
            }
            self.watch_if_unrecorded(chain, &block);
            (scratch.looks, scratch.skips) = (0, 0);
        }
        Ok(())
    }

    fn watch_if_unrecorded(&self, chain: &Chain, block: &BlockDeposits) {
        if !self.unrecorded_deposits(block).is_empty() {
            self.request(ObserverItem::Block(chain.network, block.at.height));
        }
    }

    /// Follows a reorg, or counts a failure to read the next block and eventually skips it.
    async fn recover(
        &self,
        chain: &Chain,
        interruption: Interruption,
        tip: u64,
        scratch: &mut ObserverScratch,
    ) -> Result<(), StepError> {
        let error = match interruption {
            Interruption::Unreadable(error) => StepError::unavailable(error),
            Interruption::Unlinked(height) => match step_back(chain).await {
                Ok(true) => return Ok(()),
                Ok(false) => StepError::Unavailable(reasons::node_block_unlinked(height)),
                Err(error) => error,
            },
        };
        if scratch.looks < MAX_FAILURES {
            scratch.looks = scratch.looks.saturating_add(1);
            if scratch.looks >= FAILURES_BEFORE_FAILOVER {
                chain.fail_over().await;
            }
            return Err(error);
        }
        let depth = self.custody.read_state(|state| chain.final_depth(state));
        if let Some(progress) = chain.progress().as_mut() {
            self.request(ObserverItem::Block(chain.network, progress.next_height()));
            // Each skip in a row doubles, because a node may have pruned a whole day's blocks.
            progress.skip(2_u64.saturating_pow(scratch.skips).saturating_sub(1), tip, depth);
        }
        (scratch.looks, scratch.skips) = (0, scratch.skips.saturating_add(1));
        Ok(())
    }

    /// Reads one unread block. Each failure switches between the highest and the older ones, which
    /// take turns. So a block that stays unreadable blocks no other, and a new gap doesn't wait for
    /// the retries of all the blocks that a node has pruned.
    pub(super) async fn fill_gap(
        &self,
        chain: &Chain,
        scratch: &mut ObserverScratch,
    ) -> Result<Next, StepError> {
        let depth = self.custody.read_state(|state| chain.final_depth(state));
        // While readings can't be checked, more of them would only be dropped.
        let height = chain.progress().as_ref().filter(|progress| !progress.needs_check()).and_then(
            |progress| {
                let highest = progress.last_unread(u64::MAX, depth)?;
                let below = |height: u64| progress.last_unread(height.checked_sub(1)?, depth);
                let older = scratch.last_unread.and_then(below).or_else(|| below(highest));
                Some(older.filter(|_| scratch.reads_older).unwrap_or(highest))
            },
        );
        let Some(height) = height else { return Ok(self.await_next_block()) };
        if scratch.reads_older {
            scratch.last_unread = Some(height);
        }
        let block = self.read_final(chain, height).await;
        scratch.reads_older ^= block.is_err();
        let block = block?;
        if let Some(progress) = chain.progress().as_mut() {
            progress.fill(&block, self.custody.now());
        }
        Ok(Next::Continue)
    }

    /// Looks up the final blocks in which the log has booked something that the blocks in memory
    /// don't bear out. Raises an alert if the chain contradicts it, as after an omitted reorg.
    pub(super) async fn look_at_booked_blocks(
        &self,
        chain: &Chain,
        scratch: &mut ObserverScratch,
    ) -> Result<Next, StepError> {
        let lookups = self.custody.read_state(|state| due_lookups(chain, state));
        if lookups.is_empty() {
            scratch.looks = 0;
            return Ok(self.await_next_block());
        }
        // A block that the node has pruned must hold up neither the others nor the alert.
        let mut result = Ok(());
        for (height, needs_payments) in lookups {
            let lookup = self.look_up_booked(chain, height, needs_payments).await;
            result = result.and(lookup);
        }
        let objection = self.custody.read_state(|state| {
            let progress = chain.progress();
            let progress = progress.as_ref()?;
            let facts = progress.booked_facts(state, chain.final_depth(state));
            facts.iter().find_map(|fact| progress.objection(fact))
        });
        match objection {
            Some(objection) => Ok(self.disagree(objection, scratch)),
            None => result.map(|()| self.await_next_block()),
        }
    }

    async fn look_up_booked(
        &self,
        chain: &Chain,
        height: u64,
        needs_payments: bool,
    ) -> Result<(), StepError> {
        if needs_payments {
            let block = self.read_final(chain, height).await?;
            if let Some(progress) = chain.progress().as_mut() {
                progress.note_payments(&block);
            }
        } else {
            note_final(chain, &BlockRef { height, hash: chain.block_hash(height).await? });
        }
        Ok(())
    }

    async fn read_final(&self, chain: &Chain, height: u64) -> Result<BlockDeposits, StepError> {
        // Every error counts as temporary, because an operator may repair the node at any time.
        let block = chain.deposits(&self.custody, height).await.map_err(StepError::unavailable)?;
        note_final(chain, &block.at);
        self.watch_if_unrecorded(chain, &block);
        Ok(block)
    }

    fn await_next_block(&self) -> Next {
        Next::Wait(self.wait(reasons::awaiting_next_block(), self.settings.poll()))
    }
}

/// Starts the scan if necessary, and returns the next block to read in sequence.
fn resume(chain: &Chain, state: &State, tip: u64) -> u64 {
    let cursor = state.reconciliation.scans.cursor(chain.network);
    let mut progress = chain.progress();
    let progress = progress.get_or_insert_with(|| {
        Progress::new(chain.network, cursor, chain.birth_height, tip, chain.final_depth(state))
    });
    if let Some(cursor) = cursor {
        progress.follow_cursor(cursor);
    }
    progress.next_height()
}

/// Drops the blocks that a reorg has replaced, and returns whether it has found where the chain
/// forked. If no known block is left, the scan restarts.
async fn step_back(chain: &Chain) -> Result<bool, StepError> {
    let last_block = || chain.progress().as_ref().and_then(Progress::last_block);
    let mut has_dropped = false;
    while let Some(last) = last_block() {
        if chain.block_hash(last.height).await? == last.hash {
            return Ok(has_dropped);
        }
        if let Some(progress) = chain.progress().as_mut() {
            progress.pop();
        }
        has_dropped = true;
    }
    *chain.progress() = None;
    Ok(false)
}

/// Records a final block's hash. If the node has changed its mind about that height, nothing that
/// was read from it can be trusted, so the scan restarts.
fn note_final(chain: &Chain, block: &BlockRef) {
    drop(chain.progress().take_if(|progress| !progress.note_final(block)));
}

/// Returns the heights of unconfirmed facts, and whether each needs the block's payments.
/// Unknown blocks come first, so that contradicted ones can't crowd them out, and then the highest.
fn due_lookups(chain: &Chain, state: &State) -> Vec<(u64, bool)> {
    let mut progress = chain.progress();
    let Some(progress) = progress.as_mut() else { return Vec::new() };
    let depth = chain.final_depth(state);
    let facts = progress.booked_facts(state, depth);
    progress.prune_hashes(&facts, depth);
    let mut lookups = BTreeMap::<_, bool>::new();
    for fact in facts.iter().filter(|fact| progress.needs_lookup(fact)) {
        let order = (progress.objection(fact).is_some(), Reverse(fact.block.height));
        *lookups.entry(order).or_default() |= fact.payment.is_some();
    }
    let lookups = lookups.into_iter().take(MAX_LOOKUPS);
    lookups.map(|((_, Reverse(height)), needs_payments)| (height, needs_payments)).collect()
}
