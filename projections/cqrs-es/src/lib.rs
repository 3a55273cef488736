//! Lets programs that use cqrs-es 0.5 build reports from a log, also while a server writes to it.
//! No program of Strongroom uses this crate.
//!
//! # Example
//!
//! A view that lists the types of all events. `docs/integrate/reports.md` has a longer example.
//!
//! ```
//! use cqrs_es::{DomainEvent as _, EventEnvelope, View};
//! use serde::{Deserialize, Serialize};
//! use strongroom_cqrs_es::{Events, EventLog, domain::Position};
//! # use strongroom_cqrs_es::domain::{Command, Event, Network, RecordedEntry, Stream};
//! # use strongroom_cqrs_es::domain::account::{AccountKind, Opened};
//! # use strongroom_cqrs_es::store::{AppendLog as _, Head};
//! # use strongroom_store_testkit::{MemoryLog, append_payloads};
//!
//! #[derive(Debug, Default, Serialize, Deserialize)]
//! struct EventTypes(Vec<String>);
//!
//! impl View<EventLog> for EventTypes {
//!     fn update(&mut self, event: &EventEnvelope<EventLog>) {
//!         self.0.push(event.payload.event_type());
//!     }
//! }
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let id = "01920000-0000-7000-8000-000000000001";
//! # let command = Command::VetoProposal { proposal: id.parse()?, user: id.parse()? };
//! # let asset = Network::LITECOIN_REGTEST.native_asset();
//! # let opened = Event::Account(Opened { client: id.parse()?, asset, kind: AccountKind::Client }.into());
//! # let payload = RecordedEntry::payload(&command, &[(Stream::Account(id.parse()?), opened)])?;
//! # let log = MemoryLog::default();
//! # log.append(append_payloads(Head::EMPTY, [payload])).await?;
//! // `log` has one entry, which opened an account.
//! let mut events = Events::after(Box::new(log), Position::START);
//! let mut types = EventTypes::default();
//! events.update(&mut types).await?;
//! assert_eq!(types.0, ["account.opened"]);
//! # Ok(())
//! # }
//! ```
//!
//! # Where to start
//!
//! - [`Events`]: reads a log, and updates views and queries.
//! - [`EventLog`]: the aggregate that they name.
//! - [`LogEvent`]: what they get.
//! - [`domain`] has the events, and [`store`] opens logs.

use std::collections::HashMap;
use std::convert::Infallible;
use std::time::Duration;

use cqrs_es::event_sink::EventSink;
use cqrs_es::{Aggregate, DomainEvent, EventEnvelope, Query, View};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use strongroom_domain::{Event, Position, RecordedEntry, RecordedEvent, Stream, UnreadableEntry};
use strongroom_store::eventlog::{ChainError, HashChain};
use strongroom_store::{PAGE_LIMIT, RawLog, ReadError};

pub use {strongroom_domain as domain, strongroom_store as store};

/// How long [`Events::follow`] waits at the log's end before it reads again.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The aggregate for queries and views: the whole log. It has no commands, because only the server
/// writes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct EventLog;

/// An event of any stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogEvent(pub Event);

/// Reads a log's events in order, and verifies the log's hashes from the first entry on.
///
/// An envelope's `aggregate_id` is the name of the stream, such as `account-<id>`. Its metadata has
/// the `position` and `time` of the entry, and the `actor` who caused it.
pub struct Events {
    log: Box<dyn RawLog>,
    after: Position,
    chain: HashChain,
    /// The number of events in each stream.
    sequences: HashMap<Stream, usize>,
}

#[derive(Debug, thiserror::Error)]
pub enum EventsError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("the log is corrupt: {0}")]
    Chain(#[from] ChainError),
    #[error(transparent)]
    Unreadable(#[from] UnreadableEntry),
}

impl Events {
    /// Returns only the events after the entry `after`, for example the last one that a stored view
    /// has. [`Position::START`] returns all.
    pub fn after(log: Box<dyn RawLog>, after: Position) -> Self {
        Self { log, after, chain: HashChain::start(), sequences: HashMap::new() }
    }

    /// Updates a view with all new events, up to the log's end.
    pub async fn update(&mut self, view: &mut impl View<EventLog>) -> Result<(), EventsError> {
        loop {
            let events = self.next_batch().await?;
            if events.is_empty() {
                return Ok(());
            }
            for event in &events {
                view.update(event);
            }
        }
    }

    /// Gives each event to a query, and then waits for new ones. Ends only with an error.
    pub async fn follow(mut self, query: &dyn Query<EventLog>) -> Result<Infallible, EventsError> {
        loop {
            let events = self.next_batch().await?;
            if events.is_empty() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            for event in events {
                query.dispatch(&event.aggregate_id, std::slice::from_ref(&event)).await;
            }
        }
    }

    /// Returns the next events. There are none at the log's end.
    async fn next_batch(&mut self) -> Result<Vec<EventEnvelope<EventLog>>, EventsError> {
        let mut events = Vec::new();
        while events.is_empty() {
            let last = i64::try_from(self.chain.head().position.get()).unwrap_or(i64::MAX);
            let page = self.log.raw_after(last, PAGE_LIMIT).await?;
            if page.is_empty() {
                break;
            }
            for row in page {
                let entry = self.chain.extend(&row.entry, &row.payload)?;
                let recorded = RecordedEntry::read(&entry, self.chain.head().leaf, &row.payload)?;
                for event in recorded.each() {
                    let sequence = self.sequences.entry(event.stream).or_default();
                    *sequence += 1;
                    if entry.position > self.after {
                        events.push(envelope(&event, *sequence, entry.actor));
                    }
                }
            }
        }
        Ok(events)
    }
}

fn envelope(event: &RecordedEvent<'_>, sequence: usize, actor: &str) -> EventEnvelope<EventLog> {
    let metadata = HashMap::from([
        ("position".to_owned(), event.head.position.to_string()),
        ("time".to_owned(), event.time.to_string()),
        ("actor".to_owned(), actor.to_owned()),
    ]);
    let payload = LogEvent(event.event.clone());
    EventEnvelope { aggregate_id: event.stream.to_string(), sequence, payload, metadata }
}

impl Aggregate for EventLog {
    const TYPE: &'static str = "eventlog";
    type Command = Infallible;
    type Event = LogEvent;
    type Error = Infallible;
    type Services = ();

    fn handle(
        &mut self,
        _: Infallible,
        (): &(),
        _: &EventSink<Self>,
    ) -> impl Future<Output = Result<(), Infallible>> + Send {
        std::future::ready(Ok(()))
    }

    fn apply(&mut self, _: LogEvent) {}
}

impl DomainEvent for LogEvent {
    fn event_type(&self) -> String {
        self.0.kind().to_owned()
    }

    /// Strongroom's events have no versions, but cqrs-es requires one.
    fn event_version(&self) -> String {
        "1".to_owned()
    }
}

/// The event's type, and its fields as text.
impl Serialize for LogEvent {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let fields = self.0.encode().map_err(ser::Error::custom)?;
        let fields = String::from_utf8(fields).map_err(ser::Error::custom)?;
        (self.0.kind(), fields).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for LogEvent {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (kind, fields) = <(String, String)>::deserialize(deserializer)?;
        Event::decode(&kind, fields.as_bytes()).map(Self).map_err(de::Error::custom)
    }
}
