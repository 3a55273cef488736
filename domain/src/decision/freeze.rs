//! Freezes. One officer can set one, but only a quorum can lift it.

use super::{DecisionResult, decide_on};
use crate::{
    ClientId, ErrorCode, Intent, Refusal, State, Stream,
    freeze::{self, FreezeScope},
    governance::Role,
    transfer::{ReturnPurpose, TransferRequest},
};
use uuid::Uuid;

pub(super) fn set(state: &State, set: freeze::Set) -> DecisionResult {
    state.governance.in_force()?.require_role(set.user, Role::Officer)?;
    check_scope(state, &set.scope)?;
    decide_on(Stream::Freezes, &state.freezes, freeze::Command::Set(set))
}

/// Refuses to freeze what doesn't exist, because the officer would believe that something is
/// frozen.
fn check_scope(state: &State, scope: &FreezeScope) -> Result<(), Refusal> {
    match scope {
        FreezeScope::Wallet(id) => state.active_wallet(*id).map(drop),
        FreezeScope::Client(id) if state.account_holders.contains_key(id) => Ok(()),
        FreezeScope::Client(_) => ErrorCode::AccountState.refuse("this client has no account"),
        FreezeScope::Destination { .. } | FreezeScope::Everything => Ok(()),
    }
}

/// Refuses a payment that a freeze covers, or whose fee a frozen client would pay.
pub fn check(state: &State, intent: &Intent) -> Result<(), Refusal> {
    // A freeze of a token's contract must not keep others' allowances for that token alive.
    if intent.amount.is_zero()
        && intent.call.as_ref().is_some_and(|call| call.function.is_revocation())
    {
        return check_payers(state, intent);
    }
    for id in intent.payers() {
        let account = state.active_account(id)?;
        state.freezes.check(intent, account.client)?;
    }
    Ok(())
}

/// Like [`check`], but ignores a freeze of the destination.
fn check_payers(state: &State, intent: &Intent) -> Result<(), Refusal> {
    let check_payer =
        |id| state.freezes.check_payer(intent.wallet, state.active_account(id)?.client);
    intent.payers().into_iter().try_for_each(check_payer)
}

/// Like [`check`], for a transfer's attempt with this purpose. A freeze of one member stops the payment of a batch. It
/// doesn't stop its cancellation, because the money of the others would be frozen too.
pub fn check_request(
    state: &State,
    request: &TransferRequest,
    returns: Option<ReturnPurpose>,
) -> Result<(), Refusal> {
    // A call of a frozen contract can be canceled, because the revocation of its allowance waits behind it.
    if request.is_call() && returns == Some(ReturnPurpose::Cancellation) {
        return check_payers(state, &request.intent);
    }
    if !request.is_batch() {
        return check(state, &request.intent);
    }
    state.freezes.check(&request.intent, ClientId(Uuid::nil()))?;
    if returns == Some(ReturnPurpose::Cancellation) {
        return Ok(());
    }
    request.withdrawals().iter().try_for_each(|withdrawal| {
        let member = state.request(withdrawal.transfer)?;
        check(state, &member.intent).map_err(|refusal| refusal.for_member(withdrawal.transfer))
    })
}
