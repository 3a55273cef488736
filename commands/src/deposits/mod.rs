//! Scans the blocks of each network and records deposits as they are detected, confirmed, or
//! reverted by a reorg. It also records when a confirmed transfer is reverted or finalized. The
//! domain decides which account a deposit belongs to and when it is confirmed.
//!
//! The scan's progress ([`Cursor`]) is kept in the servers' shared state, and may be lost or stale.
//! Blocks are then read again, which is harmless because a deposit's ID is derived from its
//! on-chain locator. Lightning has no blocks to scan, so there the job records the gate's events
//! instead (`gate.rs`).
//!
//! This job doesn't detect:
//! - Funds that arrive without a transaction, log or trace that the node serves, and tokens that
//!   arrived before a quorum admitted them. [Reconciliation](crate::reconciliation) finds these.
//! - Tokens that no quorum has admitted, and items for which the client has no account. Anyone can
//!   mint and send those.
//! - Third-party payments to a change address, if the network has no gas station account to credit.
//! - A deposit that the domain refuses to record. It is reported in the service's log output, and
//!   retried only when its block is read again.
//! - Unconfirmed payments.
//! - Temporarily, deposits in a block that the node can't serve (`Skipped`).
//! - A reorg that reverts payments with more confirmations than the policy's `finalized_after`.
//! - Payments in blocks below the configured birth height.
//! - Blocks that a malicious node hides. The node client only detects a node on the wrong chain.
//!
//! An *item* above is an NFT. An *observer* is an independent service that checks the log against
//! its own nodes. A block is *untraced* if it was recorded without the payments that contracts made
//! in it, because the node couldn't supply its call trace.

mod block_history;
mod cursor;
mod gate;
mod recent;
mod reorgs;
mod skipped;
#[cfg(test)]
mod tests;

pub use cursor::{Cursor, CursorStore, ResumePoints};

use self::{
    block_history::BlockHistory,
    recent::{RecentDeposits, finalized_after, seen_on_chain},
    reorgs::VerifiedBlocks,
    skipped::Skipped,
};
use crate::{
    Bus, ChainNodes, CommandError, Request, ScanStatus,
    lookup::confirmations,
    reasons,
    screenings::wait_for_reorg,
    worker::{
        self, Job, Next, StateReason, StepError, Wakeup, WorkerHandle, after, with_lag_alert,
    },
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use strongroom_domain::{
    Actor, Command, DepositId, Network, Position, Reason, State, Timestamp,
    attestation::ObservedBy,
    can_credit, decide,
    deposit::{BlockRef, Deposit, DepositSeen},
    governance::Role,
    is_from_unrecorded_payment,
};
use strongroom_rpc::{
    BlockReader, ChainNode, IncomingPayment, NodeError, NodePool, ScannedBlock, TraceGap,
    with_priority,
};
use tokio::time::Instant;
use uuid::Uuid;

/// After this long, a step reads no more blocks. Otherwise a slow node would make the step time
/// out, and every step would read the same blocks again.
const MAX_READING_TIME: Duration = Duration::from_mins(1);
/// The maximum number of a block's commands that wait for the disk concurrently.
const MAX_PARALLEL_COMMANDS: usize = 32;
/// A block is skipped after this many consecutive failures, which take at least 20 seconds. Many
/// nodes lag by a few seconds.
const MAX_FAILURES: u32 = 8;
/// After this many consecutive failed steps, each further one fails over to another node.
const FAILURES_BEFORE_FAILOVER: u32 = 3;
/// The number of untraced blocks that opens an alert. A third party can cause a few.
const UNTRACED_ALERT_COUNT: usize = 10;
/// Retries of skipped blocks get at most one part in this many of the job's time.
const RETRY_TIME_DIVISOR: u32 = 5;
/// How long the alert about a false deposit stays open. Nothing is left to wait for, because the
/// deposit has been reverted, but someone must find out who reported it.
const FALSE_DEPOSIT_ALERT: Duration = Duration::from_hours(1);
/// How often the job checks whether an operator has requested a rescan.
const RESCAN_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The job that scans blocks for deposits. Its items are the networks that have a node.
pub struct Blocks {
    /// Records deposits, reorgs and finalized transfers.
    pub bus: Bus,
    /// The nodes to scan. The job also publishes their tips and its progress here.
    pub nodes: Arc<ChainNodes>,
    /// Persists each network's progress.
    pub cursors: Arc<dyn CursorStore>,
    /// The height at which to start without a cursor. It must not exceed the tip's height when the
    /// network's first wallet was created. The default, 0, is always safe, but slow.
    pub birth_heights: BTreeMap<Network, u64>,
    /// How often to poll for a new block.
    pub interval: Duration,
    /// Notifies the other jobs of new blocks.
    pub worker: WorkerHandle,
}

/// The job's in-memory state for one network.
pub struct ChainScratch {
    block_reader: Arc<BlockReader>,
    /// The last blocks that were read.
    block_history: BlockHistory,
    skipped: Skipped,
    resume_points: ResumePoints,
    /// The number of consecutive failures to read the next block.
    failures: u32,
    /// The deposits that a reorg can still undo.
    recent: RecentDeposits,
    verified: VerifiedBlocks,
    /// The number of steps in a row that failed although the node returned its tip.
    failed_steps: u32,
    /// Whether the last step succeeded, but left work to do.
    is_catching_up: bool,
    /// The node's error if it doesn't support traces.
    trace_error: Option<NodeError>,
    /// The last deposit that this job has reverted as invented or misreported, and when.
    false_deposit: Option<(DepositId, Timestamp)>,
    /// The tip at which nothing was left to do.
    finished_tip: Option<BlockRef>,
    /// When each observer signed its latest scan, as of the last step.
    scans: Vec<(ObservedBy, Timestamp)>,
    /// The earliest time to retry a skipped block.
    next_retry: Instant,
    /// When to check for a requested rescan.
    next_rescan_poll: Instant,
}

impl Job for Blocks {
    const NAME: &'static str = "blocks";
    /// Enough for a batch of blocks from a slow node, whose client limits the time of each call.
    const STEP_TIMEOUT: Duration = Duration::from_mins(10);
    type Item = Network;
    type Scratch = Option<ChainScratch>;

    fn items(&self) -> Vec<Network> {
        self.nodes.networks()
    }

    fn dependency(&self, network: &Network) -> String {
        network.to_string()
    }

    async fn step(
        &self,
        network: &Network,
        scratch: &mut Option<ChainScratch>,
    ) -> Result<Next, StepError> {
        let Some(pool) = self.nodes.pool(*network) else { return Ok(Next::Done) };
        // A network is never set aside, because an operator may repair the node at any time.
        let result = match with_priority(Box::pin(self.scan(*network, pool, scratch))).await {
            Err(StepError::Failed(reason)) => Err(StepError::Unavailable(reason)),
            result => result,
        };
        match self.nodes.scan_status(*network) {
            Some(ScanStatus { blocks_behind, behind_since: Some(since) })
                if since.elapsed() >= self.nodes.max_scan_lag =>
            {
                with_lag_alert(result, *network, blocks_behind, self.bus.now())
            }
            _ => result,
        }
    }
}

impl Blocks {
    /// Runs one step on one node, and fails over if steps keep failing.
    async fn scan(
        &self,
        network: Network,
        pool: &NodePool,
        scratch: &mut Option<ChainScratch>,
    ) -> Result<Next, StepError> {
        let tip = match pool.poll_tip().await {
            Err(error @ NodeError::WrongChain { .. }) => {
                let reason = reasons::node_on_wrong_chain(network).with_diagnostic(error);
                let wait = StateReason::new(reason).until(after(self.bus.now(), self.interval));
                return Ok(Next::Wait(wait.alert(Role::Administrator)));
            }
            tip => tip?,
        };
        if network.has_own_node() {
            return self.follow_gate(network, pool.active().as_ref(), &tip).await;
        }
        let reader = Reader { blocks: self, network, pool, node: pool.active().as_ref() };
        let scratch = match scratch {
            Some(scratch) => scratch,
            None => scratch.insert(reader.restore_memory().await?),
        };
        let result = reader.step(scratch, &tip).await;
        let next = scratch.block_history.next();
        self.nodes.set_blocks_behind(network, tip.height.saturating_add(1).saturating_sub(next));
        scratch.is_catching_up = result == Ok(Next::Continue);
        scratch.failed_steps =
            if result.is_ok() { 0 } else { scratch.failed_steps.saturating_add(1) };
        if scratch.failed_steps >= FAILURES_BEFORE_FAILOVER {
            pool.fail_over(next.saturating_sub(1)).await;
        }
        result
    }
}

/// Reads the blocks of one network.
struct Reader<'a> {
    blocks: &'a Blocks,
    network: Network,
    pool: &'a NodePool,
    /// The node that was active when the step began.
    node: &'a dyn ChainNode,
}

/// What became of a payment to one of our addresses.
#[derive(Clone, Copy)]
enum PaymentOutcome {
    /// The log has it as this deposit.
    Recorded(DepositId),
    /// The log had this deposit with another asset, amount or address, and now has it right.
    Corrected(DepositId),
    /// It can't be recorded until observers have attested a reorg, or until it is known not to be
    /// an internal transfer.
    Disputed,
    /// It isn't a deposit, or is finalized, or the domain refused it.
    Ignored,
}

/// Returns whether a payment may be an internal transfer whose signature the log lacks, because it was
/// withheld or lost in a restore. The `transfers` job finds that signature, and then books the payment.
fn may_be_internal(state: &State, seen: &DepositSeen) -> bool {
    let mut open = state.open_transfers.iter().filter_map(|id| state.transfers.get(id)?.attempts());
    is_from_unrecorded_payment(state, seen)
        && open.any(|attempts| {
            let intent = &attempts.request.intent;
            attempts.request.is_internal()
                && (&intent.destination, intent.asset) == (&seen.address, seen.asset)
                && (attempts.signed.is_none() || !attempts.superseded.is_empty())
        })
}

/// Returns whether the log lacks this deposit and would accept it.
fn is_new(state: &State, network: Network, seen: DepositSeen) -> bool {
    let command = Command::SeeDeposit { deposit: DepositId::derive(network, &seen.locator), seen };
    decide(state, command, state.time).is_ok_and(|events| !events.is_empty())
}

/// Returns whether the log has an uncredited, unattested deposit that differs from the node's
/// version, `seen`. Observers would never attest it, so it must be reverted and recorded again.
fn needs_correction(state: &State, id: DepositId, seen: &DepositSeen) -> bool {
    let Some(Deposit::Confirming(logged) | Deposit::PendingScreening { seen: logged, .. }) =
        state.deposits.get(&id)
    else {
        return false;
    };
    let network = seen.asset.network();
    if seen.is_utxo_token() {
        return is_new(state, network, seen.clone());
    }
    let has_utxos = network.funds().has_utxos();
    // Honest nodes differ in whether they can determine a UTXO's source addresses.
    let mut expected = seen.clone();
    if seen.source_addresses.is_none() || (has_utxos && logged.source_addresses.is_none()) {
        expected.source_addresses.clone_from(&logged.source_addresses);
    }
    **logged != expected
        && decide(state, Command::RevertDeposit { deposit: id }, state.time).is_ok()
}

/// Returns whether two versions of a payment differ in a way that no two honest nodes do.
fn is_misreported(logged: &DepositSeen, seen: &DepositSeen) -> bool {
    logged.block == seen.block
        && (logged.asset, logged.amount, &logged.address)
            != (seen.asset, seen.amount, &seen.address)
}

/// Returns whether this reading of a block would list the deposit if it were real.
fn would_list(block: &ScannedBlock, seen: &DepositSeen) -> bool {
    // A balance deposit has no payment, and only the block's state reveals an unlogged token.
    if seen.block != block.at || seen.origin.is_balance() || seen.is_unlogged_token() {
        return false;
    }
    match block.trace_gap {
        None => true,
        Some(TraceGap::Disabled | TraceGap::Unsupported(_) | TraceGap::Failed(_)) => {
            !seen.is_contract_payment()
        }
        Some(TraceGap::MissingMetadata | TraceGap::MissingReceipt(_)) => false,
    }
}

/// Returns whether the log has an uncredited, unattested deposit in `block` that it doesn't
/// contain. `listed` has the locators of its payments.
fn is_invented(
    state: &State,
    id: DepositId,
    block: &ScannedBlock,
    listed: &BTreeSet<&str>,
) -> bool {
    let Some(Deposit::Confirming(seen) | Deposit::PendingScreening { seen, .. }) =
        state.deposits.get(&id)
    else {
        return false;
    };
    // Nodes stop listing the payments of a token that has become unsupported.
    let is_asset_read = || {
        let tokens = state.tokens();
        let token = tokens.get(seen.asset);
        seen.asset.is_native()
            || token.is_some_and(|token| !block.ignored.contains(token.id.contract()))
    };
    !listed.contains(seen.locator.as_str())
        && would_list(block, seen)
        && is_asset_read()
        && !state.reconciliation.attestations.was_attested(id)
}

fn chain_changed() -> StepError {
    StepError::Unavailable(reasons::chain_changed_during_scan())
}

impl Reader<'_> {
    async fn step(&self, scratch: &mut ChainScratch, tip: &BlockRef) -> Result<Next, StepError> {
        let Blocks { bus, nodes, worker, interval, .. } = self.blocks;
        if scratch.next_rescan_poll <= Instant::now() {
            scratch.next_rescan_poll = Instant::now() + RESCAN_POLL_INTERVAL;
            // New deposits don't wait for a rescan that can't start.
            if let Err(error) = self.start_requested_rescan(scratch).await {
                tracing::warn!(network = %self.network, %error, "can't check for or start a rescan");
            }
        }
        for id in nodes.take_unwatched(self.network) {
            if let Some(height) =
                bus.read(|state| Some(state.deposits.get(&id)?.seen()?.block.height))
            {
                scratch.recent.insert(height, id);
                scratch.finished_tip = None;
            }
        }
        // A retry can take until its timeout, so new blocks come first.
        let started = Instant::now();
        if !scratch.is_catching_up
            && scratch.next_retry <= started
            && let Some(height) = scratch.skipped.take_due(bus.now())
        {
            self.read_skipped(scratch, height).await?;
            scratch.next_retry = started + started.elapsed().saturating_mul(RETRY_TIME_DIVISOR);
        }
        // An observer has found a deposit in this block that the log lacks, misreports or has
        // invented. Later blocks are read anyway.
        if let Some(height) =
            nodes.take_unread(self.network).filter(|height| *height < scratch.block_history.next())
        {
            self.read_skipped(scratch, height).await?;
        }
        self.follow_scans(scratch);
        let is_finished = scratch.finished_tip.as_ref() == Some(tip);
        if !is_finished {
            scratch.finished_tip = None;
            self.follow_tip(scratch, tip).await?;
            let proven = bus.read(|state| scratch.recent.last_proven_above(state, tip.height));
            let last = scratch.block_history.last().map(|last| last.height).max(proven);
            if let Some(height) = last.filter(|height| *height > tip.height) {
                nodes.forget_tip(self.network);
                let reason = reasons::node_behind(self.network, height);
                return Err(StepError::Unavailable(reason));
            }
            self.revert_far_ahead(scratch, tip).await?;
        }
        // Other jobs count confirmations from the tip, so they learn of it before its blocks are
        // read.
        if nodes.set_tip(self.network, tip) {
            worker.notify(Wakeup::Block(self.network));
        }
        if !is_finished && let Some(next) = self.read(scratch, tip).await? {
            return Ok(next);
        }
        // Until a reorg is attested, the ledger counts funds that the chain doesn't have.
        let reorg = bus.read(|state| wait_for_reorg(state, self.network));
        if reorg.is_none() && scratch.skipped.allow_reconciliation(bus.now()) {
            nodes.set_recorded(self.network);
        }
        let wait = self.alert(scratch, tip).or(reorg).unwrap_or_else(|| {
            StateReason::new(reasons::awaiting_block(tip.height.saturating_add(1)))
        });
        Ok(Next::Wait(wait.until(after(bus.now(), *interval))))
    }

    /// Returns the most urgent alert of a scan that has reached the tip.
    fn alert(&self, scratch: &ChainScratch, tip: &BlockRef) -> Option<StateReason> {
        if let Some((deposit, reverted_at)) = scratch.false_deposit
            && self.bus().now() < after(reverted_at, FALSE_DEPOSIT_ALERT)
        {
            let reason = reasons::false_deposit_reverted(self.network, deposit);
            return Some(StateReason::new(reason).alert(Role::SecurityOfficer));
        }
        Some(StateReason::new(self.node_problem(scratch, tip)?).alert(Role::Administrator))
    }

    fn node_problem(&self, scratch: &ChainScratch, tip: &BlockRef) -> Option<Reason> {
        let ChainScratch { skipped, trace_error, .. } = scratch;
        if let Some(threshold) = self.pool.stalled_for() {
            return Some(worker::reasons::chain_tip_stalled(self.network, tip.height, threshold));
        }
        if let Some(lowest) = skipped.unreadable().next() {
            return Some(reasons::blocks_skipped(skipped.unreadable().len(), lowest, tip.height));
        }
        if let Some(error) = trace_error {
            return Some(reasons::node_cannot_trace(self.network).with_diagnostic(error));
        }
        let count = skipped.untraced_count();
        (count >= UNTRACED_ALERT_COUNT).then(|| reasons::blocks_untraced(self.network, count))
    }

    /// Handles reverted deposits, a limited number of new blocks, and deposits with enough
    /// confirmations. Returns `None` if nothing is left to do at this tip, or only observers are awaited.
    async fn read(
        &self,
        scratch: &mut ChainScratch,
        tip: &BlockRef,
    ) -> Result<Option<Next>, StepError> {
        let count_claims = || self.bus().read(|state| state.reorg_claims(self.network).count());
        let claims_before = count_claims();
        let are_all_checked = self.check_watched_blocks(scratch, tip).await?;
        if count_claims() < claims_before {
            scratch.skipped.retry_disputed(self.bus().now());
        }
        let before = scratch.block_history.last().cloned();
        let are_all_read = self.read_blocks(scratch, tip).await;
        let has_advanced = scratch.block_history.last() != before.as_ref();
        // The log has the deposits now. After a crash before this, the blocks are read again.
        if has_advanced {
            self.try_save_cursor(scratch).await;
        }
        // Also after an error, because a rate-limited node may fail every batch.
        if has_advanced || are_all_read.is_ok() {
            self.credit(scratch, tip, has_advanced && are_all_read == Ok(true)).await?;
        }
        let are_all_read = are_all_read?;
        // An attestation can arrive without a new block, so each poll checks the claims again.
        if are_all_read && count_claims() > 0 {
            return Ok(None);
        }
        let is_finished = are_all_read && are_all_checked;
        scratch.finished_tip = is_finished.then(|| tip.clone());
        Ok((!is_finished).then_some(Next::Continue))
    }

    /// Rebuilds the job's in-memory state from the cursor and the log's state after a restart.
    async fn restore_memory(&self) -> Result<ChainScratch, StepError> {
        let birth = self.birth_height();
        let cursor = self.trusted_cursor().await?;
        let mut skipped = cursor.as_ref().map_or_default(|cursor| cursor.skipped.clone());
        // Raising the birth height is how an operator abandons blocks that a pruned node will never
        // return.
        let heights = skipped.drop_below(birth);
        if !heights.is_empty() {
            tracing::warn!(network = %self.network, ?heights, "dropping skipped blocks below birth_height");
        }
        let resume_points = cursor.as_ref().map_or_default(|cursor| cursor.earlier.clone());
        let block_history = cursor.and_then(|cursor| BlockHistory::resume(birth, &cursor.blocks));
        let block_history = block_history.unwrap_or_else(|| BlockHistory::from_birth(birth));
        Ok(ChainScratch {
            block_reader: Arc::new(BlockReader::new(self.network)),
            // The chain may have changed while the server was down.
            recent: self.recent_deposits(&block_history),
            block_history,
            skipped,
            resume_points,
            failures: 0,
            verified: VerifiedBlocks::default(),
            failed_steps: 0,
            is_catching_up: false,
            trace_error: None,
            false_deposit: None,
            finished_tip: None,
            scans: Vec::new(),
            next_retry: Instant::now(),
            next_rescan_poll: Instant::now(),
        })
    }

    fn birth_height(&self) -> u64 {
        self.blocks.birth_heights.get(&self.network).copied().unwrap_or_default()
    }

    fn recent_deposits(&self, block_history: &BlockHistory) -> RecentDeposits {
        let last = block_history.last().map_or(0, |last| last.height);
        self.bus().read(|state| RecentDeposits::from_state(state, self.network, last))
    }

    /// Moves the cursor back if an operator has requested a rescan. It never moves forward, which
    /// would skip deposits.
    async fn start_requested_rescan(&self, scratch: &mut ChainScratch) -> Result<(), StepError> {
        let cursors = &self.blocks.cursors;
        let network = self.network;
        let birth = self.birth_height();
        // A request below the birth height waits until the server restarts with a lower birth
        // height.
        let Some(from) = cursors.requested_rescan(network).await?.filter(|from| *from >= birth)
        else {
            return Ok(());
        };
        if from < scratch.block_history.next() {
            self.rewind(scratch, from).await?;
            tracing::info!(%network, from, "rescanning for deposits");
        }
        // After a crash between these two, the rescan starts again.
        self.save_cursor(scratch).await?;
        cursors.clear_rescan(network, from).await
    }

    /// Continues the scan at `from`, and watches the deposits from there on again.
    async fn rewind(&self, scratch: &mut ChainScratch, from: u64) -> Result<(), StepError> {
        let mut parent = None;
        if let Some(height) = from.checked_sub(1).filter(|height| *height >= self.birth_height()) {
            let missing =
                || StepError::Unavailable(reasons::node_lacks_block(self.network, height));
            let hash = self.node.resolve_block_hash(height).await?.ok_or_else(missing)?;
            parent = Some(BlockRef { height, hash });
        }
        // Reconciliation waits until the scan is back at the tip.
        self.blocks.nodes.forget_tip(self.network);
        scratch.block_history.rewind(from, parent);
        scratch.recent = self.recent_deposits(&scratch.block_history);
        scratch.failures = 0;
        scratch.finished_tip = None;
        Ok(())
    }

    const fn bus(&self) -> &Bus {
        &self.blocks.bus
    }

    /// Returns the latest cursor for which this log has every entry that was there when it was saved.
    /// An unavailable store or log is an error, because starting without a cursor would overwrite it.
    async fn trusted_cursor(&self) -> Result<Option<Cursor>, StepError> {
        let log = self.bus().log();
        let mut candidate = self.blocks.cursors.load(self.network).await?;
        while let Some(cursor) = candidate {
            let position = cursor.log.position;
            if (Position::FIRST..=log.head().position).contains(&position) {
                let entries = log.read_from(position, 1).await?;
                if entries.first().is_some_and(|entry| entry.leaf() == cursor.log.leaf) {
                    return Ok(Some(cursor));
                }
            }
            tracing::warn!(
                network = %self.network, %position,
                "the scan cursor is ahead of the log or belongs to another one: rescanning earlier blocks"
            );
            candidate = cursor.earlier.into_cursor();
        }
        Ok(None)
    }

    async fn save_cursor(&self, scratch: &mut ChainScratch) -> Result<(), StepError> {
        let log = self.bus().log().head();
        let blocks = scratch.block_history.blocks();
        let skipped = scratch.skipped.clone();
        let is_complete = skipped.is_complete();
        scratch.resume_points.advance(blocks.last(), is_complete.then_some(log));
        let earlier = scratch.resume_points.clone();
        self.blocks.cursors.save(self.network, Cursor { blocks, skipped, log, earlier }).await
    }

    /// Saves the cursor and only logs a failure, because a stale cursor just makes a restart read
    /// some blocks again.
    async fn try_save_cursor(&self, scratch: &mut ChainScratch) {
        if let Err(error) = self.save_cursor(scratch).await {
            tracing::warn!(network = %self.network, %error, "can't save the scan cursor");
        }
    }

    /// Reads blocks up to the tip or the end of a batch. Returns whether all were read or skipped.
    async fn read_blocks(
        &self,
        scratch: &mut ChainScratch,
        tip: &BlockRef,
    ) -> Result<bool, StepError> {
        let block_reader = Arc::clone(&scratch.block_reader);
        self.bus().read(|state| block_reader.index().refresh(state));
        if block_reader.index().is_empty() && scratch.block_history.next() <= tip.height {
            // The tip is older than the first address: it can't have received a payment yet.
            scratch.block_history.push(tip.clone());
        }
        let started = Instant::now();
        let depth = self.bus().read(|state| finalized_after(state, self.network));
        let heights = scratch.block_history.next()..=tip.height;
        let mut blocks = block_reader.read_batch(self.bus(), self.node, heights);
        while started.elapsed() < MAX_READING_TIME
            && let Some((height, block)) = blocks.next().await
        {
            match block.map_err(StepError::from).and_then(|block| block.ok_or_else(chain_changed)) {
                Ok((block, _))
                    if !scratch.block_history.continues(height, block.previous.as_ref()) =>
                {
                    return Err(chain_changed());
                }
                Ok((block, _)) => {
                    self.record_block(scratch, &block).await?;
                    scratch.verified.insert(block.at.clone(), depth);
                    scratch.block_history.push(block.at);
                }
                Err(error) => self.skip(scratch, height, error).await?,
            }
            scratch.failures = 0;
        }
        let are_all_read = scratch.block_history.next() > tip.height;
        let is_tip = scratch.block_history.last().is_none_or(|last| last == tip);
        if are_all_read && !is_tip { Err(chain_changed()) } else { Ok(are_all_read) }
    }

    fn has_new_deposits(&self, block: &ScannedBlock, reader: &BlockReader) -> bool {
        self.bus().read(|state| {
            let arrivals = block.arrivals.iter();
            let mut deposits =
                arrivals.filter_map(|arrival| reader.index().deposit(state, arrival, &block.at));
            deposits.any(|seen| is_new(state, self.network, seen))
        })
    }

    /// Records a block's deposits, and watches them for reorgs.
    async fn record_block(
        &self,
        scratch: &mut ChainScratch,
        block: &ScannedBlock,
    ) -> Result<(), StepError> {
        self.blocks.nodes.ignore(self.network, &block.ignored);
        self.revert_invented(scratch, block).await?;
        let height = block.at.height;
        let mut is_disputed = false;
        for outcome in self.record_deposits(block, &scratch.block_reader).await? {
            match outcome {
                PaymentOutcome::Recorded(id) => scratch.recent.insert(height, id),
                PaymentOutcome::Corrected(id) => {
                    scratch.recent.insert(height, id);
                    scratch.false_deposit = Some((id, self.bus().now()));
                }
                PaymentOutcome::Disputed => is_disputed = true,
                PaymentOutcome::Ignored => {}
            }
        }
        scratch.skipped.set_disputed(height, is_disputed, self.bus().now());
        if let Some(error) = block.trace_failure() {
            tracing::warn!(network = %self.network, height, %error, "can't trace a block");
            scratch.skipped.add_untraced(height, self.bus().now());
        } else {
            scratch.skipped.remove(height);
        }
        // A complete block doesn't prove that the node can trace, because an empty one needs no
        // trace.
        if let Some(TraceGap::Unsupported(error)) = &block.trace_gap {
            scratch.trace_error = Some(error.clone());
        } else if scratch.skipped.untraced_count() == 0 {
            scratch.trace_error = None;
        }
        Ok(())
    }

    /// Reverts the deposits that a compromised server has invented in a real block. They would stay
    /// pending forever, and a token among them would keep its UTXO from being credited.
    async fn revert_invented(
        &self,
        scratch: &mut ChainScratch,
        block: &ScannedBlock,
    ) -> Result<(), StepError> {
        let listed: BTreeSet<_> =
            block.arrivals.iter().map(|arrival| arrival.locator.as_str()).collect();
        let invented: Vec<_> = self.bus().read(|state| {
            let watched = scratch.recent.at(block.at.height);
            watched.filter(|id| is_invented(state, *id, block, &listed)).collect()
        });
        self.revert_false(scratch, invented).await
    }

    /// Reverts the deposits that a compromised server or node has invented far above the tip. The scan
    /// checks nearer ones when it reaches their blocks, and would record a real one again.
    async fn revert_far_ahead(
        &self,
        scratch: &mut ChainScratch,
        tip: &BlockRef,
    ) -> Result<(), StepError> {
        let invented = self.bus().read(|state| {
            let horizon = tip.height.saturating_add(finalized_after(state, self.network));
            scratch.recent.unproven_above(state, horizon)
        });
        self.revert_false(scratch, invented).await
    }

    async fn revert_false(
        &self,
        scratch: &mut ChainScratch,
        deposits: Vec<DepositId>,
    ) -> Result<(), StepError> {
        for id in deposits {
            tracing::error!(network = %self.network, deposit = %id, "reverting a deposit that its block lacks");
            self.record(id.0, Command::RevertDeposit { deposit: id }).await?;
            scratch.false_deposit = Some((id, self.bus().now()));
        }
        Ok(())
    }

    /// Skips a block that the node can't serve after several attempts, so that one bad block
    /// doesn't hold up the deposits in all later ones. Returns `error` if there were too few
    /// attempts. They take long enough that the list of skipped blocks needs no limit.
    async fn skip(
        &self,
        scratch: &mut ChainScratch,
        height: u64,
        error: StepError,
    ) -> Result<(), StepError> {
        scratch.failures = scratch.failures.saturating_add(1);
        if scratch.failures < MAX_FAILURES {
            return Err(error);
        }
        let hash = self.node.resolve_block_hash(height).await?.ok_or_else(chain_changed)?;
        let block = BlockRef { height, hash };
        // Its parent may have been replaced, which only the unreadable block would have revealed.
        self.step_back_to_the_chain(scratch, &block).await?;
        if scratch.block_history.next() != height {
            return Err(chain_changed());
        }
        tracing::error!(network = %self.network, height, %error, "skipping an unreadable block for now");
        scratch.skipped.add_unreadable(height, self.bus().now());
        scratch.block_history.push(block);
        Ok(())
    }

    /// Rereads a block that was skipped, untraced, disputed, or reported by an observer.
    async fn read_skipped(&self, scratch: &mut ChainScratch, height: u64) -> Result<(), StepError> {
        let block = match scratch
            .block_reader
            .read_from_any_node(self.bus(), self.pool, height)
            .await
        {
            Ok(Some((block, _))) => block,
            Ok(None) => return Ok(()),
            Err(error) => {
                tracing::warn!(network = %self.network, height, %error, "a block still can't be read");
                return Ok(());
            }
        };
        // Keep reconciliation from starting until this step has also credited the deposits. Without
        // the condition, an observer could stall reconciliation by reporting the same block
        // repeatedly.
        if self.has_new_deposits(&block, &scratch.block_reader) {
            self.blocks.nodes.forget_tip(self.network);
        }
        // Its deposits may have enough confirmations already.
        scratch.finished_tip = None;
        self.record_block(scratch, &block).await?;
        self.try_save_cursor(scratch).await;
        Ok(())
    }

    /// Records a block's deposits, and returns the outcome of each payment.
    async fn record_deposits(
        &self,
        block: &ScannedBlock,
        reader: &BlockReader,
    ) -> Result<Vec<PaymentOutcome>, StepError> {
        let arrivals = block.arrivals.iter();
        let seeing: Vec<_> =
            arrivals.map(|arrival| self.record_deposit(arrival, &block.at, reader)).collect();
        stream::iter(seeing).buffered(MAX_PARALLEL_COMMANDS).try_collect().await
    }

    /// Records a payment to one of our addresses.
    async fn record_deposit(
        &self,
        arrival: &IncomingPayment,
        at: &BlockRef,
        reader: &BlockReader,
    ) -> Result<PaymentOutcome, StepError> {
        let IncomingPayment { asset, locator, .. } = arrival;
        let Some(seen) = self.bus().read(|state| reader.index().deposit(state, arrival, at)) else {
            return Ok(PaymentOutcome::Ignored);
        };
        let id = DepositId::derive(self.network, locator);
        // Our own internal transfer is not a deposit, and no reorg undoes a finalized one.
        let own = DepositId::derive(self.network, DepositSeen::transaction(locator));
        let is_over = |state: &State| {
            state.internal_deposit_ids.contains(&own)
                || matches!(state.deposits.get(&id), Some(Deposit::Finalized))
        };
        if self.bus().read(is_over) {
            return Ok(PaymentOutcome::Ignored);
        }
        // Observers have found no deposit missing from this block, whose IDs the state has since
        // pruned. It is read again only in a rescan, or if the job's cursor was lost.
        if self.bus().read(|state| state.may_have_pruned(id, self.network, at.height)) {
            let network = self.network;
            let height = at.height;
            tracing::info!(%network, height, deposit = %id, "too old to tell whether it was credited");
            return Ok(PaymentOutcome::Ignored);
        }
        let logged =
            self.bus().read(|state| state.deposits.get(&id).and_then(seen_on_chain).cloned());
        let is_false = logged.as_ref().is_some_and(|logged| is_misreported(logged, &seen));
        let before = logged.map(|logged| logged.block);
        if before.as_ref() == Some(at) {
            if !self.bus().read(|state| needs_correction(state, id, &seen)) {
                return Ok(PaymentOutcome::Recorded(id));
            }
            tracing::warn!(network = %self.network, deposit = %id, "correcting a misreported deposit");
            // The rules revert a token in a UTXO in the entry that records it again.
            if !seen.is_utxo_token() {
                self.record(id.0, Command::RevertDeposit { deposit: id }).await?;
            }
        }
        // A transaction is in only one block of a chain, so the other block was replaced.
        if let Some(block) = before.filter(|block| block != at)
            && !self.revert(id.0, Command::RevertDeposit { deposit: id }).await?
        {
            // Read this block again once observers have attested the reorg. They never will if a
            // compromised server has credited the deposit in a wrong block.
            let hash = self.node.resolve_block_hash(block.height).await?;
            let is_replaced = hash != Some(block.hash);
            return Ok(if is_replaced {
                PaymentOutcome::Disputed
            } else {
                PaymentOutcome::Recorded(id)
            });
        }
        if self.awaits_reversal(&seen) || self.bus().read(|state| may_be_internal(state, &seen)) {
            return Ok(PaymentOutcome::Disputed);
        }
        if !self.bus().read(|state| can_credit(state, seen.account, *asset)) {
            let contract = |state: &State| Some(state.tokens().get(*asset)?.id.contract().clone());
            let contract = self.bus().read(contract).into_iter().collect();
            self.blocks.nodes.ignore(self.network, &contract);
            return Ok(PaymentOutcome::Ignored);
        }
        let is_accepted = self.record(id.0, Command::SeeDeposit { deposit: id, seen }).await?;
        Ok(match (is_accepted, is_false) {
            (true, true) => PaymentOutcome::Corrected(id),
            (true, false) => PaymentOutcome::Recorded(id),
            (false, _) => PaymentOutcome::Ignored,
        })
    }

    /// Credits the deposits that have enough confirmations at this tip. `is_tip_fresh` means that
    /// its block was just read.
    async fn credit(
        &self,
        scratch: &ChainScratch,
        tip: &BlockRef,
        is_tip_fresh: bool,
    ) -> Result<(), StepError> {
        let Some(required) = self.bus().read(|state| confirmations(state, self.network)) else {
            return Ok(());
        };
        let due = self
            .bus()
            .read(|state| scratch.recent.due(state, &scratch.verified, tip.height, required));
        if due.is_empty() {
            return Ok(());
        }
        // Confirmations were counted from this tip, so it must still be on the chain.
        if !is_tip_fresh && self.node.block_hash(tip.height).await?.as_ref() != Some(&tip.hash) {
            return Err(chain_changed());
        }
        let commands = due.into_iter().map(|(deposit, confirmations)| {
            (deposit.0, Command::CreditDeposit { deposit, confirmations })
        });
        self.record_all(commands.collect()).await
    }

    /// Records commands concurrently, so that they share disk writes. Each comes with its subject's
    /// ID.
    async fn record_all(&self, commands: Vec<(Uuid, Command)>) -> Result<(), StepError> {
        let recording = commands.into_iter().map(|(id, command)| self.record(id, command));
        let recording: Vec<_> = recording.collect();
        let _: Vec<bool> =
            stream::iter(recording).buffered(MAX_PARALLEL_COMMANDS).try_collect().await?;
        Ok(())
    }

    /// Returns whether the domain accepted the command. Refusals are only logged, so that they
    /// don't delay other deposits.
    async fn record(&self, id: Uuid, command: Command) -> Result<bool, StepError> {
        let request = Request::new(command, Actor::Watcher);
        match self.bus().execute(request).await {
            Ok(_) => Ok(true),
            Err(CommandError::Refused(refusal)) => {
                let network = self.network;
                tracing::error!(%network, subject = %id, %refusal, "the domain refused an on-chain event");
                Ok(false)
            }
            Err(error) => Err(error.into()),
        }
    }
}
