//! The end of a rotation. `proposal/kinds/rotate.rs` begins it, and sweeps empty the wallet.

use super::DecisionResult;
use crate::{ErrorCode, State, WalletId, key};

/// Retires the key of a rotated wallet that holds nothing worth a sweep.
pub(super) fn retire(state: &State, id: WalletId) -> DecisionResult {
    let wallet = state.active_wallet(id)?;
    wallet.rotation()?;
    let tokens = &state.policy()?.tokens;
    let mut assets = wallet.tokens().into_iter().chain([wallet.network.native_asset()]);
    if assets.any(|asset| wallet.left_behind(asset, tokens).is_none()) {
        return ErrorCode::InternalTransfer
            .refuse("the wallet still holds something that is worth a rotation transfer");
    }
    if state.transfers_from(id).next().is_some() || wallet.funds.has_reservations() {
        return ErrorCode::InternalTransfer.refuse("a transfer out of the wallet isn't over yet");
    }
    state.decide_key(wallet.key, key::Command::Retire)
}
