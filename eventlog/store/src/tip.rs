//! Decides whether an append is accepted: only if it follows the log's last entry. So if somebody
//! else appended after the caller had read the log, the caller must decide again. All backends
//! share this code, which uses no storage.

use strongroom_eventlog::export::RawEntry;
use strongroom_eventlog::{
    EntryRef, HashChain, Head, PAYLOAD_LIMIT, Position, Timestamp, TreeHead,
};

use crate::append::{Append, AppendError, Appended, ENTRIES_LIMIT, Idempotency};
use crate::tree::{CompletedHashes, Tree};

/// An estimate for the other columns of an entry's row.
const ROW_OVERHEAD_BYTES: usize = 64;
/// An estimate for the idempotency key, its caller, and the hash of the request.
const RESPONSE_OVERHEAD_BYTES: usize = 256;

/// An append whose entries follow one another and match their payloads. The caller's thread checks
/// this, so that the single thread that appends to the log has less to do.
#[derive(Debug)]
pub struct CheckedAppend {
    pub rows: Vec<Row>,
    pub idempotency: Option<Idempotency>,
    /// The entry before the first of these, as the first one names it. It must still be the log's
    /// last entry.
    previous: Head,
}

/// An entry with its payload, its time, and the log's head after it.
#[derive(Debug)]
pub struct Row {
    pub head: Head,
    pub time: Timestamp,
    pub entry: Vec<u8>,
    pub payload: Vec<u8>,
}

/// The end of the log, which the next append must follow.
#[derive(Clone)]
pub struct Tip {
    /// The last entry.
    pub head: Head,
    /// The last entry's time. No later entry may be dated earlier.
    time: Timestamp,
    tree: Tree,
}

impl CheckedAppend {
    /// Checks what doesn't depend on the log's contents.
    pub fn new(append: Append) -> Result<Self, AppendError> {
        let Append { entries, idempotency } = append;
        if entries.len() > ENTRIES_LIMIT {
            let count = entries.len();
            let reason = format!("it has {count} entries, at most {ENTRIES_LIMIT} fit");
            return Err(AppendError::invalid(reason));
        }
        if entries.is_empty() && idempotency.is_none() {
            return Err(AppendError::invalid("it has neither an entry nor a response"));
        }
        if let Some(key) = &idempotency {
            key.validate()?;
            // The stored response has room for the position of one entry.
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

    /// The position of the append's last entry. `None` if it only stores a response.
    pub fn position(&self) -> Option<Position> {
        self.rows.last().map(|row| row.head.position)
    }

    /// About how many bytes this append adds to the log. Backends limit their transactions by it.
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

/// The log's head before `entry`, as `entry` names it.
fn head_before(entry: &[u8]) -> Result<Head, AppendError> {
    let entry = EntryRef::parse(entry)
        .map_err(|error| AppendError::invalid(format!("not an entry: {error}")))?;
    let position = entry.position.previous().unwrap_or(Position::START);
    Ok(Head { position, leaf: entry.prev })
}

fn check_payload(payload: &[u8]) -> Result<(), AppendError> {
    let bytes = payload.len();
    if bytes > PAYLOAD_LIMIT {
        let reason = format!("a payload has {bytes} bytes, at most {PAYLOAD_LIMIT} fit");
        return Err(AppendError::invalid(reason));
    }
    if payload.contains(&b'\n') {
        return Err(AppendError::invalid("a payload is not one line"));
    }
    Ok(())
}

impl Tip {
    /// The end of a log whose last entry is `head`, with the time `time`. `tree` contains all
    /// entries up to it ([`Tree::new`] for an empty log, otherwise [`Tree::reopen`]).
    pub const fn new(head: Head, time: Timestamp, tree: Tree) -> Self {
        Self { head, time, tree }
    }

    /// The tree up to the last entry. Store it in the same transaction as the entries.
    pub fn tree_head(&self) -> TreeHead {
        self.tree.head()
    }

    /// Takes the hashes of the tree that were completed since the last call. Store them in the same
    /// transaction as the entries.
    pub fn completed_hashes(&mut self) -> CompletedHashes {
        self.tree.take_completed_hashes()
    }

    /// Adds the append's entries if they follow the last one. Otherwise nothing changes.
    pub fn extend(&mut self, checked: &CheckedAppend) -> Result<Appended, AppendError> {
        let Some(first) = checked.rows.first() else {
            // It only stores the response to a refused request, which follows no entry.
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
