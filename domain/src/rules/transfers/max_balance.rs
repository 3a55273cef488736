//! Rebalancing between wallet tiers, which keeps most funds in colder wallets.
//!
//! The policy can give a wallet a [`MaxBalance`] for each asset. Above `max`, the server moves
//! everything beyond `keep` to the named colder wallet. That needs no approval, because the funds
//! stay within the institution. Below `low`, the server proposes a *refill* up to `keep`, which the
//! colder wallet's quorum must approve. A user can propose a refill between any two wallets of a pool.
//!
//! Withdrawals that [wait for liquidity](super::liquidity) count as already spent.

use super::{internal_transfers, liquidity, request, safe::gas_reserve};
use crate::{
    aggregates::{
        ledger::wallet::DerivedAddress,
        policy::MaxBalance,
        transfers::{
            intent::Intent,
            transfer::{InternalRequested, TransferKind, TransferRequest},
        },
    },
    rules::{DecisionResult, approvals::proposal::NewProposal, ledger::pools},
    state::State,
};
use strongroom_primitives::{
    Amount, Asset, ErrorCode, Reason, Refusal, Role, Timestamp, UserId, WalletId, reasons,
};

fn refuse<T>(reason: Reason) -> Result<T, Refusal> {
    ErrorCode::InternalTransfer.refuse(reason)
}

/// Returns the max balance that the policy sets for `asset` in a wallet, if any.
///
/// # Errors
///
/// Refuses if either wallet is not active, if `asset` is a token on a UTXO network, or if the
/// configured colder wallet is not in a colder tier on the same network and in the same pool.
pub fn max_balance_of(
    state: &State,
    id: WalletId,
    asset: Asset,
) -> Result<Option<MaxBalance>, Refusal> {
    let wallet = state.active_wallet(id)?;
    let policy = state.policy()?;
    let Some(max_balance) = policy.max_balance(id, (wallet.network, wallet.tier), asset).copied()
    else {
        return Ok(None);
    };
    if wallet.network.funds().has_utxos() && !asset.is_native() {
        return ErrorCode::WalletTier.refuse(reasons::max_balance_on_utxo_token(asset));
    }
    let colder = state.active_wallet(max_balance.colder)?;
    pools::check_wallets(state, id, max_balance.colder)?;
    if colder.tier > wallet.tier && colder.network == wallet.network {
        return Ok(Some(max_balance));
    }
    ErrorCode::WalletTier.refuse(reasons::rebalance_target_not_colder(id, max_balance.colder))
}

/// Whether a transfer of the excess from wallet `id` to its colder wallet is already in flight.
pub fn has_open_rebalance(state: &State, id: WalletId, max_balance: &MaxBalance) -> bool {
    state.transfers_from(id).any(|(_, request)| {
        request.kind.receiver() == Some(max_balance.colder)
            && request.intent.asset == max_balance.asset
    })
}

/// Checks that an internal transfer moves only the excess over the max balance, and only to the
/// configured colder wallet.
///
/// Only one may be in flight at a time, because an earlier one may not have reserved its funds yet.
pub(in crate::rules) fn check_excess(
    state: &State,
    requested: &InternalRequested,
) -> Result<(), Refusal> {
    let InternalRequested { intent, internal } = requested;
    let max_balance = max_balance_of(state, intent.wallet, intent.asset)?;
    let Some(max_balance) = max_balance.filter(|max_balance| max_balance.colder == internal.to)
    else {
        return refuse(reasons::rebalance_not_configured(intent.wallet, internal.to));
    };
    if has_open_rebalance(state, intent.wallet, &max_balance) {
        return refuse(reasons::rebalance_in_flight());
    }
    let excess = excess_balance(state, intent.wallet, &max_balance);
    if !excess.is_zero() && intent.amount <= excess {
        return Ok(());
    }
    let free = state.active_wallet(intent.wallet)?.funds.free(intent.asset);
    let MaxBalance { max, keep, .. } = max_balance;
    refuse(reasons::rebalance_outside_limits(
        intent.asset.amount(free),
        intent.asset.amount(max),
        intent.asset.amount(keep),
    ))
}

/// Whether a refill of `asset` into wallet `id` is approved, or the server's own awaits approval.
pub fn is_being_refilled(state: &State, id: WalletId, asset: Asset) -> bool {
    !liquidity::incoming(state, id, asset).is_zero()
}

/// Returns how much may move from wallet `id` to its colder wallet. Zero unless it is above `max`.
/// It keeps `keep` and what waiting withdrawals need, but never more than `max`.
pub fn excess_balance(state: &State, id: WalletId, max_balance: &MaxBalance) -> Amount {
    let MaxBalance { asset, max, keep, .. } = *max_balance;
    let free = state.active_wallet(id).map_or(Amount::ZERO, |wallet| wallet.funds.free(asset));
    if free <= max {
        return Amount::ZERO;
    }
    let awaiting = liquidity::awaiting_liquidity(state, id, asset);
    free.saturating_sub(keep.saturating_add(awaiting).min(max).max(gas_reserve(state, id, asset)))
}

/// Returns whether wallet `id` would have less than `low` after its waiting withdrawals.
pub fn is_low(state: &State, id: WalletId, max_balance: &MaxBalance) -> bool {
    let MaxBalance { asset, low, .. } = *max_balance;
    let awaiting = liquidity::awaiting_liquidity(state, id, asset);
    let needed = low.max(gas_reserve(state, id, asset)).saturating_add(awaiting);
    !low.is_zero() && liquidity::usable_balance(state, id, asset) < needed
}

/// Returns the largest refill that the server may request for wallet `id`: enough to leave `keep`
/// after open refills and waiting withdrawals, but within `max`. Zero unless those withdrawals would
/// leave less than `low`.
pub fn refill_amount(state: &State, id: WalletId, max_balance: &MaxBalance) -> Amount {
    if !is_low(state, id, max_balance) {
        return Amount::ZERO;
    }
    let MaxBalance { asset, max, keep, .. } = *max_balance;
    let balance = liquidity::usable_balance(state, id, asset);
    let awaiting = liquidity::awaiting_liquidity(state, id, asset);
    let expected = balance.saturating_add(liquidity::incoming(state, id, asset));
    // Waiting withdrawals can't use what transfers in flight have reserved.
    let reserved = liquidity::reserved(state, id, asset);
    let besides = if awaiting.is_zero() { keep } else { keep.max(reserved) };
    besides.saturating_add(awaiting).min(max).saturating_sub(expected)
}

/// Checks that the policy has wallet `to` refilled from the intent's wallet now.
fn check_low(state: &State, intent: &Intent, to: WalletId) -> Result<(), Refusal> {
    let max_balance = max_balance_of(state, to, intent.asset)?;
    let Some(max_balance) = max_balance.filter(|max_balance| max_balance.colder == intent.wallet)
    else {
        return refuse(reasons::refill_not_configured(intent.wallet, to));
    };
    if is_being_refilled(state, to, intent.asset) {
        return refuse(reasons::refill_in_flight(to));
    }
    let missing = refill_amount(state, to, &max_balance);
    if missing.is_zero() || intent.amount > missing {
        return refuse(reasons::refill_outside_limits(
            to,
            intent.asset.amount(state.active_wallet(to)?.funds.total(intent.asset)),
            intent.asset.amount(max_balance.low),
            intent.asset.amount(max_balance.keep),
        ));
    }
    Ok(())
}

/// Checks a user's refill: the wallets are in one pool, and `to` stays within its max balance.
fn check_manual(
    state: &State,
    intent: &Intent,
    to: WalletId,
    initiator: UserId,
) -> Result<(), Refusal> {
    state.governance.in_force()?.may(initiator, &[Role::Initiator])?;
    pools::check_wallets(state, intent.wallet, to)?;
    if !liquidity::refill_sources(state, to).any(|(source, _)| source == intent.wallet) {
        return refuse(reasons::refill_source_invalid(intent.wallet, to));
    }
    let (wallet, asset) = (state.active_wallet(to)?, intent.asset);
    if wallet.network.funds().has_utxos() && !asset.is_native() {
        return refuse(reasons::internal_transfer_of_utxo_token());
    }
    request::check_waiting(state, state.active_account(intent.require_account()?)?.client)?;
    // Unapproved ones count here, or one initiator could use up the payer's velocity limits with many.
    let others = liquidity::open_refills(state, to, asset).map(|request| request.intent.amount);
    check_room(state, intent, to, liquidity::sum(others))
}

/// Checks that a refill fits under the max balance of wallet `to`, after other refills bring `others`.
fn check_room(state: &State, intent: &Intent, to: WalletId, others: Amount) -> Result<(), Refusal> {
    let (wallet, asset) = (state.active_wallet(to)?, intent.asset);
    let Some(limit) = state.policy()?.max_balance(to, (wallet.network, wallet.tier), asset) else {
        return Ok(());
    };
    let held = liquidity::unfrozen_balance(wallet, asset);
    let room = limit.max.saturating_sub(held).saturating_sub(others);
    if intent.amount <= room {
        return Ok(());
    }
    refuse(reasons::refill_above_max_balance(to, asset.amount(limit.max), asset.amount(room)))
}

/// Checks the receiver of a transfer between two wallets again before its first attempt. Other
/// transfers pass.
///
/// # Errors
///
/// Refuses if that wallet has been rotated since the request. Also if a user's refill no longer fits
/// under its max balance, because the server's own refill ignores it while it awaits approval.
pub fn check_receiving_wallet(state: &State, request: &TransferRequest) -> Result<(), Refusal> {
    let Some(to) = request.kind.receiver().filter(|to| *to != request.intent.wallet) else {
        return Ok(());
    };
    state.active_wallet(to)?.check_not_rotated()?;
    if !matches!(request.kind, TransferKind::Refill { .. }) || liquidity::is_servers(request) {
        return Ok(());
    }
    let intent = &request.intent;
    let others = liquidity::incoming(state, to, intent.asset).saturating_sub(intent.amount);
    check_room(state, intent, to, others)
}

/// Decides a request to refill wallet `to`, which the paying wallet's quorum must approve. The
/// pool's gas station account pays the fee.
pub(in crate::rules) fn refill(
    state: &State,
    intent: &Intent,
    to: WalletId,
    new_proposal: NewProposal,
    now: Timestamp,
) -> DecisionResult {
    let wallet = state.active_wallet(to)?;
    wallet.check_not_rotated()?;
    internal_transfers::check_receiver(state, wallet)?;
    super::safe::check_can_hold(state, to, intent.asset)?;
    if new_proposal.initiator == UserId::SERVER {
        check_low(state, intent, to)?;
    } else {
        check_manual(state, intent, to, new_proposal.initiator)?;
    }
    let is_pool_address = |derived: &DerivedAddress| {
        internal_transfers::is_pool_address(intent.network(), derived.path)
    };
    if !wallet.addresses.get(&intent.destination).is_some_and(is_pool_address) {
        return refuse(reasons::refill_destination_invalid(&intent.destination, to));
    }
    internal_transfers::check_gas_station_terms(state, intent)?;
    if intent.subtract_fee {
        return refuse(reasons::refill_fee_subtracted());
    }
    request::record_request(state, intent, Some(to), new_proposal, now)
}
