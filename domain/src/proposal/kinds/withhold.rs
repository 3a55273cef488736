//! Keeps a deposit from its client. Its money goes to an account of its own, which can only pay back whoever sent it,
//! or an authority. An ordinary transfer does that.

use super::{ApprovedProposal, Question};
use crate::{
    AccountId, Address, Aggregate as _, DepositId, Digest, Refusal, Rule, State, Stream,
    account::{self, AccountEvent, Restricted},
    aggregate::existing_or_new,
    clearance::About,
    decision::{Events, check_deposit_observed, clearance, custody},
    deposit::{self, Deposit, WithheldOutcome},
    labels::Labelled,
    policy::Quorums,
    statement::{Names, quantity},
};
use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Withhold {
    pub deposit: DepositId,
    pub ending: WithheldOutcome,
    /// The only address that gets the money.
    pub to: Address,
    /// Commitment to the evidence, such as that the sender's institution has confirmed the address.
    pub record: Digest,
}

impl Question for Withhold {
    fn quorums(&self, state: &State, governance: Quorums) -> Result<Quorums, Refusal> {
        clearance::quorums(state, &About::Deposit(self.deposit), governance)
    }

    fn check(&self, state: &State, _: &ApprovedProposal<'_>) -> Result<(), Refusal> {
        clearance::check_listed(state, &self.to)?;
        let is_withheld = state.accounts.contains_key(&AccountId::withheld(self.deposit));
        let deposit = state.deposits.get(&self.deposit);
        if matches!(deposit, Some(Deposit::Checking { .. })) {
            // Otherwise officers could "return" invented money to a thief.
            return check_deposit_observed(state, self.deposit);
        }
        if is_withheld {
            return Ok(());
        }
        let reason = "only a deposit that waits for compliance can be withheld";
        Err(Refusal::new(Rule::DepositState, reason))
    }

    /// If the deposit was withheld before, only its destination changes.
    fn carry_out(&self, state: &State, approved: &ApprovedProposal<'_>) -> Result<Events, Refusal> {
        let id = self.deposit;
        clearance::check_same_quorums(state, id, approved.quorums)?;
        self.check(state, approved)?;
        let account = AccountId::withheld(id);
        let restrict = account::Command::Restrict(Restricted { only_to: self.to.clone() });
        let Some(deposit @ Deposit::Checking { seen, .. }) = state.deposits.get(&id) else {
            let events = custody::account(state, account)?.decide(restrict)?;
            return Ok(Events::default().with(Stream::Account(account), events));
        };
        // Whoever can spend a UTXO's native coins can spend its tokens too.
        if let Some((token, _)) = custody::uncredited_tokens(state, seen)?.first() {
            let reason = format!("decide first about deposit {token}, a token in the same output");
            return Err(Refusal::new(Rule::DepositState, reason));
        }
        let client = custody::account(state, seen.account)?.claim()?.client;
        let asset = seen.asset;
        let wallet = seen.wallet;
        let amount = seen.amount;
        let open = account::Command::Open { client, asset };
        let credit = account::Command::Credit { account, deposit: id, wallet, amount };
        let withhold =
            deposit::Command::Withhold { account, ending: self.ending, proposal: approved.id };
        let deposit_events = deposit.decide(withhold)?;
        let is_new = !state.accounts.contains_key(&account);
        let commands = is_new.then_some(open).into_iter().chain([restrict, credit]);
        let account_events = decide_in_turn(state, account, commands)?;
        Ok(Events::default()
            .with(Stream::Deposit(id), deposit_events)
            .with(Stream::Account(account), account_events)
            .with(Stream::Wallet(wallet), custody::received(state, id, seen)?))
    }

    fn text(&self, state: &State, names: Names<'_>) -> String {
        let (what, check) = match self.ending {
            WithheldOutcome::Returned => (
                "RETURN        a deposit to whoever sent it; the client doesn't get it",
                "that the sender's institution, or the proven owner, has confirmed this address",
            ),
            WithheldOutcome::Surrendered => (
                "SURRENDER     a deposit to an authority; the client doesn't get it",
                "that the order is real, and names this address",
            ),
        };
        let facts = deposit_facts(state, names, self.deposit);
        let Self { to, record, .. } = self;
        format!(
            "{what}\nOnly to:      {to}\nRecord:       {record}\nCHECK FIRST:  {check}\n{facts}"
        )
    }
}

/// Returns the events of several commands to one account, each of which sees those before.
fn decide_in_turn(
    state: &State,
    id: AccountId,
    commands: impl Iterator<Item = account::Command>,
) -> Result<Vec<AccountEvent>, Refusal> {
    let mut account = existing_or_new(&state.accounts, &id).into_owned();
    let mut events = Vec::new();
    for command in commands {
        for event in account.decide(command)? {
            let applied = account.evolve(&event, state.time);
            applied.map_err(|error| Refusal::new(Rule::AccountState, error.to_string()))?;
            events.push(event);
        }
    }
    Ok(events)
}

pub(super) fn deposit_facts(state: &State, names: Names<'_>, id: DepositId) -> String {
    let Some(seen) = state.deposits.get(&id).and_then(Deposit::seen) else {
        return format!("Deposit:      {id}\n");
    };
    format!(
        "Deposit of:   {}\nAt address:   {}\nOn:           {}\nIn:           {}\n\
         To account:   {}\nDeposit:      {id}\n",
        quantity(state, seen.amount, seen.asset),
        seen.address,
        state.network_of(seen.wallet).unwrap_or(seen.asset.network()),
        seen.place,
        names.id(Labelled::Account(seen.account)),
    )
}
