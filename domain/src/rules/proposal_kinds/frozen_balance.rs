//! The `release_frozen_balance` and `write_off_balance` proposals.
//!
//! When a token's issuer freezes one of our addresses, the frozen amount is locked in the account
//! of the address's owner (see `ledger/issuer_freezes.rs`). A *release* removes that lock after the
//! issuer has unblocked the address. A *write-off* debits an account for tokens that the issuer has
//! removed, or for a shortfall that reconciliation has found, as after a theft.

use super::{prelude::*, unverified_grounds};
use crate::{
    aggregates::{
        approvals::proposal::{ReleaseFrozenBalance, Subject, WriteOffBalance},
        ledger::{
            account,
            wallet::{BalanceWrittenOff, WalletEvent},
        },
    },
    rules::{
        approvals::proposal::void,
        ledger::{issuer_freezes::TokenBalance, pools},
    },
};
use strongroom_primitives::{AccountId, Address, Amount, Asset, ProposalId, WalletId};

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

    /// Refuses a height that the chain hasn't reached, which would block the address's balance
    /// deposits until it has. `found_at` is the height at which reconciliation saw the shortfall.
    fn check_height(&self, state: &State, found_at: Option<u64>) -> Result<(), Refusal> {
        let network = state.active_wallet(self.wallet)?.network;
        // Observers scan only final blocks, which can be far behind reconciliation.
        let scanned = state.reconciliation.scans.cursor(network).map(|cursor| cursor.height);
        let last_event =
            state.gate_key(network).map(|it| state.reconciliation.gates.last(it).height);
        match found_at.or(scanned).into_iter().chain(last_event).min() {
            Some(last) if self.height > last => {
                ErrorCode::DiscrepancyState.refuse(reasons::write_off_height_ahead(last))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Voids the other proposals for more than is `left` of this loss. They would otherwise stay open,
    /// and could apply to the next one.
    fn void_duplicates(&self, state: &State, this: ProposalId, left: Amount) -> DecisionResult {
        let is_duplicate = |id: &&ProposalId| {
            let subject = state.proposal(**id).votes().map(|votes| &votes.opened.subject);
            let Some(Subject::WriteOffBalance(other)) = subject else { return false };
            **id != this
                && other.amount > left
                && (other.wallet, other.asset, &other.address)
                    == (self.wallet, self.asset, &self.address)
        };
        let duplicates = state.opened_at.keys().filter(is_duplicate);
        duplicates.map(|id| void(state, *id, &reasons::write_off_superseded())).collect()
    }
}

impl ProposalAction for WriteOffBalance {
    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        let Self { wallet, asset, amount, height, account, .. } = *self;
        let balance = TokenBalance::find(state, wallet, &self.address, asset)?;
        let shortfall = state.reconciliation.missing_at(wallet, asset, &self.address);
        let (shortfall, found_at) = shortfall.filter(|_| balance.frozen.is_none()).unzip();
        let Some(missing) = balance.frozen.or(shortfall) else {
            return ErrorCode::FreezeState
                .refuse(reasons::nothing_to_write_off(&self.address, asset));
        };
        if amount.is_zero() || amount > missing {
            return ErrorCode::AmountInvalid
                .refuse(reasons::write_off_out_of_range(asset.amount(missing)));
        }
        if amount > balance.recorded.free() {
            let free = asset.amount(balance.recorded.free());
            return ErrorCode::AmountInvalid.refuse(reasons::write_off_reserved(free));
        }
        self.check_height(state, found_at)?;
        self.check_account(state, balance.account)?;
        let lost =
            WalletEvent::from(BalanceWrittenOff { path: balance.path, asset, amount, height });
        let debit = account::Command::WriteOff { account, proposal: approved.id, wallet, amount };
        Ok(Events::one(Stream::Wallet(wallet), lost)
            .and(state.decide_account(account, debit)?)
            .and(self.void_duplicates(state, approved.id, missing.saturating_sub(amount))?)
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
