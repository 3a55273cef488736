//! Rebroadcasts a transfer's signed transactions (its *attempts*) if a brief lookup on the node
//! found none of them.
//!
//! The node's response is the cheapest lookup there is: if it accepts a transaction, or only objects
//! to its fee, then no attempt is in a block, and nothing needs to be searched.

use super::{
    AttemptLookup, OnChain, Watching,
    locate::{BRIEF, Discovery, Lookup, unfinished},
};
use crate::worker::StepError;
use strongroom_chains::TransferContext;
use strongroom_domain::transfer::{ReturnPurpose, SignedAttempt};
use strongroom_rpc::{BroadcastOutcome, RejectionReason};
use tokio::time::Instant;

impl AttemptLookup<'_> {
    /// Handles a `lookup` that failed or found nothing.
    pub(super) async fn recover(
        &self,
        submitted: &[&SignedAttempt],
        lookup: &Result<Lookup<'_>, StepError>,
        watching: &mut Watching,
    ) -> Result<OnChain, StepError> {
        watching.tracking.needs_search = lookup.is_err();
        // One rebroadcast per poll is enough for a node that may be overloaded.
        let outcome = if lookup.is_err() && self.was_just_broadcast(watching) {
            Ok(Some(BroadcastOutcome::AlreadyKnown))
        } else {
            self.rebroadcast(submitted, watching).await
        };
        let may_be_mined =
            watching.tracking.was_in_block() || matches!(lookup, Ok(Lookup::Unindexed));
        let on_chain = match outcome {
            Ok(Some(BroadcastOutcome::AlreadyKnown)) if may_be_mined => {
                OnChain::Unknown(unfinished())
            }
            Ok(Some(BroadcastOutcome::Accepted | BroadcastOutcome::AlreadyKnown)) => {
                if lookup.is_ok() {
                    watching.seen_in_mempool(self.tip.clone());
                }
                return Ok(OnChain::InMempool { tip: self.tip.height });
            }
            Ok(Some(BroadcastOutcome::Rejected(rejection))) => {
                if rejection.reason == RejectionReason::FeeTooLow {
                    return Ok(OnChain::Rejected(rejection));
                }
                watching.tracking.rejection = Some(rejection.reason);
                OnChain::Rejected(rejection)
            }
            Ok(None) => OnChain::NotSubmitted,
            Err(error) if self.relies_on_expiry() => return Err(error),
            Err(error) => OnChain::Unknown(error),
        };
        if lookup.is_err() {
            return Ok(on_chain);
        }
        let search = self.search(BRIEF, &mut watching.tracking).await;
        watching.tracking.needs_search = search.is_err();
        match search {
            // The next action, `submit`, must first record that this one was broadcast.
            Ok(Some(Discovery::Logged(attempt, _))) if !submitted.contains(&attempt) => {
                watching.tracking.needs_search = true;
                Ok(on_chain)
            }
            Ok(Some(discovery)) => self.discovered(discovery, watching).await,
            Ok(None) | Err(_) => Ok(on_chain),
        }
    }

    pub(super) async fn discovered(
        &self,
        discovery: Discovery<'_>,
        watching: &mut Watching,
    ) -> Result<OnChain, StepError> {
        match discovery {
            Discovery::Logged(attempt, status) => self.found(attempt, status, watching).await,
            Discovery::Unlogged(command) => {
                self.transfers.execute(*command).await.map(OnChain::Over)
            }
        }
    }

    /// Rebroadcasts the current attempt if the mempool has one that it replaced, as after a node's
    /// restart. No fee bump would follow, because the current attempt pays enough. An attempt that
    /// was once confirmed stays if a later transfer spends its change.
    pub(super) async fn restore_replacement(
        &self,
        pending: &SignedAttempt,
        watching: &mut Watching,
    ) {
        if let Some(current) = self.attempts.complete.get(&self.attempts.current.attempt)
            && !current.is_cpfp()
            && self.transfers.wait_after_reorg(self.attempts, current.returns).is_none()
            && current.signed.transaction != pending.signed.transaction
            && !self.was_just_broadcast(watching)
            && !self.relies_on_expiry()
            && let Err(error) = self.rebroadcast(&[current], watching).await
        {
            tracing::warn!(transfer = %self.id, ?error, "can't rebroadcast the replacement");
        }
    }

    /// Broadcasts attempts, newest first, until the node has one. Otherwise returns why it rejected
    /// the first, or `None` if all are withheld.
    async fn rebroadcast(
        &self,
        attempts: &[&SignedAttempt],
        watching: &mut Watching,
    ) -> Result<Option<BroadcastOutcome>, StepError> {
        let mut first_rejection = None;
        let mut underpriced = None;
        let mut attempts: Vec<_> = attempts.iter().rev().copied().collect();
        // A payment with CPFP children goes first. Peers have rejected its replacement, which would
        // keep the whole package out of this node's mempool.
        if let Some(ReturnPurpose::Cpfp { parent }) = self.attempts.returns {
            attempts.sort_by_key(|payment| {
                !self.attempts.is_in_package(payment.signed.attempt, parent)
            });
        }
        for attempt in attempts {
            let number = attempt.authorized.attempt;
            // Earlier attempts pay even less, but the node may still have the one that it had.
            let is_hopeless =
                Some(number) < underpriced && !watching.tracking.was_in_mempool(number);
            if is_hopeless || self.is_withheld(attempt) {
                continue;
            }
            let signed = self.transaction(attempt, watching).signed;
            let outcome = self.node.submit(&signed, self.tip.height).await;
            let outcome = outcome.map_err(|error| watching.tracking.broadcast_failed(error))?;
            if let BroadcastOutcome::Rejected(rejection) = outcome {
                if rejection.reason == RejectionReason::FeeTooLow {
                    underpriced = underpriced.max(Some(number));
                }
                first_rejection.get_or_insert(rejection);
                continue;
            }
            if outcome == BroadcastOutcome::Accepted {
                // Nodes take a while to report a new transaction, and Solana's have no mempool.
                if !self.was_just_broadcast(watching) {
                    tracing::info!(transfer = %self.id, transaction = %signed.id, "rebroadcast");
                }
                watching.tracking.accepted(number);
            } else {
                watching.tracking.broadcast_at = Some(Instant::now());
            }
            return Ok(Some(outcome));
        }
        Ok(first_rejection.map(BroadcastOutcome::Rejected))
    }

    fn was_just_broadcast(&self, watching: &Watching) -> bool {
        let poll = self.transfers.settings.look_every;
        watching.tracking.broadcast_at.is_some_and(|time| time.elapsed() < poll)
    }

    /// Returns whether an attempt would race its own cancellation, or invalidate another transfer.
    pub(super) fn is_withheld(&self, attempt: &SignedAttempt) -> bool {
        if self.transfers.endangers_spender(self.attempts, attempt) {
            return true;
        }
        if attempt.returns.is_some() || !self.attempts.is_cancellation_decided() {
            return false;
        }
        if !self.attempts.request.intent.network().has_own_node() {
            return true;
        }
        // The Lightning gate, the service in front of our node, never starts a payment whose signed
        // order has expired. But if the gate has lost its journal, only a submission makes it check
        // whether the order was paid.
        let bus = &self.transfers.bus;
        let expires = bus.read(|state| {
            TransferContext::from_state(state, self.id)
                .ok()?
                .decode(&attempt.authorized)
                .ok()?
                .expires
        });
        expires.is_some_and(|expires| bus.now() < expires)
    }

    /// Returns whether an attempt is ruled out only by its expiry, and not by a conflicting one.
    pub(super) fn relies_on_expiry(&self) -> bool {
        let next_at =
            self.transfers.bus.read(|state| TransferContext::from_state(state, self.id)?.next_at());
        self.attempts.request.intent.network().has_own_node() || !matches!(next_at, Ok(None))
    }
}
