//! Reads a log's tables. Where a column and the entry contradict each other, the log is damaged.

use rusqlite::{Connection, OptionalExtension, Row, params};
use strongroom_ledger::{Chain, Digest, Head, Position, Timestamp};

use super::tree;
use crate::append::StoredOutcome;
use crate::log::RawOutcome;
use crate::read::{Continuity, PAGE_BYTES, PAGE_LIMIT, ReadError, Record};
use crate::sql::{hash, integer, page_rows, position};

/// The number of entries that are verified when a log is opened. Verifying all would delay the start
/// of a server with a long log.
const TAIL_ENTRIES: u64 = 1000;

pub(super) const SELECT_ENTRIES: &str =
    "SELECT position, entry, payload FROM entries WHERE position >= ?1
  ORDER BY position LIMIT ?2";
const OUTCOME: &str =
    "SELECT request_sha256, outcome, position FROM outcomes WHERE caller = ?1 AND key = ?2";

impl From<rusqlite::Error> for ReadError {
    fn from(error: rusqlite::Error) -> Self {
        let damaged = matches!(
            error.sqlite_error_code(),
            Some(rusqlite::ErrorCode::DatabaseCorrupt | rusqlite::ErrorCode::NotADatabase)
        );
        if damaged {
            Self::corrupt(Position::START, error.to_string())
        } else {
            Self::Unavailable { reason: error.to_string() }
        }
    }
}

pub(crate) fn head(db: &Connection) -> Result<Head, ReadError> {
    let (stored_position, leaf): (i64, Vec<u8>) = db
        .prepare_cached("SELECT position, leaf FROM head WHERE id = 1")?
        .query_row([], |row| Ok((row.get(0)?, row.get(1)?)))
        .optional()?
        .ok_or_else(|| ReadError::corrupt(Position::START, "the head row is missing"))?;
    let position = position(stored_position)?;
    Ok(Head { position, leaf: hash(&leaf, position)? })
}

/// Returns a page of the log. Fails if it ends before `durable` without being full.
pub(crate) fn read_from(
    db: &Connection,
    from: Position,
    limit: usize,
    durable: Position,
) -> Result<Vec<Record>, ReadError> {
    let from = from.max(Position::FIRST);
    let limit = limit.min(PAGE_LIMIT);
    let mut statement = db.prepare_cached(SELECT_ENTRIES)?;
    let mut rows = statement.query(params![integer(from.get()), page_rows(limit)])?;
    let mut continuity = Continuity::from(from);
    let mut page = Page::default();
    while let Some(row) = rows.next()? {
        let record = record(row)?;
        continuity.follow(&record)?;
        if page.push(record) {
            return Ok(page.records);
        }
    }
    if page.records.len() < limit && continuity.next() <= durable {
        let reason = format!("it is missing, but the head is at {durable}");
        return Err(ReadError::corrupt(continuity.next(), reason));
    }
    Ok(page.records)
}

#[derive(Default)]
pub(super) struct Page {
    pub(super) records: Vec<Record>,
    pub(super) bytes: usize,
}

impl Page {
    /// Returns whether the page has enough bytes now.
    pub(super) fn push(&mut self, record: Record) -> bool {
        self.bytes += record.bytes.len() + record.payload.len();
        self.records.push(record);
        self.bytes > PAGE_BYTES
    }
}

fn record(row: &Row<'_>) -> Result<Record, ReadError> {
    Record::checked(position(row.get(0)?)?, row.get(1)?, row.get(2)?)
}

/// The stored answer for an idempotency key.
pub(crate) fn outcome(
    db: &Connection,
    caller: &str,
    key: &str,
) -> Result<Option<StoredOutcome>, ReadError> {
    let row: Option<(Vec<u8>, Vec<u8>, Option<i64>)> = db
        .prepare_cached(OUTCOME)?
        .query_row([caller, key], |row| Ok((row.get(0)?, row.get(1)?, row.get(2)?)))
        .optional()?;
    let Some((request, outcome, stored_position)) = row else { return Ok(None) };
    let request_sha256 = hash(&request, Position::START)?;
    let position = stored_position.map(position).transpose()?;
    Ok(Some(StoredOutcome { request_sha256, outcome, position }))
}

pub(crate) fn outcomes(db: &Connection, after: Position) -> Result<Vec<RawOutcome>, ReadError> {
    let mut statement = db.prepare_cached(if after == Position::START {
        "SELECT caller, key FROM outcomes WHERE position > ?1 OR position IS NULL"
    } else {
        "SELECT caller, key FROM outcomes WHERE position > ?1"
    })?;
    let mut rows = statement.query([integer(after.get())])?;
    let mut outcomes = Vec::new();
    while let Some(row) = rows.next()? {
        let (caller, key): (String, String) = (row.get(0)?, row.get(1)?);
        let missing = || {
            ReadError::corrupt(
                Position::START,
                format!("the answer to key {key} of {caller} is missing"),
            )
        };
        let stored = outcome(db, &caller, &key)?.ok_or_else(missing)?;
        outcomes.push(RawOutcome::of(caller, key, stored));
    }
    Ok(outcomes)
}

/// Verifies the last entries and the head row. Returns the head, and the time of its entry.
pub(crate) fn verify_tail(db: &Connection) -> Result<(Head, Timestamp), ReadError> {
    let head = head(db)?;
    let from = Position::new(head.position.get().saturating_sub(TAIL_ENTRIES - 1))
        .unwrap_or(head.position);
    let mut next = from.max(Position::FIRST);
    let mut chain: Option<Chain> = None;
    while next <= head.position {
        let page = read_from(db, next, PAGE_LIMIT, head.position)?;
        for record in &page {
            let before = Head {
                position: record.entry.position.previous().unwrap_or(Position::START),
                leaf: record.entry.prev,
            };
            let chain = chain.get_or_insert_with(|| Chain::resume(before));
            chain.extend(&record.bytes, &record.payload)?;
            next = record.entry.position.next().unwrap_or(next);
        }
    }
    check_end(db, head, chain.as_ref().map_or(Head::EMPTY, Chain::head))?;
    Ok((head, chain.map_or(Timestamp::EPOCH, |chain| chain.time())))
}

/// Verifies all entries, the positions under which they are stored, and the tree.
pub(crate) fn verify_all(db: &Connection) -> Result<Head, ReadError> {
    // One snapshot for entries, tree and head, because a server may be writing.
    let snapshot = db.unchecked_transaction()?;
    let mut audit = tree::Audit::new(&snapshot);
    let head = verify_chain(&snapshot, |leaf| audit.push(leaf))?;
    audit.finish()?;
    Ok(head)
}

/// Verifies the hash chain, and the position under which each entry is stored. Passes each leaf to
/// `add_leaf`.
fn verify_chain(
    db: &Connection,
    mut add_leaf: impl FnMut(Digest) -> Result<(), ReadError>,
) -> Result<Head, ReadError> {
    let mut chain = Chain::start();
    let mut statement =
        db.prepare("SELECT position, entry, payload FROM entries ORDER BY position")?;
    let mut rows = statement.query([])?;
    while let Some(row) = rows.next()? {
        let (bytes, payload): (Vec<u8>, Vec<u8>) = (row.get(1)?, row.get(2)?);
        chain.extend(&bytes, &payload)?;
        let stored_position: i64 = row.get(0)?;
        let position = chain.head().position;
        if stored_position != integer(position.get()) {
            let reason = format!("it is stored as {stored_position}");
            return Err(ReadError::corrupt(position, reason));
        }
        add_leaf(chain.head().leaf)?;
    }
    let head = head(db)?;
    check_end(db, head, chain.head())?;
    Ok(head)
}

/// Checks that the head row names the last verified entry, and that no entry follows it.
fn check_end(db: &Connection, head_row: Head, last: Head) -> Result<(), ReadError> {
    if head_row != last {
        let reason = format!(
            "the head row has position {} and leaf {}, but the last entry {} has leaf {}",
            head_row.position, head_row.leaf, last.position, last.leaf
        );
        return Err(ReadError::corrupt(head_row.position, reason));
    }
    let last_stored: Option<i64> = db
        .query_row("SELECT max(position) FROM entries", [], |row| row.get(0))
        .optional()?
        .flatten();
    let last_stored = position(last_stored.unwrap_or(0))?;
    if last_stored > head_row.position {
        let reason = format!("it is after the head, which is at position {}", head_row.position);
        return Err(ReadError::corrupt(last_stored, reason));
    }
    Ok(())
}
