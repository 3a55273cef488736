//! The mapping between log entries and KurrentDB events.
//!
//! The event type is the command's name, and the event data is the payload. The custom metadata
//! holds the encoded entry. If the request had an idempotency key, a second line holds its
//! *outcome*: the response to replay on a retry. The event ID is derived from the SHA-256 of the
//! custom metadata, so a retried append has the same IDs and the server deduplicates it.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use kurrentdb::{EventData, RecordedEvent};
use serde::{Deserialize, Serialize};
use strongroom_eventlog::{Digest, Position};
use strongroom_store::backend::Row;
use strongroom_store::{Idempotency, ReadError, Record, StoredOutcome};
use uuid::Uuid;

/// Why an event could not be encoded, or a stored one is invalid.
#[derive(Debug, thiserror::Error)]
pub(super) enum EventError {
    #[error("can't encode the event: {0}")]
    Encode(serde_json::Error),
    #[error("the event is corrupt: {0}")]
    CorruptData(serde_json::Error),
    #[error("its outcome is corrupt: {0}")]
    CorruptOutcome(serde_json::Error),
    #[error("its outcome is not base64: {0}")]
    OutcomeNotBase64(base64::DecodeError),
    #[error(
        "the event has id {actual}, but its contents hash to {expected}: it was changed, or \
         another program wrote it"
    )]
    IdMismatch { actual: Uuid, expected: Uuid },
}

impl EventError {
    /// Reports the entry at `position` as corrupt because of this error.
    pub(super) fn at(&self, position: Position) -> ReadError {
        ReadError::corrupt(position, self.to_string())
    }
}

/// An event to append. Cheap to clone, because the call may be retried.
#[derive(Debug, Clone)]
pub(super) struct Event {
    pub(super) r#type: String,
    pub(super) data: Bytes,
    pub(super) metadata: Bytes,
}

/// The stored form of a response. It is kept with the request's entry or, if the request was
/// refused, in a separate stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Outcome {
    pub(super) caller: String,
    pub(super) key: String,
    request_sha256: Digest,
    /// The response in base64.
    response: String,
}

impl Outcome {
    pub(super) fn from_idempotency(key: &Idempotency) -> Self {
        Self {
            caller: key.caller.clone(),
            key: key.key.clone(),
            request_sha256: key.request_sha256,
            response: STANDARD.encode(&key.outcome),
        }
    }

    /// Decodes the outcome. `position` is that of the entry it was stored with, or `None` for a
    /// refusal.
    pub(super) fn stored(&self, position: Option<Position>) -> Result<StoredOutcome, EventError> {
        let outcome = STANDARD.decode(&self.response).map_err(EventError::OutcomeNotBase64)?;
        Ok(StoredOutcome { request_sha256: self.request_sha256, outcome, position })
    }

    pub(super) fn parse(line: &[u8]) -> Result<Self, EventError> {
        serde_json::from_slice(line).map_err(EventError::CorruptOutcome)
    }

    pub(super) fn line(&self) -> Result<Vec<u8>, EventError> {
        serde_json::to_vec(self).map_err(EventError::Encode)
    }

    /// Returns the index key for a caller's idempotency key.
    pub(super) fn name(caller: &str, key: &str) -> Digest {
        let mut name = Vec::with_capacity(caller.len() + key.len() + 8);
        // The length prefix ensures that different pairs never produce the same bytes.
        name.extend_from_slice(&u64::try_from(caller.len()).unwrap_or(u64::MAX).to_be_bytes());
        name.extend_from_slice(caller.as_bytes());
        name.extend_from_slice(key.as_bytes());
        Digest::sha256(&name)
    }
}

impl Event {
    /// Builds the event for an entry. `outcome` is present if the request had an idempotency key.
    pub(super) fn from_row(row: &Row, outcome: Option<&Outcome>) -> Result<Self, EventError> {
        let r#type = command_name(&row.payload).into_owned();
        let mut metadata = row.entry.clone();
        if let Some(outcome) = outcome {
            metadata.push(b'\n');
            metadata.extend_from_slice(&outcome.line()?);
        }
        Ok(Self { r#type, data: row.payload.clone().into(), metadata: metadata.into() })
    }

    /// Returns the event ID, which is a deterministic function of the event's contents.
    pub(super) fn id(&self) -> Uuid {
        id(&self.metadata, &self.data)
    }

    pub(super) fn event_data(&self) -> EventData {
        EventData::binary(&self.r#type, self.data.clone())
            .metadata(self.metadata.clone())
            .id(self.id())
    }
}

/// Returns the command's name, which is the first JSON string in a payload.
fn command_name(payload: &[u8]) -> Cow<'_, str> {
    let name = payload.split(|byte| *byte == b'"').nth(1);
    String::from_utf8_lossy(name.unwrap_or_default())
}

/// Derives an event ID from the metadata, or from the data if there is no metadata.
fn id(metadata: &[u8], data: &[u8]) -> Uuid {
    let hash = Digest::sha256(if metadata.is_empty() { data } else { metadata });
    let mut bytes = [0; 16];
    bytes.iter_mut().zip(hash.as_bytes()).for_each(|(to, from)| *to = *from);
    Uuid::new_v8(bytes)
}

/// Splits the custom metadata into the encoded entry and the optional outcome.
pub(super) fn lines(event: &RecordedEvent) -> (&[u8], Option<&[u8]>) {
    let mut lines = event.custom_metadata.splitn(2, |byte| *byte == b'\n');
    (lines.next().unwrap_or_default(), lines.next())
}

/// Checks that the event's id matches its contents.
pub(super) fn check_id(event: &RecordedEvent) -> Result<(), EventError> {
    let expected = id(&event.custom_metadata, &event.data);
    if event.id == expected {
        return Ok(());
    }
    Err(EventError::IdMismatch { actual: event.id, expected })
}

/// Decodes an event as the entry at `position`, and verifies its contents, ID and type.
pub(super) fn record(position: Position, event: &RecordedEvent) -> Result<Record, ReadError> {
    let (entry, _) = lines(event);
    let record = Record::checked(position, entry.to_vec(), event.data.to_vec())?;
    check_id(event).map_err(|error| error.at(position))?;
    check_type(position, event)?;
    Ok(record)
}

/// Checks that the event type matches the command, because KurrentDB's own tools display it.
pub(super) fn check_type(position: Position, event: &RecordedEvent) -> Result<(), ReadError> {
    let command = command_name(&event.data);
    if event.event_type == command {
        return Ok(());
    }
    let event_type = &event.event_type;
    let reason = format!("the event has type {event_type}, but its command is {command}");
    Err(ReadError::corrupt(position, reason))
}

/// Parses the outcome stored with an entry, if there is one.
pub(super) fn outcome(
    position: Position,
    event: &RecordedEvent,
) -> Result<Option<Outcome>, ReadError> {
    let (_, line) = lines(event);
    let parse = |line| Outcome::parse(line).map_err(|error| error.at(position));
    line.map(parse).transpose()
}

/// Converts a stream revision to a log position. Revision 0 is position 1.
pub(super) fn position(revision: u64) -> Result<Position, ReadError> {
    let position = revision.checked_add(1).and_then(Position::new);
    position.ok_or_else(|| {
        ReadError::corrupt(Position::LAST, "the stream has more entries than a log can have")
    })
}
