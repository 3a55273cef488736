//! A second stream beside the log, with the outcomes of refusals and a record of who opened the log. It doesn't affect
//! the log's entries. An *outcome* is the response to a request with an idempotency key, stored for its repetitions. A
//! refused request has one, but no entry with which it could be stored.
//!
//! A server that opens the log first reads this stream, then appends `opened`. Servers that opened
//! the log earlier are then no longer at the stream's end, so they can't store refusals.

use serde::{Deserialize, Serialize};
use strongroom_eventlog::{Digest, Head, Position};
use strongroom_store::{Idempotency, OpenError, RawOutcome, ReadError, StoredOutcome};
use uuid::Uuid;

use super::connection::{AppendFailure, Connection, ReadFailure};
use super::record::{self, Event, Outcome};

/// The types of the stream's events.
const OUTCOME: &str = "outcome";
const OPENED: &str = "opened";
/// Attempts to open the log, in case other servers open it at the same moment.
const MAX_ATTEMPTS: usize = 5;

/// A refusal, and the log's head when it was decided.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Refusal {
    decided_after: Head,
    outcome: Outcome,
}

/// Notes that a server opened the log.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Opened {
    server: Uuid,
}

pub(super) struct StoredRefusal {
    pub(super) revision: u64,
    /// The hash of caller and idempotency key.
    pub(super) name: Digest,
    /// The log's head when the refusal was decided.
    pub(super) decided_after: Head,
}

pub(super) struct Refusals {
    stream: String,
    /// The revision of the last event that this server read or wrote.
    last: Option<u64>,
}

impl Refusals {
    /// The stream for the log in stream `ledger`.
    pub(super) fn for_stream(ledger: &str) -> Self {
        Self { stream: format!("{ledger}-refusals"), last: None }
    }

    pub(super) fn stream(&self) -> &str {
        &self.stream
    }

    /// Reads everything, and prevents other servers from storing refusals.
    pub(super) async fn open(
        &mut self,
        connection: &Connection,
    ) -> Result<Vec<StoredRefusal>, OpenError> {
        let mut refusals = Vec::new();
        let server = Uuid::new_v4();
        for _ in 0..MAX_ATTEMPTS {
            self.read_new(connection, &mut refusals).await?;
            let opened = event(OPENED, &Opened { server }).map_err(OpenError::Unavailable)?;
            match connection.append(&self.stream, self.last, &[opened]).await {
                Ok(last) => {
                    self.last = Some(last);
                    return Ok(refusals);
                }
                // Another server was faster. Read what it wrote.
                Err(AppendFailure::Foreign { .. }) => {}
                Err(AppendFailure::Tombstone(stream)) => return Err(tombstone(&stream).into()),
                Err(other) => return Err(OpenError::Unavailable(other.to_string())),
            }
        }
        Err(OpenError::Unavailable("other servers keep opening this log: stop them".to_owned()))
    }

    /// Adds the refusals after `last`.
    async fn read_new(
        &mut self,
        connection: &Connection,
        refusals: &mut Vec<StoredRefusal>,
    ) -> Result<(), ReadError> {
        let mut next = self.last.map_or(0, |last| last.saturating_add(1));
        let result = connection.read(&self.stream, next, usize::MAX).await;
        let mut reading = match result {
            Ok(reading) => reading,
            Err(failure) => return self.empty_or_error(failure, next),
        };
        loop {
            let event = match reading.next().await {
                Ok(Some(event)) => event,
                Ok(None) => return Ok(()),
                Err(failure) => return self.empty_or_error(failure, next),
            };
            if event.revision != next {
                return Err(
                    self.corrupt(next, "the event is missing: it was truncated or scavenged")
                );
            }
            record::check_id(&event).map_err(|why| self.corrupt(next, &why))?;
            if event.event_type == OUTCOME {
                let Refusal { decided_after, outcome } =
                    parse(&event.data).map_err(|why| self.corrupt(next, &why))?;
                let name = Outcome::name(&outcome.caller, &outcome.key);
                refusals.push(StoredRefusal { revision: next, name, decided_after });
            } else if event.event_type != OPENED {
                return Err(
                    self.corrupt(next, "the event is not an outcome: another program wrote it")
                );
            }
            self.last = Some(next);
            next = next.saturating_add(1);
        }
    }

    /// Returns all stored refusals, without preventing others from writing.
    pub(super) async fn read_all(
        &mut self,
        connection: &Connection,
    ) -> Result<Vec<RawOutcome>, ReadError> {
        let mut refusals = Vec::new();
        self.read_new(connection, &mut refusals).await?;
        let mut outcomes = Vec::with_capacity(refusals.len());
        for StoredRefusal { revision, .. } in refusals {
            outcomes.push(read_outcome(connection, &self.stream, revision).await?);
        }
        Ok(outcomes)
    }

    /// Succeeds if there is no stream because nobody has opened the log yet.
    fn empty_or_error(&self, failure: ReadFailure, next: u64) -> Result<(), ReadError> {
        match failure {
            ReadFailure::NotFound if next == 0 => Ok(()),
            ReadFailure::NotFound => Err(self.corrupt(next, "the stream doesn't exist any more")),
            ReadFailure::Tombstone => Err(tombstone(&self.stream)),
            ReadFailure::Unavailable(reason) => Err(ReadError::Unavailable { reason }),
        }
    }

    fn corrupt(&self, revision: u64, reason: &str) -> ReadError {
        corrupt(&self.stream, revision, reason)
    }

    /// Stores all refusals or none, and returns the revision of the first. `decided_after` is the log's head after their batch.
    pub(super) async fn store(
        &mut self,
        connection: &Connection,
        decided_after: Head,
        requests: &[&Idempotency],
    ) -> Result<u64, AppendFailure> {
        let events = requests.iter().map(|request| {
            let outcome = Outcome::from_idempotency(request);
            event(OUTCOME, &Refusal { decided_after, outcome }).map_err(AppendFailure::Unknown)
        });
        let events = events.collect::<Result<Vec<_>, _>>()?;
        let first = self.last.map_or(0, |last| last.saturating_add(1));
        self.last = Some(connection.append(&self.stream, self.last, &events).await?);
        Ok(first)
    }
}

/// The response at `revision` of the stream, which must belong to this caller and key.
pub(super) async fn fetch(
    connection: &Connection,
    stream: &str,
    revision: u64,
    caller: &str,
    key: &str,
) -> Result<StoredOutcome, ReadError> {
    let RawOutcome { idempotency, position } = read_outcome(connection, stream, revision).await?;
    if (idempotency.caller.as_str(), idempotency.key.as_str()) != (caller, key) {
        let reason = "the outcome belongs to another key than when the log was opened";
        return Err(corrupt(stream, revision, reason));
    }
    let request_sha256 = idempotency.request_sha256;
    let outcome = idempotency.outcome;
    Ok(StoredOutcome { request_sha256, outcome, position })
}

/// Reads the outcome at a revision of the stream.
async fn read_outcome(
    connection: &Connection,
    stream: &str,
    revision: u64,
) -> Result<RawOutcome, ReadError> {
    let corrupt = |reason: &str| corrupt(stream, revision, reason);
    let failed = |failure: ReadFailure| match failure {
        ReadFailure::NotFound => corrupt("the stream doesn't exist any more"),
        ReadFailure::Tombstone => tombstone(stream),
        ReadFailure::Unavailable(reason) => ReadError::Unavailable { reason },
    };
    let mut reading = connection.read(stream, revision, 1).await.map_err(failed)?;
    let event = reading.next().await.map_err(failed)?;
    let event = event.filter(|event| event.revision == revision);
    let event =
        event.ok_or_else(|| corrupt("the event is missing: it was truncated or scavenged"))?;
    record::check_id(&event).map_err(|why| corrupt(&why))?;
    let Refusal { outcome, .. } = parse(&event.data).map_err(|why| corrupt(&why))?;
    let stored = outcome.stored(None).map_err(|why| corrupt(&why))?;
    Ok(RawOutcome::from_stored(outcome.caller, outcome.key, stored))
}

fn event<T: Serialize>(r#type: &str, data: &T) -> Result<Event, String> {
    let data = serde_json::to_vec(data).map_err(|error| error.to_string())?;
    Ok(Event { r#type: r#type.to_owned(), data: data.into(), metadata: Vec::new().into() })
}

fn parse(data: &[u8]) -> Result<Refusal, String> {
    serde_json::from_slice(data).map_err(|error| format!("the event is corrupt: {error}"))
}

fn corrupt(stream: &str, revision: u64, reason: &str) -> ReadError {
    ReadError::corrupt(Position::START, format!("{stream} at revision {revision}: {reason}"))
}

/// The error for a stream that can't be read or written any more.
pub(super) fn tombstone(stream: &str) -> ReadError {
    let reason = format!("an administrator deleted stream {stream} permanently (tombstone)");
    ReadError::corrupt(Position::START, reason)
}
