//! Signs attempts. An attempt is first checked, then recorded in the signing history on disk, and only then
//! signed, so that a crash can't make the signer forget what it may have signed. Signatures are
//! verified before they are returned.

use std::sync::RwLockWriteGuard;

use strongroom_chains::{ConflictSet, SigningPayload};
use strongroom_domain::{
    ErrorCode, Intent, Refusal, Timestamp, TransferId, approval_message,
    audit::VerifiedState,
    key::{KeyScheme, Protocol},
    protocol::SignerResponse,
    transfer::{Attempts, ReturnPurpose, Transfer},
};

use super::{
    Signer, SignerRequestError, invalid_signature, logged_transfer, raw_signature, refuse,
    restoring::require_not_restoring,
};
use crate::{
    check::{CheckedAttempt, check},
    follower::Follower,
    signing_history::MaybeSigned,
};

impl Signer {
    /// Checks an attempt, and records on disk that it may have been signed. `is_expected`
    /// tells whether the caller can sign with a key of this protocol.
    pub(super) fn record_signing(
        &self,
        transfer: TransferId,
        attempt: u32,
        is_expected: impl Fn(Protocol) -> bool,
    ) -> Result<CheckedAttempt, SignerRequestError> {
        let mut follower = self.follower_mut();
        let head = follower.commit()?;
        // The log stays locked until the attempt is noted, so that it can't change between the
        // check and the note.
        let follower = RwLockWriteGuard::downgrade(follower);
        let checked = self.check_attempt(&follower, transfer, attempt)?;
        if !is_expected(checked.active.plan.protocol) {
            let reason = format!("the key is a {} key", checked.active.plan.protocol.name());
            return refuse(ErrorCode::SignerProtocol, reason);
        }
        let ConflictSet { uses, expires } = checked.conflict_set.clone();
        let members = checked.members.clone();
        let unsigned = checked.bytes.clone();
        let maybe_signed = MaybeSigned { transfer, members, attempt, unsigned, uses, expires };
        let noted = self.signing_history.note(maybe_signed, checked.cancels, head, self.now())?;
        drop(follower);
        self.signing_history.make_durable(noted)?;
        Ok(checked)
    }

    /// Checks an attempt against the log, the policy and this signer's own clock, and returns what
    /// must be signed.
    pub(super) fn check_attempt(
        &self,
        follower: &Follower,
        transfer: TransferId,
        attempt: u32,
    ) -> Result<CheckedAttempt, SignerRequestError> {
        let audited = follower.audited()?;
        let attempts = logged_transfer(audited.state(), transfer)?.attempts();
        let was_in_time =
            attempts.is_some_and(|attempts| self.was_recorded_in_time(transfer, attempts));
        let now = self.now();
        let authorized = if was_in_time {
            audited.authorized_again(transfer, attempt, now)?
        } else {
            audited.authorized(transfer, attempt, now)?
        };
        // Otherwise the server could hide newer entries from this signer, such as a freeze.
        let position = follower.evidence().for_transfer(transfer);
        follower.require_recently_cosigned(
            position,
            audited.state().overlap(authorized.attempt().key),
            now,
        )?;
        let cancels = authorized.attempts().returns == Some(ReturnPurpose::Cancellation);
        // The policy doesn't apply to a cancellation, because it pays nobody.
        let skips_limits = was_in_time || cancels;
        let require_in_time = |intent: &Intent, delay_s: u64, skips_limits: bool| {
            let own_delay_s = if skips_limits {
                0
            } else {
                require_own_time_limits(follower, audited, intent, now)?
            };
            // The server dates the entries, so time locks also count from their arrival here.
            follower.arrivals().require_waited(intent.transfer, delay_s.max(own_delay_s), now)
        };
        // The policy applies to the members of a batch, and not to the batch itself. Likewise it applies to the call
        // of an allowance.
        let request = &authorized.attempts().request;
        let serves_others = request.is_batch() || request.allows().is_some();
        require_in_time(authorized.intent(), authorized.delay_s(), skips_limits || serves_others)?;
        for member in authorized.members() {
            require_in_time(member.intent, member.delay_s, skips_limits)
                .map_err(|refusal| refusal.for_member(member.intent.transfer))?;
        }
        require_not_restoring(authorized.key(), self.id)?;
        // Otherwise funds could move to a wallet whose key is lost.
        if let Some((receiving, _)) = authorized.receiver()
            && follower.evidence().last_proof_of_possession(receiving.key).is_none()
        {
            let reason = "the receiving wallet's key has no valid proof of possession";
            return refuse(ErrorCode::KeyUnproven, reason);
        }
        Ok(check(&authorized, self.id, now)?)
    }

    /// Whether an attempt may be signed after its time limits. That is allowed if it was recorded
    /// in time, because signing the same bytes again after a lost response adds nothing, and
    /// otherwise the transfer could neither complete nor fail. The same holds for another attempt
    /// of the same kind that excludes the recorded one.
    fn was_recorded_in_time(&self, transfer: TransferId, attempts: &Attempts) -> bool {
        let is_recorded = |unsigned| self.signing_history.may_have_signed(transfer, unsigned);
        let cancels = |returns| matches!(returns, Some(ReturnPurpose::Cancellation));
        let mut earlier_attempts = attempts.complete.values();
        is_recorded(&attempts.current.unsigned)
            || earlier_attempts.any(|signed| {
                cancels(signed.returns) == cancels(attempts.returns)
                    && is_recorded(&signed.authorized.unsigned)
            })
    }

    /// Promises never to sign a payment of the transfer. Refuses if an attempt is in the signing history.
    pub(super) fn abstain(
        &self,
        transfer: TransferId,
    ) -> Result<SignerResponse, SignerRequestError> {
        let follower = self.follower();
        let state = follower.audited()?.state();
        let logged = logged_transfer(state, transfer)?;
        // The signing history of a finished transfer is forgotten. If it is only finished in this
        // signer's log, an abstention could be misused where it isn't.
        let Some(request) = logged.request() else {
            return Ok(logged.not_now()?);
        };
        if !self.remembers(state, request.approved_at) {
            let reason = "this disk doesn't know all that the signer has signed since the transfer \
                           was approved, so a signature may exist";
            return refuse(ErrorCode::SignerAttemptConflict, reason);
        }
        // No key is used, so more than half of the witnesses are enough, and at any time. An overlap
        // of 1 requires that many.
        follower.require_cosigned(follower.evidence().for_transfer(transfer), 1)?;
        let log = state.governance.in_force()?.log;
        // The log stays locked, so that the transfer's signing history can't be forgotten meanwhile.
        self.signing_history.abstain(transfer)?;
        drop(follower);
        let text = approval_message::abstention(log, transfer, self.id);
        Ok(SignerResponse::Abstained { signature: self.identity.sign_text(&text) })
    }

    /// Signs an attempt with a key that this signer's token or Vault holds as a whole, or as a cosigner. Each cosigner
    /// signs by itself, so this needs no rounds.
    pub(super) fn sign_alone(
        &self,
        transfer: TransferId,
        attempt: u32,
    ) -> Result<SignerResponse, SignerRequestError> {
        let checked = self.record_signing(transfer, attempt, |protocol| {
            protocol.scheme() != KeyScheme::Threshold
        })?;
        if checked.active.plan.protocol.scheme() == KeyScheme::Multisig {
            return self.cosign_payment(&checked);
        }
        let sign = |payload: &SigningPayload| {
            self.sign_in_device(&checked.active, payload.message.clone())
        };
        let signatures = checked.payloads.iter().map(sign).collect::<Result<Vec<_>, _>>()?;
        // Verifies the whole transaction before anything is returned.
        let raw_signatures = signatures.iter().map(raw_signature).collect::<Result<Vec<_>, _>>()?;
        checked.assemble(&raw_signatures).map_err(invalid_signature)?;
        Ok(SignerResponse::Signatures { signatures })
    }
}

/// Checks the policy's limits by this signer's own clock, because the server dates the entries.
/// Returns how long the payment must wait after its approval.
fn require_own_time_limits(
    follower: &Follower,
    audited: &VerifiedState,
    intent: &Intent,
    now: Timestamp,
) -> Result<u64, Refusal> {
    let arrivals = follower.arrivals();
    let state = audited.state();
    let policy = &state.governance.in_force()?.policy;
    // If `any` allows the payment, then `any` must have cooled off.
    let listed = policy.listed(intent.network(), &intent.destination);
    let address = listed.map_or(&intent.destination, |destination| &destination.address);
    arrivals.require_cooled(intent.network(), address, policy.cooling_off_s(), now)?;
    let late = arrivals.late();
    let delay_s =
        audited.required_delay_by_own_clock(intent.transfer, late.from(intent.transfer), late)?;
    // Prompt approvals without a waiting time are not among the recorded arrivals.
    let request = state.transfers.get(&intent.transfer).and_then(Transfer::request);
    let ends_at =
        request.and_then(|request| request.approved_at).map(|at| at.plus_seconds(delay_s));
    match ends_at.filter(|ends_at| now < *ends_at) {
        None => Ok(delay_s),
        Some(ends_at) => {
            let reason = format!("by this signer's clock the time lock ends at {ends_at}");
            Err(Refusal::new(ErrorCode::TimeLock, reason))
        }
    }
}
