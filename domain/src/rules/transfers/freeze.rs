//! Rules for freezes, which block transfers from a wallet, for a client, to a destination, or
//! everywhere.
//!
//! A single security officer can set a freeze, but only a quorum can lift it. Signers repeat these
//! checks before they sign, so a freeze also stops transfers that are already approved.

use crate::{
    aggregates::transfers::{
        freeze::{self, FreezeScope, HaltKeys, HaltRecorded, SignedHalt},
        intent::Intent,
        transfer::{ReturnPurpose, TransferKind, TransferRequest},
    },
    rules::{DecisionResult, decide_on},
    state::{State, Stream},
};
use strongroom_primitives::{ErrorCode, Refusal, Role, reasons};

/// Sets a freeze on the authority of a single security officer.
pub(in crate::rules) fn set(state: &State, set: freeze::Set) -> DecisionResult {
    state.governance.in_force()?.require_role(set.user, Role::SecurityOfficer)?;
    check_scope(state, &set.scope)?;
    decide_on(Stream::Freezes, &state.freezes, freeze::Command::Set(set))
}

/// Records an emergency halt if a security officer has signed it.
pub(in crate::rules) fn record_halt(state: &State, signed: SignedHalt) -> DecisionResult {
    let freeze = HaltKeys::new(state.governance.in_force()?).verify(&signed)?;
    let recorded = HaltRecorded { freeze, signed, unverified_by: None };
    decide_on(Stream::Freezes, &state.freezes, freeze::Command::RecordHalt(recorded))
}

/// Refuses to freeze a wallet or client that doesn't exist, which would leave the officer believing
/// that the intended target is frozen.
fn check_scope(state: &State, scope: &FreezeScope) -> Result<(), Refusal> {
    match scope {
        FreezeScope::Wallet(id) => state.active_wallet(*id).map(drop),
        FreezeScope::Client(id) if state.account_kind(*id).is_some() => Ok(()),
        FreezeScope::Client(id) => {
            ErrorCode::AccountState.refuse(reasons::client_has_no_account(*id))
        }
        FreezeScope::Destination { .. } | FreezeScope::Everything => Ok(()),
    }
}

/// Refuses a transfer that a freeze covers, including one whose fee a frozen client would pay.
pub(crate) fn check(state: &State, intent: &Intent) -> Result<(), Refusal> {
    // Freezing a token's contract must not prevent revoking the allowances for that token.
    if intent.amount.is_zero()
        && intent.call.as_ref().is_some_and(|call| call.function.is_revocation())
    {
        return check_payers(state, intent);
    }
    for id in intent.payers()? {
        let account = state.active_account(id)?;
        state.freezes.check(intent, account.client)?;
    }
    Ok(())
}

/// Like [`check`], but ignores a freeze of the destination.
fn check_payers(state: &State, intent: &Intent) -> Result<(), Refusal> {
    let check_payer =
        |id| state.freezes.check_payer(intent.wallet, state.active_account(id)?.client);
    intent.payers()?.into_iter().try_for_each(check_payer)
}

/// Checks freezes for an attempt (one of a transfer's transactions). `returns` is set if the
/// attempt sends funds back to the wallet, as a cancellation or a CPFP child does, and is `None`
/// for the payment itself.
///
/// A freeze on one member blocks a batch's payment but not its cancellation, because that would
/// freeze the other members' funds too.
pub fn check_request(
    state: &State,
    request: &TransferRequest,
    returns: Option<ReturnPurpose>,
) -> Result<(), Refusal> {
    // A cancellation that is already decided ignores freezes of the client and the destination.
    // Otherwise they would have to be lifted first, which would release other transfers too.
    let attempts = state.transfer(request.intent.transfer).attempts();
    if attempts.is_some_and(|attempts| attempts.winds_down(returns)) {
        return state.freezes.check_wallet(request.intent.wallet);
    }
    let withdrawals = match &request.kind {
        // A call to a frozen contract can be canceled, because the revocation of its allowance is
        // queued behind it.
        TransferKind::ContractCall(_) if returns == Some(ReturnPurpose::Cancellation) => {
            return check_payers(state, &request.intent);
        }
        TransferKind::Withdrawal(_)
        | TransferKind::ContractCall(_)
        | TransferKind::Refill { .. }
        | TransferKind::Automatic(..) => return check(state, &request.intent),
        TransferKind::Batch(withdrawals) => withdrawals,
    };
    state.freezes.check_wallet(request.intent.wallet)?;
    state.freezes.check_destination(&request.intent)?;
    if returns == Some(ReturnPurpose::Cancellation) {
        return Ok(());
    }
    withdrawals.iter().try_for_each(|withdrawal| {
        let member = state.request(withdrawal.transfer)?;
        check(state, &member.intent).map_err(|refusal| refusal.for_member(withdrawal.transfer))
    })
}
