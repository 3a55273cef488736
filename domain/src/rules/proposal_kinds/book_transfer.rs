//! The `book_transfer` proposal: moves balances between accounts for trades, fees, interest and
//! payments between clients.
//!
//! A book transfer changes what clients are owed, but involves no on-chain transaction. The
//! policy's `book_transfers` setting determines its approvers, which may include auto-approvers.

use super::prelude::*;
use crate::{
    aggregates::{
        approvals::proposal::BookTransfer,
        ledger::account::{Cause, Command},
        policy::BookDebit,
    },
    rules::{
        approval_message::house_mark,
        compliance::clients,
        ledger::{overdrafts, pools},
        transfers::{cancellation, own_node},
    },
};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    AccountId, Amount, AssetAmounts, Reason, Timestamp, reason::FiatAmount,
};

fn invalid<T>(reason: Reason) -> Result<T, Refusal> {
    ErrorCode::BookTransferInvalid.refuse(reason)
}

/// Returns a function that prefixes a refusal with the account that caused it.
fn for_account(account: AccountId) -> impl Fn(Refusal) -> Refusal {
    move |Refusal { code, reason }| {
        Refusal::new(code, reasons::book_transfer_account_refused(account, reason))
    }
}

/// Sums one side of a book transfer by asset.
fn sums(state: &State, side: &BTreeMap<AccountId, Amount>) -> Result<AssetAmounts, Refusal> {
    let mut sums = AssetAmounts::new();
    for (&account, &amount) in side {
        let active_account = state.active_account(account).map_err(for_account(account))?;
        let sum = sums.entry(active_account.asset).or_default();
        let Some(new_sum) = sum.checked_add(amount) else {
            return invalid(reasons::book_transfer_total_overflow(active_account.asset));
        };
        *sum = new_sum;
    }
    Ok(sums)
}

impl BookTransfer {
    /// Returns the total debited of each asset, or nothing if the debits are invalid.
    pub(crate) fn moved(&self, state: &State) -> AssetAmounts {
        sums(state, &self.from).unwrap_or_default()
    }

    /// Returns what the debits are worth at `now`, or `None` unless each asset has a current price.
    pub(in crate::rules) fn value(&self, state: &State, now: Timestamp) -> Option<FiatAmount> {
        let policy = state.policy().ok()?;
        let minor_units =
            self.moved(state).into_iter().try_fold(Amount::ZERO, |sum, (asset, amount)| {
                sum.checked_add(policy.fiat_value(asset, amount, &state.prices, now)?.value)
            })?;
        Some(FiatAmount { minor_units, currency: policy.prices.as_ref()?.currency.clone() })
    }

    /// Checks the number of accounts, that none is on both sides, and that no funds are created,
    /// destroyed or moved to another pool.
    fn check_sides(&self, state: &State) -> Result<(), Refusal> {
        if !(2..=Self::MAX_ACCOUNTS).contains(&self.accounts()) {
            let count = self.accounts();
            return invalid(reasons::book_transfer_size_out_of_range(count, Self::MAX_ACCOUNTS));
        }
        if let Some(account) = self.from.keys().find(|account| self.to.contains_key(account)) {
            return invalid(reasons::book_transfer_account_on_both_sides(*account));
        }
        let taken = sums(state, &self.from)?;
        let given = sums(state, &self.to)?;
        for asset in taken.keys().chain(given.keys()) {
            let [taken, given] =
                [&taken, &given].map(|sums| sums.get(asset).copied().unwrap_or_default());
            if taken != given {
                return invalid(reasons::book_transfer_unbalanced(
                    asset.amount(taken),
                    asset.amount(given),
                ));
            }
        }
        self.check_held_accounts(state)?;
        pools::check_book_transfer(state, self.from.keys().chain(self.to.keys()).copied())
    }

    /// Refuses the accounts of held deposits, except to repay what one of them paid out before a
    /// reorg reverted its deposit. The client's other held funds may do that too.
    fn check_held_accounts(&self, state: &State) -> Result<(), Refusal> {
        let repaid_client = |(id, amount): (&AccountId, &Amount)| {
            let account = state.active_account(*id).ok()?;
            (account.only_to.is_some() && account.holds.is_empty() && *amount <= account.overdraft)
                .then_some(account.client)
        };
        for id in self.from.keys().chain(self.to.keys()) {
            let account = state.active_account(*id)?;
            let Some(only_to) = &account.only_to else { continue };
            let repays = |leg| repaid_client(leg) == Some(account.client);
            if !self.to.get_key_value(id).map_or_else(|| self.to.iter().all(repays), repays) {
                let refused = ErrorCode::AccountRestricted;
                return refused
                    .refuse(reasons::book_transfer_funds_held(only_to))
                    .map_err(for_account(*id));
            }
        }
        Ok(())
    }
}

fn check_not_zero(amount: Amount) -> Result<(), Refusal> {
    if amount.is_zero() {
        return ErrorCode::AmountInvalid.refuse(reasons::book_transfer_amount_zero());
    }
    Ok(())
}

/// Decides the debit of one account.
///
/// Funds that are locked, frozen or needed to cover our Lightning node can't be debited,
/// because the credited account could withdraw them. For the same reason, the client must be
/// allowed to withdraw. Held funds can only repay an overdraft, so only a freeze stops them.
fn debit_account(
    state: &State,
    account: AccountId,
    amount: Amount,
    cause: Cause,
    now: Timestamp,
) -> DecisionResult {
    let active_account = state.active_account(account)?;
    check_not_zero(amount)?;
    state.freezes.check_client(active_account.client)?;
    if active_account.only_to.is_none() {
        clients::check_request(state, active_account.client, now)?;
    }
    let events = state.decide_account(account, Command::BookFrom { account, cause, amount })?;
    overdrafts::check_undisputed(state, account, amount)?;
    cancellation::check_book_transfer(state, account, amount)?;
    own_node::check_book_transfer(state, account, amount)?;
    Ok(events)
}

/// Decides the credit of one account. Its client must be active, so that funds can't be parked with
/// a client whom compliance has not admitted. A held deposit's account only has its overdraft repaid.
fn credit_account(
    state: &State,
    account: AccountId,
    amount: Amount,
    cause: Cause,
) -> DecisionResult {
    let active_account = state.active_account(account)?;
    check_not_zero(amount)?;
    if active_account.only_to.is_none() {
        clients::check_active(state, active_account.client)?;
    }
    state.decide_account(account, Command::BookTo { account, cause, amount })
}

/// The running debits and credits per account of the earlier book transfers in one log entry, such
/// as a bulk approval.
#[derive(Default)]
pub(crate) struct BookedSums {
    taken: BTreeMap<AccountId, Amount>,
    given: BTreeMap<AccountId, Amount>,
    debits: Vec<BookDebit>,
}

impl BookedSums {
    /// Adds a book transfer that was decided against the state before the entry.
    ///
    /// Refuses it unless it would produce the same events after the earlier book transfers. It
    /// can't spend their credits.
    pub(crate) fn add(
        &mut self,
        state: &State,
        approved: &ApprovedProposal,
        book_transfer: &BookTransfer,
    ) -> Result<(), Refusal> {
        let ApprovedProposal { id: proposal, initiator, now } = *approved;
        let debits = [self.debits.as_slice(), &book_transfer.debits(state, initiator)].concat();
        state.policy()?.check_book_velocity(
            &state.book_usage,
            &state.clients,
            &state.prices,
            &debits,
            now,
        )?;
        let cause =
            Cause::BookTransfer { proposal, external_id: book_transfer.external_id.clone() };
        let taken = with_earlier(&self.taken, &book_transfer.from)?;
        let given = with_earlier(&self.given, &book_transfer.to)?;
        for (&account, &sum) in &taken {
            debit_account(state, account, sum, cause.clone(), now)?;
        }
        for (&account, &sum) in &given {
            // A credit repays an overdraft first, so two credits would both repay the same one.
            if self.given.contains_key(&account)
                && !state.active_account(account)?.overdraft.is_zero()
            {
                return invalid(reasons::book_transfer_overdraft_already_repaid(account));
            }
            credit_account(state, account, sum, cause.clone())?;
        }
        self.taken.extend(taken);
        self.given.extend(given);
        self.debits = debits;
        Ok(())
    }
}

/// Returns one side of a book transfer, with each account's earlier sum added.
fn with_earlier(
    earlier: &BTreeMap<AccountId, Amount>,
    side: &BTreeMap<AccountId, Amount>,
) -> Result<BTreeMap<AccountId, Amount>, Refusal> {
    let add = |(&account, amount): (&AccountId, &Amount)| {
        let sum = amount.checked_add(earlier.get(&account).copied().unwrap_or_default());
        let too_much =
            || invalid(reasons::book_transfer_account_refused(account, reasons::amount_overflow()));
        sum.map_or_else(too_much, |sum| Ok((account, sum)))
    };
    side.iter().map(add).collect()
}

/// Returns the quorums that the policy in force requires for a book transfer. Refuses if book
/// transfers are disabled.
fn book_transfer_quorums(state: &State) -> Result<Quorums, Refusal> {
    let governance = state.governance.in_force()?;
    if governance.policy.book_transfers.is_empty() {
        return invalid(reasons::book_transfers_disabled());
    }
    Ok(Quorums::resolve(&governance.policy.book_transfers, &governance.groups()))
}

impl ProposalAction for BookTransfer {
    fn quorums(&self, state: &State, _: Quorums) -> Result<Quorums, Refusal> {
        book_transfer_quorums(state)
    }

    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        // A security officer may have disabled book transfers since this one was proposed.
        book_transfer_quorums(state)?;
        self.check_sides(state)?;
        let debits = self.debits(state, approved.initiator);
        state.policy()?.check_book_velocity(
            &state.book_usage,
            &state.clients,
            &state.prices,
            &debits,
            approved.now,
        )?;
        let cause =
            Cause::BookTransfer { proposal: approved.id, external_id: self.external_id.clone() };
        let taken = self.from.iter().map(|(&account, &amount)| {
            debit_account(state, account, amount, cause.clone(), approved.now)
                .map_err(for_account(account))
        });
        let given = self.to.iter().map(|(&account, &amount)| {
            credit_account(state, account, amount, cause.clone()).map_err(for_account(account))
        });
        taken.chain(given).collect()
    }

    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message {
        let moved = self.moved(state);
        let totals = moved.iter().map(|(asset, sum)| quantity(state, *sum, *asset));
        let tokens = moved.keys().filter(|asset| !asset.is_native());
        let networks: BTreeSet<_> = moved.keys().map(|asset| asset.network()).collect();
        let identifiers = account_lines(state, names, "Debit:", &self.from)
            .and(account_lines(state, names, "Credit:", &self.to))
            .field("Order date:", self.order_date);
        Message::default()
            .field(
                "BOOK",
                phrase!("{}, without a transaction on any chain", Phrase::join(" and ", totals)),
            )
            .fields("Token:", tokens.map(|token| Phrase::token(&state.tokens(), *token)))
            .fields("From:", client_lines(state, names, &self.from))
            .fields("To:", client_lines(state, names, &self.to))
            .fields("Network:", networks)
            // The initiator chooses the ID, so it is quoted to keep it from passing for a verified fact.
            .field("External ID:", Phrase::quoted(self.external_id.as_str()))
            .identified_by(identifiers)
    }
}

/// Names the client of each account on one side. A long side is only counted, because
/// [`account_lines`] lists it.
fn client_lines(
    state: &State,
    names: LabelResolver<'_>,
    side: &BTreeMap<AccountId, Amount>,
) -> Vec<Phrase> {
    if side.len() > BookTransfer::MAX_LISTED {
        return vec![phrase!("{} accounts, which are listed below", side.len())];
    }
    let line = |(id, amount): (&AccountId, &Amount)| {
        let account = state.active_account(*id).ok()?;
        let client = names.name(LabelTarget::Client(account.client));
        // The mark precedes the label, which could imitate it.
        let mark = house_mark(state, account);
        Some(phrase!("{}{}, client {}", quantity(state, *amount, account.asset), mark, client))
    };
    side.iter().filter_map(line).collect()
}

/// Lists each account on one side with its amount, its asset and its client.
fn account_lines(
    state: &State,
    names: LabelResolver<'_>,
    title: &'static str,
    side: &BTreeMap<AccountId, Amount>,
) -> Message {
    let lines = |(id, amount): (&AccountId, &Amount)| {
        let account = state.active_account(*id).ok();
        let amount =
            account.map(|it| phrase!("{} of {}", quantity(state, *amount, it.asset), it.asset));
        Message::default()
            .field(title, amount)
            .field("  Account:", names.id(LabelTarget::Account(*id)))
            .fields("  HELD FOR:", account.and_then(|it| it.only_to.as_ref()))
            .field("  Client:", account.map(|it| names.id(LabelTarget::Client(it.client))))
    };
    side.iter().map(lines).collect()
}
