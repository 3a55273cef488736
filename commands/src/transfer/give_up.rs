//! Ends a transfer that can't be signed.
//!
//! Each *attempt* (a transaction authorized for signing) names its signers. The transfer simply
//! fails if all of those *abstain*: each signs a promise never to sign this transfer. Otherwise a
//! signature may exist, and only a conflicting transaction on chain, a *cancellation*, rules out
//! the payment.

use super::{Transfers, replace::leaves_gap, sign::Signing};
use crate::{
    reasons,
    worker::{Next, StepError, after},
};
use futures::future::join_all;
use strongroom_domain::{
    Command, ErrorCode, Reason, Refusal, SignerId, TransferId, approval_message,
    audit::check_member,
    can_cancel_unfunded, check_funded, check_request_frozen, check_trusted, needs_cancellation,
    protocol::{SignerRequest, SignerResponse},
    transfer::{Abstention, Attempts, ReturnPurpose, Transfer},
};

/// A signer that did not abstain.
enum Missing {
    /// It never will, because it may have signed, or it is quarantined.
    ForGood,
    /// It may still abstain.
    Silent(SignerId),
}

impl Transfers {
    /// Ends a transfer that has no signed attempt. Cancels it immediately if a signer or cosigner
    /// will never abstain, and after a delay if one is silent. Air-gapped signers abstain at their
    /// next offline session.
    ///
    /// A crash here leaves signed abstentions that the log lacks. Signers return the same ones on
    /// retry.
    pub(super) async fn give_up(
        &self,
        id: TransferId,
        attempts: &Attempts,
        reason: Reason,
        signing: &mut Signing,
    ) -> Result<Next, StepError> {
        // External cosigners can't abstain, and a gap in the account's nonces would block the
        // wallet's later transactions forever. In both cases only a cancellation ends the transfer.
        let can_fail = self.bus.read(|state| {
            let key = state.keys.get(&attempts.current.key).and_then(|key| key.existing().ok());
            key.is_some_and(|key| key.cosigners.is_empty()) && !leaves_gap(state, id, attempts)
        });
        if !can_fail {
            return self.cancel(id, attempts, &reason).await;
        }
        let mut abstentions = Vec::new();
        let mut silent = Vec::new();
        for response in self.request_abstentions(id, attempts).await? {
            match response {
                Ok(abstention) => abstentions.push(abstention),
                Err(Missing::ForGood) => return self.cancel(id, attempts, &reason).await,
                Err(Missing::Silent(signer)) => silent.push(signer),
            }
        }
        if silent.is_empty() {
            return self.fail_unless_paid(id, attempts, reason, abstentions).await;
        }
        let wait = self.signers.missing(reason.clone(), &silent);
        if wait.is_ok() {
            // An air-gapped signer is among the silent ones. It can still abstain at its next
            // offline session, which costs no fee.
            return wait;
        }
        let now = self.bus.now();
        let since = *signing.silent_since.get_or_insert(now);
        let until = after(since, self.settings.stuck_after);
        if now >= until {
            return self.cancel(id, attempts, &reason).await;
        }

        Err(StepError::Unavailable(reasons::awaiting_abstentions(silent, until, reason)))
    }

    /// Ends a transfer that awaits a signature, if its account has become overdrawn. If it waited,
    /// its nonce or UTXOs would hold up other clients' withdrawals. Returns `None` for any other
    /// transfer.
    pub(super) async fn end_unfunded(
        &self,
        id: TransferId,
        transfer: &Transfer,
        signing: &mut Signing,
    ) -> Result<Option<Next>, StepError> {
        let Transfer::Signing(attempts) = transfer else { return Ok(None) };
        if !attempts.complete.is_empty() || signing.may_be_signed {
            return self.cancel_unfunded(id, attempts).await;
        }
        // It is dissolved instead, so that its other members are still paid.
        if attempts.request.is_batch() {
            return Ok(None);
        }
        match self.bus.read(|state| check_funded(state, &attempts.request, attempts.returns)) {
            Err(Refusal { code: ErrorCode::AccountOverdraft, reason }) => {
                self.give_up(id, attempts, reason, signing).await.map(Some)
            }
            // A disputed deposit may only be a node's mistake.
            Ok(()) | Err(_) => Ok(None),
        }
    }

    /// Starts to cancel a payment that may be signed, if an overdraft blocks its next attempt.
    /// Returns `None` if none does, or if the transfer is being canceled already.
    pub(super) async fn cancel_unfunded(
        &self,
        id: TransferId,
        attempts: &Attempts,
    ) -> Result<Option<Next>, StepError> {
        let is_blocked = self.bus.read(|state| {
            can_cancel_unfunded(state, attempts) && !needs_cancellation(state, attempts)
        });
        if !is_blocked {
            return Ok(None);
        }
        self.execute(Command::RecordUnfunded { transfer: id }).await.map(Some)
    }

    /// Dissolves an unsigned batch that has a member which signers would refuse, so that the others
    /// don't wait for it. All members return to the approved state.
    ///
    /// Returns `None` if this isn't such a batch, or if a signer doesn't abstain. The batch then
    /// waits or ends like a single transfer.
    pub(super) async fn dissolve_batch(
        &self,
        id: TransferId,
        attempts: &Attempts,
        signing: &mut Signing,
    ) -> Result<Option<Next>, StepError> {
        let request = &attempts.request;
        let is_unsigned = attempts.complete.is_empty() && !signing.may_be_signed;
        let is_ending = attempts.returns.is_some() || attempts.is_cancellation_approved();
        if !request.is_batch() || !is_unsigned || is_ending {
            return Ok(None);
        }
        // A signer that abstains can't sign the batch later, so none is called unless all can
        // respond.
        if !attempts.named.is_subset(&self.signers.able_signers(attempts.current.key)) {
            return Ok(None);
        }
        let now = self.bus.now();
        let refusal = self.bus.read(|state| {
            // A freeze that even stops a cancellation covers all members, so none of them would
            // gain anything.
            check_request_frozen(state, request, Some(ReturnPurpose::Cancellation)).ok()?;
            let mut withdrawals = request.withdrawals().iter();
            withdrawals
                .find_map(|withdrawal| check_member(state, withdrawal.transfer, now, now).err())
        });
        let Some(refusal) = refusal else { return Ok(None) };
        let responses = self.request_abstentions(id, attempts).await?;
        signing.may_be_signed =
            responses.iter().any(|response| matches!(response, Err(Missing::ForGood)));
        let Ok(abstentions) = responses.into_iter().collect() else { return Ok(None) };
        self.fail_unless_paid(id, attempts, refusal.reason, abstentions).await.map(Some)
    }

    /// Returns the response of every signer that an attempt named.
    async fn request_abstentions(
        &self,
        id: TransferId,
        attempts: &Attempts,
    ) -> Result<Vec<Result<Abstention, Missing>>, StepError> {
        // Signers abstain only once a checkpoint that witnesses have cosigned covers the entries
        // that they rely on.
        let position = self.bus.log().head().position.get();
        self.checkpoints.wait_until_witnessed(position, 1).await?;
        let asking = attempts.named.iter().map(|signer| self.abstention(id, *signer, position));
        Ok(join_all(asking).await)
    }

    async fn cancel(
        &self,
        id: TransferId,
        attempts: &Attempts,
        reason: &Reason,
    ) -> Result<Next, StepError> {
        tracing::warn!(transfer = %id, %reason, "canceling the transfer on chain");
        self.replace(id, attempts, Some(ReturnPurpose::Cancellation)).await
    }

    async fn abstention(
        &self,
        transfer: TransferId,
        signer: SignerId,
        position: u64,
    ) -> Result<Abstention, Missing> {
        let response =
            self.signers.request(signer, &SignerRequest::Abstain { transfer }, position).await;
        if let Ok(SignerResponse::Abstained { signature }) = &response {
            let abstention = Abstention { signer, signature: signature.clone() };
            let is_valid = self.bus.read(|state| {
                state.governance.in_force().is_ok_and(|governance| {
                    let text = approval_message::abstention(governance.log, transfer, signer);
                    let enrolled = governance.signers.get(&signer);
                    enrolled.is_some_and(|enrolled| {
                        approval_message::verify(&enrolled.identity_key, &text, signature)
                    })
                })
            });
            if is_valid {
                return Ok(abstention);
            }
        }
        tracing::info!(%transfer, %signer, ?response, "a signer did not abstain");
        let has_signed = matches!(
            &response,
            Ok(SignerResponse::Refused(Refusal { code: ErrorCode::SignerAttemptConflict, .. }))
        );
        let is_trusted = self.bus.read(|state| check_trusted(state, [&signer]).is_ok());
        Err(if has_signed || !is_trusted { Missing::ForGood } else { Missing::Silent(signer) })
    }
}
