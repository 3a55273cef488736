//! Tracks the ERC-20 allowances (`approve`) that let a contract take the tokens for one call.
//!
//! Two internal transfers surround such a call: the *grant* approves exactly the call's amount, and
//! the *revocation* resets the allowance to 0. The revocation always follows, even if the call used
//! up the allowance. It can therefore be signed before the call's outcome is known, and the log
//! records the end of every allowance. The rules are in `rules/transfers/calls.rs`.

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
    /// Whether the contract can still take tokens.
    pub state: AllowanceState,
}

/// The progress of an [`Allowance`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AllowanceState {
    /// The grant has been requested. Once it is signed, the call and the revocation can follow,
    /// with account nonces above the grant's.
    Open,
    /// This revocation is in flight. If it fails, the allowance is open again, and needs another.
    Revoking(TransferId),
    /// This revocation is confirmed. A reorg can revert it, so the record is kept until the call
    /// itself has been pruned.
    Revoked(TransferId),
    /// The grant ended before any signer could sign it, so there is nothing to revoke.
    NeverGranted,
}

impl Allowance {
    /// Returns whether the contract can no longer take tokens.
    pub const fn has_ended(&self) -> bool {
        match self.state {
            AllowanceState::Open | AllowanceState::Revoking(_) => false,
            AllowanceState::Revoked(_) | AllowanceState::NeverGranted => true,
        }
    }

    /// Returns the revocation that is in flight or confirmed.
    pub const fn revocation(&self) -> Option<TransferId> {
        match self.state {
            AllowanceState::Revoking(id) | AllowanceState::Revoked(id) => Some(id),
            AllowanceState::Open | AllowanceState::NeverGranted => None,
        }
    }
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
