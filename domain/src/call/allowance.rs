//! Allowances, by which a contract takes the tokens of one call (`approve` of ERC-20). Two internal transfers surround such a
//! call: the grant allows exactly its amount, and the revocation sets that back to 0.
//!
//! The revocation always follows, also if the call has used the allowance up. So it can be signed before anybody knows
//! the call's outcome, and the log shows the end of each allowance.

use super::Call;
use crate::{
    Address, Amount, ErrorCode, Intent, Refusal, Spends, State, TextError, Tokens, TransferId,
    WalletId,
    transfer::{InternalRequested, Transfer},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The allowance of one call, from the request of its grant on.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Allowance {
    pub wallet: WalletId,
    /// The token's contract.
    pub token: Address,
    /// The contract that is called.
    pub spender: Address,
    pub grant: TransferId,
    /// The grant's account nonce, from its first attempt on.
    pub grant_nonce: Option<u64>,
    /// `None` again if a revocation has failed, so that another one can follow.
    pub revocation: Option<TransferId>,
    /// Set if the revocation is confirmed, or if the grant ended before any signer could sign it.
    pub is_over: bool,
}

impl Intent {
    /// Returns the contract of the token for which this call needs an allowance. A token's own contract needs none.
    pub fn allowance_token<'a>(&self, tokens: &'a Tokens) -> Option<&'a Address> {
        self.call.as_ref()?;
        let contract = tokens.get(self.asset)?.id.contract();
        (!contract.as_str().eq_ignore_ascii_case(self.destination.as_str())).then_some(contract)
    }
}

impl Call {
    pub(crate) fn approve(spender: &Address, amount: Amount) -> Result<Self, Refusal> {
        let function = format!("approve(address {spender}, uint256 {amount})")
            .parse()
            .map_err(|TextError(reason)| Refusal::new(ErrorCode::CallInvalid, reason))?;
        Ok(Self { function, values: BTreeMap::new() })
    }
}

impl State {
    /// Notes a new grant or revocation. Ignores other moves.
    pub(crate) fn note_allowance_transfer(&mut self, requested: &InternalRequested) {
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

    /// Updates a call's allowance after an event of its move `id`.
    pub(crate) fn follow_allowance(&mut self, call: TransferId, id: TransferId) {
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
            allowance.is_over |= transfer.came_to_nothing();
        } else {
            allowance.is_over = transfer.is_confirmed();
            allowance.revocation = (transfer.is_open() || transfer.is_confirmed()).then_some(id);
        }
        self.forget_allowance(call);
    }

    /// Forgets an allowance once its call is forgotten, and no reorg can bring it back.
    pub(crate) fn forget_allowance(&mut self, call: TransferId) {
        let is_settled = self.allowances.get(&call).is_some_and(|allowance| {
            allowance.is_over && allowance.revocation.is_none_or(|id| !self.transfer(id).is_open())
        });
        if is_settled && !self.transfers.contains_key(&call) {
            self.allowances.remove(&call);
        }
    }

    /// Returns whether a transfer stops counting towards limits over time. A call with an allowance never does, because
    /// its contract could take the tokens without it.
    pub fn frees_limits(&self, id: TransferId) -> bool {
        self.transfer(id).came_to_nothing() && !self.allowances.contains_key(&id)
    }
}
