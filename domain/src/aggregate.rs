//! An aggregate is the state of one stream of the log, such as a single transfer. It decides about
//! commands by its own events alone. The functions in `decision` compare it with others.

use crate::{Refusal, Timestamp};

/// Decides about commands from the events of one stream of the log.
pub trait Aggregate: Default + Clone {
    /// The first part of the stream's name.
    const KIND: &'static str;
    type Command;
    type Event: Clone + Into<crate::Event>;

    /// Returns the events that follow from `command`, or the rule that forbids it. Changes nothing.
    fn decide(&self, command: Self::Command) -> Result<Vec<Self::Event>, Refusal>;

    /// Applies an event of an entry with this date. Fails only on a history that `decide` could not
    /// have produced, which means that the log is corrupt.
    fn evolve(&mut self, event: &Self::Event, time: Timestamp) -> Result<(), Corrupt>;
}

/// The log contains an event that can't have happened. The program must stop and alert an operator.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the log is corrupt: {event} cannot follow while the {aggregate} is {state}")]
pub struct Corrupt {
    pub aggregate: &'static str,
    /// The aggregate's state before the event.
    pub state: &'static str,
    pub event: &'static str,
}
