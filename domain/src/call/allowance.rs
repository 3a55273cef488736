//! Tracks the ERC-20 allowances (`approve`) that let a contract take the tokens for one call.
//!
//! Two internal transfers surround such a call: the *grant* approves exactly the call's amount, and
//! the *revocation* resets the allowance to 0. The revocation always follows, even if the call used
//! up the allowance. It can therefore be signed before the call's outcome is known, and the log
//! records the end of every allowance. The rules are in `decision/calls.rs`.
//!
//! # States
//!
//! An [`Allowance`] encodes its state in `revocation` and `is_over`:
//!
//! - **Open** (no `revocation`, not `is_over`): the grant has been requested. Once it is signed,
//!   the call and the revocation can follow, with account nonces above `grant_nonce`. If the grant
//!   ends before any signer could sign it, the allowance is *ended* without a revocation.
//! - **Revoking** (`revocation` is set, not `is_over`): the revocation is in flight. If it
//!   confirms, the allowance is *ended*. If it fails, the allowance is *open* again, and needs
//!   another revocation.
//! - **Ended** (`is_over`): the contract can no longer take tokens. A reorg that reverts the
//!   revocation returns the allowance to *revoking*, so the record is kept until the call itself
//!   has been pruned.

use super::{Call, Function};
use crate::{
    Address, Amount, ErrorCode, Intent, Refusal, Spends, State, Tokens, TransferId, WalletId,
    reasons,
    transfer::{InternalRequested, Transfer},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The allowance for one call, tracked from the moment its grant is requested.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Allowance {
    /// The wallet whose tokens the spender may take.
    pub wallet: WalletId,
    /// The token's contract.
    pub token: Address,
    /// The contract that is called, and that receives the allowance.
    pub spender: Address,
    /// The internal transfer that grants the allowance.
    pub grant: TransferId,
    /// The grant's account nonce, or `None` before its first attempt.
    pub grant_nonce: Option<u64>,
    /// The internal transfer that revokes the allowance. Reset to `None` if it fails, so that
    /// another can follow.
    pub revocation: Option<TransferId>,
    /// Whether the revocation is confirmed, or the grant ended before any signer could sign it.
    pub is_over: bool,
}

impl Intent {
    /// Returns the token contract for which this call needs an allowance.
    ///
    /// Returns `None` for a plain withdrawal, for the native asset, and for a call to the token's
    /// own contract.
    pub fn allowance_token<'a>(&self, tokens: &'a Tokens) -> Option<&'a Address> {
        self.call.as_ref()?;
        let contract = tokens.get(self.asset)?.id.contract();
        (!contract.as_str().eq_ignore_ascii_case(self.destination.as_str())).then_some(contract)
    }
}

impl Call {
    /// Builds the call `approve(spender, amount)` of ERC-20.
    pub(crate) fn approve(spender: &Address, amount: Amount) -> Result<Self, Refusal> {
        let template = format!("approve(address {spender}, uint256 {amount})");
        let function = Function::parse(&template).map_err(|error| {
            let reason = reasons::allowance_spender_invalid(spender).with_diagnostic(error);
            Refusal::new(ErrorCode::CallInvalid, reason)
        })?;
        Ok(Self { function, values: BTreeMap::new() })
    }
}

impl State {
    /// Records a newly requested grant or revocation. Ignores other internal transfers.
    pub(crate) fn track_allowance(&mut self, requested: &InternalRequested) {
        let InternalRequested { intent, internal } = requested;
        let Some(call) = internal.allows else { return };
        if let Some(allowance) = self.allowances.get_mut(&call) {
            allowance.revocation = Some(intent.transfer);
        } else if let Ok(call_request) = self.request(call) {
            let allowance = Allowance {
                wallet: intent.wallet,
                token: intent.destination.clone(),
                spender: call_request.intent.destination.clone(),
                grant: intent.transfer,
                grant_nonce: None,
                revocation: None,
                is_over: false,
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
            allowance.is_over |= transfer.ended_unsigned();
        } else {
            // `id` is the revocation. A reorg can undo its confirmation, which resets `is_over`.
            allowance.is_over = transfer.is_confirmed();
            allowance.revocation = (transfer.is_open() || transfer.is_confirmed()).then_some(id);
        }
        self.prune_allowance(call);
    }

    /// Prunes an allowance once its call has been pruned and no reorg can restore it.
    pub(crate) fn prune_allowance(&mut self, call: TransferId) {
        let is_settled = self.allowances.get(&call).is_some_and(|allowance| {
            allowance.is_over && allowance.revocation.is_none_or(|id| !self.transfer(id).is_open())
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
