//! Decides what becomes of a confirmed transfer: a reorg reverts it, or it is finalized.
//!
//! Reverting restores the account holds and the wallet reservation that the transfer consumed. They
//! stay reserved until the chain has again settled which of the transfer's transactions takes
//! effect.

use super::internal_transfers;
use crate::{
    aggregates::{
        assurance::attestation::AttestedFact,
        ledger::wallet::{self, Reservation, ReservationRaised, ReservationRestored, SpentFunds},
        transfers::transfer::{self, ConfirmedTransfer, Transfer, TransferRequest},
    },
    rules::{
        DecisionResult, Events,
        ledger::{holds, issuer_freezes},
    },
    state::State,
};
use std::collections::BTreeSet;
use strongroom_primitives::{AssetAmounts, ErrorCode, Refusal, Timestamp, TransferId, reasons};

/// Reverts a confirmed transfer whose block is no longer on the chain.
pub(in crate::rules) fn undo(state: &State, id: TransferId) -> DecisionResult {
    let transfer = state.transfer(id);
    let Transfer::Confirmed(payment) = transfer else { return transfer.wrong_state() };
    let events = state.decide_transfer(id, transfer::Command::Revert)?;
    Ok(events
        .and(holds::restore(state, payment, &[])?)
        .and(reserve_again(state, id, payment)?)
        .and(remove_change(state, payment)?)
        .and(internal_transfers::undo(state, payment)?))
}

/// Restores the wallet's reservation of the UTXOs, or the nonce and balance, that the transfer
/// spent.
fn reserve_again(state: &State, id: TransferId, payment: &ConfirmedTransfer) -> DecisionResult {
    let not_reserved = || Refusal::new(ErrorCode::WalletReserved, reasons::reservation_not_found());
    let intent = &payment.attempts.request.intent;
    let confirmed = &payment.confirmed;
    let spent = match payment.spent.clone().ok_or_else(not_reserved)? {
        SpentFunds::Nonce(nonce) => {
            let amounts = intent.outflows(confirmed.paid, confirmed.fee)?;
            SpentFunds::Nonce(Reservation { amounts, ..nonce })
        }
        utxos @ SpentFunds::Utxos(_) => utxos,
    };
    let restore = wallet::Command::Restore(ReservationRestored { transfer: id, spent });
    state.decide_wallet(intent.wallet, restore)
}

/// Removes the reverted transaction's change from the wallet, even if other transfers have reserved or spent it since.
fn remove_change(state: &State, payment: &ConfirmedTransfer) -> DecisionResult {
    let wallet = payment.attempts.request.intent.wallet;
    let remove = |outpoint| state.decide_wallet(wallet, wallet::Command::RemoveUtxo(outpoint));
    payment.change.iter().cloned().map(remove).collect()
}

/// Records that these transfers are buried too deep for a reorg to be expected.
///
/// A transfer from a frozen address must be the only one. Whether it ends the freeze depends on which
/// others are final, and all are decided against the same state.
pub(in crate::rules) fn finalize(state: &State, ids: &BTreeSet<TransferId>) -> DecisionResult {
    if ids.len() > 1
        && let Some(id) = ids.iter().find(|id| issuer_freezes::is_from_frozen_address(state, **id))
    {
        return ErrorCode::AddressState.refuse(reasons::frozen_transfer_finalized_with_others(*id));
    }
    ids.iter().map(|id| finalize_one(state, *id)).collect()
}

/// An open claim of a reorg must first be followed or withdrawn. Finalizing would discard it, even
/// if observers had attested it.
fn finalize_one(state: &State, id: TransferId) -> DecisionResult {
    if state.reconciliation.attestations.claim(AttestedFact::PaymentOrphaned(id)).is_some() {
        return ErrorCode::ObserversMissing.refuse(reasons::payment_disputed());
    }
    let events = state.decide_transfer(id, transfer::Command::Finalize)?;
    Ok(events.and(issuer_freezes::unfreeze_if_tokens_left(state, id)?))
}

/// Returns what a reverted transfer has reserved on an account-based network. `None` for any other
/// transfer.
pub(in crate::rules) fn restored_sums<'a>(
    state: &'a State,
    request: &TransferRequest,
) -> Option<&'a AssetAmounts> {
    let id = request.intent.transfer;
    let balance = state.active_wallet(request.intent.wallet).ok()?.funds.balance().ok()?;
    state.transfer(id).is_reverted().then_some(&balance.reserved.get(&id)?.amounts)
}

/// Extends the events that authorize a fee bump. If the transfer was reverted, its confirmation
/// released the unused part of the fee limit, which the bump needs back: in the fee budget, the
/// accounts and the wallet.
pub(in crate::rules) fn fund_fee_bump(
    state: &State,
    request: &TransferRequest,
    authorized: Events,
    now: Timestamp,
) -> DecisionResult {
    let transfer = request.intent.transfer;
    // A repeated command has no events.
    if authorized.0.is_empty() || !state.transfer(transfer).is_reverted() {
        return Ok(authorized);
    }
    internal_transfers::check_budget(state, request, now)?;
    let events = authorized.and(holds::replenish(state, request)?);
    let amounts = request.to_reserve()?;
    let native = request.intent.network().native_asset();
    if restored_sums(state, request).is_none_or(|held| held.get(&native) >= amounts.get(&native)) {
        return Ok(events);
    }
    let raise = wallet::Command::RaiseReservation(ReservationRaised { transfer, amounts });
    Ok(events.and(state.decide_wallet(request.intent.wallet, raise)?))
}
