//! Builds the alerts for *internal transfers* (sweeps and other moves between our own addresses)
//! that are held up, because the approved fee limits are too low or there isn't enough of the
//! native asset for their fees (*gas*).
//!
//! One shortage can hold up many wallets and pending transfers. They share one alert, whose
//! suggested limits cover everything that is waiting.

use super::{InternalTransfers, address_text, choice::MAX_CANDIDATES};
use crate::{
    reasons,
    worker::{Job as _, StateReason},
};
use strongroom_chains::{round_up, sufficient_limit};
use strongroom_domain::{
    AddressPath, Amount, InternalTransferLimits, Network, State, Tokens, WalletId,
    governance::Role,
    wallet::{ActiveWallet, Funds},
};

/// A token deposit takes about three times its sweep's fee from the budget, because it is topped up
/// to twice that. And fees may double while the quorum votes.
const BUDGET_FACTOR: u128 = 6;

/// Returns the alert for an internal transfer of `wallet` whose `cost` exceeds the max fee or the
/// budget.
pub(crate) fn too_expensive(
    state: &State,
    wallet: WalletId,
    network: Network,
    limits: &InternalTransferLimits,
    cost: Amount,
) -> StateReason {
    let is_above_max_fee = cost > limits.max_fee;
    let new_max_fee =
        if is_above_max_fee { sufficient_limit(cost, Amount::ZERO) } else { limits.max_fee };
    // A token's top-ups and its sweep can each take at most the max fee.
    let each =
        cost.units().saturating_mul(BUDGET_FACTOR).min(new_max_fee.units().saturating_mul(2));
    let rotated = limits.rotation.and(Some(wallet));
    let count = backlog(state, network, rotated, Amount::new(each)).max(1);
    let all = Amount::new(each.saturating_mul(u128::try_from(count).unwrap_or(u128::MAX)));
    // One more max fee leaves room for a subsidy.
    let needed = limits.budget.authorized().saturating_add(all).saturating_add(new_max_fee);
    let new_total = round_up(needed, 2).max(limits.total);
    let [max_fee, total, left, new_max_fee, new_total] =
        [limits.max_fee, limits.total, limits.budget.left(limits.total), new_max_fee, new_total]
            .map(|amount| network.native_asset().amount(amount));
    let reason = match (rotated, is_above_max_fee) {
        (Some(_), true) => reasons::rotation_max_fee_too_low(max_fee, new_max_fee, new_total),
        (Some(_), false) => reasons::rotation_budget_low(left, total, new_total),
        (None, true) => reasons::gas_station_max_fee_too_low(max_fee, new_max_fee, new_total),
        (None, false) => reasons::daily_fee_budget_low(left, total, new_total),
    };
    let cause = if rotated.is_some() {
        format!("the rotation of wallet {wallet}")
    } else {
        format!("the gas station of {network}")
    };
    StateReason::new(reason).alert(Role::Initiator).shortage(InternalTransfers::NAME, cause, cost)
}

/// Counts the pending and future transfers that one budget must cover: that of the `rotated` wallet,
/// or else that of the network's gas station. Native funds of up to `dust` don't count.
fn backlog(state: &State, network: Network, rotated: Option<WalletId>, dust: Amount) -> usize {
    let tokens = state.tokens();
    let covered = |id: WalletId| {
        let wallet = state.wallets.get(&id)?.active().ok()?;
        let own_budget = wallet.rotation.is_some().then_some(id);
        (wallet.network == network && own_budget == rotated).then_some(wallet)
    };
    let open = state.open_transfers.iter().filter_map(|id| state.transfers.get(id)?.attempts());
    let pending = open
        .map(|attempts| &attempts.request)
        .filter(|request| request.is_automatic() && covered(request.intent.wallet).is_some())
        .count();
    let wallets = state.wallets.keys().copied().filter_map(covered);
    wallets.map(|wallet| unmoved(wallet, &tokens, dust)).fold(pending, usize::saturating_add)
}

/// Counts the balances or UTXOs that a wallet has yet to move, up to [`MAX_CANDIDATES`] per asset.
fn unmoved(wallet: &ActiveWallet, tokens: &Tokens, dust: Amount) -> usize {
    let is_rotated = wallet.rotation.is_some();
    match &wallet.funds {
        Funds::Utxos(utxos) if is_rotated => {
            let largest = utxos.free.largest_first().take(MAX_CANDIDATES);
            largest.take_while(|utxo| utxo.amount > dust).count()
        }
        // Further consolidations can wait for another day.
        Funds::Utxos(_) => 0,
        Funds::Balance(balance) => {
            let counts = balance.assets().map(|asset| {
                let is_worth_moving = |amount: Amount| {
                    (asset.is_native() && amount > dust)
                        || tokens.get(asset).is_some_and(|token| token.is_swept(amount))
                };
                let movable = balance
                    .free_at(asset)
                    .filter(|(at, _)| is_rotated || *at != AddressPath::OMNIBUS);
                movable
                    .take(MAX_CANDIDATES)
                    .take_while(|(_, amount)| is_worth_moving(*amount))
                    .count()
            });
            counts.sum()
        }
    }
}

/// Returns the alert for an omnibus address that lacks `amount` of the native asset for fees.
pub(crate) fn needs_native_asset(
    wallet: WalletId,
    from: &ActiveWallet,
    amount: Amount,
) -> StateReason {
    let address = address_text(from, AddressPath::OMNIBUS);
    let reason =
        reasons::omnibus_address_lacks_gas(&address, from.network.native_asset().amount(amount));
    let cause = format!("the gas of wallet {wallet}");
    StateReason::new(reason).alert(Role::Initiator).shortage(InternalTransfers::NAME, cause, amount)
}
