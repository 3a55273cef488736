//! Tracks the ERC-20 allowances (`approve`) that let a contract take the tokens for one call.
//!
//! Two internal transfers surround such a call: the *grant* approves exactly the call's amount, and
//! the *revocation* resets the allowance to 0. The revocation always follows, even if the call used
//! up the allowance. It can therefore be signed before the call's outcome is known, and the log
//! records the end of every allowance. The rules are in `rules/transfers/calls.rs`.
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
use crate::aggregates::transfers::intent::Intent;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use strongroom_primitives::{
    Address, Amount, ErrorCode, Refusal, Tokens, TransferId, WalletId, reasons,
};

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
