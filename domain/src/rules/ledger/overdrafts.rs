//! Keeps an overdrawn account from spending other clients' funds.
//!
//! A reorg can remove a deposit that backs a transfer's hold. The hold must stay, because a
//! transaction may already be signed, so the account is overdrawn instead. From then on nothing but
//! a cancellation is signed for it, and whatever a hold releases repays the overdraft. A reorg can
//! also replace a withdrawal with a more expensive attempt, after the client has spent what the
//! first confirmation released.
//!
//! A reorg is recorded only once observers (independent services with their own nodes) attest to
//! it. Until then the deposit is *disputed*: it stays in the balance, but can't be spent.

use crate::{
    aggregates::{
        Aggregate as _,
        approvals::proposal::Subject,
        assurance::attestation::ChainClaim,
        ledger::{
            account::{self, Account, AccountEvent, ActiveAccount, LedgerAccount},
            deposit::Deposit,
        },
        transfers::transfer::{self, Attempts, ReturnPurpose, TransferRequest},
    },
    rules::{DecisionResult, Events, decide_on, transfers::calls},
    state::{Event, State, Stream},
};
use std::collections::BTreeSet;
use strongroom_primitives::{
    AccountId, Amount, ErrorCode, ProposalId, Refusal, TransferId, reasons,
};

/// Checks that every account that pays for an attempt (one of a transfer's transactions) has the
/// funds behind its holds. `returns` is set if the attempt sends funds back to the wallet, as a
/// cancellation or a CPFP child does, and is `None` for the payment itself.
///
/// # Errors
///
/// [`ErrorCode::AccountOverdraft`] if an account of the transfer, of a batch's member, or of
/// the call that an allowance is for, is overdrawn. [`ErrorCode::BalanceDisputed`] if it would be
/// without its disputed deposits.
pub fn check_funded(
    state: &State,
    request: &TransferRequest,
    returns: Option<ReturnPurpose>,
) -> Result<(), Refusal> {
    let attempts = state.transfer(request.intent.transfer).attempts();
    if returns == Some(ReturnPurpose::Cancellation)
        || attempts.is_some_and(|attempts| attempts.winds_down(returns))
    {
        return Ok(());
    }
    let members = request.withdrawals().iter().map(|withdrawal| withdrawal.transfer);
    for id in members.chain(calls::granted_call(state, request)) {
        if let Some(member) = state.transfer(id).request() {
            check_funded(state, member, None).map_err(|refusal| refusal.for_member(id))?;
        }
    }
    if request.is_batch() {
        return Ok(());
    }
    request.intent.payers()?.into_iter().try_for_each(|id| check_account(state, id))
}

/// Applies [`check_funded`] to the withdrawal that a proposal would approve, if any.
///
/// This only informs approvers. A vote counts either way, because the deposit may return.
pub fn check_proposal_funded(state: &State, id: ProposalId) -> Result<(), Refusal> {
    let subject = state.proposal(id).votes().map(|votes| &votes.opened.subject);
    let Some(Subject::Transfer(proposed)) = subject else { return Ok(()) };
    let request = state.transfer(proposed.intent.transfer).request();
    request.map_or(Ok(()), |request| check_funded(state, request, None))
}

/// Returns whether an overdraft lets the server cancel the transfer. A disputed deposit doesn't,
/// because it may only be a node's mistake. A batch that a reorg has reverted is left to a quorum,
/// because its other members were already reported as paid.
pub fn can_cancel_unfunded(state: &State, attempts: &Attempts) -> bool {
    let funded = check_funded(state, &attempts.request, None);
    funded.is_err_and(|refusal| refusal.code == ErrorCode::AccountOverdraft)
        && !(attempts.request.is_batch() && attempts.undone.is_some())
}

/// Marks a transfer for cancellation. The mark outlasts the overdraft, so that a cancellation that
/// has begun can always be completed.
pub(in crate::rules) fn record_unfunded(state: &State, id: TransferId) -> DecisionResult {
    if !state.transfer(id).attempts().is_some_and(|attempts| can_cancel_unfunded(state, attempts)) {
        return ErrorCode::TransferState.refuse(reasons::cancellation_requires_quorum());
    }
    state.decide_transfer(id, transfer::Command::RecordUnfunded)
}

fn check_account(state: &State, id: AccountId) -> Result<(), Refusal> {
    let account = state.active_account(id)?;
    account.check_not_overdrawn()?;
    // The same funds can come back from a reorg as another deposit, and be held again.
    if account.only_to.is_some()
        && let Some((other, overdraft)) = held_overdraft(state, account)
    {
        let reason = reasons::held_funds_paid_before_reorg(other, account.asset.amount(overdraft));
        return ErrorCode::AccountOverdraft.refuse(reason);
    }
    check_undisputed(state, id, Amount::ZERO)
}

/// Returns an overdrawn account of a held deposit that has the client and asset of `account`, with
/// its overdraft.
pub(in crate::rules) fn held_overdraft(
    state: &State,
    account: &ActiveAccount,
) -> Option<(AccountId, Amount)> {
    state.overdrawn_accounts.iter().find_map(|id| {
        let held = state.active_account(*id).ok().filter(|other| other.only_to.is_some())?;
        ((held.client, held.asset) == (account.client, account.asset))
            .then_some((*id, held.overdraft))
    })
}

/// Checks that the account could cover its holds and `debit` without its disputed deposits.
pub(crate) fn check_undisputed(state: &State, id: AccountId, debit: Amount) -> Result<(), Refusal> {
    let deposits = state.reconciliation.attestations.claims().filter_map(|claim| {
        let ChainClaim::DepositOrphaned(deposit) = *claim else { return None };
        let Deposit::Credited(seen) = state.deposit(deposit) else { return None };
        (seen.account == id).then_some(seen.amount)
    });
    let disputed = deposits.fold(Amount::ZERO, Amount::saturating_add);
    let account = state.active_account(id)?;
    if disputed <= account.without_holds().saturating_sub(debit) {
        return Ok(());
    }
    ErrorCode::BalanceDisputed.refuse(reasons::balance_disputed(account.asset.amount(disputed)))
}

/// Returns an account as it is after the events in `parts` of a decision.
pub(super) fn account_after(
    state: &State,
    id: AccountId,
    parts: &[&Events],
) -> Result<Account, Refusal> {
    let mut account = state.accounts.get(&id).cloned().unwrap_or_default();
    for (stream, event) in parts.iter().flat_map(|part| &part.0) {
        if let Event::Account(event) = event
            && *stream == Stream::Account(id)
        {
            account.evolve(event, state.time).map_err(|error| {
                let reason = reasons::amount_overflow().with_diagnostic(error);
                Refusal::new(ErrorCode::AmountInvalid, reason)
            })?;
        }
    }
    Ok(account)
}

/// Returns whether a confirmation has charged more than the account had.
fn overdraws(event: &AccountEvent) -> bool {
    let AccountEvent::HoldPosted(posted) = event else { return false };
    posted.entries.iter().any(|entry| matches!(entry.debit, LedgerAccount::Overdraft(_)))
}

/// Extends a decision's events with the repayment of overdrafts from the holds that it releases.
/// Runs after every command, because one decision can release several holds of an account.
pub(in crate::rules) fn with_repayments(state: &State, events: Events) -> DecisionResult {
    let mut overdrawn = BTreeSet::new();
    for (stream, event) in &events.0 {
        if let (Stream::Account(id), Event::Account(event)) = (stream, event)
            && (state.overdrawn_accounts.contains(id) || overdraws(event))
        {
            overdrawn.insert(*id);
        }
    }
    let repay = |id| {
        let command = account::Command::RepayOverdraft { account: id };
        decide_on(Stream::Account(id), &account_after(state, id, &[&events])?, command)
    };
    let repayments = overdrawn.into_iter().map(repay).collect::<DecisionResult>()?;
    Ok(events.and(repayments))
}
