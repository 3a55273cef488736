//! The `hold_deposit` proposal: withholds a deposit that is pending screening from its client.
//!
//! The funds are credited to a dedicated, restricted account that can pay only one address: the
//! sender's, or an authority's. An ordinary transfer then pays them out.

use super::prelude::*;
use crate::{
    aggregates::{
        Aggregate as _,
        approvals::proposal::HoldDeposit,
        compliance::screening::ScreeningSubject,
        ledger::{
            account::{self, ActiveAccount, Restricted},
            deposit::{self, Deposit, DepositOrigin, DepositSeen, HeldOutcome},
        },
    },
    rules::{
        check_deposit_observed,
        compliance::screening,
        ledger::{deposits, overdrafts, pools},
    },
};
use strongroom_primitives::{AccountId, DepositId, ProposalId};

impl ProposalAction for HoldDeposit {
    fn quorums(&self, state: &State, default_quorums: Quorums) -> Result<Quorums, Refusal> {
        screening::quorums(state, &ScreeningSubject::Deposit(self.deposit), default_quorums)
    }

    fn check(&self, state: &State, _: &ApprovedProposal) -> Result<(), Refusal> {
        screening::check_not_sanctioned(state, &self.to)?;
        let is_held = state.accounts.contains_key(&AccountId::held(self.deposit));
        let deposit = state.deposits.get(&self.deposit);
        if let Some(Deposit::PendingScreening { seen, .. }) = deposit {
            check_unspent(state, self.deposit, seen)?;
            // Otherwise officers could "return" a fabricated deposit to an attacker.
            return check_deposit_observed(state, self.deposit);
        }
        if is_held {
            return Ok(());
        }
        ErrorCode::DepositState.refuse(reasons::deposit_not_pending_screening())
    }

    /// If the deposit is already held, only its destination and outcome change.
    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        let id = self.deposit;
        check_unchanged(state, id, approved.id)?;
        self.check(state, approved)?;
        let account = AccountId::held(id);
        let restrict = account::Command::Restrict(Restricted {
            only_to: self.to.clone(),
            deposit: id,
            ending: self.ending,
        });
        let Deposit::PendingScreening { seen, .. } = state.deposit(id) else {
            return state.decide_account(account, restrict);
        };
        // Spending a UTXO's native asset also spends its tokens, so they must be decided first.
        if let Some((token, _)) = deposits::uncredited_tokens(state, seen)?.first() {
            return ErrorCode::DepositState.refuse(reasons::token_deposit_undecided(*token));
        }
        // The held account has its client's kind, so a client's held funds remain a liability.
        let ActiveAccount { client, kind, .. } = *state.active_account(seen.account)?;
        let DepositSeen { asset, wallet, amount, .. } = **seen;
        // After a reorg, the account already exists, and the deposit may have reappeared in another
        // asset or pool.
        if state.active_account(account).is_ok_and(|active_account| active_account.asset != asset) {
            return ErrorCode::DepositState.refuse(reasons::held_deposit_asset_changed());
        }
        if state.active_account(account).is_ok_and(|active_account| active_account.kind != kind) {
            return ErrorCode::DepositState.refuse(reasons::held_deposit_kind_changed());
        }
        let open = account::Command::Open { client, asset, kind };
        let credit = account::Command::Credit { account, deposit: id, wallet, amount };
        let hold_deposit =
            deposit::Command::Hold { account, ending: self.ending, proposal: approved.id };
        let deposit_events = state.decide_deposit(id, hold_deposit)?;
        let is_new = !state.accounts.contains_key(&account);
        if !is_new {
            pools::check_account(state, account, wallet)?;
        }
        let commands = is_new.then_some(open).into_iter().chain([restrict, credit]);
        let account_events = decide_sequence(state, account, commands)?;
        Ok(deposit_events.and(account_events).and(deposits::received(state, id, seen)?))
    }

    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message {
        let (what, check) = match self.ending {
            HeldOutcome::Returned => (
                "RETURN        a deposit to its sender; the client doesn't get it",
                "that the sender's institution, or the proven owner, has confirmed this address",
            ),
            HeldOutcome::Seized => (
                "SEIZE         a deposit for an authority; the client doesn't get it",
                "that the order is real, and names this address",
            ),
        };
        Message::default()
            .line(what)
            .field("Only to:", &self.to)
            .field("CHECK FIRST:", check)
            .and(deposit_facts(state, names, self.deposit))
            .identified_by(Message::default().field("Record:", self.record))
    }
}

/// Warns that the deposit may be the funds of a held deposit that a reorg reverted.
fn reverted_hold_warnings(state: &State, id: DepositId, seen: &DepositSeen) -> Message {
    let reverted = state.reverted_holds(seen).map(|amount| {
        let amount = quantity(state, amount, seen.asset);
        phrase!("this may be a held deposit of {} that a reorg reverted", amount)
    });
    let account = state.active_account(seen.account).ok();
    let paid = account.and_then(|account| overdrafts::held_overdraft(state, account));
    let paid = paid.map(|(_, overdraft)| {
        let overdraft = quantity(state, overdraft, seen.asset);
        phrase!(
            "{} of a reverted held deposit is paid out or locked; this may replace it",
            overdraft
        )
    });
    let was_held =
        state.deposit(id).is_waiting() && state.accounts.contains_key(&AccountId::held(id));
    let again = "it was held before a reorg reverted it, and may have been paid out then";
    Message::default()
        .fields("WARNING:", was_held.then_some(again))
        .fields("WARNING:", reverted)
        .fields("WARNING:", paid)
}

/// Decides several commands for one account, each against the state that the previous ones produce.
fn decide_sequence(
    state: &State,
    id: AccountId,
    commands: impl Iterator<Item = account::Command>,
) -> DecisionResult {
    let mut account = state.accounts.get(&id).cloned().unwrap_or_default();
    let mut events = Events::default();
    for command in commands {
        for event in account.decide(command)? {
            let applied = account.evolve(&event, state.time);
            applied.map_err(|error| {
                Refusal::new(
                    ErrorCode::AccountState,
                    reasons::held_account_inconsistent(id).with_diagnostic(error),
                )
            })?;
            events = events.and(Events::one(Stream::Account(id), event));
        }
    }
    Ok(events)
}

/// Describes a deposit for an approval message.
pub(super) fn deposit_facts(state: &State, names: LabelResolver<'_>, id: DepositId) -> Message {
    let Some(seen) = state.deposit(id).seen() else {
        return Message::default().field("Deposit:", id);
    };
    let balance = if let DepositOrigin::Balance(balance) = seen.origin {
        let balance = quantity(state, balance, seen.asset);
        Some(phrase!("{} after block {}; THE PAYER IS UNKNOWN", balance, seen.block.height))
    } else {
        None
    };
    let network = state.network_of(seen.wallet).unwrap_or(seen.asset.network());
    let source_addresses = seen.source_addresses.iter().flatten().map(|sender| {
        let is_ours = state.is_own_address(network, sender);
        let is_sanctioned = screening::check_not_sanctioned(state, sender).is_err();
        let ours = is_ours.then_some(", WHICH IS AN ADDRESS OF OURS");
        phrase!("{}{}{}", sender, ours, is_sanctioned.then_some(", WHICH IS SANCTIONED"))
    });
    let earlier_credit = state.deposit_reversals.get(&id).and_then(|reversal| reversal.credited_to);
    // An overdraft suggests that this deposit replaces a reverted one that the client has spent. A
    // replacement has another ID, so `earlier_credit` misses it.
    let overdraft = state.active_account(seen.account).ok().map(|account| account.overdraft);
    let repaid = overdraft.filter(|owed| !owed.is_zero() && state.deposit(id).is_waiting());
    let overdrawn = repaid.map(|overdraft| {
        let overdraft = quantity(state, overdraft, seen.asset);
        phrase!("the account is overdrawn by {}, which this deposit would repay", overdraft)
    });
    let client =
        state.active_account(seen.account).ok().map(|account| LabelTarget::Client(account.client));
    let identifiers = Message::default()
        .field("To account:", names.id(LabelTarget::Account(seen.account)))
        .fields("Client ID:", client.map(LabelTarget::id))
        .field("Deposit:", id);
    Message::default()
        .field("Deposit of:", quantity(state, seen.amount, seen.asset))
        .fields("From:", source_addresses)
        .fields("Sender:", seen.source_addresses.is_none().then_some("UNKNOWN"))
        .fields("Client:", client.map(|client| names.name(client)))
        .fields("WARNING:", earlier_credit.map(|_| "it was credited before a reorg reverted it"))
        .fields("WARNING:", overdrawn)
        .and(reverted_hold_warnings(state, id, seen))
        .field("At address:", &seen.address)
        .fields("Its balance:", balance)
        .field("Network:", network)
        .field("In:", network.explorer_txid(&seen.locator))
        .field("Block:", phrase!("{} {}", seen.block.height, seen.block.hash))
        .identified_by(identifiers)
}

/// Refuses a decision about a deposit that was reverted during the vote. It may have returned with
/// another amount or sender than the first voters saw.
pub(super) fn check_unchanged(
    state: &State,
    id: DepositId,
    proposal: ProposalId,
) -> Result<(), Refusal> {
    match (state.deposit_reversals.get(&id), state.opened_at.get(&proposal)) {
        (Some(reversal), Some(opened)) if reversal.position > opened.position => {
            ErrorCode::DepositState.refuse(reasons::deposit_reverted_during_vote())
        }
        _ => Ok(()),
    }
}

/// Refuses to hold funds that their client spent before a reorg, which would pay them out twice.
fn check_unspent(state: &State, id: DepositId, seen: &DepositSeen) -> Result<(), Refusal> {
    let credited_to = state.deposit_reversals.get(&id).and_then(|reversal| reversal.credited_to);
    // A reverted payment can also return as a balance deposit, which has another ID.
    for account in credited_to.into_iter().chain(seen.origin.is_balance().then_some(seen.account)) {
        let account = state.active_account(account)?;
        if !account.overdraft.is_zero() {
            let overdraft = account.asset.amount(account.overdraft);
            return ErrorCode::AccountOverdraft.refuse(reasons::deposit_already_spent(overdraft));
        }
    }
    Ok(())
}
