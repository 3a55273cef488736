//! Authorizes and signs transfer attempts, and handles abstentions.
//!
//! An *attempt* is one candidate transaction of a transfer. The signer checks it, records it
//! durably in its signing history, and only then signs, so a crash can't erase the record of a
//! possible signature. Signatures are verified before they are returned. MPC keys share the checks
//! here but sign in `signing_sessions.rs`.
//!
//! An *abstention* is a signed promise never to sign a transfer's payment. An entry's *arrival* is
//! the time by which this signer knows it existed ([`crate::arrivals`]).

use std::sync::RwLockWriteGuard;

use strongroom_chains::{ConflictSet, Outflow, SigningPayload, TransferContext};
use strongroom_domain::{
    ErrorCode, Intent, Refusal, Timestamp, TransferId, approval_message,
    audit::VerifiedState,
    key::{KeyScheme, Protocol},
    protocol::SignerResponse,
    reasons,
    transfer::{Attempts, ReturnPurpose, Transfer},
    wallet::ConflictKey,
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
    /// Checks an attempt, counts it toward the spending limits, and durably records that it may
    /// have been signed. `is_expected` returns whether the caller can sign with a key of the given
    /// protocol.
    pub(super) fn record_signing(
        &self,
        transfer: TransferId,
        attempt: u32,
        is_expected: impl Fn(Protocol) -> bool,
    ) -> Result<CheckedAttempt, SignerRequestError> {
        let mut follower = self.follower_mut();
        let head = follower.commit()?;
        // Keep the follower locked until the attempt is recorded in memory, so that the log can't
        // change after the check.
        let follower = RwLockWriteGuard::downgrade(follower);
        let now = self.now();
        let checked = self.check_attempt(&follower, transfer, attempt)?;
        if !is_expected(checked.active.plan.protocol) {
            let reason =
                reasons::signer_request_wrong_protocol(checked.active.plan.protocol.name());
            return refuse(ErrorCode::SignerProtocol, reason);
        }
        let ConflictSet { uses, expires } = checked.conflict_set.clone();
        let members = checked.members.clone();
        let unsigned = checked.bytes.clone();
        let has_nonce = uses.iter().any(|used| matches!(used, ConflictKey::Nonce(_)));
        let nonce_owner = has_nonce.then_some((checked.wallet, checked.from));
        let wallet = TransferContext::from_state(follower.verified()?.state(), transfer)?.wallet;
        let outflow = (!self.spending_limits.is_empty()).then(|| Outflow::new(&wallet, &unsigned));
        let outflow = outflow
            .transpose()
            .map_err(|error| Refusal::new(ErrorCode::SignerIntentMismatch, error.into_reason()))?;
        // Keep the usage locked, so that concurrent requests can't each use the rest of a limit.
        let mut usage = self.signing_history.spending_usage();
        let spending = match &outflow {
            Some(outflow) => self.spending_limits.admit(outflow, &usage, wallet.tokens, now)?,
            None => Vec::new(),
        };
        let maybe_signed = MaybeSigned {
            transfer,
            members,
            attempt,
            unsigned,
            uses,
            nonce_owner,
            expires,
            spending: spending.clone(),
        };
        let pending =
            self.signing_history.reserve_attempt(maybe_signed, checked.effect, head, now)?;
        // The attempt's check required recent cosignatures, so the clock isn't far ahead.
        usage.evict(now);
        usage.add(&spending);
        drop(usage);
        drop(follower);
        self.signing_history.make_durable(pending)?;
        Ok(checked)
    }

    /// Checks an attempt against the log, the policy and this signer's own clock, and returns what
    /// to sign.
    pub(super) fn check_attempt(
        &self,
        follower: &Follower,
        transfer: TransferId,
        attempt: u32,
    ) -> Result<CheckedAttempt, SignerRequestError> {
        let verified = follower.verified()?;
        let attempts = logged_transfer(verified.state(), transfer)?.attempts();
        let was_in_time =
            attempts.is_some_and(|attempts| self.was_recorded_in_time(transfer, attempts));
        let now = self.now();
        let authorized = if was_in_time {
            verified.authorized_again(transfer, attempt, now)?
        } else {
            verified.authorized(transfer, attempt, now)?
        };
        // Without recent cosignatures, the server could withhold newer entries, such as a freeze.
        let position = follower.position_to_witness(transfer);
        follower.require_recently_cosigned(
            position,
            verified.state().required_witness_overlap(authorized.attempt().key),
            now,
        )?;
        let cancels = authorized.attempts().returns == Some(ReturnPurpose::Cancellation);
        // The policy doesn't apply to a cancellation, because it has no external recipient.
        let skips_limits = was_in_time || cancels;
        let require_in_time = |intent: &Intent, delay_s: u64, skips_limits: bool| {
            let own_delay_s = if skips_limits {
                0
            } else {
                require_own_time_limits(follower, verified, intent, now)?
            };
            // The server timestamps the entries, so time locks also count from their arrival here.
            follower.arrivals().require_delays_elapsed(
                intent.transfer,
                delay_s.max(own_delay_s),
                now,
            )
        };
        // The policy applies to a batch's members rather than the batch, and to the contract call
        // that needs an allowance rather than the allowance.
        let request = &authorized.attempts().request;
        let serves_others = request.is_batch() || request.allows().is_some();
        require_in_time(authorized.intent(), authorized.delay_s(), skips_limits || serves_others)?;
        for member in authorized.members() {
            require_in_time(member.intent, member.delay_s, skips_limits)
                .map_err(|refusal| refusal.for_member(member.intent.transfer))?;
        }
        require_not_restoring(authorized.key(), self.id)?;
        Ok(check(&authorized, self.id, now)?)
    }

    /// Returns whether the attempt may still be signed after its time limits have passed.
    ///
    /// It may if it is already in the signing history: signing the same bytes again after a lost
    /// response authorizes nothing new, and otherwise the transfer could neither complete nor fail.
    /// The same holds for another attempt of the same kind (payment or cancellation) that is
    /// mutually exclusive with a recorded one.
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

    /// Returns a signed promise never to sign a payment of the transfer. Refuses if an attempt is
    /// in the signing history.
    pub(super) fn abstain(
        &self,
        transfer: TransferId,
    ) -> Result<SignerResponse, SignerRequestError> {
        let follower = self.follower();
        let state = follower.verified()?.state();
        let logged = logged_transfer(state, transfer)?;
        // A finished transfer's signing history is pruned. If the transfer is finished only in this
        // signer's log, an abstention could be misused in a log where it is still open.
        let Some(request) = logged.request() else {
            return Ok(logged.wrong_state()?);
        };
        if !self.has_history_since(state, request.approved_at) {
            return refuse(ErrorCode::SignerAttemptConflict, reasons::signer_history_incomplete());
        }
        // No key is used, so the lowest overlap of witnesses suffices, however old the
        // cosignatures.
        follower.require_cosigned(follower.position_to_witness(transfer), 1)?;
        let log = state.governance.in_force()?.log;
        // Keep the follower locked, so that the transfer's signing history can't be pruned
        // meanwhile.
        self.signing_history.abstain(transfer)?;
        drop(follower);
        let text = approval_message::abstention(log, transfer, self.id);
        Ok(SignerResponse::Abstained { signature: self.identity.sign_text(&text) })
    }

    /// Signs an attempt with a single key in the HSM or Vault, or as a multisig cosigner. Neither
    /// needs rounds, because each signer signs independently.
    pub(super) fn sign_alone(
        &self,
        transfer: TransferId,
        attempt: u32,
    ) -> Result<SignerResponse, SignerRequestError> {
        let checked = self.record_signing(transfer, attempt, |protocol| {
            protocol.scheme() != KeyScheme::Threshold
        })?;
        if checked.active.plan.protocol.scheme() == KeyScheme::Multisig {
            return self.cosign_attempt(&checked);
        }
        let sign = |payload: &SigningPayload| {
            self.sign_in_device(&checked.active, payload.message.clone())
        };
        let signatures = checked.payloads.iter().map(sign).collect::<Result<Vec<_>, _>>()?;
        // Verify the assembled transaction before releasing any signature.
        let raw_signatures = signatures.iter().map(raw_signature).collect::<Result<Vec<_>, _>>()?;
        checked.assemble(&raw_signatures).map_err(invalid_signature)?;
        Ok(SignerResponse::Signatures { signatures })
    }
}

/// Enforces the policy's time-based limits by this signer's own clock, because the server
/// timestamps the entries. Returns the required delay after approval, in seconds.
fn require_own_time_limits(
    follower: &Follower,
    verified: &VerifiedState,
    intent: &Intent,
    now: Timestamp,
) -> Result<u64, Refusal> {
    let arrivals = follower.arrivals();
    let state = verified.state();
    let policy = &state.governance.in_force()?.policy;
    // If the destination is only allowed by an `any` entry, that entry must have cooled off.
    let listed = policy.listed(intent.network(), &intent.destination);
    let address = listed.map_or(&intent.destination, |destination| &destination.address);
    arrivals.require_cooling_off_elapsed(intent.network(), address, policy.cooling_off_s(), now)?;
    let late = arrivals.late();
    let delay_s =
        verified.required_delay_by_own_clock(intent.transfer, late.from(intent.transfer), late)?;
    // Arrivals aren't recorded for timely approvals without a delay, so check the approval's own
    // timestamp too.
    let request = state.transfers.get(&intent.transfer).and_then(Transfer::request);
    let ends_at =
        request.and_then(|request| request.approved_at).map(|at| at.plus_seconds(delay_s));
    match ends_at.filter(|ends_at| now < *ends_at) {
        None => Ok(delay_s),
        Some(ends_at) => {
            Err(Refusal::new(ErrorCode::TimeLock, reasons::signer_time_lock_pending(ends_at)))
        }
    }
}
