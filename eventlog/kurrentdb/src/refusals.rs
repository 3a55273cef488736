//! The refusals stream: a second stream beside the log, which stores the outcomes of refused
//! requests.
//!
//! An *outcome* is the stored response to a request with an idempotency key, which is replayed on a
//! retry. It is normally stored with the request's entry, but a refused request has none. This
//! stream has no effect on the log's entries.
//!
//! The stream also fences writers. A Strongroom server that opens the log reads the stream and then
//! appends an `opened` event. Servers that opened the log earlier now expect a stale revision, so
//! they can no longer store refusals.

use serde::{Deserialize, Serialize};
use strongroom_eventlog::{Digest, Head, Position};
use strongroom_store::{Idempotency, OpenError, RawOutcome, ReadError, StoredOutcome};
use uuid::Uuid;

use super::connection::{AppendFailure, Connection, ReadFailure};
use super::record::{self, Event, EventError, Outcome};

// The stream's event types.
const OUTCOME: &str = "outcome";
const OPENED: &str = "opened";
/// The maximum number of attempts to append `opened`, in case other servers open the log
/// concurrently.
const MAX_ATTEMPTS: usize = 5;

/// The data of an `outcome` event: a refused request's outcome, and the log's head when it was
/// decided.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Refusal {
    decided_after: Head,
    outcome: Outcome,
}

/// The data of an `opened` event, which records that a server opened the log.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Opened {
    server: Uuid,
}

/// The location and identity of a refusal, for the in-memory index.
pub(super) struct StoredRefusal {
    pub(super) revision: u64,
    /// The hash of the caller and the idempotency key.
    pub(super) name: Digest,
    /// The log's head when the refusal was decided.
    pub(super) decided_after: Head,
}

/// This server's handle on the refusals stream.
pub(super) struct Refusals {
    stream: String,
    /// The revision of the last event that this server read or wrote.
    last: Option<u64>,
}

impl Refusals {
    /// Creates the handle for the log stored in `log_stream`.
    pub(super) fn for_stream(log_stream: &str) -> Self {
        Self { stream: format!("{log_stream}-refusals"), last: None }
    }

    pub(super) fn stream(&self) -> &str {
        &self.stream
    }

    /// Reads all stored refusals, then appends `opened` to fence off other servers.
    pub(super) async fn open(
        &mut self,
        connection: &Connection,
    ) -> Result<Vec<StoredRefusal>, OpenError> {
        let mut refusals = Vec::new();
        let server = Uuid::new_v4();
        for _ in 0..MAX_ATTEMPTS {
            self.read_new(connection, &mut refusals).await?;
            let opened = event(OPENED, &Opened { server })
                .map_err(|error| OpenError::Unavailable(error.to_string()))?;
            match connection.append(&self.stream, self.last, &[opened]).await {
                Ok(last) => {
                    self.last = Some(last);
                    return Ok(refusals);
                }
                // Another server appended first. Read its events and try again.
                Err(AppendFailure::Foreign { .. }) => {}
                Err(AppendFailure::Tombstone(stream)) => return Err(tombstone(&stream).into()),
                Err(other) => return Err(OpenError::Unavailable(other.to_string())),
            }
        }
        Err(OpenError::Unavailable("other servers keep opening this log: stop them".to_owned()))
    }

    /// Reads and verifies the events after `self.last`, and adds their refusals to `refusals`.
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
            record::check_id(&event).map_err(|error| self.corrupt(next, &error.to_string()))?;
            if event.event_type == OUTCOME {
                let Refusal { decided_after, outcome } =
                    parse(&event.data).map_err(|error| self.corrupt(next, &error.to_string()))?;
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

    /// Returns the outcomes of all stored refusals, without fencing off other servers.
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

    /// Treats a missing stream as empty if nothing has been read yet, since the log may never have
    /// been opened. Anything else is an error.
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

    /// Atomically stores the refusals of `requests`, and returns the revision of the first.
    /// `decided_after` is the log's head after their batch.
    pub(super) async fn store(
        &mut self,
        connection: &Connection,
        decided_after: Head,
        requests: &[&Idempotency],
    ) -> Result<u64, AppendFailure> {
        let events = requests.iter().map(|request| {
            let outcome = Outcome::from_idempotency(request);
            event(OUTCOME, &Refusal { decided_after, outcome })
        });
        let events = events.collect::<Result<Vec<_>, _>>()?;
        let first = self.last.map_or(0, |last| last.saturating_add(1));
        self.last = Some(connection.append(&self.stream, self.last, &events).await?);
        Ok(first)
    }
}

/// Returns the outcome at `revision`, and checks that it belongs to this caller and key.
pub(super) async fn fetch(
    connection: &Connection,
    stream: &str,
    revision: u64,
    caller: &str,
    key: &str,
) -> Result<StoredOutcome, ReadError> {
    let RawOutcome { idempotency, position } = read_outcome(connection, stream, revision).await?;
    if (idempotency.caller.as_str(), idempotency.key.as_str()) != (caller, key) {
        let reason = "the outcome belongs to a different key than when the log was opened";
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
    record::check_id(&event).map_err(|error| corrupt(&error.to_string()))?;
    let Refusal { outcome, .. } =
        parse(&event.data).map_err(|error| corrupt(&error.to_string()))?;
    let stored = outcome.stored(None).map_err(|error| corrupt(&error.to_string()))?;
    Ok(RawOutcome::from_stored(outcome.caller, outcome.key, stored))
}

fn event<T: Serialize>(r#type: &str, data: &T) -> Result<Event, EventError> {
    let data = serde_json::to_vec(data).map_err(EventError::Encode)?;
    Ok(Event { r#type: r#type.to_owned(), data: data.into(), metadata: Vec::new().into() })
}

fn parse(data: &[u8]) -> Result<Refusal, EventError> {
    serde_json::from_slice(data).map_err(EventError::CorruptData)
}

fn corrupt(stream: &str, revision: u64, reason: &str) -> ReadError {
    ReadError::corrupt(Position::START, format!("{stream} at revision {revision}: {reason}"))
}

/// Returns the error for a tombstoned stream, which can never be read or written again.
pub(super) fn tombstone(stream: &str) -> ReadError {
    let reason = format!("an administrator deleted stream {stream} permanently (tombstone)");
    ReadError::corrupt(Position::START, reason)
}
