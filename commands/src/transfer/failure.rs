//! Reports a payment that failed in its block, with its cause and fee, as soon as the node has it.
//!
//! The transfer stays open until that block is finalized, because after a reorg the same transaction
//! could still pay. The cause is best effort, and the outcome is recorded with or without it.

use super::{SHORT_WAIT, Transfers};
use crate::{reasons, worker::Next};
use std::time::Duration;
use strongroom_domain::{
    Amount, Reason, Txid,
    governance::Role,
    transfer::{Attempts, SignedAttempt},
};
use strongroom_rpc::{ChainNode, ExecutionFailure, TransactionStatus};
use tokio::time::{Instant, timeout};

/// How long a step waits for the node to explain a failure.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the alert stays open if the transfer has ended before it could be raised.
const LATE_ALERT_DURATION: Duration = Duration::from_hours(1);

/// A transfer's in-memory state about its failed payment, if it has one.
#[derive(Default)]
pub(super) struct FailureCache {
    /// The transaction and its fee, if the last attempt that was seen in a block had failed.
    in_block: Option<(Txid, Amount)>,
    /// The node's explanation. It may have pruned the necessary state by the time of finalization.
    explained: Option<(Txid, ExecutionFailure)>,
    /// When the last lookup ended.
    looked_up_at: Option<Instant>,
    /// Whether a step has reported the failure before it was finalized.
    is_reported: bool,
    /// Otherwise, the alert that outlasts the transfer, and when it ended.
    late_alert: Option<(Reason, Instant)>,
}

impl FailureCache {
    /// Notes an attempt's status. A reorg can turn a failure into a success, and vice versa.
    pub(super) fn observe(&mut self, attempt: &SignedAttempt, status: &TransactionStatus) {
        let TransactionStatus::InBlock(block) = status else { return };
        if block.succeeded || attempt.returns.is_some() {
            *self = Self::default();
            return;
        }
        let fee = block.cost.unwrap_or(attempt.authorized.fee);
        if self.in_block.replace((attempt.signed.transaction.clone(), fee)).is_none() {
            self.looked_up_at = None;
        }
    }

    /// Returns the cause of a failure that is about to end its transfer.
    pub(super) async fn finalize(
        &mut self,
        node: &dyn ChainNode,
        attempts: &Attempts,
        id: &Txid,
        fee: Amount,
    ) -> Reason {
        let cause = self.cause(node, id).await;
        if !self.is_reported && !attempts.request.is_automatic() {
            let fee = attempts.request.intent.network().native_asset().amount(fee);
            self.late_alert =
                Some((reasons::failed_in_finalized_block(cause.clone(), fee), Instant::now()));
        }
        cause
    }

    /// Returns why a transaction that is known to have failed did so.
    async fn cause(&mut self, node: &dyn ChainNode, id: &Txid) -> Reason {
        let failure = self.look_up(node, id).await;
        failure.map_or_else(reasons::execution_reverted, |failure| failure.cause)
    }

    /// Returns the node's explanation. Until there is one, requests it every [`SHORT_WAIT`] at most.
    async fn look_up(&mut self, node: &dyn ChainNode, id: &Txid) -> Option<ExecutionFailure> {
        self.explained = self.explained.take().filter(|(explained, _)| explained == id);
        let is_due = self.looked_up_at.is_none_or(|time| time.elapsed() >= SHORT_WAIT);
        if self.explained.is_none() && is_due {
            let response = timeout(LOOKUP_TIMEOUT, node.failure(id)).await;
            tracing::debug!(transaction = id.as_str(), ?response, "looked for a failure");
            self.looked_up_at = Some(Instant::now());
            if let Ok(Ok(Some(failure))) = response {
                self.explained = Some((id.clone(), failure));
            }
        }
        self.explained.as_ref().map(|(_, failure)| failure.clone())
    }
}

impl Transfers {
    /// Returns the wait for a transfer whose attempt is in a block, if it failed there.
    pub(super) async fn failed_in_block(
        &self,
        node: &dyn ChainNode,
        attempts: &Attempts,
        cache: &mut FailureCache,
    ) -> Option<Next> {
        let (id, fee) = cache.in_block.clone()?;
        let cause = cache.cause(node, &id).await;
        cache.is_reported = true;
        Some(self.report_failure(attempts, ExecutionFailure { cause, fee }))
    }

    /// Like [`Self::failed_in_block`], on Solana and Tron, whose clients report a transaction as
    /// pending until its block is finalized.
    pub(super) async fn failed_while_pending(
        &self,
        attempts: &Attempts,
        cache: &mut FailureCache,
    ) -> Option<Next> {
        let network = attempts.request.intent.network();
        let signed = attempts.signed.as_ref().filter(|_| network.funds().hides_recent_blocks())?;
        let node = self.node(network).ok()?;
        let failure = cache.look_up(node, &signed.transaction).await?;
        cache.is_reported = true;
        Some(self.report_failure(attempts, failure))
    }

    /// Returns what is left to do for a closed transfer: an alert, if its failure was already
    /// finalized when the server first saw it, as after an outage.
    pub(super) fn report_late_failure(&self, cache: &FailureCache) -> Next {
        let alert =
            cache.late_alert.clone().filter(|(_, time)| time.elapsed() < LATE_ALERT_DURATION);
        alert.map_or(Next::Done, |(reason, _)| self.alert(reason, Role::Initiator))
    }

    /// Alerts only if the server won't retry by itself. The wait names no block height, which
    /// would be displayed as progress toward a confirmation.
    fn report_failure(&self, attempts: &Attempts, failure: ExecutionFailure) -> Next {
        let ExecutionFailure { cause, fee } = failure;
        let network = attempts.request.intent.network();
        let fee = network.native_asset().amount(fee);
        let reason = if network.funds().retries_after_failure() {
            reasons::awaiting_retry_after_failure(cause, fee)
        } else if attempts.request.is_automatic() {
            reasons::internal_transfer_failed_in_block(cause, fee)
        } else {
            return self.alert(reasons::failed_in_block(cause, fee), Role::Initiator);
        };
        Next::Wait(self.wait(self.settings.look_every, reason))
    }
}
