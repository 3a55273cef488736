//! An entry of the log, decoded: a command, and the events by which the rules decided it.

use crate::{
    Command, DecodeError, Event, Stream,
    governance::{UnknownProtocolVersion, check_protocol_version_is_known},
};
use strongroom_eventlog::{Digest, EntryRef, Head, Payload, PayloadError, Position, Timestamp};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordedEntry {
    pub head: Head,
    /// When the server decided the command, by its clock.
    pub time: Timestamp,
    pub command: Command,
    /// At least one. All of them happened together.
    pub events: Vec<(Stream, Event)>,
}

/// One event of an entry.
#[derive(Clone, Copy, Debug)]
pub struct RecordedEvent<'a> {
    /// The entry that has the event.
    pub head: Head,
    /// The entry's date.
    pub time: Timestamp,
    /// The event's place in the entry, counted from 1.
    pub number: usize,
    pub stream: Stream,
    pub event: &'a Event,
}

/// An entry that this build can't read. The log is corrupt, unless a newer build wrote the entry.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("entry {position} can't be read: {reason}")]
pub struct UnreadableEntry {
    pub position: Position,
    pub reason: Unreadable,
}

/// The reason why an entry can't be read.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Unreadable {
    #[error(transparent)]
    Payload(#[from] PayloadError),
    #[error("the command does not fit its type: {0}")]
    Command(String),
    #[error("event {number} is not a stream, a type and fields")]
    Shape { number: usize },
    #[error(transparent)]
    Event(#[from] DecodeError),
    #[error(transparent)]
    ProtocolVersion(#[from] UnknownProtocolVersion),
    /// This build can read the payload, but would write it differently. Then one decision could have two hashes.
    #[error("the payload is not written as this build writes it")]
    Spelling,
}

impl RecordedEntry {
    /// Decodes the payload of an entry. The caller has verified the entry, the payload and `leaf`
    /// with `ledger`.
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

    /// Reads only the stream of each event in a payload, which is much faster than [`Self::read`].
    pub fn streams(payload: &[u8]) -> Result<Vec<Stream>, Unreadable> {
        let payload = Payload::parse(payload)?;
        let events = payload.elements().iter().skip(1).zip(1..);
        events.map(|(element, number)| Ok(split_event(element, number)?.stream)).collect()
    }

    /// The payload of an entry: JSON without white space.
    pub fn payload(
        command: &Command,
        events: &[(Stream, Event)],
    ) -> Result<Vec<u8>, serde_json::Error> {
        let mut payload = b"[".to_vec();
        serde_json::to_writer(&mut payload, command)?;
        for (stream, event) in events {
            // Names of streams and types contain nothing that JSON escapes, so they are written as they are.
            payload.extend(format!(",[\"{stream}\",\"{}\",", event.kind()).bytes());
            payload.extend(event.encode()?);
            payload.push(b']');
        }
        payload.push(b']');
        Ok(payload)
    }

    /// Each event with its place in the log, in order.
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
    // Names of streams and types contain no comma, so the fields needn't be searched for one.
    let mut parts = content.ok_or_else(malformed)?.splitn(3, |byte| *byte == b',');
    let (Some(stream), Some(kind), Some(fields)) = (parts.next(), parts.next(), parts.next())
    else {
        return Err(malformed());
    };
    let stream = serde_json::from_slice(stream).map_err(|_| malformed())?;
    let kind: &str = serde_json::from_slice(kind).map_err(|_| malformed())?;
    Ok(EventParts { stream, kind, fields })
}
