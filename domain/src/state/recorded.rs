//! Decoded log entries: a command together with the events that it produced.
//!
//! An entry's payload is a JSON array of the command followed by one `[stream, type, fields]` array
//! per event. The encoding is canonical: decoding rejects any payload that doesn't re-encode to the
//! same bytes.

use crate::{
    aggregates::governance::{
        GovernanceEvent, NEWEST_PROTOCOL_VERSION, UnknownProtocolVersion, UserChange,
    },
    state::{Command, DecodeError, Event, Stream},
};
use strongroom_eventlog::{Digest, EntryRef, Head, Payload, PayloadError, Position, Timestamp};

/// A decoded entry of the event log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordedEntry {
    /// The entry's position and leaf hash.
    pub head: Head,
    /// The time at which the server decided the command, by its own clock.
    pub time: Timestamp,
    /// The command that was decided.
    pub command: Command,
    /// The resulting events, each with its stream. There is at least one, and they apply
    /// atomically.
    pub events: Vec<(Stream, Event)>,
}

/// One event with the context of its entry.
#[derive(Clone, Copy, Debug)]
pub struct RecordedEvent<'a> {
    /// The position and leaf hash of the entry that contains the event.
    pub head: Head,
    /// The entry's timestamp.
    pub time: Timestamp,
    /// The event's index within the entry, starting at 1.
    pub number: usize,
    /// The stream that the event belongs to.
    pub stream: Stream,
    /// The decoded event.
    pub event: &'a Event,
}

/// An entry that this build can't decode. Either a newer build wrote it, or the log is corrupt.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("failed to decode entry {position}: {reason}")]
pub struct UnreadableEntry {
    /// The entry's position in the log.
    pub position: Position,
    /// The cause of the failure.
    pub reason: Unreadable,
}

/// The reason why an entry can't be decoded.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Unreadable {
    /// The payload can't be split into its elements.
    #[error(transparent)]
    Payload(#[from] PayloadError),
    /// The command can't be deserialized.
    #[error("malformed command: {0}")]
    Command(String),
    /// The event with this number (starting at 1) isn't a `[stream, type, fields]` array.
    #[error("event {number} is not a `[stream, type, fields]` array")]
    Shape { number: usize },
    /// An event has an unknown type or invalid fields.
    #[error(transparent)]
    Event(#[from] DecodeError),
    /// The entry requires a protocol version that this build doesn't support.
    #[error(transparent)]
    ProtocolVersion(#[from] UnknownProtocolVersion),
    /// The payload decodes, but isn't in canonical form. Accepting it would let one decision have
    /// two hashes.
    #[error("the payload is not in canonical form")]
    Spelling,
}

impl RecordedEntry {
    /// Decodes an entry's payload. The caller must already have verified `entry`, `leaf` and
    /// `payload` with [`strongroom_eventlog`].
    ///
    /// # Errors
    ///
    /// Fails if the payload is malformed or not canonical, or needs a newer build. See
    /// [`Unreadable`].
    pub fn read(
        entry: &EntryRef<'_>,
        leaf: Digest,
        payload: &[u8],
    ) -> Result<Self, UnreadableEntry> {
        let position = entry.position;
        let (command, events) =
            decode(payload).map_err(|reason| UnreadableEntry { position, reason })?;
        Ok(Self { head: Head { position, leaf }, time: entry.time, command, events })
    }

    /// Decodes only the stream of each event in a payload, which is much faster than
    /// [`Self::read`].
    ///
    /// # Errors
    ///
    /// Fails if the payload or the outer structure of an event is malformed.
    pub fn streams(payload: &[u8]) -> Result<Vec<Stream>, Unreadable> {
        let payload = Payload::parse(payload)?;
        let events = payload.elements().iter().skip(1).zip(1..);
        events.map(|(element, number)| Ok(split_event(element, number)?.stream)).collect()
    }

    /// Encodes a command and its events as a canonical payload: JSON without whitespace.
    ///
    /// # Errors
    ///
    /// Fails if the command or an event can't be serialized.
    pub fn payload(
        command: &Command,
        events: &[(Stream, Event)],
    ) -> Result<Vec<u8>, serde_json::Error> {
        let mut payload = b"[".to_vec();
        serde_json::to_writer(&mut payload, command)?;
        for (stream, event) in events {
            // Stream and type names contain no characters that JSON escapes, so they are written
            // verbatim.
            payload.extend(format!(",[\"{stream}\",\"{}\",", event.kind()).bytes());
            payload.extend(event.encode()?);
            payload.push(b']');
        }
        payload.push(b']');
        Ok(payload)
    }

    /// Returns the entry's events in order, each with its position in the log.
    pub fn each(&self) -> impl Iterator<Item = RecordedEvent<'_>> {
        let head = self.head;
        let time = self.time;
        self.events.iter().zip(1..).map(move |((stream, event), number)| RecordedEvent {
            head,
            time,
            number,
            stream: *stream,
            event,
        })
    }
}

type Decoded = (Command, Vec<(Stream, Event)>);

fn decode(bytes: &[u8]) -> Result<Decoded, Unreadable> {
    let payload = Payload::parse(bytes)?;
    let mut elements = payload.elements().iter();
    let command = elements.next().copied().unwrap_or_default();
    let command =
        serde_json::from_slice(command).map_err(|error| Unreadable::Command(error.to_string()))?;
    let events = elements.zip(1..).map(|(element, number)| decode_event(element, number));
    let events = events.collect::<Result<Vec<_>, _>>()?;
    check_protocol_version_is_known(&events)?;
    let is_canonical =
        RecordedEntry::payload(&command, &events).is_ok_and(|written| written == bytes);
    if is_canonical { Ok((command, events)) } else { Err(Unreadable::Spelling) }
}

fn decode_event(element: &[u8], number: usize) -> Result<(Stream, Event), Unreadable> {
    let EventParts { stream, kind, fields } = split_event(element, number)?;
    Ok((stream, Event::decode(kind, fields)?))
}

/// An event whose fields aren't decoded yet.
struct EventParts<'a> {
    stream: Stream,
    kind: &'a str,
    fields: &'a [u8],
}

fn split_event(element: &[u8], number: usize) -> Result<EventParts<'_>, Unreadable> {
    let malformed = || Unreadable::Shape { number };
    let content = element.strip_prefix(b"[").and_then(|rest| rest.strip_suffix(b"]"));
    // Stream and type names contain no commas, so splitting at the first two avoids scanning the
    // fields.
    let mut parts = content.ok_or_else(malformed)?.splitn(3, |byte| *byte == b',');
    let (Some(stream), Some(kind), Some(fields)) = (parts.next(), parts.next(), parts.next())
    else {
        return Err(malformed());
    };
    let stream = serde_json::from_slice(stream).map_err(|_| malformed())?;
    let kind: &str = serde_json::from_slice(kind).map_err(|_| malformed())?;
    Ok(EventParts { stream, kind, fields })
}

/// Fails if `events` activate a protocol version that this build does not support.
///
/// Merely proposing such a version passes, so that operators can downgrade to an older build until
/// the quorum has approved it.
pub(crate) fn check_protocol_version_is_known(
    events: &[(Stream, Event)],
) -> Result<(), UnknownProtocolVersion> {
    match events.iter().filter_map(|(_, event)| protocol_version_begun_by(event)).max() {
        Some(protocol_version) if protocol_version > NEWEST_PROTOCOL_VERSION => {
            Err(UnknownProtocolVersion(protocol_version))
        }
        _ => Ok(()),
    }
}

/// Returns the protocol version that `event` activates, if any.
fn protocol_version_begun_by(event: &Event) -> Option<u32> {
    if let Event::Governance(GovernanceEvent::Initialized(initialized)) = event {
        Some(initialized.governance.protocol_version)
    } else if let Event::Governance(GovernanceEvent::UsersChanged(changed)) = event
        && let UserChange::ChangeProtocolVersion { protocol_version } = changed.change
    {
        Some(protocol_version)
    } else {
        None
    }
}
