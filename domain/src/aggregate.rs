//! The [`Aggregate`] trait, on which the event-sourced domain model is built.
//!
//! A *stream* is the sequence of events about one entity, such as a transfer, and an *aggregate* is
//! the state that results from them. An aggregate validates commands against its own state only.
//! The functions in `decision/` enforce the rules that span several aggregates.

use crate::{Refusal, Timestamp};

/// The state of one event stream. [`Default`] is the state before the first event.
pub trait Aggregate: Default + Clone {
    /// The prefix of the stream's name, such as `account`.
    const KIND: &'static str;
    /// The requests that the aggregate accepts.
    type Command;
    /// The events in its stream.
    type Event: Clone + Into<crate::Event>;

    /// Returns the events that `command` produces, or the reason for refusing it. Has no side
    /// effects.
    fn decide(&self, command: Self::Command) -> Result<Vec<Self::Event>, Refusal>;

    /// Applies an event. `time` is the timestamp of its log entry.
    ///
    /// # Errors
    ///
    /// Fails only on a history that [`Self::decide`] could not have produced, which means that the
    /// log is corrupt.
    fn evolve(&mut self, event: &Self::Event, time: Timestamp) -> Result<(), Corrupt>;
}

/// The log contains an impossible event. The process must stop and alert an operator.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the log is corrupt: event {event} is invalid while the {aggregate} is {state}")]
pub struct Corrupt {
    /// The kind of aggregate, such as `account`.
    pub aggregate: &'static str,
    /// The aggregate's state before the event.
    pub state: &'static str,
    /// The event's type, such as `account.posted`.
    pub event: &'static str,
}

/// An event doesn't fit the part of an aggregate that it is applied to: something that it refers to
/// is missing or already present, or an amount would overflow or underflow.
///
/// [`Aggregate::evolve`] reports this as [`Corrupt`], which names the aggregate and the event.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct EventMismatch;
