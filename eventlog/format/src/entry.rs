//! Log entries and their canonical encoding.
//!
//! An entry is the one-line JSON header of a command and its events. Those are stored separately as
//! the entry's *payload*, to which the entry commits by a Merkle root. The stored bytes are hashed,
//! so each entry has exactly one valid encoding, and the parser rejects any other.

use std::fmt::Write as _;

use crate::checkpoint::decimal;
use crate::hash::Digest;
use crate::position::Position;
use crate::timestamp::Timestamp;

/// The largest integer that every JSON parser represents exactly, 2^53-1.
pub const MAX_INTEGER: u64 = (1 << 53) - 1;
/// The maximum size of an encoded entry, in bytes. Valid fields never need more than half of it.
pub const ENTRY_LIMIT: usize = 1024;
/// The maximum size of a payload, in bytes.
///
/// Most commands are repeated in their events, so the largest request is half of this.
pub const PAYLOAD_LIMIT: usize = 2 * 1024 * 1024;

const MAX_BYTES_WITHOUT_ACTOR: usize = 233;
const ACTOR_LIMIT: usize = 128;
const ACTOR_RULE: &str = "an actor of 1 to 128 of a-z 0-9 : . _ -";
const TIME_RULE: &str = "a time such as 2026-11-22T17:18:00.000000Z";
const POSITION_RULE: &str = "a position from 1 to 2^53-1";

/// Why an entry can't be parsed or encoded.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EntryError {
    /// The input exceeds [`ENTRY_LIMIT`].
    #[error("the entry has {actual} bytes, but the limit is {ENTRY_LIMIT}")]
    TooLong { actual: usize },
    /// The input deviates from the canonical encoding.
    #[error("byte {offset} of the entry: expected {expected}")]
    Unexpected {
        /// The zero-based byte offset of the deviation.
        offset: usize,
        /// A description of what should be at that offset.
        expected: &'static str,
    },
    /// A field's value can't be encoded. `rule` describes the valid values.
    #[error("an entry needs {rule}")]
    Field { rule: &'static str },
}

/// A log entry whose `actor` is borrowed, so that parsing doesn't allocate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EntryRef<'a> {
    /// The entry's position in the log. Positions start at 1 and have no gaps.
    pub position: Position,
    /// When the server decided the command. Never earlier than the previous entry's time.
    pub time: Timestamp,
    /// The identity that issued the command, matching `[a-z0-9:._-]{1,128}`.
    pub actor: &'a str,
    /// The [`crate::Payload::root`] of the command and its events.
    pub payload_root: Digest,
    /// The leaf hash of the previous entry, or all zeros for the first entry.
    pub prev: Digest,
}

/// An owned log entry. See [`EntryRef`] for the borrowed form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The entry's position in the log. Positions start at 1 and have no gaps.
    pub position: Position,
    /// When the server decided the command. Never earlier than the previous entry's time.
    pub time: Timestamp,
    /// The identity that issued the command, matching `[a-z0-9:._-]{1,128}`.
    pub actor: String,
    /// The [`crate::Payload::root`] of the command and its events.
    pub payload_root: Digest,
    /// The leaf hash of the previous entry, or all zeros for the first entry.
    pub prev: Digest,
}

impl<'a> EntryRef<'a> {
    /// Parses an entry, accepting only the exact bytes that [`EntryRef::encode`] produces.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, EntryError> {
        if bytes.len() > ENTRY_LIMIT {
            return Err(EntryError::TooLong { actual: bytes.len() });
        }
        let mut cursor = Cursor { bytes, offset: 0 };
        cursor.literal("{\"position\":")?;
        let position = cursor.position()?;
        cursor.literal(",\"time\":\"")?;
        let time =
            cursor.take(Timestamp::TEXT_LEN, TIME_RULE, |text| Timestamp::from_text(text).ok())?;
        cursor.literal("\",\"actor\":\"")?;
        let actor = cursor.actor()?;
        cursor.literal("\",\"payload_root\":\"")?;
        let payload_root = cursor.hash()?;
        cursor.literal("\",\"prev\":\"")?;
        let prev = cursor.hash()?;
        cursor.literal("\"}")?;
        if cursor.offset < bytes.len() {
            let expected = "the end of the entry";
            return Err(EntryError::Unexpected { offset: cursor.offset, expected });
        }
        Ok(Self { position, time, actor, payload_root, prev })
    }

    /// Encodes the entry as one line of JSON, without a trailing newline.
    ///
    /// # Errors
    ///
    /// [`EntryError::Field`] if the position is [`Position::START`] or the actor is invalid.
    pub fn encode(&self) -> Result<Vec<u8>, EntryError> {
        let Self { position, time, actor, payload_root, prev } = self;
        if *position == Position::START {
            return Err(EntryError::Field { rule: POSITION_RULE });
        }
        Entry::check_actor(actor)?;
        let mut line = String::with_capacity(MAX_BYTES_WITHOUT_ACTOR + actor.len());
        // Writing to a `String` can't fail.
        let _ = write!(line, r#"{{"position":{position},"time":"{time}","actor":"{actor}","#);
        let _ = write!(line, r#""payload_root":"{payload_root}","prev":"{prev}"}}"#);
        Ok(line.into_bytes())
    }

    /// Returns an owned copy.
    pub fn to_entry(&self) -> Entry {
        let Self { position, time, actor, payload_root, prev } = *self;
        Entry { position, time, actor: actor.to_owned(), payload_root, prev }
    }
}

impl Entry {
    /// Like [`EntryRef::parse`], but returns an owned entry.
    pub fn parse(bytes: &[u8]) -> Result<Self, EntryError> {
        EntryRef::parse(bytes).map(|entry| entry.to_entry())
    }

    /// Encodes the entry. See [`EntryRef::encode`].
    pub fn encode(&self) -> Result<Vec<u8>, EntryError> {
        self.borrow().encode()
    }

    /// Returns a borrowed view of the entry.
    pub fn borrow(&self) -> EntryRef<'_> {
        let Self { position, time, ref actor, payload_root, prev } = *self;
        EntryRef { position, time, actor, payload_root, prev }
    }

    pub(crate) fn check_actor(actor: &str) -> Result<(), EntryError> {
        if (1..=ACTOR_LIMIT).contains(&actor.len()) && actor.bytes().all(can_be_in_actor) {
            Ok(())
        } else {
            Err(EntryError::Field { rule: ACTOR_RULE })
        }
    }
}

const fn can_be_in_actor(byte: u8) -> bool {
    matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b':' | b'.' | b'_' | b'-')
}

/// The parser's input and its current offset.
struct Cursor<'a> {
    bytes: &'a [u8],
    offset: usize,
}

impl<'a> Cursor<'a> {
    /// Consumes the next `len` bytes and passes them to `parse`. On failure, the error reports
    /// `expected`.
    fn take<T>(
        &mut self,
        len: usize,
        expected: &'static str,
        parse: impl FnOnce(&'a [u8]) -> Option<T>,
    ) -> Result<T, EntryError> {
        let offset = self.offset;
        self.offset += len;
        let value = self.bytes.get(offset..self.offset).and_then(parse);
        value.ok_or(EntryError::Unexpected { offset, expected })
    }

    /// Counts the consecutive allowed bytes at the current offset, without consuming them.
    fn count(&self, is_allowed: impl Fn(u8) -> bool) -> usize {
        self.bytes.iter().skip(self.offset).take_while(|byte| is_allowed(**byte)).count()
    }

    fn literal(&mut self, text: &'static str) -> Result<(), EntryError> {
        self.take(text.len(), text, |bytes| (bytes == text.as_bytes()).then_some(()))
    }

    /// Parses an integer from 1 to 2^53-1, without a sign or leading zeros.
    fn position(&mut self) -> Result<Position, EntryError> {
        self.take(self.count(|byte| byte.is_ascii_digit()), POSITION_RULE, |digits| {
            let number = decimal(str::from_utf8(digits).ok()?)?;
            Position::new(number).filter(|position| *position > Position::START)
        })
    }

    fn actor(&mut self) -> Result<&'a str, EntryError> {
        self.take(self.count(can_be_in_actor), ACTOR_RULE, |bytes| {
            str::from_utf8(bytes).ok().filter(|actor| Entry::check_actor(actor).is_ok())
        })
    }

    fn hash(&mut self) -> Result<Digest, EntryError> {
        self.take(64, "64 lower-case hexadecimal digits", |digits| Digest::from_hex(digits).ok())
    }
}
