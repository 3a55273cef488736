//! Holds: what accounts reserve for a transfer. A token and the fee for its payment are two holds, in
//! two accounts.

use super::DecisionResult;
use crate::{
    AccountId, Amount, AssetAmounts, Intent, State,
    account::{self, Charge},
    transfer::{ConfirmedPayment, TransferRequest},
};
use std::collections::BTreeSet;

/// Returns the accounts that have a hold for a transfer. A batch has none, because each member keeps its own.
fn holders(state: &State, intent: &Intent) -> BTreeSet<AccountId> {
    if state.transfer(intent.transfer).is_batch() { BTreeSet::new() } else { intent.payers() }
}

/// Reserves each sum in the account that pays it.
pub(super) fn place(state: &State, intent: &Intent, sums: &AssetAmounts) -> DecisionResult {
    let place = |(&asset, &amount)| {
        let hold = account::Command::PlaceHold { transfer: intent.transfer, asset, amount };
        state.decide_account(intent.payer(asset), hold)
    };
    sums.iter().map(place).collect()
}

/// Releases all holds, because the transfer came to nothing.
pub(crate) fn void(state: &State, intent: &Intent) -> DecisionResult {
    let void =
        |id| state.decide_account(id, account::Command::VoidHold { transfer: intent.transfer });
    holders(state, intent).into_iter().map(void).collect()
}

/// Raises the hold for the network's fee. `sums` is everything that the transfer reserves from
/// now on.
pub(crate) fn raise(state: &State, intent: &Intent, sums: &AssetAmounts) -> DecisionResult {
    let amount = sums.get(&intent.network().native_asset()).copied().unwrap_or_default();
    let raise = account::Command::RaiseHold { transfer: intent.transfer, amount };
    state.decide_account(intent.fee_account, raise)
}

/// Splits `paid` and `fee` between one account, which has reserved `hold`, and the institution.
fn split(
    request: &TransferRequest,
    id: AccountId,
    hold: Amount,
    paid: Amount,
    fee: Amount,
) -> Charge {
    let intent = &request.intent;
    // No account loses what an internal transfer moves.
    let paid = if id == intent.account && request.internal.is_none() { paid } else { Amount::ZERO };
    let fee = if id == intent.fee_account { fee } else { Amount::ZERO };
    let rest = |total: Amount, part| total.checked_sub(part).unwrap_or_default();
    // After a reorg, another attempt can pay more than was reserved again.
    let own_paid = paid.min(hold);
    let own_fee = fee.min(intent.max_fee).min(rest(hold, own_paid));
    let institution_share =
        rest(paid, own_paid).checked_add(rest(fee, own_fee)).unwrap_or_default();
    let Intent { transfer, wallet, .. } = *intent;
    Charge { account: id, transfer, wallet, paid: own_paid, fee: own_fee, institution_share }
}

/// Posts what a final transaction took.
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
    holders(state, &request.intent).into_iter().map(post).collect()
}

/// Reserves again what a payment took, because a reorg undid it.
pub(super) fn restore(state: &State, payment: &ConfirmedPayment) -> DecisionResult {
    let request = &payment.attempts.request;
    let restore = |id| {
        let hold = payment.holds.get(&id).copied().unwrap_or_default();
        let charge = split(request, id, hold, payment.confirmed.paid, payment.confirmed.fee);
        state.decide_account(id, account::Command::Restore(charge))
    };
    holders(state, &request.intent).into_iter().map(restore).collect()
}
