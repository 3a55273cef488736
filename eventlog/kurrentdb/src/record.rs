//! The format of an entry as an event of the server.
//!
//! The event's type is the command's name, and its data is the payload. The custom metadata is the
//! entry's line. If the request had an idempotency key, the outcome is a second line. The id comes
//! from the SHA-256 of the custom metadata, so the same append always has the same ids.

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

/// An event to append. It is cheap to clone, because a call may be repeated.
#[derive(Debug, Clone)]
pub(super) struct Event {
    pub(super) r#type: String,
    pub(super) data: Bytes,
    pub(super) metadata: Bytes,
}

/// A stored response. It is stored with its entry, or for a refusal in a separate stream.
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

    /// `position` is that of the entry with which the outcome was stored. `None` for a refusal.
    pub(super) fn stored(&self, position: Option<Position>) -> Result<StoredOutcome, String> {
        let outcome = STANDARD.decode(&self.response);
        let outcome = outcome.map_err(|error| format!("its outcome is not base64: {error}"))?;
        Ok(StoredOutcome { request_sha256: self.request_sha256, outcome, position })
    }

    pub(super) fn parse(line: &[u8]) -> Result<Self, String> {
        serde_json::from_slice(line).map_err(|error| format!("its outcome is corrupt: {error}"))
    }

    pub(super) fn line(&self) -> Result<Vec<u8>, String> {
        serde_json::to_vec(self).map_err(|error| error.to_string())
    }

    /// Identifies the outcome of a caller's key.
    pub(super) fn name(caller: &str, key: &str) -> Digest {
        let mut name = Vec::with_capacity(caller.len() + key.len() + 8);
        // The length comes first, so that different pairs never give the same bytes.
        name.extend_from_slice(&u64::try_from(caller.len()).unwrap_or(u64::MAX).to_be_bytes());
        name.extend_from_slice(caller.as_bytes());
        name.extend_from_slice(key.as_bytes());
        Digest::sha256(&name)
    }
}

impl Event {
    /// `outcome` is given if the request had an idempotency key.
    pub(super) fn from_row(row: &Row, outcome: Option<&Outcome>) -> Result<Self, String> {
        let r#type = command_name(&row.payload).into_owned();
        let mut metadata = row.entry.clone();
        if let Some(outcome) = outcome {
            metadata.push(b'\n');
            metadata.extend_from_slice(&outcome.line()?);
        }
        Ok(Self { r#type, data: row.payload.clone().into(), metadata: metadata.into() })
    }

    /// The same event always has the same id.
    pub(super) fn id(&self) -> Uuid {
        id(&self.metadata, &self.data)
    }

    pub(super) fn event_data(&self) -> EventData {
        EventData::binary(&self.r#type, self.data.clone())
            .metadata(self.metadata.clone())
            .id(self.id())
    }
}

/// The command's name, which is the first text in a payload.
fn command_name(payload: &[u8]) -> Cow<'_, str> {
    let name = payload.split(|byte| *byte == b'"').nth(1);
    String::from_utf8_lossy(name.unwrap_or_default())
}

/// An event without metadata gets its id from its data.
fn id(metadata: &[u8], data: &[u8]) -> Uuid {
    let hash = Digest::sha256(if metadata.is_empty() { data } else { metadata });
    let mut bytes = [0; 16];
    bytes.iter_mut().zip(hash.as_bytes()).for_each(|(to, from)| *to = *from);
    Uuid::new_v8(bytes)
}

/// The line of the entry, and that of the outcome if there is one.
pub(super) fn lines(event: &RecordedEvent) -> (&[u8], Option<&[u8]>) {
    let mut lines = event.custom_metadata.splitn(2, |byte| *byte == b'\n');
    (lines.next().unwrap_or_default(), lines.next())
}

/// Checks that the event's id matches its contents.
pub(super) fn check_id(event: &RecordedEvent) -> Result<(), String> {
    let expected = id(&event.custom_metadata, &event.data);
    if event.id == expected {
        return Ok(());
    }
    Err(format!(
        "the event has id {}, but its contents give {expected}: it was changed, or another program \
         wrote it",
        event.id
    ))
}

pub(super) fn record(position: Position, event: &RecordedEvent) -> Result<Record, ReadError> {
    let (entry, _) = lines(event);
    let record = Record::checked(position, entry.to_vec(), event.data.to_vec())?;
    check_id(event).map_err(|reason| ReadError::corrupt(position, reason))?;
    check_type(position, event)?;
    Ok(record)
}

/// Checks the event's type, which the server's own tools show.
pub(super) fn check_type(position: Position, event: &RecordedEvent) -> Result<(), ReadError> {
    let command = command_name(&event.data);
    if event.event_type == command {
        return Ok(());
    }
    let event_type = &event.event_type;
    let reason = format!("the event has type {event_type}, but its command is {command}");
    Err(ReadError::corrupt(position, reason))
}

pub(super) fn outcome(
    position: Position,
    event: &RecordedEvent,
) -> Result<Option<Outcome>, ReadError> {
    let (_, line) = lines(event);
    let parse = |line| Outcome::parse(line).map_err(|why| ReadError::corrupt(position, why));
    line.map(parse).transpose()
}

/// The position of an event's entry. Revision 0 is position 1.
pub(super) fn position(revision: u64) -> Result<Position, ReadError> {
    let position = revision.checked_add(1).and_then(Position::new);
    position.ok_or_else(|| {
        ReadError::corrupt(Position::LAST, "the stream has more entries than a log can have")
    })
}
