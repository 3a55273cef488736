//! The records that a log returns to readers, the integrity checks on them, and read errors.
//!
//! Every backend verifies what it reads with [`Record::checked`] and [`Continuity`]. An *entry* is a
//! small header that commits to its *payload* and to the previous entry's hash. That hash is called
//! a *leaf*, because it is also a leaf of the log's Merkle tree.

use strongroom_eventlog::{ChainError, Digest, Entry, EntryRef, Payload, Position, leaf_hash};

/// The maximum number of records in one page.
pub const PAGE_LIMIT: usize = 1000;
/// The soft size limit of a page, in bytes. The last record may take the page over it.
pub const PAGE_BYTES: usize = 4 * 1024 * 1024;

/// A log entry together with its payload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The parsed entry.
    pub entry: Entry,
    /// The entry's stored encoding, from which its leaf hash is computed.
    pub bytes: Vec<u8>,
    /// The payload that the entry's `payload_root` commits to.
    pub payload: Vec<u8>,
}

/// The reason why reading from a log failed.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The stored data is invalid. Stop and alert an operator. `position` is [`Position::START`] if
    /// the corruption isn't tied to an entry.
    #[error("the log is corrupt at position {position}: {reason}")]
    Corrupt { position: Position, reason: String },
    /// Hash chain verification failed, so the log is corrupt. Stop and alert an operator.
    #[error("the log is corrupt: {0}")]
    Chain(#[from] ChainError),
    /// A possibly transient failure. Retry later.
    #[error("the log cannot be read now: {reason}")]
    Unavailable { reason: String },
    /// The log was closed or has stopped, and all its entries have been read.
    #[error("the log was closed: there will be no more entries")]
    Closed,
}

impl ReadError {
    /// Creates a [`Self::Corrupt`] error.
    pub fn corrupt(position: Position, reason: impl Into<String>) -> Self {
        Self::Corrupt { position, reason: reason.into() }
    }
}

impl Record {
    /// Parses a stored entry, and verifies that it commits to `payload` and belongs at
    /// `stored_position`.
    ///
    /// # Errors
    ///
    /// [`ReadError::Chain`] if the entry or payload is malformed or they don't match.
    /// [`ReadError::Corrupt`] if the position differs.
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
            let reason = format!("the entry stored there has position {}", entry.position);
            return Err(ReadError::corrupt(stored_position, reason));
        }
        Ok(Self { entry: entry.to_entry(), bytes, payload })
    }

    /// Returns the entry's leaf hash, which the next entry references as `prev`.
    pub fn leaf(&self) -> Digest {
        leaf_hash(&self.bytes)
    }
}

/// Verifies that a sequence of records has consecutive positions and an unbroken hash chain.
pub struct Continuity {
    next: Position,
    /// The leaf hash of the previous record, or `None` before the first.
    leaf: Option<Digest>,
}

impl Continuity {
    /// Starts a sequence at position `from`. The first record's `prev` hash is not checked.
    pub const fn from(from: Position) -> Self {
        Self { next: from, leaf: None }
    }

    /// Checks that `record` is the next in the sequence, and advances past it.
    ///
    /// # Errors
    ///
    /// [`ReadError::Chain`] if its position or its `prev` hash is not the expected one.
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

    /// Returns the expected position of the next record.
    pub const fn next(&self) -> Position {
        self.next
    }
}
