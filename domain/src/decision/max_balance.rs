//! Rebalancing between wallet tiers, which keeps most funds in colder wallets.
//!
//! The policy can give a wallet a [`MaxBalance`] for each asset. Above `max`, the server moves
//! everything beyond `keep` to the named colder wallet. That needs no approval, because the funds
//! stay within the institution. Below `low`, the server proposes a *refill* up to `keep`, which the
//! colder wallet's quorum must approve. This module validates both kinds of request.

use super::{DecisionResult, internal_transfers, proposal::NewProposal, request};
use crate::{
    Asset, ErrorCode, Intent, Refusal, State, Timestamp, WalletId,
    policy::{GasStation, MaxBalance},
    transfer::InternalRequested,
    wallet::DerivedAddress,
};

fn refuse<T>(reason: impl Into<crate::Reason>) -> Result<T, Refusal> {
    ErrorCode::InternalTransfer.refuse(reason)
}

/// Returns the max balance that the policy sets for `asset` in a wallet, if any.
///
/// # Errors
///
/// Refuses if either wallet is not active, if `asset` is a token on a UTXO network, or if the
/// configured colder wallet is not in a colder tier on the same network.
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
        let reason = format!(
            "{asset} can't have a max balance: tokens move with the native asset of their UTXOs"
        );
        return ErrorCode::WalletTier.refuse(reason);
    }
    let colder = state.active_wallet(max_balance.colder)?;
    if colder.tier > wallet.tier && colder.network == wallet.network {
        return Ok(Some(max_balance));
    }
    let reason = format!(
        "the policy sends what wallet {id} has too much to wallet {}, which is not colder, or on \
         another network",
        max_balance.colder
    );
    ErrorCode::WalletTier.refuse(reason)
}

/// Whether a transfer of the excess from wallet `id` to its colder wallet is already in flight.
pub fn has_open_rebalance(state: &State, id: WalletId, max_balance: &MaxBalance) -> bool {
    state.transfers_from(id).any(|(_, request)| {
        request.internal.as_ref().is_some_and(|internal| internal.to == max_balance.colder)
            && request.intent.asset == max_balance.asset
    })
}

/// Checks that an internal transfer moves only the excess over the max balance, and only to the
/// configured colder wallet.
///
/// Only one may be in flight at a time, because an earlier one may not have reserved its funds yet.
pub(super) fn check_excess(state: &State, requested: &InternalRequested) -> Result<(), Refusal> {
    let InternalRequested { intent, internal } = requested;
    let max_balance = max_balance_of(state, intent.wallet, intent.asset)?;
    let Some(max_balance) = max_balance.filter(|max_balance| max_balance.colder == internal.to)
    else {
        return refuse(format!("the policy sends nothing from there to wallet {}", internal.to));
    };
    if has_open_rebalance(state, intent.wallet, &max_balance) {
        return refuse("another internal transfer to the colder wallet is not over");
    }
    let free = state.active_wallet(intent.wallet)?.funds.free(intent.asset);
    let MaxBalance { max, keep, .. } = max_balance;
    if free > max && free.checked_sub(intent.amount).is_some_and(|left| left >= keep) {
        return Ok(());
    }
    refuse(format!(
        "the wallet has {free} free: it sends something to the colder one above {max}, and keeps \
         {keep}"
    ))
}

/// Whether a refill of `asset` into wallet `id` is awaiting approval or in flight.
pub fn is_being_refilled(state: &State, id: WalletId, asset: Asset) -> bool {
    let mut open_requests =
        state.open_transfers.iter().filter_map(|id| state.transfers.get(id)?.request());
    open_requests.any(|request| {
        let is_refill = request.internal.as_ref().is_some_and(|internal| internal.to == id);
        is_refill && request.proposal.is_some() && request.intent.asset == asset
    })
}

/// Decides the server's request to refill wallet `to` from its colder wallet, whose quorum must
/// approve it. The network's gas station account pays the fee.
pub(super) fn refill(
    state: &State,
    intent: &Intent,
    to: WalletId,
    new_proposal: NewProposal,
    now: Timestamp,
) -> DecisionResult {
    let wallet = state.active_wallet(to)?;
    wallet.check_not_rotated()?;
    internal_transfers::check_receiver(state, wallet)?;
    let max_balance = max_balance_of(state, to, intent.asset)?;
    let Some(max_balance) = max_balance.filter(|max_balance| max_balance.colder == intent.wallet)
    else {
        return refuse(format!("the policy doesn't refill wallet {to} from there"));
    };
    let balance = wallet.funds.total(intent.asset);
    let missing = max_balance.keep.saturating_sub(balance);
    if balance >= max_balance.low || intent.amount > missing {
        return refuse(format!(
            "wallet {to} has {balance}: it is refilled below {}, and up to {}",
            max_balance.low, max_balance.keep
        ));
    }
    if is_being_refilled(state, to, intent.asset) {
        return refuse(format!("wallet {to} is being refilled already"));
    }
    let is_own =
        |derived: &DerivedAddress| internal_transfers::is_own(intent.network(), derived.path);
    if !wallet.addresses.get(&intent.destination).is_some_and(is_own) {
        return refuse(format!("{} isn't an address of wallet {to}'s own", intent.destination));
    }
    let GasStation { account, max_fee, .. } =
        *internal_transfers::gas_station(state, intent.network())?;
    if intent.account != account || intent.fee_account != account || intent.max_fee > max_fee {
        return refuse(format!("account {account} must pay the fee, and at most {max_fee}"));
    }
    if intent.subtract_fee {
        return refuse("the fee of a refill doesn't come out of its amount");
    }
    request::record_request(state, intent, Some(to), new_proposal, now)
}
