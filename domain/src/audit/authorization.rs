//! Checks whether a signer may use its key for an attempt. The log's rules allowed the attempt when
//! it was authorized. But since then, officers may have frozen or quarantined something, and
//! users, keys or the policy may have changed. So everything is checked again by the present
//! state. `chains` checks the transaction itself.

use crate::{
    Amount, Asset, ErrorCode, Intent, ProposalId, Refusal, State, Timestamp, Tokens, TransferId,
    WalletId, decision,
    key::ActiveKey,
    policy::Quorums,
    proposal::{Approved, Proposal, ProposedTransfer, Subject, Votes},
    transfer::{AttemptAuthorized, Attempts, ReturnPurpose, Transfer, TransferRequest},
    usage::LateRequests,
    wallet::ActiveWallet,
};
use std::collections::BTreeSet;

/// An attempt that a signer may sign, with everything that it needs to check the transaction. Only
/// [`super::VerifiedState::authorized`] creates one.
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
    max_cancellation_fee: Amount,
    delay_s: u64,
    members: Vec<AuthorizedMember<'log>>,
}

/// A transfer that a batch may pay, or a call that may get its allowance.
#[derive(Clone, Copy, Debug)]
pub struct AuthorizedMember<'log> {
    pub intent: &'log Intent,
    /// As [`SignableAttempt::delay_s`].
    pub delay_s: u64,
}

impl<'log> SignableAttempt<'log> {
    /// The transfers that the attempt pays if it is a batch's, or the call if it grants an allowance. Empty for a
    /// cancellation.
    pub fn members(&self) -> &[AuthorizedMember<'log>] {
        &self.members
    }

    /// Seconds to wait after the approval: as approved, or as the policy in force requires if that
    /// is longer.
    pub const fn delay_s(&self) -> u64 {
        self.delay_s
    }

    pub const fn intent(&self) -> &'log Intent {
        self.intent
    }

    /// The wallet that must own the destination, and its key. `None` if the destination needn't be
    /// ours.
    pub const fn receiver(&self) -> Option<(&'log ActiveWallet, &'log ActiveKey)> {
        self.receiver
    }

    pub const fn attempt(&self) -> &'log AttemptAuthorized {
        self.attempt
    }

    pub const fn attempts(&self) -> &'log Attempts {
        self.attempts
    }

    /// The tokens of the policy in force.
    pub const fn tokens(&self) -> &'log Tokens {
        self.tokens
    }

    /// The most that the attempt may cost if it is a cancellation.
    pub const fn max_cancellation_fee(&self) -> Amount {
        self.max_cancellation_fee
    }

    pub const fn wallet(&self) -> WalletId {
        self.wallet
    }

    pub const fn active_wallet(&self) -> &'log ActiveWallet {
        self.active_wallet
    }

    pub const fn key(&self) -> &'log ActiveKey {
        self.key
    }
}

/// Returns the wallet and the key that the attempt uses. Signers have their own rule id for a key
/// that they can't use.
fn check_attempt<'log>(
    state: &'log State,
    intent: &Intent,
    attempt: &AttemptAuthorized,
) -> Result<(&'log ActiveWallet, &'log ActiveKey), Refusal> {
    decision::check_attempt(state, intent, attempt).map_err(|refusal| {
        if refusal.code == ErrorCode::KeyState {
            Refusal::new(ErrorCode::SignerKey, refusal.reason)
        } else {
            refusal
        }
    })
}

/// Returns the attempt if a signer may sign it now. `has_signed_before` says that the signer has
/// signed these bytes already, or others that exclude them.
pub(super) fn authorized(
    state: &State,
    id: TransferId,
    attempt: u32,
    now: Timestamp,
    has_signed_before: bool,
) -> Result<SignableAttempt<'_>, Refusal> {
    let request = state.request(id)?;
    let transfer = state.transfer(id);
    // Once a signature is in the log, nobody needs another one.
    let Transfer::Signing(attempts) = transfer else { return transfer.not_now() };
    if attempts.current.attempt != attempt {
        return ErrorCode::AttemptState.refuse(format!("attempt {attempt} isn't the current one"));
    }
    let intent = &request.intent;
    let (active_wallet, key) = check_attempt(state, intent, &attempts.current)?;
    if !active_wallet.funds.is_reserved(id) {
        return ErrorCode::WalletReserved.refuse("nothing is set aside for this transfer");
    }
    decision::check_request_frozen(state, request, attempts.returns)?;
    decision::check_released(request, request.delay_s, now)?;
    // The approval must not have expired at this time. A signer that signed in time can sign a
    // replacement later, because that pays the same or nobody. At the epoch nothing has expired.
    let valid_at = if has_signed_before { Timestamp::EPOCH } else { now };
    let mut delay_s = request.delay_s;
    let mut members = Vec::new();
    match attempts.returns {
        Some(ReturnPurpose::Cancellation) => check_cancellation(state, attempts, valid_at)?,
        // No more signatures for the payment, even if the server goes on asking for them.
        Some(ReturnPurpose::Cpfp { .. }) | None if attempts.is_cancellation_approved() => {
            let reason = "its quorum canceled it, so only a cancellation can be signed";
            return ErrorCode::TransferState.refuse(reason);
        }
        // Nobody approves internal transfers one by one. A quorum has limited what all of them may
        // cost.
        Some(ReturnPurpose::Cpfp { .. }) | None if request.is_automatic() => {
            decision::check_allowed(state, request)?;
            // A contract can use its allowance without the call, so the grant must pass as if it were the call.
            if let Some(call) = decision::calls::granted_call(state, request) {
                members.push(check_granted_call(state, call, now, valid_at)?);
            }
        }
        // Nobody approves a batch. Each member must pass as if it were paid alone.
        Some(ReturnPurpose::Cpfp { .. }) | None if request.is_batch() => {
            for withdrawal in request.withdrawals() {
                members.push(check_member(state, withdrawal.transfer, now, valid_at)?);
            }
        }
        Some(ReturnPurpose::Cpfp { .. }) | None => {
            delay_s = delay_s.max(check_approval(state, request, now, valid_at)?);
        }
    }
    // A cancellation is paid from what is left of the hold, so the hold needn't be complete.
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
        max_cancellation_fee: decision::max_cancellation_fee(state, attempts),
        delay_s,
        members,
    })
}

/// Checks for a transfer that a batch pays, or a call that gets an allowance, all that a single payment must pass. Its
/// approval must not have expired at `valid_at`.
pub fn check_member(
    state: &State,
    id: TransferId,
    now: Timestamp,
    valid_at: Timestamp,
) -> Result<AuthorizedMember<'_>, Refusal> {
    let check = |request: &TransferRequest| {
        decision::check_frozen(state, &request.intent)?;
        decision::check_released(request, request.delay_s, now)?;
        check_hold(state, request)?;
        check_approval(state, request, now, valid_at)
    };
    let request = state.request(id)?;
    let delay_s = check(request).map_err(|refusal| refusal.for_member(id))?;
    Ok(AuthorizedMember { intent: &request.intent, delay_s: delay_s.max(request.delay_s) })
}

fn check_granted_call(
    state: &State,
    call: TransferId,
    now: Timestamp,
    valid_at: Timestamp,
) -> Result<AuthorizedMember<'_>, Refusal> {
    // After the rule `transfer-state` the server would ask again for ever, and block the wallet's nonces.
    if state.transfer(call).request().is_none() {
        return ErrorCode::SignerQuorum.refuse("its call has ended");
    }
    check_member(state, call, now, valid_at)
}

/// Checks that the payment may be canceled. This needs an approval only if the log has a signed
/// payment.
fn check_cancellation(
    state: &State,
    attempts: &Attempts,
    valid_at: Timestamp,
) -> Result<(), Refusal> {
    if attempts.can_be_canceled() {
        return Ok(());
    }
    find_approval(state, attempts.cancellation_approved_by, valid_at).map(drop)
}

/// Returns the votes on an approved proposal that hasn't expired at `valid_at`, and whose
/// approvals still count.
fn find_approval(
    state: &State,
    proposal: Option<ProposalId>,
    valid_at: Timestamp,
) -> Result<&Votes, Refusal> {
    let proposal = proposal.and_then(|id| state.proposals.get(&id));
    let Some(Proposal::QuorumReached(votes)) = proposal else {
        return ErrorCode::SignerQuorum.refuse("no quorum has approved it");
    };
    if valid_at >= votes.opened.approval_ends_at() {
        let reason = format!("its approval expired at {}", votes.opened.approval_ends_at());
        return ErrorCode::SignerExpired.refuse(reason);
    }
    check_quorums(state, votes, &votes.opened.quorums)?;
    Ok(votes)
}

/// Checks the quorum that was asked, and the one that the policy in force would ask. Returns the
/// seconds that the policy in force lets the transfer wait.
fn check_approval(
    state: &State,
    request: &TransferRequest,
    now: Timestamp,
    valid_at: Timestamp,
) -> Result<u64, Refusal> {
    let votes = find_approval(state, request.proposal, valid_at)?;
    let Subject::Transfer(ProposedTransfer { intent, .. }) = &votes.opened.subject else {
        return ErrorCode::SignerQuorum.refuse("the quorum approved something else");
    };
    if *intent != request.approved() {
        return ErrorCode::SignerQuorum.refuse("the quorum approved another transfer");
    }
    if Some(votes.opened.initiator) != request.initiator {
        let reason = "the quorum was asked by somebody else than the initiator of the transfer";
        return ErrorCode::SignerQuorum.refuse(reason);
    }
    decision::check_cleared(state, request, now)?;
    let (quorums, delay_s) = current_requirements(state, request, now)?;
    check_quorums(state, votes, &quorums)?;
    Ok(delay_s)
}

/// Returns the quorums and the delay that the policy in force requires. A policy that was tightened
/// after the approval, or a longer time lock, counts at once.
fn current_requirements(
    state: &State,
    request: &TransferRequest,
    now: Timestamp,
) -> Result<(Quorums, u64), Refusal> {
    let refused = |refusal: Refusal| {
        let reason = format!("{}: {}", refusal.code, refusal.reason);
        Refusal::new(ErrorCode::SignerPolicy, reason)
    };
    let decided = decision::judge_again(state, &request.intent, request)?;
    let quorums = decided.allowed().map_err(refused)?;
    decision::check_released(request, decided.delay_s, now)?;
    Ok((quorums.clone(), decided.delay_s))
}

/// Returns the wallet that must own the destination, and its key. Refuses to pay a quarantined key,
/// because an attacker may have it. A cancellation pays it nothing.
fn receiver<'log>(
    state: &'log State,
    attempts: &Attempts,
) -> Result<Option<(&'log ActiveWallet, &'log ActiveKey)>, Refusal> {
    let Some(wallet) = attempts.request.own_receiver(&state.wallets) else { return Ok(None) };
    let unknown =
        || Refusal::new(ErrorCode::InternalTransfer, "the receiving wallet is not in the log");
    let active_wallet = state.wallets.get(&wallet).ok_or_else(unknown)?.active()?;
    let key = state.keys.get(&active_wallet.key).ok_or_else(unknown)?;
    if attempts.returns != Some(ReturnPurpose::Cancellation) {
        decision::check_receiver(state, active_wallet)?;
    }
    Ok(Some((active_wallet, key.existing()?)))
}

/// Judges the transfer by the reader's own clock, because the server writes the dates of the log.
/// This can only refuse what the dates allow. If the request was late, `arrived_at` counts instead
/// of its date. Returns the seconds that the transfer must wait by this judgment: 0 if no request
/// was late, because then the dates say everything.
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
    let returns = state.transfer(id).attempts().and_then(|attempts| attempts.returns);
    // A cancellation pays nobody, and limits over time don't concern internal transfers.
    if returns == Some(ReturnPurpose::Cancellation) || request.is_automatic() {
        return Ok(0);
    }
    let decided = decision::judge_by_own_clock(state, request, arrived_at, late)?;
    let quorums = decided.allowed().map_err(|Refusal { code, reason }| {
        let reason =
            format!("the log's dates allow it, this signer's clock doesn't: {code}: {reason}");
        Refusal::new(ErrorCode::SignerClock, reason)
    })?;
    match request.proposal.and_then(|id| state.proposals.get(&id)).and_then(Proposal::votes) {
        Some(votes) => check_quorums(state, votes, quorums).map(|()| decided.delay_s),
        None => ErrorCode::SignerQuorum.refuse("no quorum has approved it"),
    }
}

fn check_hold(state: &State, request: &TransferRequest) -> Result<(), Refusal> {
    let intent = &request.intent;
    let is_held = |(asset, needed): (&Asset, &Amount)| {
        let account = state.accounts.get(&intent.payer(*asset));
        let active_account = account.and_then(|account| account.active().ok());
        active_account.and_then(|active_account| active_account.holds.get(&intent.transfer))
            == Some(needed)
    };
    if request.held()?.iter().all(is_held) {
        Ok(())
    } else {
        ErrorCode::HoldState.refuse("the account hasn't set aside the amount and the max fee")
    }
}

/// Counts users other than the initiator who have approved, are still approvers, and still have the
/// key that they signed with. Their signatures were verified when their votes were read, and one
/// over several proposals once for all of them.
fn check_quorums(state: &State, votes: &Votes, quorums: &Quorums) -> Result<(), Refusal> {
    let governance = state.governance.in_force()?;
    let initiator = votes.opened.initiator;
    let counts = |approval: &&Approved| {
        approval.approver != initiator && governance.counts(approval.approver, &approval.key)
    };
    let counted: BTreeSet<_> =
        votes.approvals.values().filter(counts).map(|approval| approval.approver).collect();
    if !quorums.satisfied_by(&counted) {
        let valid = quorums.users().intersection(&counted).count();
        let reason = format!("{valid} approvals count, and {} are needed", quorums.approvals());
        return ErrorCode::SignerQuorum.refuse(reason);
    }
    Ok(())
}
