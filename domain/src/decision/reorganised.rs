//! What follows when a reorganisation undoes a confirmed payment. Everything that it took is
//! reserved again, until the chain has decided between the payment's transactions once more.

use super::{Events, custody, holds, moves, observers, payment::find, stuck};
use crate::{
    Aggregate as _, Refusal, Rule, State, Stream, TransferId,
    observation::ChainFact,
    transfer::{self, ConfirmedPayment, Transfer},
    wallet::{self, Coins, Funds, OutPoint, Reservation, ReservationRestored, Spent},
};
use std::collections::{BTreeMap, BTreeSet};

/// Undoes a confirmed payment, because the server says that its block is not on the chain any more.
pub(super) fn undo(state: &State, id: TransferId) -> Result<Events, Refusal> {
    let transfer = find(state, id)?;
    let Transfer::Confirmed(payment) = transfer else { return transfer.not_now() };
    let payment: &ConfirmedPayment = payment;
    let confirmed = &payment.confirmed;
    let request = &payment.attempts.request;
    let intent = &request.intent;
    let events = transfer.decide(transfer::Command::Reorganise)?;
    let mut decision = Events::default().with(Stream::Transfer(id), events);
    holds::restore(state, payment, &mut decision)?;
    reserve_again(state, id, payment, &mut decision)?;
    let unknown = || Refusal::new(Rule::AttemptState, "its transaction is not in the log");
    let change_txid = stuck::transaction_with_change(transfer, confirmed.attempt, confirmed.child);
    remove_change(state, intent.wallet, change_txid.ok_or_else(unknown)?, &mut decision)?;
    moves::undo(state, payment, &mut decision)?;
    Ok(decision)
}

/// Reserves in the wallet what the payment had spent.
fn reserve_again(
    state: &State,
    id: TransferId,
    payment: &ConfirmedPayment,
    decision: &mut Events,
) -> Result<(), Refusal> {
    let not_reserved =
        || Refusal::new(Rule::WalletReserved, "nothing was set aside for this transfer");
    let intent = &payment.attempts.request.intent;
    let confirmed = &payment.confirmed;
    let spent = match payment.spent.clone().ok_or_else(not_reserved)? {
        Spent::Nonce(nonce) => {
            let sums = intent.leaves(confirmed.paid, confirmed.fee)?;
            Spent::Nonce(Reservation { sums, ..nonce })
        }
        coins @ Spent::Coins(_) => coins,
    };
    let wallet = intent.wallet;
    let restore = wallet::Command::Restore(ReservationRestored { transfer: id, spent });
    decision.add(Stream::Wallet(wallet), custody::wallet(state, wallet)?.decide(restore)?);
    Ok(())
}

/// Removes the undone transaction's change from the wallet.
fn remove_change(
    state: &State,
    id: crate::WalletId,
    txid: &str,
    decision: &mut Events,
) -> Result<(), Refusal> {
    let wallet = custody::wallet(state, id)?;
    let Funds::Coins(coins) = &wallet.holding()?.funds else { return Ok(()) };
    for outpoint in change_outpoints(state, coins, txid) {
        let removed = wallet.decide(wallet::Command::RemoveCoin(outpoint))?;
        decision.add(Stream::Wallet(id), removed);
    }
    Ok(())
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
pub(super) fn settle(state: &State, id: TransferId) -> Result<Events, Refusal> {
    let events = find(state, id)?.decide(transfer::Command::Settle)?;
    observers::check(state, ChainFact::Paid(id))?;
    Ok(Events::default().with(Stream::Transfer(id), events))
}
