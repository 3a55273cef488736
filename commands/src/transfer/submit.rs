//! Broadcasts the signed transaction until a node has it, or another transaction has spent its
//! inputs. Once a transaction is signed, there is no going back.

use super::{
    Transfers,
    destination::address_at,
    watch::{Watching, brief_status},
};
use crate::worker::{Next, StepError};
use crate::{
    lookup::{active_wallet, confirmations},
    reasons,
};
use strongroom_chains::SignedTx;
use strongroom_domain::{
    Command, TransferId,
    governance::Role,
    transfer::{AttemptSigned, Attempts, ReturnPurpose, SignedAttempt},
};
use strongroom_rpc::{
    BroadcastOutcome, BroadcastRejection, ChainNode, NodeError, RejectionReason, TransactionStatus,
};

/// A signed transaction, to be submitted or looked for.
pub(super) struct Transaction {
    pub(super) signed: SignedTx,
    /// Nodes without a transaction index search blocks down to this height.
    pub(super) search_from: u64,
}

impl Transfers {
    /// Submits the current attempt and records that a node has it. Safe to repeat.
    pub(super) async fn submit(
        &self,
        id: TransferId,
        attempts: &Attempts,
        watching: &mut Watching,
    ) -> Result<Next, StepError> {
        let network = attempts.request.intent.network();
        let Some(signed) = &attempts.signed else {
            return Err(StepError::Failed(reasons::signed_transaction_missing()));
        };
        let node = self.node(network)?;
        let tip = self.tip(network)?;
        let transaction = searchable(signed, tip.height, watching);
        let response = submit(node, &transaction).await;
        let response = response.map_err(|error| watching.tracking.broadcast_failed(error))?;
        let Some(rejection) = response else {
            tracing::info!(transfer = %id, transaction = transaction.signed.id.as_str(), "submitted");
            watching.submitted(tip);
            if !matches!(attempts.returns, Some(ReturnPurpose::Cpfp { .. })) {
                watching.tracking.accepted(signed.attempt);
            }
            let command = Command::RecordBroadcast { transfer: id, attempt: signed.attempt };
            return self.execute(command).await;
        };
        watching.tracking.rejection = Some(rejection.reason);
        if let Some(next) = self.cpfp_after_rejection(id, attempts, &rejection, watching).await? {
            return Ok(next);
        }
        Box::pin(self.handle_rejection(attempts, attempts.returns, &rejection, watching)).await
    }

    /// Follows a rejected attempt with one of the kind `returns` if that can help, and otherwise
    /// waits.
    pub(super) async fn handle_rejection(
        &self,
        attempts: &Attempts,
        returns: Option<ReturnPurpose>,
        rejection: &BroadcastRejection,
        watching: &mut Watching,
    ) -> Result<Next, StepError> {
        if let Some(next) = self.escalate_rejected(attempts, returns, rejection).await? {
            return Ok(next);
        }
        let id = attempts.request.intent.transfer;
        let repeated = watching.rejected_again(attempts, rejection);
        match rejection.reason {
            // It was planned with fees or an expiry that are now stale.
            RejectionReason::FeeTooLow | RejectionReason::Expired => match repeated {
                Some(rejection) => self.rejected(id, attempts, &rejection).await,
                None => self.replace_expired(id, attempts, returns).await,
            },
            RejectionReason::Invalid if watching.tracking.suspects_cancellation(attempts) => {
                self.replace(id, attempts, returns).await
            }
            RejectionReason::Conflicting
            | RejectionReason::Superseded
            | RejectionReason::InsufficientFunds
            | RejectionReason::Undeliverable
            | RejectionReason::Invalid => self.rejected(id, attempts, rejection).await,
        }
    }

    /// Waits with an alert, unless the cause is routine. The server retries periodically, but only
    /// an operator can find out why the node rejects a transaction that the signers have checked.
    pub(super) async fn rejected(
        &self,
        id: TransferId,
        attempts: &Attempts,
        rejection: &BroadcastRejection,
    ) -> Result<Next, StepError> {
        // A node that has lost blocks rejects spends of their outputs, and the `blocks` job may not
        // have noticed yet. Operators must not be advised to cancel such a transfer.
        let network = attempts.request.intent.network();
        let node = self.node(network)?;
        let seen_height = self.tip(network)?.height;
        if node.tip().await?.height < seen_height {
            let reason = reasons::node_behind(network, seen_height);
            return Err(StepError::Unavailable(reason));
        }
        if rejection.reason == RejectionReason::Superseded
            && let Some(alert) = self.excluded_by_others(id, attempts).await?
        {
            return Ok(alert);
        }
        if let Some(next) = self.resolve_sequencer_rejection(id, attempts, rejection).await? {
            return Ok(next);
        }
        if let Some(next) = self.wait_for_reverted_input(attempts) {
            return Ok(next);
        }
        if rejection.reason == RejectionReason::Conflicting {
            let reason =
                reasons::stuck_behind_mempool_conflict().with_diagnostic(&rejection.message);
            return Ok(self.alert(reason, Role::Initiator));
        }
        if rejection.reason == RejectionReason::Undeliverable {
            return Ok(self.undeliverable(&rejection.message));
        }
        let name = rejection_name(rejection.reason);
        let reason = if attempts.request.is_sweep() {
            reasons::sweep_rejected_by_node(name)
        } else {
            reasons::stuck_rejected_by_node(name)
        };
        Ok(self.alert(reason.with_diagnostic(&rejection.message), Role::Initiator))
    }

    /// Waits for a Lightning route. Routes come and go, so the alert is delayed by two retries.
    pub(super) fn undeliverable(&self, diagnostic: &str) -> Next {
        let reason = reasons::own_node_payment_undeliverable().with_diagnostic(diagnostic);
        let retry = self.settings.look_every;
        Next::Wait(self.wait(retry, reason).alert(Role::Initiator).delayed(retry.saturating_mul(2)))
    }

    /// Returns an alert if a confirmed transaction unknown to the log has used the transfer's
    /// inputs or nonce. Only a quorum can end the transfer, because signers don't see the chain,
    /// and a payment must not happen twice.
    async fn excluded_by_others(
        &self,
        id: TransferId,
        attempts: &Attempts,
    ) -> Result<Option<Next>, StepError> {
        let wallet = attempts.request.intent.wallet;
        let network = attempts.request.intent.network();
        let node = self.node(network)?;
        let loaded = self.bus.read(|state| {
            let spends = active_wallet(state, wallet).ok()?.funds.spends(id).ok()?;
            let from = address_at(state, wallet, attempts.request.sender()).ok()?;
            Some((from, confirmations(state, network)?, spends))
        });
        let Some((from, required, spends)) = loaded else { return Ok(None) };
        // The highest block that has the required confirmations.
        let blocks = self.tip(network)?.height.saturating_add(1);
        let Some(height) = blocks.checked_sub(required.into()) else { return Ok(None) };
        let Some(message) = node.is_spent(&from, &spends, height).await? else {
            return Ok(None);
        };
        // Query the node only after fixing the height, so that any attempt of ours up to that block
        // is found.
        for SignedAttempt { signed, .. } in attempts.complete.values() {
            if node.status(&signed.transaction, height).await? != TransactionStatus::Unknown {
                return Ok(None);
            }
        }
        let reason = reasons::foreign_transaction_confirmed().with_diagnostic(message);
        Ok(Some(self.alert(reason, Role::SecurityOfficer)))
    }
}

const fn rejection_name(reason: RejectionReason) -> &'static str {
    match reason {
        RejectionReason::Superseded => "superseded",
        RejectionReason::Conflicting => "conflicting",
        RejectionReason::FeeTooLow => "fee_too_low",
        RejectionReason::Expired => "expired",
        RejectionReason::InsufficientFunds => "insufficient_funds",
        RejectionReason::Undeliverable => "undeliverable",
        RejectionReason::Invalid => "invalid",
    }
}

/// Adds the height from which nodes search for a signed attempt.
pub(super) fn searchable(signed: &AttemptSigned, tip: u64, watching: &Watching) -> Transaction {
    let search_from = watching.tracking.search_from(tip);
    let raw = signed.raw.clone();
    let id = signed.transaction.clone();
    Transaction { signed: SignedTx { raw, id }, search_from }
}

/// Submits a transaction. Returns `None` once the node has it, in its mempool or in a block.
pub(super) async fn submit(
    node: &dyn ChainNode,
    transaction: &Transaction,
) -> Result<Option<BroadcastRejection>, NodeError> {
    let Transaction { signed, search_from } = transaction;
    let rejection = match node.submit(signed, *search_from).await? {
        BroadcastOutcome::Accepted | BroadcastOutcome::AlreadyKnown => return Ok(None),
        BroadcastOutcome::Rejected(rejection) => rejection,
    };
    // Its inputs or nonce may be spent because the transaction itself is already in a block.
    let may_be_in_block =
        matches!(rejection.reason, RejectionReason::Superseded | RejectionReason::Conflicting);
    if may_be_in_block
        && brief_status(node, &signed.id)
            .await
            .is_some_and(|status| status != TransactionStatus::Unknown)
    {
        return Ok(None);
    }
    Ok(Some(rejection))
}
