//! The last step of a key rotation: retiring the old wallet's key.
//!
//! A rotation replaces a wallet with a successor that has a new key. `proposal_kinds/rotate.rs`
//! starts it, and rotation transfers then move the funds to the successor.

use crate::{aggregates::keys::key, rules::DecisionResult, state::State};
use strongroom_primitives::{ErrorCode, Refusal, WalletId, reasons};

/// Retires the key of a rotated wallet, once none of the key's wallets needs it.
pub(in crate::rules) fn retire(state: &State, id: WalletId) -> DecisionResult {
    let key = state.active_wallet(id)?.key;
    for wallet in &state.key(key).existing()?.wallets {
        check_rotation_complete(state, *wallet)?;
    }
    state.decide_key(key, key::Command::Retire)
}

/// Checks that a wallet is rotated, and has no transfer in flight and no balance that is worth a
/// rotation transfer.
///
/// # Errors
///
/// [`ErrorCode::InternalTransfer`] while the wallet still needs its key.
pub fn check_rotation_complete(state: &State, id: WalletId) -> Result<(), Refusal> {
    let wallet = state.active_wallet(id)?;
    wallet.rotation()?;
    let tokens = &state.policy()?.tokens;
    let mut assets = wallet.tokens().into_iter().chain([wallet.network.native_asset()]);
    if assets.any(|asset| wallet.rotation_dust(asset, tokens).is_none()) {
        return ErrorCode::InternalTransfer.refuse(reasons::rotation_funds_remaining(id));
    }
    if state.transfers_from(id).next().is_some() || wallet.funds.has_reservations() {
        return ErrorCode::InternalTransfer.refuse(reasons::rotation_transfers_in_flight(id));
    }
    Ok(())
}
