//! Decides what becomes of a confirmed transfer: a reorg reverts it, or it is finalized.
//!
//! Reverting restores the account holds and the wallet reservation that the transfer consumed. They
//! stay reserved until the chain has again settled which of the transfer's transactions takes
//! effect.

use super::{DecisionResult, holds, internal_transfers, issuer_freezes, own_node};
use crate::{
    ErrorCode, Refusal, State, TransferId, reasons,
    transfer::{self, ConfirmedTransfer, Transfer},
    wallet::{self, Reservation, ReservationRestored, SpentFunds},
};

/// Reverts a confirmed transfer whose block is no longer on the chain.
pub(super) fn undo(state: &State, id: TransferId) -> DecisionResult {
    let transfer = state.transfer(id);
    let Transfer::Confirmed(payment) = transfer else { return transfer.wrong_state() };
    let events = state.decide_transfer(id, transfer::Command::Revert)?;
    own_node::check_reverted_withdrawal(state, payment)?;
    Ok(events
        .and(holds::restore(state, payment)?)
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
            let sums = intent.leaves(confirmed.paid, confirmed.fee)?;
            SpentFunds::Nonce(Reservation { sums, ..nonce })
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

/// Records that the transfer is buried too deep for a reorg to be expected.
pub(super) fn finalize(state: &State, id: TransferId) -> DecisionResult {
    let events = state.decide_transfer(id, transfer::Command::Finalize)?;
    Ok(events.and(issuer_freezes::follow_finalized(state, id)?))
}
