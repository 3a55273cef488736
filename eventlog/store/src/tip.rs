//! Validates appends and enforces optimistic concurrency control, for all backends and without I/O.
//!
//! [`CheckedAppend`] does the stateless checks on the caller's thread. The log's single writer then
//! applies it to the [`Tip`], the in-memory end of the log, which accepts it only if it extends the
//! last entry. If another append came first, the caller must reread the log and decide again.

use strongroom_eventlog::export::RawEntry;
use strongroom_eventlog::{
    EntryRef, HashChain, Head, PAYLOAD_LIMIT, Position, Timestamp, TreeHead,
};

use crate::append::{Append, AppendError, Appended, ENTRIES_LIMIT, Idempotency};
use crate::tree::{CompletedHashes, Tree};

/// The estimated size of the other columns in an entry's row.
const ROW_OVERHEAD_BYTES: usize = 64;
/// The estimated size of an idempotency key, its caller and the request hash.
const RESPONSE_OVERHEAD_BYTES: usize = 256;

/// An append whose entries form a valid hash chain and match their payloads.
///
/// These checks run on the caller's thread, to take load off the log's single writer.
#[derive(Debug)]
pub struct CheckedAppend {
    /// The entries to append, in order. Empty if the append only stores a response.
    pub rows: Vec<Row>,
    /// The request's idempotency key, and the response to store under it.
    pub idempotency: Option<Idempotency>,
    /// The head that the first entry builds on. It must still be the log's head when the append is
    /// applied.
    previous: Head,
}

/// A validated entry with its payload, ready to be stored.
#[derive(Debug)]
pub struct Row {
    /// This entry's position and leaf hash, which become the log's head once it is stored.
    pub head: Head,
    /// The entry's timestamp.
    pub time: Timestamp,
    /// The encoded entry.
    pub entry: Vec<u8>,
    /// The payload that the entry commits to.
    pub payload: Vec<u8>,
}

/// The in-memory state of the end of the log, which the next append must extend.
#[derive(Clone)]
pub struct Tip {
    /// The position and leaf hash of the last entry.
    pub head: Head,
    /// The last entry's timestamp. No later entry may have an earlier one.
    time: Timestamp,
    tree: Tree,
}

impl CheckedAppend {
    /// Runs all checks that don't depend on the log's contents.
    ///
    /// # Errors
    ///
    /// [`AppendError::Invalid`] if the append is empty or exceeds a limit, if a payload contains a
    /// newline, or if the entries don't form a valid chain.
    pub fn new(append: Append) -> Result<Self, AppendError> {
        let Append { entries, idempotency } = append;
        if entries.len() > ENTRIES_LIMIT {
            let count = entries.len();
            let reason = format!("it has {count} entries, but the limit is {ENTRIES_LIMIT}");
            return Err(AppendError::invalid(reason));
        }
        if entries.is_empty() && idempotency.is_none() {
            return Err(AppendError::invalid("it has neither an entry nor a response"));
        }
        if let Some(key) = &idempotency {
            key.validate()?;
            // A stored response references at most one entry.
            if entries.len() > 1 {
                return Err(AppendError::invalid("a request with a key has more than one entry"));
            }
        }
        let previous =
            entries.first().map_or(Ok(Head::EMPTY), |first| head_before(&first.entry))?;
        let mut chain = HashChain::resume(previous);
        let mut rows = Vec::with_capacity(entries.len());
        for RawEntry { entry, payload } in entries {
            check_payload(&payload)?;
            let extended = chain.extend(&entry, &payload);
            extended.map_err(|error| AppendError::invalid(error.to_string()))?;
            rows.push(Row { head: chain.head(), time: chain.time(), entry, payload });
        }
        Ok(Self { rows, idempotency, previous })
    }

    /// Returns the position of the append's last entry, or `None` if it only stores a response.
    pub fn position(&self) -> Option<Position> {
        self.rows.last().map(|row| row.head.position)
    }

    /// Estimates how many bytes this append adds to the log. Backends use it to bound their
    /// transactions.
    pub fn weight(&self) -> usize {
        let entry_bytes =
            self.rows.iter().map(|row| row.entry.len() + row.payload.len() + ROW_OVERHEAD_BYTES);
        let response_bytes = self
            .idempotency
            .as_ref()
            .map_or(0, |request| request.outcome.len() + RESPONSE_OVERHEAD_BYTES);
        entry_bytes.sum::<usize>() + response_bytes
    }
}

/// Returns the head that `entry` claims to extend.
fn head_before(entry: &[u8]) -> Result<Head, AppendError> {
    let entry = EntryRef::parse(entry)
        .map_err(|error| AppendError::invalid(format!("not an entry: {error}")))?;
    let position = entry.position.previous().unwrap_or(Position::START);
    Ok(Head { position, leaf: entry.prev })
}

fn check_payload(payload: &[u8]) -> Result<(), AppendError> {
    let bytes = payload.len();
    if bytes > PAYLOAD_LIMIT {
        let reason = format!("a payload has {bytes} bytes, but the limit is {PAYLOAD_LIMIT}");
        return Err(AppendError::invalid(reason));
    }
    if payload.contains(&b'\n') {
        return Err(AppendError::invalid("a payload is not one line"));
    }
    Ok(())
}

impl Tip {
    /// Creates the tip of a log whose last entry is `head`, with timestamp `time`.
    ///
    /// `tree` must cover all entries up to `head`: use [`Tree::new`] for an empty log, and
    /// [`Tree::reopen`] otherwise.
    pub const fn new(head: Head, time: Timestamp, tree: Tree) -> Self {
        Self { head, time, tree }
    }

    /// Returns the Merkle tree's current size and root. Store them in the same transaction as the
    /// entries.
    pub fn tree_head(&self) -> TreeHead {
        self.tree.head()
    }

    /// Takes the tiles and subtrees completed since the last call. Store them in the same
    /// transaction as the entries.
    pub fn completed_hashes(&mut self) -> CompletedHashes {
        self.tree.take_completed_hashes()
    }

    /// Advances the tip past the append's entries. On error, the tip is unchanged.
    ///
    /// # Errors
    ///
    /// [`AppendError::Conflict`] if the entries don't extend the current head, and
    /// [`AppendError::Invalid`] if the first is dated before the log's last entry.
    pub fn extend(&mut self, checked: &CheckedAppend) -> Result<Appended, AppendError> {
        let Some(first) = checked.rows.first() else {
            // The append only stores the response to a refused request, so it can't conflict.
            return Ok(Appended { head: self.head });
        };
        if checked.previous != self.head {
            return Err(AppendError::Conflict { follows: checked.previous, head: self.head });
        }
        if first.time < self.time {
            let reason =
                format!("it is dated {}, before the last entry ({})", first.time, self.time);
            return Err(AppendError::invalid(reason));
        }
        for row in &checked.rows {
            self.tree.push(row.head.leaf);
            self.head = row.head;
            self.time = row.time;
        }
        Ok(Appended { head: self.head })
    }
}
