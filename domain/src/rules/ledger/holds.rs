//! Places, raises, posts and releases the holds of a transfer.
//!
//! A *hold* reserves part of an account's balance until the transfer confirms or ends unpaid. A
//! token transfer has two holds, in two accounts: one for the token and one for the fee in the
//! native asset. If the institution pays part of the fee (a *subsidy*), there is one more in its
//! gas station account.

use crate::{
    aggregates::{
        ledger::account::{self, Charge},
        transfers::{
            intent::Intent,
            transfer::{ConfirmedTransfer, TransferRequest},
        },
    },
    rules::{DecisionResult, Events},
    state::State,
};
use std::collections::BTreeMap;
use strongroom_primitives::{AccountId, Amount, AssetAmounts};

/// Places a hold for each amount in `amounts`, on the account that pays in that asset.
pub(in crate::rules) fn place(
    state: &State,
    intent: &Intent,
    amounts: &AssetAmounts,
) -> DecisionResult {
    let place = |(&asset, &amount)| {
        let hold = account::Command::PlaceHold { transfer: intent.transfer, asset, amount };
        state.decide_account(intent.payer(asset)?, hold)
    };
    amounts.iter().map(place).collect()
}

/// Releases all holds of a transfer that ended without a payment.
pub(crate) fn void(state: &State, intent: &Intent) -> DecisionResult {
    let void =
        |id| state.decide_account(id, account::Command::VoidHold { transfer: intent.transfer });
    state.request(intent.transfer)?.accounts_with_holds().into_iter().map(void).collect()
}

/// Raises the hold that covers the network fee. `amounts` holds the transfer's new totals, not the
/// increase.
pub(crate) fn raise(state: &State, intent: &Intent, amounts: &AssetAmounts) -> DecisionResult {
    let amount = amounts.get(&intent.network().native_asset()).copied().unwrap_or_default();
    let raise = account::Command::RaiseHold { transfer: intent.transfer, amount };
    state.decide_account(intent.require_fee_account()?, raise)
}

/// Splits `paid` and `fee` among the accounts with holds, none of which pays more than its `hold`.
///
/// The fee account pays the fee up to the max fee, and subsidies cover what is above it. The
/// institution bears any remainder, which arises from uncapped costs, or if a more expensive attempt
/// confirms after a reorg.
fn charges(
    request: &TransferRequest,
    hold: impl Fn(AccountId) -> Amount,
    paid: Amount,
    fee: Amount,
) -> Vec<Charge> {
    let intent = &request.intent;
    let Intent { transfer, wallet, .. } = *intent;
    let mut excess = fee.saturating_sub(intent.max_fee);
    let uncovered = fee.saturating_sub(request.fee_limit());
    let charge = |account| {
        // An internal transfer's amount stays in our custody, so no account is charged for it.
        let pays_amount = Some(account) == intent.account && !request.is_internal();
        let paid = if pays_amount { paid } else { Amount::ZERO };
        let (approved, uncovered) = if Some(account) == intent.fee_account {
            (fee.min(intent.max_fee), uncovered)
        } else {
            (Amount::ZERO, Amount::ZERO)
        };
        let subsidized = excess.min(request.subsidy_from(account));
        excess = excess.saturating_sub(subsidized);
        let fee = approved.saturating_add(subsidized);
        let own_paid = paid.min(hold(account));
        let own_fee = fee.min(hold(account).saturating_sub(own_paid));
        let above_hold = paid.saturating_sub(own_paid).saturating_add(fee.saturating_sub(own_fee));
        let institution_share = above_hold.saturating_add(uncovered);
        Charge { account, transfer, wallet, paid: own_paid, fee: own_fee, institution_share }
    };
    request.accounts_with_holds().into_iter().map(charge).collect()
}

/// Debits a confirmed transaction's amount and fee, and releases the rest of the holds.
pub(in crate::rules) fn post(
    state: &State,
    request: &TransferRequest,
    paid: Amount,
    fee: Amount,
) -> DecisionResult {
    let hold = |id| {
        let account = state.active_account(id).ok();
        let hold = account.and_then(|account| account.holds.get(&request.intent.transfer));
        hold.copied().unwrap_or_default()
    };
    let post =
        |charge: Charge| state.decide_account(charge.account, account::Command::PostHold(charge));
    charges(request, hold, paid, fee).into_iter().map(post).collect()
}

/// Reverses a transfer that a reorg reverted, and puts the refunded amounts back on hold.
pub(in crate::rules) fn restore(state: &State, payment: &ConfirmedTransfer) -> DecisionResult {
    let ConfirmedTransfer { attempts, confirmed, holds, .. } = payment;
    let hold = |id| holds.get(&id).copied().unwrap_or_default();
    let restore =
        |charge: Charge| state.decide_account(charge.account, account::Command::Restore(charge));
    charges(&attempts.request, hold, confirmed.paid, confirmed.fee)
        .into_iter()
        .map(restore)
        .collect()
}

/// Tops up the holds of a reverted transfer, and of a batch's members, toward the fee limit, as far
/// as each account's available balance allows. If a hold stays too small, the institution pays the
/// difference: see [`charges`].
pub(in crate::rules) fn replenish(state: &State, request: &TransferRequest) -> DecisionResult {
    let native = request.intent.network().native_asset();
    let members = request.withdrawals().iter().map(|withdrawal| withdrawal.transfer);
    // Several members can share an account.
    let mut available = BTreeMap::<AccountId, Amount>::new();
    let mut events = Events::default();
    for transfer in members.chain([request.intent.transfer]) {
        let request = state.request(transfer)?;
        for id in request.accounts_with_holds() {
            let account = state.active_account(id)?;
            let full = if Some(id) == request.intent.fee_account {
                request.held()?.get(&native).copied().unwrap_or_default()
            } else {
                request.subsidy_from(id)
            };
            let held = account.holds.get(&transfer).copied().unwrap_or_default();
            let left = available.entry(id).or_insert_with(|| account.available());
            let more = full.saturating_sub(held).min(*left);
            if !more.is_zero() {
                *left = left.saturating_sub(more);
                let raise =
                    account::Command::RaiseHold { transfer, amount: held.saturating_add(more) };
                events = events.and(state.decide_account(id, raise)?);
            }
        }
    }
    Ok(events)
}
