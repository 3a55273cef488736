//! The form of every aggregate's tests: given some events, when a command comes, then these events
//! or this refusal.

use crate::{Aggregate, Corrupt, ErrorCode, Refusal, Timestamp};
use std::fmt::Debug;

pub(crate) struct Given<A>(A);

pub(crate) struct When<A: Aggregate> {
    aggregate: A,
    outcome: Result<Vec<A::Event>, Refusal>,
}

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
    pub(crate) fn when(self, command: A::Command) -> When<A> {
        let outcome = self.0.decide(command);
        When { aggregate: self.0, outcome }
    }

    /// Applies an event that can't have happened, and returns the error.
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
    /// Expects exactly these events, and applies them.
    #[track_caller]
    pub(crate) fn then(mut self, events: impl IntoIterator<Item = A::Event>) -> A {
        let expected: Vec<_> = events.into_iter().collect();
        assert_eq!(self.outcome, Ok(expected.clone()));
        for event in &expected {
            self.aggregate.evolve(event, Timestamp::EPOCH).expect("what was decided can happen");
        }
        self.aggregate
    }

    #[track_caller]
    pub(crate) fn then_nothing(self) -> A {
        self.then([])
    }

    #[track_caller]
    pub(crate) fn then_refused(self, code: ErrorCode) {
        match self.outcome {
            Err(refusal) => assert_eq!(refusal.code, code, "{refusal}"),
            Ok(events) => panic!("not refused: {events:?}"),
        }
    }
}
