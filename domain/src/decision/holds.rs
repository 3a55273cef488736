//! Places, raises, posts and releases the holds of a transfer.
//!
//! A *hold* reserves part of an account's balance until the transfer confirms or ends unpaid. A
//! token transfer has two holds, in two accounts: one for the token and one for the fee in the
//! native asset.

use super::DecisionResult;
use crate::{
    AccountId, Amount, AssetAmounts, Intent, State,
    account::{self, Charge},
    transfer::{ConfirmedTransfer, TransferRequest},
};
use std::collections::BTreeSet;

/// Returns the accounts that have a hold for a transfer. A batch has none, because each member keeps its own.
fn accounts_with_holds(state: &State, intent: &Intent) -> BTreeSet<AccountId> {
    if state.transfer(intent.transfer).is_batch() { BTreeSet::new() } else { intent.payers() }
}

/// Places a hold for each amount in `sums`, on the account that pays in that asset.
pub(super) fn place(state: &State, intent: &Intent, sums: &AssetAmounts) -> DecisionResult {
    let place = |(&asset, &amount)| {
        let hold = account::Command::PlaceHold { transfer: intent.transfer, asset, amount };
        state.decide_account(intent.payer(asset), hold)
    };
    sums.iter().map(place).collect()
}

/// Releases all holds of a transfer that ended without a payment.
pub(crate) fn void(state: &State, intent: &Intent) -> DecisionResult {
    let void =
        |id| state.decide_account(id, account::Command::VoidHold { transfer: intent.transfer });
    accounts_with_holds(state, intent).into_iter().map(void).collect()
}

/// Raises the hold that covers the network fee. `sums` holds the transfer's new totals, not the
/// increase.
pub(crate) fn raise(state: &State, intent: &Intent, sums: &AssetAmounts) -> DecisionResult {
    let amount = sums.get(&intent.network().native_asset()).copied().unwrap_or_default();
    let raise = account::Command::RaiseHold { transfer: intent.transfer, amount };
    state.decide_account(intent.fee_account, raise)
}

/// Splits `paid` and `fee` between account `id`, which pays at most its `hold`, and the
/// institution, which bears the rest.
fn split(
    request: &TransferRequest,
    id: AccountId,
    hold: Amount,
    paid: Amount,
    fee: Amount,
) -> Charge {
    let intent = &request.intent;
    // An internal transfer's amount stays in our custody, so no account is charged for it.
    let paid = if id == intent.account && request.internal.is_none() { paid } else { Amount::ZERO };
    let fee = if id == intent.fee_account { fee } else { Amount::ZERO };
    let rest = |total: Amount, part| total.checked_sub(part).unwrap_or_default();
    // After a reorg, a different attempt can pay more than the restored hold.
    let own_paid = paid.min(hold);
    let own_fee = fee.min(intent.max_fee).min(rest(hold, own_paid));
    let institution_share =
        rest(paid, own_paid).checked_add(rest(fee, own_fee)).unwrap_or_default();
    let Intent { transfer, wallet, .. } = *intent;
    Charge { account: id, transfer, wallet, paid: own_paid, fee: own_fee, institution_share }
}

/// Debits a confirmed transaction's amount and fee, and releases the rest of the holds.
pub(super) fn post(
    state: &State,
    request: &TransferRequest,
    paid: Amount,
    fee: Amount,
) -> DecisionResult {
    let post = |id| {
        let hold = state
            .active_account(id)?
            .holds
            .get(&request.intent.transfer)
            .copied()
            .unwrap_or_default();
        state.decide_account(id, account::Command::PostHold(split(request, id, hold, paid, fee)))
    };
    accounts_with_holds(state, &request.intent).into_iter().map(post).collect()
}

/// Reverses a transfer that a reorg reverted, and puts the refunded amounts back on hold.
pub(super) fn restore(state: &State, payment: &ConfirmedTransfer) -> DecisionResult {
    let request = &payment.attempts.request;
    let restore = |id| {
        let hold = payment.holds.get(&id).copied().unwrap_or_default();
        let charge = split(request, id, hold, payment.confirmed.paid, payment.confirmed.fee);
        state.decide_account(id, account::Command::Restore(charge))
    };
    accounts_with_holds(state, &request.intent).into_iter().map(restore).collect()
}
