//! Keeps a deposit from its client. Its money goes to an account of its own, which can only pay back whoever sent it,
//! or an authority. An ordinary transfer does that.

use super::prelude::*;
use crate::{
    AccountId, Address, Aggregate as _, DepositId, Digest,
    account::{self, Restricted},
    decision::{check_deposit_observed, deposits, screening},
    deposit::{self, Deposit, HeldOutcome},
    screening::ScreeningSubject,
};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HoldDeposit {
    pub deposit: DepositId,
    pub ending: HeldOutcome,
    /// The only address that gets the money.
    pub to: Address,
    /// Commitment to the evidence, such as that the sender's institution has confirmed the address.
    pub record: Digest,
}

impl ProposalAction for HoldDeposit {
    fn quorums(&self, state: &State, default_quorums: Quorums) -> Result<Quorums, Refusal> {
        screening::quorums(state, &ScreeningSubject::Deposit(self.deposit), default_quorums)
    }

    fn check(&self, state: &State, _: &ApprovedProposal<'_>) -> Result<(), Refusal> {
        screening::check_listed(state, &self.to)?;
        let is_held = state.accounts.contains_key(&AccountId::held(self.deposit));
        let deposit = state.deposits.get(&self.deposit);
        if matches!(deposit, Some(Deposit::PendingScreening { .. })) {
            // Otherwise officers could "return" invented money to an attacker.
            return check_deposit_observed(state, self.deposit);
        }
        if is_held {
            return Ok(());
        }
        ErrorCode::DepositState.refuse("only a deposit that waits for compliance can be held")
    }

    /// If the deposit was held before, only its destination changes.
    fn execute(&self, state: &State, approved: &ApprovedProposal<'_>) -> DecisionResult {
        let id = self.deposit;
        screening::check_same_quorums(state, id, approved.quorums)?;
        self.check(state, approved)?;
        let account = AccountId::held(id);
        let restrict = account::Command::Restrict(Restricted { only_to: self.to.clone() });
        let Deposit::PendingScreening { seen, .. } = state.deposit(id) else {
            return state.decide_account(account, restrict);
        };
        // Whoever can spend a UTXO's native coins can spend its tokens too.
        if let Some((token, _)) = deposits::uncredited_tokens(state, seen)?.first() {
            let reason = format!("decide first about deposit {token}, a token in the same output");
            return ErrorCode::DepositState.refuse(reason);
        }
        let client = state.active_account(seen.account)?.client;
        let deposit::DepositSeen { asset, wallet, amount, .. } = **seen;
        // After a reorg the account exists already, and the deposit may have returned in another asset.
        if state.active_account(account).is_ok_and(|active_account| active_account.asset != asset) {
            let reason =
                "the deposit was held in another asset before a reorg: check the chain node";
            return ErrorCode::DepositState.refuse(reason);
        }
        let open = account::Command::Open { client, asset };
        let credit = account::Command::Credit { account, deposit: id, wallet, amount };
        let hold_deposit =
            deposit::Command::Hold { account, ending: self.ending, proposal: approved.id };
        let deposit_events = state.decide_deposit(id, hold_deposit)?;
        let is_new = !state.accounts.contains_key(&account);
        let commands = is_new.then_some(open).into_iter().chain([restrict, credit]);
        let account_events = decide_in_turn(state, account, commands)?;
        Ok(deposit_events.and(account_events).and(deposits::received(state, id, seen)?))
    }

    fn text(&self, state: &State, names: Names<'_>) -> Message {
        let (what, check) = match self.ending {
            HeldOutcome::Returned => (
                "RETURN        a deposit to whoever sent it; the client doesn't get it",
                "that the sender's institution, or the proven owner, has confirmed this address",
            ),
            HeldOutcome::Seized => (
                "SURRENDER     a deposit to an authority; the client doesn't get it",
                "that the order is real, and names this address",
            ),
        };
        Message::default()
            .line(what)
            .field("Only to:", &self.to)
            .field("Record:", self.record)
            .field("CHECK FIRST:", check)
            .and(deposit_facts(state, names, self.deposit))
    }
}

/// Returns the events of several commands to one account, each of which sees those before.
fn decide_in_turn(
    state: &State,
    id: AccountId,
    commands: impl Iterator<Item = account::Command>,
) -> DecisionResult {
    let mut account = state.accounts.get(&id).cloned().unwrap_or_default();
    let mut events = Events::default();
    for command in commands {
        for event in account.decide(command)? {
            let applied = account.evolve(&event, state.time);
            applied.map_err(|error| Refusal::new(ErrorCode::AccountState, error.to_string()))?;
            events = events.and(Events::one(Stream::Account(id), event));
        }
    }
    Ok(events)
}

pub(super) fn deposit_facts(state: &State, names: Names<'_>, id: DepositId) -> Message {
    let Some(seen) = state.deposit(id).seen() else {
        return Message::default().field("Deposit:", id);
    };
    Message::default()
        .field("Deposit of:", quantity(state, seen.amount, seen.asset))
        .field("At address:", &seen.address)
        .field("On:", state.network_of(seen.wallet).unwrap_or(seen.asset.network()))
        .field("In:", &seen.place)
        .field("To account:", names.id(LabelTarget::Account(seen.account)))
        .field("Deposit:", id)
}
