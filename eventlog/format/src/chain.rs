//! Verifies the event log's hash chain, one entry at a time.
//!
//! Each entry contains the *leaf* (the RFC 6962 leaf hash) of its predecessor, so the leaf of the
//! last entry commits to the whole log. Any reader can feed entries to a [`HashChain`] to detect
//! ones that are missing, reordered or modified.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::entry::{EntryError, EntryRef};
use crate::hash::{Digest, leaf_hash};
use crate::payload::{Payload, PayloadError};
use crate::position::Position;
use crate::timestamp::Timestamp;

/// The last entry of a verified log. `leaf` commits to all entries up to `position`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Head {
    /// The position of the last entry, or [`Position::START`] if the log is empty.
    pub position: Position,
    /// The leaf hash of the last entry, or all zeros if the log is empty.
    pub leaf: Digest,
}

impl Head {
    /// The head of a log without entries.
    pub const EMPTY: Self = Self { position: Position::START, leaf: Digest::ZERO };
}

/// A string is not a [`Head`] of the form `<position>:<leaf>`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid log head: expected <position from 1>:<64 lower-case hexadecimal digits>")]
pub struct HeadError;

/// Formats the head as `<position>:<leaf>`.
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

/// Why an entry does not extend the hash chain.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChainError {
    /// The entry is not in canonical form.
    #[error("entry {position} is malformed: {source}")]
    Malformed { position: Position, source: EntryError },
    /// The entry's position is higher than expected.
    #[error("entry {expected} is missing: the next entry is {actual}")]
    Gap { expected: Position, actual: Position },
    /// The entry's position is lower than expected.
    #[error("entry {actual} was repeated or inserted where entry {expected} was expected")]
    Repeated { expected: Position, actual: Position },
    /// The expected entry exists, but comes later. Returned only by [`ChainError::refine`].
    #[error("entries are out of order: found entry {actual} where entry {expected} belongs")]
    Swapped { expected: Position, actual: Position },
    /// The entry's `prev` is not the leaf hash of the preceding entry.
    #[error(
        "entry {position} links to a previous entry with leaf {actual}, but that entry has leaf \
    {expected}: one of them was changed or replaced"
    )]
    PrevMismatch { position: Position, expected: Digest, actual: Digest },
    /// The payload can't be split into elements.
    #[error("the payload of entry {position} is malformed: {source}")]
    Payload { position: Position, source: PayloadError },
    /// The payload's Merkle root differs from the entry's `payload_root`.
    #[error(
        "the payload of entry {position} has root {actual}, but the entry commits to {expected}"
    )]
    PayloadMismatch { position: Position, expected: Digest, actual: Digest },
    /// The entry's timestamp is earlier than its predecessor's.
    #[error("entry {position} is dated {actual}, earlier than the previous entry ({previous})")]
    TimeBackwards { position: Position, previous: Timestamp, actual: Timestamp },
    /// The log has reached the highest possible position.
    #[error("the log is full at position {position}")]
    Full { position: Position },
}

impl ChainError {
    /// Distinguishes a missing entry from a misplaced one.
    ///
    /// `later` yields the entries after the rejected one. If one of them has the missing position,
    /// a [`ChainError::Gap`] becomes [`ChainError::Swapped`].
    #[must_use]
    pub fn refine<B: AsRef<[u8]>>(self, later: impl IntoIterator<Item = B>) -> Self {
        let Self::Gap { expected, actual } = self else { return self };
        let comes_later = later.into_iter().any(|bytes| {
            EntryRef::parse(bytes.as_ref()).is_ok_and(|entry| entry.position == expected)
        });
        if comes_later { Self::Swapped { expected, actual } } else { self }
    }
}

/// An incremental verifier of a log's positions, hash links, timestamps and payload roots.
#[derive(Debug, Clone, Copy)]
pub struct HashChain {
    head: Head,
    time: Timestamp,
}

impl HashChain {
    /// Creates a verifier that expects the first entry.
    pub const fn start() -> Self {
        Self::resume(Head::EMPTY)
    }

    /// Creates a verifier that continues after a previously verified head.
    ///
    /// A head has no timestamp, so the next entry's timestamp is not checked against its
    /// predecessor's.
    pub const fn resume(head: Head) -> Self {
        Self { head, time: Timestamp::EPOCH }
    }

    /// Returns the position and leaf hash of the last accepted entry.
    pub const fn head(&self) -> Head {
        self.head
    }

    /// Returns the timestamp of the last accepted entry, or the epoch if none was accepted yet.
    pub const fn time(&self) -> Timestamp {
        self.time
    }

    /// Verifies the next entry and its payload, advances the head, and returns the parsed entry.
    ///
    /// # Errors
    ///
    /// Fails if either is malformed or doesn't continue the chain. The verifier is then unchanged.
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
        // Checked before hashing, so that a misplaced entry is reported as such rather than as a
        // payload error.
        self.check_follows(expected, &entry)?;
        let payload = Payload::parse(payload_bytes)
            .map_err(|source| ChainError::Payload { position: expected, source })?;
        self.extend_hashed(&entry, leaf_hash(entry_bytes), payload.root())?;
        Ok(entry)
    }

    /// Like [`HashChain::extend`], but with precomputed hashes, for example from another thread.
    ///
    /// `leaf` must be the leaf hash of the bytes that `entry` was parsed from, and `payload_root`
    /// the Merkle root of its payload.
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

    /// Checks that `entry` has position `expected`, links to the current head, and doesn't go back
    /// in time.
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
