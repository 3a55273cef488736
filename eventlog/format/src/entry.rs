//! An entry of the log: one line of JSON. Each entry has exactly one valid spelling, because its
//! stored bytes are hashed.

use std::fmt::Write as _;

use crate::checkpoint::decimal;
use crate::hash::Digest;
use crate::position::Position;
use crate::timestamp::Timestamp;

/// 2^53-1: every JSON reader represents whole numbers up to here exactly.
pub const MAX_INTEGER: u64 = (1 << 53) - 1;
/// In bytes. The fields of an entry never need more than half of it.
pub const ENTRY_LIMIT: usize = 1024;
/// In bytes. Most commands come back in their events, so the largest request has half of this.
pub const PAYLOAD_LIMIT: usize = 2 * 1024 * 1024;

const MAX_BYTES_WITHOUT_ACTOR: usize = 233;
const ACTOR_LIMIT: usize = 128;
const ACTOR_RULE: &str = "an actor of 1 to 128 of a-z 0-9 : . _ -";
const TIME_RULE: &str = "a time such as 2026-11-22T17:18:00.000000Z";
const POSITION_RULE: &str = "a position from 1 to 2^53-1";

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EntryError {
    #[error("an entry has at most {ENTRY_LIMIT} bytes, this has {actual}")]
    TooLong { actual: usize },
    /// The bytes are not the valid spelling.
    #[error("byte {offset} of the entry: expected {expected}")]
    Unexpected {
        /// Counted from 0.
        offset: usize,
        expected: &'static str,
    },
    #[error("an entry needs {rule}")]
    Field { rule: &'static str },
}

/// An entry whose actor borrows from the bytes that it was read from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EntryRef<'a> {
    /// From 1, without gaps.
    pub position: Position,
    /// When the server decided the command. Never before the time of the previous entry.
    pub time: Timestamp,
    /// Who gave the command: `[a-z0-9:._-]{1,128}`.
    pub actor: &'a str,
    /// [`crate::Payload::root`] of the command and its events.
    pub payload_root: Digest,
    /// The leaf of the previous entry, or zeros.
    pub prev: Digest,
}

/// Like [`EntryRef`], with its own actor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub position: Position,
    pub time: Timestamp,
    pub actor: String,
    pub payload_root: Digest,
    pub prev: Digest,
}

impl<'a> EntryRef<'a> {
    /// Accepts only what [`EntryRef::encode`] writes.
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

    /// Returns one line of JSON without a newline. Fails if a field breaks its rule.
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

    pub fn to_entry(&self) -> Entry {
        let Self { position, time, actor, payload_root, prev } = *self;
        Entry { position, time, actor: actor.to_owned(), payload_root, prev }
    }
}

impl Entry {
    pub fn parse(bytes: &[u8]) -> Result<Self, EntryError> {
        EntryRef::parse(bytes).map(|entry| entry.to_entry())
    }

    pub fn encode(&self) -> Result<Vec<u8>, EntryError> {
        self.borrow().encode()
    }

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

/// The bytes of an entry, and how many of them were read.
struct Cursor<'a> {
    bytes: &'a [u8],
    offset: usize,
}

impl<'a> Cursor<'a> {
    /// Reads the next `len` bytes with `parse`. If it refuses them, the error says what was `expected`.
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

    /// Counts the next bytes, up to the first one that isn't allowed.
    fn count(&self, is_allowed: impl Fn(u8) -> bool) -> usize {
        self.bytes.iter().skip(self.offset).take_while(|byte| is_allowed(**byte)).count()
    }

    fn literal(&mut self, text: &'static str) -> Result<(), EntryError> {
        self.take(text.len(), text, |bytes| (bytes == text.as_bytes()).then_some(()))
    }

    /// Reads a whole number from 1 to 2^53-1, without a sign or leading zeros.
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
