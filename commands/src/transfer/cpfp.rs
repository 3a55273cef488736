//! Decides when a stuck payment gets a CPFP child, and when that child is bumped.
//!
//! RBF is cheaper, so it comes first. But a replacement must also outbid the payment's descendants,
//! so a payee that spends its output *pins* the payment, and some nodes accept no replacements at
//! all. A child is unaffected by either. It is bumped by replacement too, or on a network without
//! RBF, by a child of its own.
//!
//! Each transaction of a transfer is a numbered *attempt*. A *package* is a payment together with
//! its chain of children. An attempt's `returns` is `None` for a payment, and is set for a child or
//! a cancellation, which return the funds to the wallet.

use super::{
    SHORT_WAIT, TransferScratch, Transfers,
    escalate::Stall,
    plan::is_multisig,
    watch::{Watching, brief_status},
};
use crate::worker::{Next, StepError};
use crate::{lookup, reasons};
use strongroom_chains::{Escalation, TransferContext, check, planner};
use strongroom_domain::{
    Command, TransferId, check_child_approved,
    governance::Role,
    transfer::{Attempts, ReturnPurpose, SignedAttempt, Transfer},
};
use strongroom_rpc::{BroadcastRejection, RejectionReason, TransactionStatus};

/// A payment that has confirmed while its last CPFP child is in no block.
pub(super) struct PendingChild {
    /// The last attempt of the package that is in a block.
    pub(super) mined: u32,
    /// The outcome of rebroadcasting its descendants.
    pub(super) relayed: RelayedChildren,
    /// The chain's height.
    pub(super) tip: u64,
}

/// How much of a chain of CPFP children the node has accepted.
#[derive(Default)]
pub(super) struct RelayedChildren {
    /// The last child that it has.
    pub(super) accepted: Option<u32>,
    /// The newest child that would continue the chain, if it rejects all of them, and why.
    pub(super) rejected: Option<(u32, BroadcastRejection)>,
}

/// Returns the purpose of a fee bump of the current attempt, which is in the mempool.
pub(super) fn next_bump(attempts: &Attempts) -> Option<ReturnPurpose> {
    let current = attempts.complete.get(&attempts.current.attempt);
    current.map_or(attempts.returns, |current| bump_of(attempts, current))
}

fn bump_of(attempts: &Attempts, pending: &SignedAttempt) -> Option<ReturnPurpose> {
    if pending.is_cpfp() && lacks_rbf(attempts) {
        return Some(ReturnPurpose::Cpfp { parent: pending.authorized.attempt });
    }
    pending.returns
}

fn lacks_rbf(attempts: &Attempts) -> bool {
    let network = attempts.request.intent.network();
    planner(network).is_ok_and(|planner| planner.needs_cpfp(network))
}

/// Returns the last child in the node's mempool, if nothing can replace it there. Any further child
/// must then descend from it.
fn irreplaceable_child(attempts: &Attempts, watching: &Watching) -> Option<u32> {
    watching.accepted_child.filter(|_| lacks_rbf(attempts))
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
        if let Some(next) = self.continue_without_current_child(id, attempts, watching).await? {
            return Ok(Some(next));
        }
        if attempts.returns.is_some() {
            // If the node rejects an ancestor, it is that one that must be replaced.
            let ancestor = watching
                .rejected_child
                .take()
                .filter(|(child, _)| attempts.is_in_package(*child, attempts.current.attempt));
            let (returns, rejection) = match &ancestor {
                Some((child, rejection)) => (attempts.signed_attempt(*child)?.returns, rejection),
                None => (attempts.returns, rejection),
            };
            if let Some(next) = self.escalate_rejected(attempts, returns, rejection).await? {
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
        // The planner builds no child for a multisig wallet. Its error would suggest a cancellation,
        // which the node rejects just like the fee bump.
        let key = attempts.current.key;
        if self.bus.read(|state| lookup::key(state, key)?.existing().map(is_multisig))? {
            return Ok(None);
        }
        let parent = irreplaceable_child(attempts, watching)
            .filter(|child| attempts.is_in_package(payment.authorized.attempt, *child));
        let child = ReturnPurpose::Cpfp { parent: parent.unwrap_or(payment.authorized.attempt) };
        // Without a child, a replacement that pays more may still be accepted.
        if rejection.reason == RejectionReason::FeeTooLow
            && !self.can_replace(attempts, Some(child)).await?
        {
            return Ok(None);
        }
        self.replace(id, attempts, Some(child)).await.map(Some)
    }

    /// Handles a current attempt that is a child of something that the node doesn't have. If its
    /// payment has left the mempool, this returns to RBF. If the node has another child in its place,
    /// this continues from that one. Returns `None` for any other attempt.
    pub(super) async fn continue_without_current_child(
        &self,
        id: TransferId,
        attempts: &Attempts,
        watching: &mut Watching,
    ) -> Result<Option<Next>, StepError> {
        let Some(ReturnPurpose::Cpfp { parent }) = attempts.returns else { return Ok(None) };
        let tip = self.tip(attempts.request.intent.network())?.height;
        let wait = Next::Wait(self.wait(self.settings.look_every, reasons::awaiting_inclusion()));
        let pending = match self.known_payment(attempts, watching).await? {
            Some((_, TransactionStatus::InBlock(_))) => None,
            Some((payment, _)) if attempts.is_in_package(payment.authorized.attempt, parent) => {
                let rival = irreplaceable_child(attempts, watching)
                    .filter(|child| !attempts.is_in_package(*child, attempts.current.attempt));
                let Some(rival) = rival else { return Ok(None) };
                let returns = Some(ReturnPurpose::Cpfp { parent: rival });
                let package = attempts.package(rival)?;
                let is_stuck = self.is_stuck(tip, watching);
                if self.needs_package_bump(attempts, &package, returns, is_stuck).await? {
                    return self.replace(id, attempts, returns).await.map(Some);
                }
                let next =
                    self.escalate_if_stalled(attempts, rival, returns, tip, watching).await?;
                return Ok(Some(next.unwrap_or(wait)));
            }
            Some((payment, _)) => Some(payment),
            // The node may only have restarted, so the package is rebroadcast before it is given up.
            None if watching.forget_mempool() => None,
            None => earlier_payments(attempts).first().copied(),
        };
        let Some(payment) = pending else { return Ok(Some(wait)) };
        if attempts.is_bump_requested() || self.are_underpriced(attempts, &[payment]).await? {
            return self.replace(id, attempts, None).await.map(Some);
        }
        let number = payment.authorized.attempt;
        let next = self.escalate_if_stalled(attempts, number, None, tip, watching).await?;
        Ok(Some(next.unwrap_or(wait)))
    }

    /// Returns whether a user has requested an affordable bump of the kind `returns`, or `package`
    /// is stuck below the market rate.
    async fn needs_package_bump(
        &self,
        attempts: &Attempts,
        package: &[&SignedAttempt],
        returns: Option<ReturnPurpose>,
        is_stuck: bool,
    ) -> Result<bool, StepError> {
        Ok((attempts.is_bump_requested() && self.can_replace(attempts, returns).await?)
            || (is_stuck && self.are_underpriced(attempts, package).await?))
    }

    /// Offers more, in an attempt of the kind `returns`, once blocks have left out the attempt
    /// `pending` for long enough.
    async fn escalate_if_stalled(
        &self,
        attempts: &Attempts,
        pending: u32,
        returns: Option<ReturnPurpose>,
        tip: u64,
        watching: &mut Watching,
    ) -> Result<Option<Next>, StepError> {
        let is_stuck = self.is_stuck(tip, watching);
        watching.stall = is_stuck.then(|| Stall::observe(watching.stall, pending, tip));
        if !watching.stall.is_some_and(|stall| self.should_escalate(attempts, &stall, tip)) {
            return Ok(None);
        }
        let id = attempts.request.intent.transfer;
        self.replace_with(id, attempts, returns, Some(Escalation::Stalled)).await.map(Some)
    }

    /// Gets a child confirmed after its parent. The transfer can't do without it: a signed child
    /// stays valid, so until then neither the fee nor the change is known. That also holds for one
    /// that was only authorized, because nothing proves to signers that it was never signed.
    pub(super) async fn complete_child(
        &self,
        id: TransferId,
        transfer: &Transfer,
        pending: PendingChild,
        scratch: &mut TransferScratch,
    ) -> Result<Next, StepError> {
        let PendingChild { mined, relayed: RelayedChildren { accepted, rejected }, tip } = pending;
        let Some(attempts) = transfer.attempts() else {
            return Err(StepError::Failed(reasons::signed_transaction_missing()));
        };
        // Once the payment is confirmed, the lookup submits its children instead of `submit`.
        let attempt = attempts.current.attempt;
        if matches!(transfer, Transfer::Signed(_))
            && attempts.is_in_package(attempt, accepted.unwrap_or(mined))
        {
            return self.execute(Command::RecordBroadcast { transfer: id, attempt }).await;
        }
        if attempts.lacks_signed_child(mined) {
            let returns = Some(ReturnPurpose::Cpfp { parent: mined });
            if self.is_signing(id, transfer, returns) {
                return self.sign_child(transfer, attempts, scratch).await;
            }
            return self.replace(id, attempts, returns).await;
        }
        // A child whose signature the log lacks may have spent the change.
        if let Some((_, BroadcastRejection { reason: RejectionReason::Superseded, .. })) = &rejected
            && let Ok(Some(command)) = self.find_unlogged(id, attempts).await
        {
            return self.execute(command).await;
        }
        if let Some(last) = rejected.as_ref().map(|(child, _)| *child).or(accepted) {
            let child = attempts.signed_attempt(last)?;
            let returns = if rejected.is_some() { child.returns } else { bump_of(attempts, child) };
            if self.is_signing(id, transfer, returns) {
                return self.sign_child(transfer, attempts, scratch).await;
            }
            if let Some((_, rejection)) = &rejected
                && let Some(next) = self.escalate_rejected(attempts, returns, rejection).await?
            {
                return Ok(next);
            }
            let mut unconfirmed = attempts.package(last)?;
            unconfirmed.retain(|signed| signed.authorized.attempt > mined);
            let watching = &mut scratch.watching;
            let is_stuck = self.is_stuck(tip, watching) || rejected.is_some();
            if self.needs_package_bump(attempts, &unconfirmed, returns, is_stuck).await? {
                return self.replace(id, attempts, returns).await;
            }
            if rejected.is_some() {
                watching.stall = None;
            } else if let Some(next) =
                self.escalate_if_stalled(attempts, last, returns, tip, watching).await?
            {
                return Ok(next);
            }
        }
        if let Some((_, rejection)) = rejected {
            let reason = reasons::cpfp_child_rejected().with_diagnostic(rejection.message);
            return Err(StepError::Failed(reason));
        }
        Ok(Next::Wait(self.wait(self.settings.look_every, reasons::awaiting_cpfp_child())))
    }

    /// Returns the wait for a transfer whose approval doesn't currently cover a child.
    pub(super) fn wait_for_child_approval(&self, attempts: &Attempts) -> Option<Next> {
        let (request, now) = (&attempts.request, self.bus.now());
        let id = request.intent.transfer;
        let refusal = self.bus.read(|state| check_child_approved(state, id, now)).err()?;
        Some(match self.uncleared(request, None) {
            Some(wait) => Next::Wait(wait),
            None => self.alert(reasons::cpfp_child_unsignable(refusal.reason), Role::Initiator),
        })
    }

    /// Returns whether an attempt of the kind `returns` awaits signatures, and can get them. A
    /// compromised server may have left one that signers will always refuse.
    fn is_signing(
        &self,
        id: TransferId,
        transfer: &Transfer,
        returns: Option<ReturnPurpose>,
    ) -> bool {
        let Transfer::Signing(attempts) = transfer else { return false };
        let now = self.bus.now();
        attempts.returns == returns
            && self.bus.read(|state| check(&TransferContext::from_state(state, id)?, now)).is_ok()
    }

    /// Gets the current attempt signed, which is a child of a confirmed payment.
    async fn sign_child(
        &self,
        transfer: &Transfer,
        attempts: &Attempts,
        scratch: &mut TransferScratch,
    ) -> Result<Next, StepError> {
        let id = attempts.request.intent.transfer;
        if let Some(wait) = self.blocked(transfer) {
            return Ok(self.cancel_unfunded(id, attempts).await?.unwrap_or(Next::Wait(wait)));
        }
        self.sign(id, attempts, scratch).await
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
}
