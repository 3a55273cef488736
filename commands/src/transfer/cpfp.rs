//! Decides when a stuck payment gets a CPFP child, and when that child is bumped.
//!
//! RBF is cheaper, so it comes first. But a replacement must also outbid the payment's descendants,
//! so a payee that spends its output *pins* the payment, and some nodes accept no replacements at
//! all. A child is unaffected by either.

use super::{
    SHORT_WAIT, TransferScratch, Transfers,
    watch::{Watching, brief_status},
};
use crate::reasons;
use crate::worker::{Next, StepError};
use strongroom_chains::{TransferContext, planner};
use strongroom_domain::{
    TransferId,
    transfer::{Attempts, ReturnPurpose, SignedAttempt, Transfer},
};
use strongroom_rpc::{BroadcastRejection, RejectionReason, TransactionStatus};

/// A payment that has confirmed while none of its CPFP children is in a block.
pub(super) struct PendingChild {
    /// The payment's attempt number.
    pub(super) parent: u32,
    /// Why the node rejects the newest child, if it accepts none.
    pub(super) rejection: Option<BroadcastRejection>,
    /// Whether the newest attempt has waited too long for inclusion.
    pub(super) is_stuck: bool,
}

/// Returns the signed payments before the current attempt, newest first.
fn earlier_payments(attempts: &Attempts) -> Vec<&SignedAttempt> {
    let earlier = attempts.complete.range(..attempts.current.attempt).map(|(_, signed)| signed);
    earlier.rev().filter(|signed| signed.returns.is_none()).collect()
}

impl Transfers {
    /// Handles the rejection of a fee bump or a child. Returns `None` if CPFP doesn't apply.
    pub(super) async fn cpfp_after_rejection(
        &self,
        id: TransferId,
        attempts: &Attempts,
        rejection: &BroadcastRejection,
        watching: &mut Watching,
    ) -> Result<Option<Next>, StepError> {
        let request = &attempts.request;
        let network = request.intent.network();
        if !network.funds().has_utxos() || attempts.returns == Some(ReturnPurpose::Cancellation) {
            return Ok(None);
        }
        if let Some(next) = self.continue_without_child(id, attempts, watching).await? {
            return Ok(Some(next));
        }
        if attempts.returns.is_some() {
            if let Some(next) =
                self.escalate_rejected(attempts, attempts.returns, rejection).await?
            {
                return Ok(Some(next));
            }
            return self.rejected(id, attempts, rejection).await.map(Some);
        }
        let Some((payment, status)) = self.known_payment(attempts, watching).await? else {
            return Ok(None);
        };
        // The fee bump lost a race with a block.
        if status != TransactionStatus::InMempool || rejection.reason == RejectionReason::Superseded
        {
            return Ok(Some(Next::Wait(self.wait(SHORT_WAIT, reasons::awaiting_inclusion()))));
        }
        let have_fees_risen = rejection.reason == RejectionReason::FeeTooLow && {
            self.nodes.forget_tx_params(network).await;
            self.is_underpriced(attempts).await?
        };
        // A fee bump that the market has overtaken is no sign of pinning.
        let can_bump_again = have_fees_risen && attempts.current.fee < request.fee_limit();
        let decoded = self
            .bus
            .read(|state| TransferContext::from_state(state, id)?.decode(&payment.authorized))?;
        // With `subtract_fee`, the child's fee would come out of other clients' change.
        if can_bump_again || request.intent.subtract_fee || decoded.change.is_empty() {
            return Ok(None);
        }
        let child = ReturnPurpose::Cpfp { parent: payment.authorized.attempt };
        // Without a child, a replacement that pays more may still be accepted.
        if rejection.reason == RejectionReason::FeeTooLow
            && !self.can_replace(attempts, Some(child)).await?
        {
            return Ok(None);
        }
        self.replace(id, attempts, Some(child)).await.map(Some)
    }

    /// Returns to RBF if the current attempt is a child whose parent has left the mempool. Returns
    /// `None` for any other attempt.
    pub(super) async fn continue_without_child(
        &self,
        id: TransferId,
        attempts: &Attempts,
        watching: &mut Watching,
    ) -> Result<Option<Next>, StepError> {
        let Some(ReturnPurpose::Cpfp { parent }) = attempts.returns else { return Ok(None) };
        let pending = match self.known_payment(attempts, watching).await? {
            Some((_, TransactionStatus::InBlock(_))) => None,
            Some((payment, _)) if payment.authorized.attempt == parent => return Ok(None),
            Some((payment, _)) => Some(payment),
            // The next lookup rebroadcasts it.
            None => earlier_payments(attempts).first().copied(),
        };
        if let Some(payment) = pending
            && (attempts.is_bump_requested()
                || self.is_underpriced_alone(attempts, payment).await?)
        {
            return self.replace(id, attempts, None).await.map(Some);
        }
        Ok(Some(Next::Wait(self.wait(self.settings.look_every, reasons::awaiting_inclusion()))))
    }

    /// Gets a child confirmed after its parent. The transfer can't do without it: a signed child
    /// stays valid, so until then neither the fee nor the change is known.
    pub(super) async fn complete_child(
        &self,
        id: TransferId,
        transfer: &Transfer,
        pending: PendingChild,
        scratch: &mut TransferScratch,
    ) -> Result<Next, StepError> {
        let PendingChild { parent, rejection, is_stuck } = pending;
        let returns = Some(ReturnPurpose::Cpfp { parent });
        // Signers sign no child for a transfer that is being canceled.
        if let Some(attempts) = transfer.attempts()
            && !attempts.is_cancellation_decided()
        {
            if matches!(transfer, Transfer::Signing(_)) && attempts.returns == returns {
                if let Some(wait) = self.blocked(transfer) {
                    return Ok(Next::Wait(wait));
                }
                return self.sign(id, attempts, scratch).await;
            }
            if let Some(rejection) = &rejection
                && let Some(next) = self.escalate_rejected(attempts, returns, rejection).await?
            {
                return Ok(next);
            }
            let newest = attempts.cpfp_children(parent).last();
            if let Some(child) = newest
                && (is_stuck || rejection.is_some() || attempts.is_bump_requested())
                && self.is_underpriced_alone(attempts, child).await?
            {
                return self.replace(id, attempts, returns).await;
            }
        }
        if let Some(rejection) = rejection {
            let reason = reasons::cpfp_child_rejected().with_diagnostic(rejection.message);
            return Err(StepError::Failed(reason));
        }
        Ok(Next::Wait(self.wait(self.settings.look_every, reasons::awaiting_cpfp_child())))
    }

    /// Returns the earlier payment that the node has, in its mempool or in a block.
    async fn known_payment<'a>(
        &self,
        attempts: &'a Attempts,
        watching: &mut Watching,
    ) -> Result<Option<(&'a SignedAttempt, TransactionStatus)>, StepError> {
        let network = attempts.request.intent.network();
        let node = self.node(network)?;
        for payment in earlier_payments(attempts) {
            let was_in_mempool = watching.tracking.was_in_mempool(payment.authorized.attempt);
            let status = brief_status(node, &payment.signed.transaction).await;
            let status = status.or(was_in_mempool.then_some(TransactionStatus::InMempool));
            if let Some(status) = status.filter(|status| *status != TransactionStatus::Unknown) {
                return Ok(Some((payment, status)));
            }
        }
        Ok(None)
    }

    /// Returns whether `attempt` pays less than the market rate, without a parent or a child.
    async fn is_underpriced_alone(
        &self,
        attempts: &Attempts,
        attempt: &SignedAttempt,
    ) -> Result<bool, StepError> {
        let network = attempts.request.intent.network();
        let tx_params = self.replacement_params(attempts).await?;
        let unsigned = &attempt.authorized.unsigned;
        Ok(planner(network)?.is_underpriced(network, unsigned, &tx_params) == Some(true))
    }
}
