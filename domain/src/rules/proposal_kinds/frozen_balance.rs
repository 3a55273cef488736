//! The `release_frozen_balance` and `write_off_frozen_balance` proposals.
//!
//! When a token's issuer freezes one of our addresses, the frozen amount is locked in the account
//! of the address's owner (see `ledger/issuer_freezes.rs`). A *release* removes that lock after the
//! issuer has unblocked the address. A *write-off* debits an account for tokens that the issuer has
//! removed.

use super::{prelude::*, unverified_grounds};
use crate::{
    aggregates::{
        approvals::proposal::{ReleaseFrozenBalance, WriteOffFrozenBalance},
        ledger::{
            account,
            wallet::{BalanceWrittenOff, WalletEvent},
        },
    },
    rules::ledger::{issuer_freezes::TokenBalance, pools},
};
use strongroom_primitives::{AccountId, Address, Asset, WalletId};

/// Describes a frozen balance, so that approvers can look it up on chain.
fn frozen_facts(
    names: LabelResolver<'_>,
    wallet: WalletId,
    address: &Address,
    asset: Asset,
) -> Message {
    Message::default()
        .field("Token:", asset)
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
            .and(frozen_facts(names, self.wallet, &self.address, self.asset))
            .field("CHECK FIRST:", "that the issuer lets this address send the token again")
    }
}

impl WriteOffFrozenBalance {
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

impl ProposalAction for WriteOffFrozenBalance {
    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        let Self { wallet, asset, amount, height, account, .. } = *self;
        let balance = TokenBalance::find(state, wallet, &self.address, asset)?;
        let Some(frozen) = balance.frozen else {
            return ErrorCode::FreezeState
                .refuse(reasons::address_not_frozen(&self.address, asset));
        };
        let max = frozen.min(balance.recorded.free());
        if amount.is_zero() || amount > max {
            return ErrorCode::AmountInvalid
                .refuse(reasons::write_off_out_of_range(asset.amount(max)));
        }
        self.check_account(state, balance.account)?;
        let lost =
            WalletEvent::from(BalanceWrittenOff { path: balance.path, asset, amount, height });
        let debit = account::Command::WriteOff { account, proposal: approved.id, wallet, amount };
        Ok(Events::one(Stream::Wallet(wallet), lost)
            .and(state.decide_account(account, debit)?)
            .and(balance.set_frozen(state, Some(frozen.saturating_sub(amount)))?))
    }

    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message {
        let client = |account| {
            let account = state.active_account(account).ok()?;
            Some(names.id(LabelTarget::Client(account.client)))
        };
        let balance = TokenBalance::find(state, self.wallet, &self.address, self.asset).ok();
        Message::default()
            .field("WRITE OFF", quantity(state, self.amount, self.asset))
            .field("From account:", names.id(LabelTarget::Account(self.account)))
            .field("Client:", client(self.account))
            .and(frozen_facts(names, self.wallet, &self.address, self.asset))
            .field("Unlocks for:", balance.and_then(|balance| client(balance.account)))
            .and(unverified_grounds())
            .field(
                "CHECK FIRST:",
                phrase!("that the issuer removed this amount in block {}", self.height),
            )
    }
}
