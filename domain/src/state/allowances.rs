//! Tracks each contract call's [`Allowance`] through the events of its grant and its revocation.
//!
//! A call that spends an ERC-20 token is surrounded by two internal transfers: the *grant* approves
//! the amount, and the *revocation* resets the allowance to 0.

use crate::{
    aggregates::{
        ledger::wallet::Spends,
        transfers::{
            call::{Allowance, AllowanceState},
            transfer::{InternalRequested, Transfer},
        },
    },
    state::State,
};
use strongroom_primitives::TransferId;

impl State {
    /// Records a newly requested grant or revocation. Ignores other internal transfers.
    pub(crate) fn track_allowance(&mut self, requested: &InternalRequested) {
        let InternalRequested { intent, internal } = requested;
        let Some(call) = internal.allows else { return };
        if let Some(allowance) = self.allowances.get_mut(&call) {
            allowance.state = AllowanceState::Revoking(intent.transfer);
        } else if let Ok(call_request) = self.request(call) {
            let allowance = Allowance {
                wallet: intent.wallet,
                token: intent.destination.clone(),
                spender: call_request.intent.destination.clone(),
                grant: intent.transfer,
                grant_nonce: None,
                state: AllowanceState::Open,
            };
            self.allowances.insert(call, allowance);
        }
    }

    /// Updates a call's allowance after an event of `id`, which is its grant or its revocation.
    pub(crate) fn update_allowance(&mut self, call: TransferId, id: TransferId) {
        let Some(allowance) = self.allowances.get_mut(&call) else { return };
        let transfer = self.transfers.get(&id).unwrap_or(&Transfer::Unknown);
        if id == allowance.grant {
            let active_wallet =
                self.wallets.get(&allowance.wallet).and_then(|wallet| wallet.active().ok());
            if let Some(Ok(Spends::AccountNonce(nonce))) =
                active_wallet.map(|active_wallet| active_wallet.funds.spends(id))
            {
                allowance.grant_nonce = Some(nonce);
            }
            // A grant that was never signed can't reach the chain, so there is nothing to revoke.
            if transfer.ended_unsigned() {
                allowance.state = AllowanceState::NeverGranted;
            }
        } else if transfer.is_confirmed() {
            allowance.state = AllowanceState::Revoked(id);
        } else if transfer.is_open() {
            // This includes a revocation whose confirmation a reorg has undone.
            allowance.state = AllowanceState::Revoking(id);
        } else {
            allowance.state = AllowanceState::Open;
        }
        self.prune_allowance(call);
    }

    /// Prunes an allowance once its call has been pruned and no reorg can restore it.
    pub(crate) fn prune_allowance(&mut self, call: TransferId) {
        let is_settled = self.allowances.get(&call).is_some_and(|allowance| {
            allowance.has_ended()
                && allowance.revocation().is_none_or(|id| !self.transfer(id).is_open())
        });
        if is_settled && !self.transfers.contains_key(&call) {
            self.allowances.remove(&call);
        }
    }

    /// Returns whether a transfer stops counting toward velocity limits, because it ended before it
    /// could be signed.
    ///
    /// A call with an allowance never does, because its contract could take the tokens without
    /// being called.
    pub fn releases_velocity(&self, id: TransferId) -> bool {
        self.transfer(id).ended_unsigned() && !self.allowances.contains_key(&id)
    }
}
