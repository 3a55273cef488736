//! Rules for Safe wallets on EVM networks (decision 0091).
//!
//! A Safe's owners sign what it pays, but it can't send a transaction. A hot wallet does that in a
//! *submission*: an automatic internal transfer, whose fee the gas station pays. So a Safe's own
//! transfers have no fee, and no fee bump needs its owners.

use super::{freeze, internal_transfers::InternalTransferLimits};
use crate::{
    aggregates::{
        ledger::wallet::{ActiveWallet, Tier},
        transfers::{
            intent::Intent,
            transfer::{InternalRequested, InternalTransfer, ReturnPurpose, SafeSubmission},
        },
    },
    state::State,
};
use strongroom_primitives::{
    Address, Amount, Asset, ErrorCode, Network, Refusal, Timestamp, TransferId, WalletId, reasons,
};

/// Checks that a wallet on `network` in `tier` can be a Safe.
pub(in crate::rules) fn check_wallet(
    state: &State,
    network: Network,
    tier: Tier,
) -> Result<(), Refusal> {
    if tier == Tier::Hot {
        return ErrorCode::WalletTier.refuse(reasons::safe_tier_hot());
    }
    if !state.policy()?.gas_station.contains_key(&network) {
        return ErrorCode::WalletState.refuse(reasons::safe_needs_gas_station(network));
    }
    Ok(())
}

/// Refuses a transfer from a Safe, unless it is a plain payment of a fungible asset without a fee.
pub(in crate::rules) fn check_intent(intent: &Intent) -> Result<(), Refusal> {
    if intent.call.is_some() || intent.asset.item().is_some() {
        return ErrorCode::WalletState.refuse(reasons::safe_only_pays(intent.wallet));
    }
    if !intent.max_fee.is_zero() {
        return ErrorCode::MaxFee.refuse(reasons::safe_has_no_max_fee(intent.wallet));
    }
    Ok(())
}

/// Refuses to change the fee of a transfer from a Safe. Other transfers pass.
pub(in crate::rules) fn check_has_fee(state: &State, intent: &Intent) -> Result<(), Refusal> {
    if state.is_safe(intent.wallet) {
        return ErrorCode::MaxFee.refuse(reasons::safe_has_no_max_fee(intent.wallet));
    }
    Ok(())
}

/// Returns whether a wallet may submit the transactions of Safes on `network`.
fn can_submit(wallet: &ActiveWallet, network: Network) -> bool {
    wallet.network == network && wallet.tier == Tier::Hot && wallet.rotation.is_none()
}

/// Returns the wallets that may submit a Safe's transactions.
pub fn safe_submitters(
    state: &State,
    network: Network,
) -> impl Iterator<Item = (WalletId, &ActiveWallet)> {
    state.active_wallets().filter(move |(_, wallet)| can_submit(wallet, network))
}

/// Returns how much of `asset` a wallet keeps for one submission. Otherwise withdrawals could empty
/// it, and it couldn't pay for its own refill. Zero unless its network has a Safe.
pub fn gas_reserve(state: &State, id: WalletId, asset: Asset) -> Amount {
    let (Ok(wallet), Ok(policy)) = (state.active_wallet(id), state.policy()) else {
        return Amount::ZERO;
    };
    let network = wallet.network;
    let has_safe =
        || state.active_wallets().any(|(id, other)| other.network == network && state.is_safe(id));
    let applies = asset.is_native() && network.has_calls() && can_submit(wallet, network);
    let station = policy.gas_station.get(&network).filter(|_| applies && has_safe());
    station.map_or(Amount::ZERO, |station| station.max_fee)
}

/// Checks that a submission's call is still wanted. `chains` checks the call of a deployment.
///
/// # Errors
///
/// Refuses an execution unless it is of a signed attempt of the Safe's open transfer, which no freeze
/// or cancellation stops.
pub fn check_submission(state: &State, submission: &SafeSubmission) -> Result<(), Refusal> {
    let Some(id) = submission.transfer else { return Ok(()) };
    let transfer = state.transfer(id);
    let Some(attempts) = transfer.attempts() else { return transfer.wrong_state() };
    let signed = attempts.complete.values().find(|it| it.signed.raw == submission.data);
    let Some(signed) = signed.filter(|_| attempts.request.intent.wallet == submission.safe) else {
        return ErrorCode::InternalTransfer.refuse(reasons::safe_submission_mismatch());
    };
    if attempts.is_cancellation_decided() && signed.returns != Some(ReturnPurpose::Cancellation) {
        return ErrorCode::TransferState.refuse(reasons::safe_payment_canceled(id));
    }
    freeze::check_request(state, &attempts.request, signed.returns)
}

/// Builds the transfer with the ID `transfer` in which `wallet` makes a submission's call of
/// `contract`. It has the highest max fee that internal transfers may have.
///
/// # Errors
///
/// Refuses if `wallet` isn't one of the [`safe_submitters`], or if [`check_submission`] does.
pub fn submission_transfer(
    state: &State,
    wallet: WalletId,
    transfer: TransferId,
    (contract, submission): (&Address, &SafeSubmission),
    now: Timestamp,
) -> Result<InternalRequested, Refusal> {
    let network = state.active_wallet(submission.safe)?.network;
    if !state.is_safe(submission.safe) || !can_submit(state.active_wallet(wallet)?, network) {
        let reason = reasons::safe_submitter_invalid(wallet, submission.safe);
        return ErrorCode::InternalTransfer.refuse(reason);
    }
    check_submission(state, submission)?;
    let limits = InternalTransferLimits::for_wallet(state, wallet, now)?;
    let intent = limits.call_intent(transfer, wallet, network, contract);
    let submits = Some(Box::new(submission.clone()));
    Ok(InternalRequested {
        intent,
        internal: InternalTransfer { submits, ..limits.within(wallet) },
    })
}

/// Checks a requested submission. The server may choose only its wallet, ID and max fee.
pub(super) fn check_internal_transfer(
    state: &State,
    submission: &SafeSubmission,
    requested: &InternalRequested,
    now: Timestamp,
) -> Result<(), Refusal> {
    let Intent { transfer, wallet, ref destination, max_fee, .. } = requested.intent;
    let mut expected =
        submission_transfer(state, wallet, transfer, (destination, submission), now)?;
    expected.intent.max_fee = max_fee;
    if *requested == expected {
        return Ok(());
    }
    ErrorCode::InternalTransfer.refuse(reasons::safe_submission_mismatch())
}

/// Refuses an NFT for a Safe. Its owners sign no NFT transfer, so it could never leave.
pub(in crate::rules) fn check_can_hold(
    state: &State,
    wallet: WalletId,
    asset: Asset,
) -> Result<(), Refusal> {
    if asset.item().is_some() && state.is_safe(wallet) {
        return ErrorCode::DepositState.refuse(reasons::safe_only_pays(wallet));
    }
    Ok(())
}
