//! Decides whether a signer may sign an *attempt*: one of a transfer's candidate transactions.
//!
//! The rules allowed the attempt when the server authorized it. Since then, security officers may
//! have set a freeze or a quarantine, and users, keys or the policy may have changed. So signers
//! check everything again against the current state, through [`super::VerifiedState`]. The `chains`
//! crate then checks the transaction's bytes against the resulting [`SignableAttempt`].
//!
//! An attempt's purpose (`returns`) is `None` for the payment itself, and otherwise a cancellation
//! or a CPFP child. A *batch* pays several approved transfers, its *members*, in one transaction.

use crate::{
    aggregates::{
        keys::key::ActiveKey,
        ledger::wallet::ActiveWallet,
        transfers::{
            intent::Intent,
            transfer::{AttemptAuthorized, Attempts, ReturnPurpose, Transfer, TransferKind},
            usage::LateRequests,
        },
    },
    rules::{
        self,
        transfers::signable::{
            AuthorizedMember, check_approval, check_hold, check_member, check_quorums,
            valid_approval,
        },
    },
    state::State,
};
use strongroom_primitives::{ErrorCode, Refusal, Timestamp, Tokens, TransferId, WalletId, reasons};

/// An attempt that a signer may sign, with everything needed to check its transaction.
///
/// Only [`super::VerifiedState::authorized`] and [`super::VerifiedState::authorized_again`] create
/// one.
#[derive(Clone, Debug)]
pub struct SignableAttempt<'log> {
    intent: &'log Intent,
    attempt: &'log AttemptAuthorized,
    wallet: WalletId,
    active_wallet: &'log ActiveWallet,
    key: &'log ActiveKey,
    receiver: Option<(&'log ActiveWallet, &'log ActiveKey)>,
    attempts: &'log Attempts,
    tokens: &'log Tokens,
    delay_s: u64,
    members: Vec<AuthorizedMember<'log>>,
}

impl<'log> SignableAttempt<'log> {
    /// Returns the members if the attempt pays a batch, or the call if it grants an allowance.
    /// Otherwise empty, including for a cancellation.
    pub fn members(&self) -> &[AuthorizedMember<'log>] {
        &self.members
    }

    /// Returns the time lock: the seconds to wait after approval. It is the longer of the approved
    /// delay and the one that the current policy requires.
    pub const fn delay_s(&self) -> u64 {
        self.delay_s
    }

    /// Returns the intent that the transaction must match.
    pub const fn intent(&self) -> &'log Intent {
        self.intent
    }

    /// Returns the wallet that must own the destination, and its key, or `None` if the destination
    /// may be external.
    pub const fn receiver(&self) -> Option<(&'log ActiveWallet, &'log ActiveKey)> {
        self.receiver
    }

    /// Returns the attempt to sign, which is the transfer's current one.
    pub const fn attempt(&self) -> &'log AttemptAuthorized {
        self.attempt
    }

    /// Returns all of the transfer's attempts, including earlier ones.
    pub const fn attempts(&self) -> &'log Attempts {
        self.attempts
    }

    /// Returns the tokens that the current policy admits.
    pub const fn tokens(&self) -> &'log Tokens {
        self.tokens
    }

    /// Returns the ID of the paying wallet.
    pub const fn wallet(&self) -> WalletId {
        self.wallet
    }

    /// Returns the state of the paying wallet.
    pub const fn active_wallet(&self) -> &'log ActiveWallet {
        self.active_wallet
    }

    /// Returns the paying wallet's key.
    pub const fn key(&self) -> &'log ActiveKey {
        self.key
    }
}

/// Returns the wallet and the key that the attempt uses. Reports an unusable key with the signers'
/// own error code, [`ErrorCode::SignerKey`].
fn check_attempt<'log>(
    state: &'log State,
    intent: &Intent,
    attempt: &AttemptAuthorized,
) -> Result<(&'log ActiveWallet, &'log ActiveKey), Refusal> {
    rules::check_attempt(state, intent, attempt).map_err(|refusal| {
        if refusal.code == ErrorCode::KeyState {
            Refusal::new(ErrorCode::SignerKey, refusal.reason)
        } else {
            refusal
        }
    })
}

/// Returns the attempt if a signer may sign it now.
///
/// `has_signed_before` is whether the signer has already signed this transaction or one that
/// conflicts with it.
pub(super) fn authorized(
    state: &State,
    id: TransferId,
    attempt: u32,
    now: Timestamp,
    has_signed_before: bool,
) -> Result<SignableAttempt<'_>, Refusal> {
    let request = state.request(id)?;
    let transfer = state.transfer(id);
    // Once the log has the attempt's signature, there is no reason to sign it again.
    let Transfer::Signing(attempts) = transfer else { return transfer.wrong_state() };
    if attempts.current.attempt != attempt {
        return ErrorCode::AttemptState
            .refuse(reasons::attempt_not_current(attempts.current.attempt, attempt));
    }
    let intent = &request.intent;
    let (active_wallet, key) = check_attempt(state, intent, &attempts.current)?;
    if !active_wallet.funds.is_reserved(id) {
        return ErrorCode::WalletReserved.refuse(reasons::reservation_not_found());
    }
    rules::check_request_frozen(state, request, attempts.returns)?;
    rules::check_funded(state, request, attempts.returns)?;
    rules::check_released(request, request.delay_s, now)?;
    // The approval must not have expired at `valid_at`. A signer that signed in time may sign a
    // replacement later, because that makes the same payment or none. Using the Unix epoch disables
    // the expiry check.
    let valid_at = if has_signed_before { Timestamp::EPOCH } else { now };
    let mut delay_s = request.delay_s;
    let mut members = Vec::new();
    match attempts.returns {
        Some(ReturnPurpose::Cancellation) => check_cancellation(state, attempts, valid_at)?,
        // If the payment confirms anyway, only a child can end the transfer. The payment's approval
        // may be gone by now, but it was valid when its first child was authorized.
        Some(ReturnPurpose::Cpfp { .. }) if attempts.is_cancellation_decided() => {
            check_cancellation(state, attempts, valid_at)?;
        }
        // Once a quorum has approved a cancellation, never sign the payment again, even if the
        // server keeps requesting it.
        None if attempts.is_cancellation_approved() => {
            return ErrorCode::TransferState.refuse(reasons::only_cancellation_signable());
        }
        Some(ReturnPurpose::Cpfp { .. }) | None => match &request.kind {
            TransferKind::Withdrawal(_)
            | TransferKind::ContractCall(_)
            | TransferKind::Refill { .. } => {
                delay_s = delay_s.max(check_approval(state, request, now, valid_at)?);
            }
            // A batch has no approval of its own. Each member must pass as if it were paid alone.
            TransferKind::Batch(withdrawals) => {
                for withdrawal in withdrawals {
                    members.push(check_member(state, withdrawal.transfer, now, valid_at)?);
                }
            }
            // These have no individual approval. Instead, a quorum has capped their total cost.
            TransferKind::Automatic(_, internal) => {
                rules::check_allowed(state, intent, internal)?;
                // A contract can spend its allowance without being called, so the grant must pass
                // the same checks as the call.
                if let Some(call) = rules::transfers::calls::granted_call(state, request) {
                    members.push(check_granted_call(state, call, now, valid_at)?);
                }
            }
        },
    }
    // A cancellation is paid from what is left of the hold, so it doesn't need the full hold. A
    // batch has no hold: its members' holds were checked above.
    if attempts.returns != Some(ReturnPurpose::Cancellation) && !request.is_batch() {
        check_hold(state, request)?;
    }
    Ok(SignableAttempt {
        intent,
        attempt: &attempts.current,
        wallet: intent.wallet,
        active_wallet,
        key,
        receiver: receiver(state, attempts)?,
        attempts,
        tokens: &state.policy()?.tokens,
        delay_s,
        members,
    })
}

/// Checks the call for which an allowance is being granted.
fn check_granted_call(
    state: &State,
    call: TransferId,
    now: Timestamp,
    valid_at: Timestamp,
) -> Result<AuthorizedMember<'_>, Refusal> {
    // Not `ErrorCode::TransferState`, after which the server would retry forever and block the
    // wallet's nonces.
    if state.transfer(call).request().is_none() {
        return ErrorCode::SignerQuorum.refuse(reasons::allowance_call_ended(call));
    }
    check_member(state, call, now, valid_at)
}

/// Checks that the payment may be canceled. That needs a quorum's approval unless
/// [`Attempts::can_be_canceled`].
fn check_cancellation(
    state: &State,
    attempts: &Attempts,
    valid_at: Timestamp,
) -> Result<(), Refusal> {
    if attempts.can_be_canceled() {
        return Ok(());
    }
    let votes =
        attempts.cancellation_approved_by.and_then(|id| state.proposal(id).approved_votes());
    valid_approval(state, votes, valid_at).map(drop)
}

/// Returns the wallet that must own the destination, and its key.
///
/// Refuses to pay a quarantined key, because an attacker may hold it. Cancellations are exempt,
/// because they pay it nothing, and so is a child that [winds down](Attempts::winds_down) a transfer.
fn receiver<'log>(
    state: &'log State,
    attempts: &Attempts,
) -> Result<Option<(&'log ActiveWallet, &'log ActiveKey)>, Refusal> {
    let Some(wallet) = attempts.request.own_receiver(&state.wallets) else { return Ok(None) };
    let unknown =
        || Refusal::new(ErrorCode::InternalTransfer, reasons::receiving_wallet_unknown(wallet));
    let active_wallet = state.wallets.get(&wallet).ok_or_else(unknown)?.active()?;
    let key = state.keys.get(&active_wallet.key).ok_or_else(unknown)?;
    if attempts.returns != Some(ReturnPurpose::Cancellation)
        && !attempts.winds_down(attempts.returns)
    {
        rules::check_receiver(state, active_wallet)?;
    }
    Ok(Some((active_wallet, key.existing()?)))
}

/// Evaluates the policy again using the signer's own clock, because the server controls the log's
/// timestamps. This can only add restrictions.
///
/// A request is *late* if it reached the signer well after its timestamp, and then `arrived_at`
/// replaces the timestamp. Returns the resulting time lock in seconds, or 0 if no request was late,
/// in which case the log's timestamps suffice.
pub(super) fn required_delay_by_own_clock(
    state: &State,
    id: TransferId,
    arrived_at: Option<Timestamp>,
    late: &LateRequests,
) -> Result<u64, Refusal> {
    if arrived_at.is_none() && late.is_empty() {
        return Ok(0);
    }
    let request = state.request(id)?;
    let cancels = state.transfer(id).attempts().is_some_and(|attempts| {
        attempts.returns == Some(ReturnPurpose::Cancellation)
            || attempts.winds_down(attempts.returns)
    });
    // A cancellation pays no third party, and velocity limits don't apply to internal transfers.
    if cancels || request.is_automatic() {
        return Ok(0);
    }
    let decided = rules::reevaluate_by_own_clock(state, request, arrived_at, late)?;
    let quorums = decided.allowed().map_err(|Refusal { code, reason }| {
        let reason = reasons::policy_denies_by_signer_clock(code, reason);
        Refusal::new(ErrorCode::SignerClock, reason)
    })?;
    match state.approval_of(request) {
        Some(votes) => check_quorums(state, votes, quorums).map(|()| decided.delay_s),
        None => ErrorCode::SignerQuorum.refuse(reasons::quorum_approval_missing()),
    }
}
