//! Verifies the hash chain, entry by entry. Each entry contains the hash of the entry before, so
//! the hash of the last one fixes the whole log.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::entry::{EntryError, EntryRef};
use crate::hash::{Digest, leaf_hash};
use crate::payload::{Payload, PayloadError};
use crate::position::Position;
use crate::timestamp::Timestamp;

/// The end of a verified log. `leaf` fixes all entries up to `position`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Head {
    /// [`Position::START`] if the log is empty.
    pub position: Position,
    /// Zeros if the log is empty.
    pub leaf: Digest,
}

impl Head {
    pub const EMPTY: Self = Self { position: Position::START, leaf: Digest::ZERO };
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not a head: expected a position from 1, a colon, and 64 lower-case hexadecimal digits")]
pub struct HeadError;

/// `<position>:<leaf>`.
impl fmt::Display for Head {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}:{}", self.position, self.leaf)
    }
}

impl FromStr for Head {
    type Err = HeadError;

    fn from_str(text: &str) -> Result<Self, HeadError> {
        let (position, leaf) = text.split_once(':').ok_or(HeadError)?;
        let position = position.parse().ok().and_then(Position::new);
        let position = position.filter(|position| *position > Position::START).ok_or(HeadError)?;
        Ok(Self { position, leaf: leaf.parse().map_err(|_| HeadError)? })
    }
}

/// What is wrong with the next entry of a log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChainError {
    #[error("entry {position} is malformed: {source}")]
    Malformed { position: Position, source: EntryError },
    #[error("entry {expected} is missing: the next entry is {actual}")]
    Gap { expected: Position, actual: Position },
    #[error("entry {actual} was repeated or inserted where entry {expected} was expected")]
    Repeated { expected: Position, actual: Position },
    /// All entries are there, but in another order. Only [`ChainError::refine`] finds this.
    #[error("entries are out of order: entry {actual} stands where entry {expected} belongs")]
    Swapped { expected: Position, actual: Position },
    #[error(
        "entry {position} says that the entry before it has leaf {actual}, but it has leaf \
         {expected}: one of them was changed or replaced"
    )]
    PrevMismatch { position: Position, expected: Digest, actual: Digest },
    #[error("the payload of entry {position} is malformed: {source}")]
    Payload { position: Position, source: PayloadError },
    #[error("the payload of entry {position} has root {actual}, the entry says {expected}")]
    PayloadMismatch { position: Position, expected: Digest, actual: Digest },
    #[error("entry {position} is dated {actual}, before the entry before it ({previous})")]
    TimeBackwards { position: Position, previous: Timestamp, actual: Timestamp },
    #[error("the log is full at position {position}")]
    Full { position: Position },
}

impl ChainError {
    /// Distinguishes a missing entry from a misplaced one. If `later`, the entries after the
    /// refused one, contains the missing position, a [`ChainError::Gap`] becomes
    /// [`ChainError::Swapped`].
    #[must_use]
    pub fn refine<B: AsRef<[u8]>>(self, later: impl IntoIterator<Item = B>) -> Self {
        let Self::Gap { expected, actual } = self else { return self };
        let comes_later = later.into_iter().any(|bytes| {
            EntryRef::parse(bytes.as_ref()).is_ok_and(|entry| entry.position == expected)
        });
        if comes_later { Self::Swapped { expected, actual } } else { self }
    }
}

/// Verifies a log entry by entry.
#[derive(Debug, Clone, Copy)]
pub struct HashChain {
    head: Head,
    time: Timestamp,
}

impl HashChain {
    /// Starts before the first entry.
    pub const fn start() -> Self {
        Self::resume(Head::EMPTY)
    }

    /// Continues after a head that was verified before. A head has no time, so that of the
    /// next entry isn't compared.
    pub const fn resume(head: Head) -> Self {
        Self { head, time: Timestamp::EPOCH }
    }

    /// The last accepted entry.
    pub const fn head(&self) -> Head {
        self.head
    }

    /// The time of the last accepted entry. The epoch if it is unknown.
    pub const fn time(&self) -> Timestamp {
        self.time
    }

    /// Accepts the next entry with its payload. If it is wrong, nothing changes.
    pub fn extend<'a>(
        &mut self,
        entry_bytes: &'a [u8],
        payload_bytes: &[u8],
    ) -> Result<EntryRef<'a>, ChainError> {
        let Some(expected) = self.head.position.next() else {
            return Err(ChainError::Full { position: self.head.position });
        };
        let entry = EntryRef::parse(entry_bytes)
            .map_err(|source| ChainError::Malformed { position: expected, source })?;
        // Check the position before hashing, so that the error names a wrong position first.
        self.check_follows(expected, &entry)?;
        let payload = Payload::parse(payload_bytes)
            .map_err(|source| ChainError::Payload { position: expected, source })?;
        self.extend_hashed(&entry, leaf_hash(entry_bytes), payload.root())?;
        Ok(entry)
    }

    /// Like [`HashChain::extend`], for a caller that has already hashed, for example on another thread.
    /// `leaf` must be the leaf of the bytes from which `entry` was read, and `payload_root` the
    /// root of its payload.
    pub fn extend_hashed(
        &mut self,
        entry: &EntryRef<'_>,
        leaf: Digest,
        payload_root: Digest,
    ) -> Result<(), ChainError> {
        let Some(expected) = self.head.position.next() else {
            return Err(ChainError::Full { position: self.head.position });
        };
        self.check_follows(expected, entry)?;
        if payload_root != entry.payload_root {
            return Err(ChainError::PayloadMismatch {
                position: entry.position,
                expected: entry.payload_root,
                actual: payload_root,
            });
        }
        self.head = Head { position: entry.position, leaf };
        self.time = entry.time;
        Ok(())
    }

    /// Checks that `entry` has the position `expected`, and follows the last accepted entry.
    fn check_follows(&self, expected: Position, entry: &EntryRef<'_>) -> Result<(), ChainError> {
        let position = entry.position;
        if position > expected {
            return Err(ChainError::Gap { expected, actual: position });
        }
        if position < expected {
            return Err(ChainError::Repeated { expected, actual: position });
        }
        if entry.prev != self.head.leaf {
            return Err(ChainError::PrevMismatch {
                position,
                expected: self.head.leaf,
                actual: entry.prev,
            });
        }
        if entry.time < self.time {
            return Err(ChainError::TimeBackwards {
                position,
                previous: self.time,
                actual: entry.time,
            });
        }
        Ok(())
    }
}
