//! What follows when a reorganisation undoes a confirmed payment. Everything that it took is
//! reserved again, until the chain has decided between the payment's transactions once more.

use super::{Decided, Events, holds, moves, observers, stuck};
use crate::{
    Refusal, Rule, State, TransferId,
    observation::ChainFact,
    transfer::{self, Confirmed, ConfirmedPayment, Transfer},
    wallet::{self, Coins, Funds, OutPoint, Reservation, ReservationRestored, Spent},
};
use std::collections::{BTreeMap, BTreeSet};

/// Undoes a confirmed payment, because the server says that its block is not on the chain any more.
pub(super) fn undo(state: &State, id: TransferId) -> Decided {
    let transfer = state.transfer(id);
    let Transfer::Confirmed(payment) = transfer else { return transfer.not_now() };
    let events = state.ask_transfer(id, transfer::Command::Reorganise)?;
    Ok(events
        .and(holds::restore(state, payment)?)
        .and(reserve_again(state, id, payment)?)
        .and(remove_change(state, transfer, payment)?)
        .and(moves::undo(state, payment)?))
}

/// Reserves in the wallet what the payment had spent.
fn reserve_again(state: &State, id: TransferId, payment: &ConfirmedPayment) -> Decided {
    let not_reserved =
        || Refusal::new(Rule::WalletReserved, "nothing was set aside for this transfer");
    let intent = &payment.attempts.request.intent;
    let confirmed = &payment.confirmed;
    let spent = match payment.spent.clone().ok_or_else(not_reserved)? {
        Spent::Nonce(nonce) => {
            let sums = intent.leaves(confirmed.paid, confirmed.fee)?;
            Spent::Nonce(Reservation { sums, ..nonce })
        }
        coins @ Spent::Utxos(_) => coins,
    };
    let restore = wallet::Command::Restore(ReservationRestored { transfer: id, spent });
    state.ask_wallet(intent.wallet, restore)
}

/// Removes the undone transaction's change from the wallet.
fn remove_change(state: &State, transfer: &Transfer, payment: &ConfirmedPayment) -> Decided {
    let Confirmed { attempt, child, .. } = payment.confirmed;
    let Some(txid) = stuck::transaction_with_change(transfer, attempt, child) else {
        return Rule::AttemptState.refuse("its transaction is not in the log");
    };
    let id = payment.attempts.request.intent.wallet;
    let Funds::Coins(coins) = &state.holding(id)?.funds else { return Ok(Events::default()) };
    let remove = |outpoint| state.ask_wallet(id, wallet::Command::RemoveCoin(outpoint));
    change_outpoints(state, coins, txid).into_iter().map(remove).collect()
}

/// Returns the outputs of a transaction that returned to the wallet, also those that other transfers
/// have reserved or spent since.
fn change_outpoints(state: &State, coins: &Coins, txid: &str) -> BTreeSet<OutPoint> {
    let output = |vout| OutPoint { txid: txid.into(), vout };
    let free = coins.free.range(output(0)..=output(u32::MAX)).map(|(outpoint, _)| outpoint);
    let reserved = coins.reserved.values().flat_map(BTreeMap::keys);
    let open = state.open_transfers.iter().filter_map(|id| state.transfers.get(id));
    let spent = open.flat_map(Transfer::spent_coins).map(|coin| &coin.outpoint);
    let not_free = reserved.chain(spent).filter(|outpoint| *outpoint.txid == *txid);
    free.chain(not_free).cloned().collect()
}

/// Records that the payment is so deep in its chain that no reorganisation is expected to undo it. Its transaction is
/// forgotten then, so observers must have seen it before. Otherwise a false confirmation would leave no trace.
pub(super) fn settle(state: &State, id: TransferId) -> Decided {
    let events = state.ask_transfer(id, transfer::Command::Settle)?;
    observers::check(state, ChainFact::Paid(id))?;
    Ok(events)
}
