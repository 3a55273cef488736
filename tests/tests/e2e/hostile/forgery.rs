//! Lets tests write log entries that the rules forbid, as a compromised server would. To *force* a
//! command is to append it with chosen events, without any check.
//!
//! The entries are still correctly hash-chained. Tests of broken chains alter them afterward.

use ed25519_dalek::SigningKey;
use strongroom_domain::approval_message::Vote;
use strongroom_domain::proposal::{Approved, ProposalEvent};
use strongroom_domain::transfer::{InternalRequested, TransferEvent};
use strongroom_domain::{Command, Event, ProposalId, Stream, UserId, decide};
use strongroom_domain_testkit::{
    TestLedger,
    names::{evidence, public},
};

/// Shorthands for [`TestLedger::force`].
pub(super) trait Forgery {
    /// Returns the events that the rules decide, without writing them.
    fn decide(&self, command: Command) -> Vec<(Stream, Event)>;

    /// Forces a command with a single event.
    fn force_event(&mut self, command: Command, stream: Stream, event: impl Into<Event>);

    /// Forces an internal transfer.
    fn force_internal_transfer(&mut self, requested: InternalRequested) {
        let stream = Stream::Transfer(requested.intent.transfer);
        let event = TransferEvent::from(requested.clone());
        self.force_event(Command::RequestInternalTransfer(requested), stream, event);
    }

    /// Writes a valid command with one extra event.
    fn run_and_add(&mut self, command: Command, stream: Stream, event: impl Into<Event>);

    /// Forces an approval that names the key `named`, with a signature over `text` by the key
    /// `signed`.
    fn forge_approval(
        &mut self,
        proposal: ProposalId,
        approver: UserId,
        named: &SigningKey,
        signed: &SigningKey,
        text: &str,
    ) {
        let vote = Vote::Approve;
        let key = public(named);
        let evidence = evidence(signed, text);
        let event = Approved {
            approver,
            key: key.clone(),
            evidence: Some(evidence.clone()),
            auto_approver: false,
        };
        let command = Command::CastVote { proposal, vote, approver, key, evidence };
        self.force_event(command, Stream::Proposal(proposal), ProposalEvent::from(event));
    }
}

impl Forgery for TestLedger {
    #[track_caller]
    fn decide(&self, command: Command) -> Vec<(Stream, Event)> {
        decide(&self.state, command, self.now).unwrap()
    }

    fn force_event(&mut self, command: Command, stream: Stream, event: impl Into<Event>) {
        self.force(command, vec![(stream, event.into())]);
    }

    #[track_caller]
    fn run_and_add(&mut self, command: Command, stream: Stream, event: impl Into<Event>) {
        let mut events = self.decide(command.clone());
        events.push((stream, event.into()));
        self.force(command, events);
    }
}
