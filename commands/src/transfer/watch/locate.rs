//! Determines which of a transfer's signed transactions (its *attempts*) the node has.
//!
//! A *brief lookup* asks for the likeliest ones, with few requests and in limited time. A full
//! *search* may also read blocks, and looks for attempts with signatures that the log lacks.

use super::AttemptLookup;
use crate::{reasons, worker::StepError};
use std::time::Duration;
use strongroom_domain::{
    Command, Timestamp, Txid,
    deposit::BlockRef,
    transfer::{Attempts, ReturnPurpose, SignedAttempt},
};
use strongroom_rpc::{ChainNode, NodeError, RejectionReason, TransactionStatus};
use tokio::time::{Instant, timeout};

/// How long a lookup may delay a transfer's next action.
pub(super) const BRIEF: Duration = Duration::from_secs(5);

/// What earlier lookups and broadcasts have revealed about a transfer.
#[derive(Default)]
pub(in crate::transfer) struct Tracking {
    /// The attempt that the node last had.
    last_seen: Option<u32>,
    /// That attempt's block, if it was in one.
    included: Option<Included>,
    /// The number of brief lookups so far, not counting those that failed before anything was known.
    turn: usize,
    /// A height from before the transfer was approved, once a search has needed it.
    since: Option<u64>,
    /// When the node last accepted an attempt, or reported having it already.
    pub(super) broadcast_at: Option<Instant>,
    /// When a search for unlogged signatures last found none, and the rejection at that time.
    unlogged_search: Option<(Instant, Option<RejectionReason>)>,
    /// The time limit of a full search, if one has needed more than [`BRIEF`].
    pub(super) search_limit: Option<Duration>,
    /// Since when the node has returned rejections that lag could explain.
    pub(super) rejected_since: Option<Instant>,
    /// Whether the current step has left open where the transaction is.
    pub(super) needs_search: bool,
    /// The current step's last rejection.
    pub(in crate::transfer) rejection: Option<RejectionReason>,
    /// The error of the current step's broadcast, if the node neither accepted nor rejected it.
    pub(super) broadcast_error: Option<StepError>,
    /// Since when every step has ended with such an error.
    pub(super) failing_since: Option<Instant>,
    /// The first cancellation that the node didn't accept since the server started.
    unaccepted_cancellation: Option<u32>,
}

struct Included {
    block: BlockRef,
    /// The tip under which the block was last verified, and when.
    checked: (BlockRef, Instant),
}

impl Tracking {
    /// Returns whether the current attempt, which the node doesn't accept, is a cancellation that a
    /// compromised server may have left. No one could request another. A later one is our own, and
    /// replacing it would only fill the log.
    pub(in crate::transfer) fn suspects_cancellation(&mut self, attempts: &Attempts) -> bool {
        let number = attempts.current.attempt;
        attempts.returns == Some(ReturnPurpose::Cancellation)
            && *self.unaccepted_cancellation.get_or_insert(number) == number
    }

    /// Returns the `since` of [`ChainNode::status`], as far as it is known without a request.
    pub(in crate::transfer) fn search_from(&self, tip: u64) -> u64 {
        self.since.unwrap_or(tip)
    }

    /// Records that the node has accepted an attempt other than a CPFP child.
    pub(in crate::transfer) fn accepted(&mut self, attempt: u32) {
        self.last_seen = Some(attempt);
        self.included = None;
        self.broadcast_at = Some(Instant::now());
    }

    /// Records a broadcast's error, and converts it.
    pub(in crate::transfer) fn broadcast_failed(&mut self, error: NodeError) -> StepError {
        self.broadcast_error.insert(error.into()).clone()
    }

    /// Returns whether the node last had this attempt in its mempool.
    pub(in crate::transfer) fn was_in_mempool(&self, attempt: u32) -> bool {
        self.last_seen == Some(attempt) && !self.was_in_block()
    }

    pub(super) const fn was_in_block(&self) -> bool {
        self.included.is_some()
    }

    pub(super) fn located(
        &mut self,
        attempt: &SignedAttempt,
        status: &TransactionStatus,
        tip: &BlockRef,
    ) {
        self.last_seen = Some(attempt.authorized.attempt);
        self.rejection = None;
        self.included = match status {
            TransactionStatus::InBlock(inclusion) => {
                let checked = (tip.clone(), Instant::now());
                Some(Included { block: inclusion.at.clone(), checked })
            }
            TransactionStatus::InMempool | TransactionStatus::Unknown => None,
        };
    }

    /// Selects the attempts for a brief lookup: at first all, and then the newest, the one that was
    /// last seen, and each other one in turn.
    fn candidates<'a>(&self, submitted: &[&'a SignedAttempt]) -> Vec<&'a SignedAttempt> {
        let newest = submitted.len().saturating_sub(1);
        let selected = submitted.iter().copied().enumerate().filter(|(index, attempt)| {
            self.turn == 0
                || *index == newest
                || self.turn.checked_rem(newest) == Some(*index)
                || self.last_seen == Some(attempt.authorized.attempt)
        });
        selected.map(|(_, attempt)| attempt).collect()
    }
}

/// The result of looking up some signed attempts.
pub(super) enum Lookup<'a> {
    /// The node has this one in its mempool or in a block.
    Found(&'a SignedAttempt, TransactionStatus),
    /// The node has none of them.
    Missing,
    /// None is in the mempool, and the node has no transaction index.
    Unindexed,
}

/// What a full search has found.
pub(super) enum Discovery<'a> {
    Logged(&'a SignedAttempt, TransactionStatus),
    /// An attempt with signatures that the log lacks. The command records them.
    Unlogged(Box<Command>),
}

/// Returns a transaction's status without a search, or `None` if the lookup fails or is slow.
pub(in crate::transfer) async fn brief_status(
    node: &dyn ChainNode,
    id: &Txid,
) -> Option<TransactionStatus> {
    let status = timeout(BRIEF, node.indexed_status(id)).await.ok()?.ok()?;
    Some(status.unwrap_or(TransactionStatus::Unknown))
}

/// Returns the error of a lookup that has reached its time limit.
pub(super) fn unfinished() -> StepError {
    StepError::Unavailable(reasons::transaction_search_unfinished())
}

impl<'a> AttemptLookup<'a> {
    /// Runs `lookup` under the network's concurrency limit. Waiting for a permit has its own
    /// `limit`, or a long queue would leave no lookup enough time.
    async fn within<T>(
        &self,
        limit: Duration,
        lookup: impl Future<Output = Result<T, StepError>>,
    ) -> Result<T, StepError> {
        let _permit = timeout(limit, self.lookups.acquire()).await.map_err(|_| unfinished())?;
        timeout(limit, lookup).await.map_err(|_| unfinished())?
    }

    /// Returns whether a check made at `time` can wait for the next poll. Development chains mine
    /// on demand, so every block counts there.
    fn is_fresh(&self, time: Instant) -> bool {
        self.attempts.request.intent.network().has_public_chain()
            && time.elapsed() < self.transfers.settings.look_every
    }

    /// Returns whether the block in which an attempt was seen is known to be still on the chain.
    pub(super) async fn is_still_included(&self, tracking: &mut Tracking) -> bool {
        let Some(Included { block, checked }) = &mut tracking.included else { return false };
        if checked.0 == self.tip || self.is_fresh(checked.1) {
            return true;
        }
        let height = block.height;
        let request = async { self.node.block_hash(height).await.map_err(StepError::from) };
        let hash = self.within(BRIEF, request).await;
        let is_included = hash.is_ok_and(|hash| hash.as_ref() == Some(&block.hash));
        if is_included {
            *checked = (self.tip.clone(), Instant::now());
        }
        is_included
    }

    /// Looks up attempts, newest first. Searches blocks only if `since` is given. A failed lookup
    /// matters only if the others find nothing.
    pub(super) async fn look_up<'b>(
        &self,
        attempts: &[&'b SignedAttempt],
        since: Option<u64>,
    ) -> Result<Lookup<'b>, StepError> {
        let mut in_mempool = None;
        let mut absence = Ok(Lookup::Missing);
        for &attempt in attempts.iter().rev() {
            let id = &attempt.signed.transaction;
            let response = match since {
                Some(since) => self.node.status(id, since).await.map(Some),
                None => self.node.indexed_status(id).await,
            };
            match response {
                Ok(Some(status @ TransactionStatus::InBlock(_))) => {
                    return Ok(Lookup::Found(attempt, status));
                }
                // Some nodes report a transaction as pending long after a conflicting one was mined.
                Ok(Some(TransactionStatus::InMempool)) => in_mempool = in_mempool.or(Some(attempt)),
                Ok(Some(TransactionStatus::Unknown)) => {}
                Ok(None) => absence = absence.and(Ok(Lookup::Unindexed)),
                Err(error) => absence = Err(error.into()),
            }
        }
        in_mempool
            .map_or(absence, |attempt| Ok(Lookup::Found(attempt, TransactionStatus::InMempool)))
    }

    /// Looks up the likeliest attempts. Reads no block.
    pub(super) async fn look_up_briefly<'b>(
        &self,
        submitted: &[&'b SignedAttempt],
        tracking: &mut Tracking,
    ) -> Result<Lookup<'b>, StepError> {
        let candidates = tracking.candidates(submitted);
        let lookup = self.within(BRIEF, self.look_up(&candidates, None)).await;
        if lookup.is_ok() || tracking.last_seen.is_some() {
            tracking.turn = tracking.turn.wrapping_add(1);
        }
        lookup
    }

    /// Searches for every attempt, signed or not, for at most `limit`.
    pub(super) async fn search(
        &self,
        limit: Duration,
        tracking: &mut Tracking,
    ) -> Result<Option<Discovery<'a>>, StepError> {
        self.within(limit, Box::pin(self.search_all(tracking))).await
    }

    async fn search_all(
        &self,
        tracking: &mut Tracking,
    ) -> Result<Option<Discovery<'a>>, StepError> {
        if let Lookup::Found(attempt, status) = self.search_logged(tracking).await? {
            return Ok(Some(Discovery::Logged(attempt, status)));
        }
        if let Some((time, rejection)) = tracking.unlogged_search
            && rejection == tracking.rejection
            && self.is_fresh(time)
        {
            return Ok(None);
        }
        let command = self.transfers.find_unlogged(self.id, self.attempts).await?;
        tracking.unlogged_search = command.is_none().then(|| (Instant::now(), tracking.rejection));
        Ok(command.map(Box::new).map(Discovery::Unlogged))
    }

    async fn search_logged(&self, tracking: &mut Tracking) -> Result<Lookup<'a>, StepError> {
        let signed: Vec<&'a SignedAttempt> =
            self.attempts.complete.values().filter(|attempt| !attempt.is_cpfp()).collect();
        let indexed = self.look_up(&signed, None).await?;
        if !matches!(indexed, Lookup::Unindexed) {
            return Ok(indexed);
        }
        // The blocks near the tip suffice, unless the server was down.
        let recent = self.look_up(&signed, Some(tracking.search_from(self.tip.height))).await?;
        if matches!(recent, Lookup::Found(..)) || tracking.since.is_some() {
            return Ok(recent);
        }
        let approved_at = self.attempts.request.approved_at.unwrap_or(Timestamp::EPOCH);
        tracking.since = Some(self.node.search_start(approved_at).await?);
        self.look_up(&signed, tracking.since).await
    }
}
