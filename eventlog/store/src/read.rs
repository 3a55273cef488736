//! The records that readers get from a log, each checked against its payload, and the errors.

use strongroom_eventlog::{ChainError, Digest, Entry, EntryRef, Payload, Position, leaf_hash};

/// The most records in one page.
pub const PAGE_LIMIT: usize = 1000;
/// In bytes. The last record of a page may exceed it.
pub const PAGE_BYTES: usize = 4 * 1024 * 1024;

/// An entry with its payload, as a reader gets them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub entry: Entry,
    /// The entry's bytes, which are hashed.
    pub bytes: Vec<u8>,
    pub payload: Vec<u8>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// Corrupt: the log is invalid. Stop and alert an operator.
    #[error("the log is corrupt at position {position}: {reason}")]
    Corrupt { position: Position, reason: String },
    /// Corrupt: the chain's verifier found the corruption.
    #[error("the log is corrupt: {0}")]
    Chain(#[from] ChainError),
    /// Unavailable: try again later.
    #[error("the log cannot be read now: {reason}")]
    Unavailable { reason: String },
    /// The log was closed or has stopped, and everything was read.
    #[error("the log was closed: there will be no more entries")]
    Closed,
}

impl ReadError {
    pub fn corrupt(position: Position, reason: impl Into<String>) -> Self {
        Self::Corrupt { position, reason: reason.into() }
    }
}

impl Record {
    /// Parses an entry that was stored under `stored_position`, and checks its payload.
    pub fn checked(
        stored_position: Position,
        bytes: Vec<u8>,
        payload: Vec<u8>,
    ) -> Result<Self, ReadError> {
        let entry = EntryRef::parse(&bytes)
            .map_err(|source| ChainError::Malformed { position: stored_position, source })?;
        let payload_root = Payload::parse(&payload)
            .map_err(|source| ChainError::Payload { position: stored_position, source })?
            .root();
        if payload_root != entry.payload_root {
            let mismatch = ChainError::PayloadMismatch {
                position: stored_position,
                expected: entry.payload_root,
                actual: payload_root,
            };
            return Err(mismatch.into());
        }
        if entry.position != stored_position {
            let reason = format!("the entry stored there says position {}", entry.position);
            return Err(ReadError::corrupt(stored_position, reason));
        }
        Ok(Self { entry: entry.to_entry(), bytes, payload })
    }

    pub fn leaf(&self) -> Digest {
        leaf_hash(&self.bytes)
    }
}

/// Checks that each record follows the one before.
pub struct Continuity {
    next: Position,
    /// The leaf of the last record. `None` before the first.
    leaf: Option<Digest>,
}

impl Continuity {
    pub const fn from(from: Position) -> Self {
        Self { next: from, leaf: None }
    }

    pub fn follow(&mut self, record: &Record) -> Result<(), ReadError> {
        let expected = self.next;
        let position = record.entry.position;
        if position != expected {
            return Err(ChainError::Gap { expected, actual: position }.into());
        }
        if let Some(expected) = self.leaf.filter(|leaf| *leaf != record.entry.prev) {
            let actual = record.entry.prev;
            return Err(ChainError::PrevMismatch { position, expected, actual }.into());
        }
        self.next = position.next().unwrap_or(position);
        self.leaf = Some(record.leaf());
        Ok(())
    }

    /// The expected position of the next record.
    pub const fn next(&self) -> Position {
        self.next
    }
}
