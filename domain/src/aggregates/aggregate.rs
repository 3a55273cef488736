//! The [`Aggregate`] trait, on which the event-sourced domain model is built.
//!
//! A *stream* is the sequence of events about one entity, such as a transfer, and an *aggregate* is
//! the state that results from them. An aggregate validates commands against its own state only.
//! The functions in `rules/` enforce the rules that span several aggregates.

use strongroom_primitives::{Refusal, Timestamp};

/// The state of one event stream. [`Default`] is the state before the first event.
pub trait Aggregate: Default + Clone {
    /// The prefix of the stream's name, such as `account`.
    const KIND: &'static str;
    /// The requests that the aggregate accepts.
    type Command;
    /// The events in its stream.
    type Event: Clone;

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

/// Declares an aggregate's event enum and one struct per event. In
/// `pub struct Name = "type" { … }`, the string is the type under which the log stores the event.
macro_rules! events {
    ($name:ident: $($(#[$doc:meta])* pub struct $variant:ident = $kind:literal $fields:tt)*) => {
        $($(#[$doc])*
        #[derive(Clone, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
        #[serde(deny_unknown_fields)]
        pub struct $variant $fields)*

        /// The events of this module's aggregate.
        #[derive(Clone, PartialEq, Eq, Debug)]
        #[allow(clippy::large_enum_variant, reason = "few events are in memory at a time")]
        pub enum $name {
            $($(#[$doc])* $variant($variant),)*
        }

        impl $name {
            /// Returns the event's type string, as stored in the log.
            pub const fn kind(&self) -> &'static str {
                match self { $(Self::$variant(_) => $kind,)* }
            }

            /// The type strings of all of this aggregate's events.
            pub const KINDS: &'static [&'static str] = &[$($kind),*];

            /// Encodes the fields as compact JSON, in declaration order.
            pub fn encode(&self) -> Result<Vec<u8>, serde_json::Error> {
                match self { $(Self::$variant(fields) => serde_json::to_vec(fields),)* }
            }

            /// Decodes an event from its type string and JSON fields. Returns `None` if the type
            /// belongs to another aggregate or is unknown.
            pub fn decode(kind: &str, fields: &[u8]) -> Option<Result<Self, serde_json::Error>> {
                match kind {
                    $($kind => Some(serde_json::from_slice(fields).map(Self::$variant)),)*
                    _ => None,
                }
            }
        }

        $(impl $variant {
            /// The event's type string, as stored in the log.
            pub const KIND: &'static str = $kind;
        })*

        $(impl From<$variant> for $name {
            fn from(fields: $variant) -> Self {
                Self::$variant(fields)
            }
        })*
    };
}

pub(crate) use events;
