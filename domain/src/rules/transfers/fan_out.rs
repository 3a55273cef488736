//! Rules for *fan-outs*, which split a hot wallet's dominant UTXO into equal parts (decision 0074).
//!
//! Withdrawals spend only confirmed UTXOs, so a wallet with one large UTXO could otherwise pay only
//! one withdrawal per confirmation round.

use crate::{
    aggregates::{
        keys::key::KeyScheme,
        ledger::wallet::{ActiveWallet, Tier, Utxo},
        transfers::{
            budget::max_internal_transfer_cost,
            transfer::{InternalRequested, TransferRequest},
        },
    },
    state::State,
};
use std::collections::BTreeMap;
use strongroom_primitives::{Amount, ErrorCode, Refusal, reasons};

/// The number of outputs of a fan-out. A wallet with this many sizable UTXOs needs none.
pub const FAN_OUT_OUTPUTS: usize = 20;

/// A UTXO is sizable if the largest is at most this many times its value. Counting smaller ones
/// would let an attacker prevent fan-outs by sending dust.
const MAX_SIZE_RATIO: u128 = 100;

/// Returns the UTXO that a fan-out may split: a free one without tokens that holds more than half
/// of the value of a hot wallet with few sizable UTXOs. No output of a fan-out meets this condition,
/// so fan-outs don't repeat.
pub fn fan_out_utxo<'a>(state: &State, wallet: &'a ActiveWallet) -> Option<&'a Utxo> {
    let utxos = wallet.funds.utxos().ok()?;
    // Outside cosigners would have to sign by hand.
    let is_multisig =
        state.key(wallet.key).active().ok()?.plan.protocol.scheme() == KeyScheme::Multisig;
    if wallet.tier != Tier::Hot || wallet.rotation.is_some() || is_multisig {
        return None;
    }
    let largest = utxos.free.largest_first().next().filter(|utxo| utxo.tokens.is_empty())?;
    // After an on-chain cancellation, the refunded account must spend that transaction's output or
    // the change that descends from it.
    // The restriction on a cancellation's refund follows a single change output per transaction.
    if state.cancellations.is_required_parent(&largest.outpoint.txid) {
        return None;
    }
    let reserved = utxos.reserved.values().flat_map(BTreeMap::values);
    let mut sizable =
        utxos.free.largest_first().take(FAN_OUT_OUTPUTS).chain(reserved).filter(|utxo| {
            utxo.amount.units().saturating_mul(MAX_SIZE_RATIO) >= largest.amount.units()
        });
    if sizable.nth(FAN_OUT_OUTPUTS - 1).is_some() {
        return None;
    }
    let rest = wallet.funds.total(wallet.network.native_asset()).saturating_sub(largest.amount);
    (largest.amount > rest).then_some(largest)
}

/// Splits `total` into the outputs of a fan-out, in ascending order. The last gets the remainder.
pub fn fan_out_amounts(total: Amount) -> [Amount; FAN_OUT_OUTPUTS] {
    let count = u128::try_from(FAN_OUT_OUTPUTS).unwrap_or_default();
    let share = Amount::new(total.units().checked_div(count).unwrap_or_default());
    let mut amounts = [share; FAN_OUT_OUTPUTS];
    let [.., last] = &mut amounts;
    *last = share.saturating_add(Amount::new(total.units().checked_rem(count).unwrap_or_default()));
    amounts
}

/// Returns the maximum fee for a fan-out of `amount`: each output alone must be worth the whole fee
/// 20 times over, which keeps it far above dust.
pub fn max_fan_out_cost(amount: Amount) -> Amount {
    let [share, ..] = fan_out_amounts(amount);
    max_internal_transfer_cost(share)
}

/// Checks that a fan-out is needed and worth its fee. Other internal transfers pass.
pub(in crate::rules) fn check(
    state: &State,
    wallet: &ActiveWallet,
    requested: &InternalRequested,
) -> Result<(), Refusal> {
    if !TransferRequest::from(requested).is_fan_out() {
        return Ok(());
    }
    let InternalRequested { intent, internal } = requested;
    if fan_out_utxo(state, wallet).map(|utxo| &utxo.outpoint) != internal.utxos.first() {
        return ErrorCode::InternalTransfer.refuse(reasons::fan_out_not_needed(FAN_OUT_OUTPUTS));
    }
    let limit = max_fan_out_cost(intent.amount);
    if intent.max_fee > limit {
        let [max_fee, limit] = [intent.max_fee, limit].map(|fee| intent.asset.amount(fee));
        return ErrorCode::InternalTransfer
            .refuse(reasons::internal_transfer_max_fee_out_of_range(max_fee, limit));
    }
    Ok(())
}
