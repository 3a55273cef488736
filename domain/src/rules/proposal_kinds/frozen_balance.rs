//! The `release_frozen_balance` and `write_off_balance` proposals.
//!
//! When a token's issuer freezes one of our addresses, the frozen amount is locked in the account
//! of the address's owner (see `ledger/issuer_freezes.rs`). A *release* removes that lock after the
//! issuer has unblocked the address. A *write-off* debits an account for tokens that the issuer has
//! removed, or for a shortfall that reconciliation has found, as after a theft.

use super::{prelude::*, unverified_grounds};
use crate::{
    aggregates::{
        approvals::proposal::{ReleaseFrozenBalance, WriteOffBalance},
        ledger::{
            account,
            wallet::{BalanceWrittenOff, WalletEvent},
        },
    },
    rules::ledger::{issuer_freezes::TokenBalance, pools},
};
use strongroom_primitives::{AccountId, Address, Asset, WalletId};

/// Describes a balance, so that approvers can look it up on chain.
fn balance_facts(
    names: LabelResolver<'_>,
    wallet: WalletId,
    address: &Address,
    asset: Asset,
) -> Message {
    Message::default()
        .field("Asset:", asset)
        .field("At address:", address)
        .field("In wallet:", names.id(LabelTarget::Wallet(wallet)))
}

impl ProposalAction for ReleaseFrozenBalance {
    fn execute(&self, state: &State, _: &ApprovedProposal) -> DecisionResult {
        let balance = TokenBalance::find(state, self.wallet, &self.address, self.asset)?;
        if balance.frozen.is_none() {
            return ErrorCode::FreezeState
                .refuse(reasons::address_not_frozen(&self.address, self.asset));
        }
        balance.set_frozen(state, None)
    }

    fn text(&self, _: &State, names: LabelResolver<'_>) -> Message {
        Message::default()
            .field("UNLOCK", "all tokens that their issuer had frozen at one address")
            .and(balance_facts(names, self.wallet, &self.address, self.asset))
            .field("CHECK FIRST:", "that the issuer lets this address send the token again")
    }
}

impl WriteOffBalance {
    /// Checks that the account can bear the loss. `owner` is the account that has the lock.
    fn check_account(&self, state: &State, owner: AccountId) -> Result<(), Refusal> {
        pools::check_account(state, self.account, self.wallet)?;
        let account = state.active_account(self.account)?;
        let can_pay = account.asset == self.asset && self.amount <= account.available();
        if self.account != owner && !can_pay {
            let reason = reasons::write_off_unfunded(self.account, self.asset.amount(self.amount));
            return ErrorCode::AccountOverdraw.refuse(reason);
        }
        // An overdraft doesn't stop withdrawals that are already signed.
        if self.amount > account.without_holds() && !account.holds.is_empty() {
            return ErrorCode::HoldState.refuse(reasons::write_off_blocked_by_holds(self.account));
        }
        Ok(())
    }
}

impl ProposalAction for WriteOffBalance {
    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        let Self { wallet, asset, amount, height, account, .. } = *self;
        let balance = TokenBalance::find(state, wallet, &self.address, asset)?;
        let Some(missing) = balance.frozen.or_else(|| state.reconciliation.missing(wallet, asset))
        else {
            return ErrorCode::FreezeState
                .refuse(reasons::nothing_to_write_off(&self.address, asset));
        };
        let max = missing.min(balance.recorded.free());
        if amount.is_zero() || amount > max {
            return ErrorCode::AmountInvalid
                .refuse(reasons::write_off_out_of_range(asset.amount(max)));
        }
        // Lightning's heights are the gate's events, and a later one would block balance deposits.
        let gate = state.network_of(wallet).and_then(|network| state.gate_key(network));
        let newest = gate.map(|gate| state.reconciliation.gates.last(gate).height);
        if let Some(newest) = newest.filter(|newest| height > *newest) {
            return ErrorCode::OwnNode.refuse(reasons::write_off_after_last_event(newest));
        }
        self.check_account(state, balance.account)?;
        let lost =
            WalletEvent::from(BalanceWrittenOff { path: balance.path, asset, amount, height });
        let debit = account::Command::WriteOff { account, proposal: approved.id, wallet, amount };
        Ok(Events::one(Stream::Wallet(wallet), lost)
            .and(state.decide_account(account, debit)?)
            .and(
                balance.set_frozen(
                    state,
                    balance.frozen.map(|frozen| frozen.saturating_sub(amount)),
                )?,
            ))
    }

    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message {
        let client = |account| {
            let account = state.active_account(account).ok()?;
            Some(names.id(LabelTarget::Client(account.client)))
        };
        let balance = TokenBalance::find(state, self.wallet, &self.address, self.asset).ok();
        let locked = balance.filter(|balance| balance.frozen.is_some());
        Message::default()
            .field("WRITE OFF", quantity(state, self.amount, self.asset))
            .field("From account:", names.id(LabelTarget::Account(self.account)))
            .field("Client:", client(self.account))
            .and(balance_facts(names, self.wallet, &self.address, self.asset))
            .fields("Unlocks for:", locked.and_then(|balance| client(balance.account)))
            .and(unverified_grounds())
            .field(
                "CHECK FIRST:",
                phrase!(
                    "that this amount left the address, not by a transfer of ours, and last in block {}",
                    self.height
                ),
            )
    }
}
