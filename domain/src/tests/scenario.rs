//! A given/when/then harness for aggregates: given a history of events, when a command is decided,
//! then expect these events or this refusal.
//!
//! For example, `given::<Account>([opened()]).when(open()).then_refused(ErrorCode::IdTaken)`.

use crate::aggregates::{Aggregate, Corrupt};
use std::fmt::Debug;
use strongroom_primitives::{ErrorCode, Refusal, Timestamp};

/// An aggregate that has been rebuilt from a history.
pub(crate) struct Given<A>(A);

/// The outcome of a command, whose events have not been applied yet.
pub(crate) struct When<A: Aggregate> {
    aggregate: A,
    outcome: Result<Vec<A::Event>, Refusal>,
}

/// Applies `history` to a new aggregate. Panics if the aggregate rejects it as corrupt.
pub(crate) fn given<A: Aggregate>(history: impl IntoIterator<Item = A::Event>) -> Given<A> {
    let mut aggregate = A::default();
    for event in history {
        aggregate.evolve(&event, Timestamp::EPOCH).expect("a history that can have happened");
    }
    Given(aggregate)
}

impl<A: Aggregate> Given<A>
where
    A::Event: PartialEq + Debug,
{
    /// Decides `command` without applying its events.
    pub(crate) fn when(self, command: A::Command) -> When<A> {
        let outcome = self.0.decide(command);
        When { aggregate: self.0, outcome }
    }

    /// Asserts that applying `event` fails as corrupt, and returns the error.
    pub(crate) fn cannot_be_followed_by(mut self, event: impl Into<A::Event>) -> Corrupt {
        self.0.evolve(&event.into(), Timestamp::EPOCH).expect_err("a corrupt history")
    }

    /// The aggregate after the given events.
    pub(crate) fn is(&self) -> &A {
        &self.0
    }
}

impl<A: Aggregate> When<A>
where
    A::Event: PartialEq + Debug,
{
    /// Asserts that the command produced exactly `events`, applies them, and returns the aggregate.
    #[track_caller]
    pub(crate) fn then(mut self, events: impl IntoIterator<Item = A::Event>) -> A {
        let expected: Vec<_> = events.into_iter().collect();
        assert_eq!(self.outcome, Ok(expected.clone()));
        for event in &expected {
            self.aggregate.evolve(event, Timestamp::EPOCH).expect("what was decided can happen");
        }
        self.aggregate
    }

    /// Asserts that the command succeeded without producing events.
    #[track_caller]
    pub(crate) fn then_nothing(self) -> A {
        self.then([])
    }

    /// Asserts that the command was refused with `code`.
    #[track_caller]
    pub(crate) fn then_refused(self, code: ErrorCode) {
        match self.outcome {
            Err(refusal) => assert_eq!(refusal.code, code, "{refusal}"),
            Ok(events) => panic!("not refused: {events:?}"),
        }
    }
}
