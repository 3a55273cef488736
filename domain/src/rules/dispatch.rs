//! Sends commands to individual aggregates, and collects their events into one decision.
//!
//! An *aggregate* is the state of one entity, such as an account or a wallet. The other modules in
//! `rules/` call `State::decide_*` for each aggregate that a command affects, and join the
//! results with [`Events::and`]. An unknown ID resolves to the aggregate's initial state.

use crate::{
    aggregates::{
        Aggregate,
        approvals::proposal,
        governance,
        keys::{key, signer},
        ledger::{account, deposit, wallet},
        transfers::transfer,
    },
    state::{Event, State, Stream},
};
use strongroom_primitives::{
    AccountId, DepositId, KeyId, ProposalId, Refusal, SignerId, TransferId, WalletId,
};

/// The events of one decision, each with its stream. They are appended to the log atomically.
#[derive(Default)]
pub(crate) struct Events(pub(super) Vec<(Stream, Event)>);

/// The events that a command produces, or the reason for refusing it.
pub(crate) type DecisionResult = Result<Events, Refusal>;

impl Events {
    pub(crate) fn one(stream: Stream, event: impl Into<Event>) -> Self {
        Self(vec![(stream, event.into())])
    }

    /// Appends the events from another part of the same decision.
    pub(crate) fn and(mut self, later: Self) -> Self {
        self.0.extend(later.0);
        self
    }

    pub(super) fn any(&self, is_wanted: impl Fn(&Event) -> bool) -> bool {
        self.0.iter().any(|(_, event)| is_wanted(event))
    }
}

impl FromIterator<Self> for Events {
    fn from_iter<I: IntoIterator<Item = Self>>(parts: I) -> Self {
        parts.into_iter().fold(Self::default(), Self::and)
    }
}

/// Decides a command on one aggregate, and assigns the resulting events to `stream`.
///
/// Nothing is applied, so the aggregate doesn't see other events of the same decision.
pub(crate) fn decide_on<A: Aggregate<Event: Into<Event>>>(
    stream: Stream,
    aggregate: &A,
    command: A::Command,
) -> DecisionResult {
    let events = aggregate.decide(command)?;
    Ok(Events(events.into_iter().map(|event| (stream, event.into())).collect()))
}

impl State {
    pub(crate) fn decide_governance(&self, command: governance::Command) -> DecisionResult {
        decide_on(Stream::Governance, &self.governance, command)
    }

    pub(crate) fn decide_account(
        &self,
        id: AccountId,
        command: account::Command,
    ) -> DecisionResult {
        let account = self.accounts.get(&id).unwrap_or(&account::Account::UNKNOWN);
        decide_on(Stream::Account(id), account, command)
    }

    pub(crate) fn decide_wallet(&self, id: WalletId, command: wallet::Command) -> DecisionResult {
        decide_on(
            Stream::Wallet(id),
            self.wallets.get(&id).unwrap_or(&wallet::Wallet::UNKNOWN),
            command,
        )
    }

    pub(crate) fn decide_signer(&self, id: SignerId, command: signer::Command) -> DecisionResult {
        let unknown = signer::Signer::default();
        decide_on(Stream::Signer(id), self.signers.get(&id).unwrap_or(&unknown), command)
    }

    pub(crate) fn decide_key(&self, id: KeyId, command: key::Command) -> DecisionResult {
        decide_on(Stream::Key(id), self.key(id), command)
    }

    pub(crate) fn decide_proposal(
        &self,
        id: ProposalId,
        command: proposal::Command,
    ) -> DecisionResult {
        decide_on(Stream::Proposal(id), self.proposal(id), command)
    }

    pub(crate) fn decide_deposit(
        &self,
        id: DepositId,
        command: deposit::Command,
    ) -> DecisionResult {
        decide_on(Stream::Deposit(id), self.deposit(id), command)
    }

    pub(crate) fn decide_transfer(
        &self,
        id: TransferId,
        command: transfer::Command,
    ) -> DecisionResult {
        decide_on(Stream::Transfer(id), self.transfer(id), command)
    }
}
