//! Read queries on a SQLite log's tables, shared by readers, the writer and audits.
//!
//! The checks on the returned rows are shared with PostgreSQL, in `crate::sql`. An *outcome* is the
//! response stored under a request's idempotency key.

use rusqlite::{Connection, OptionalExtension, params};
use strongroom_eventlog::{Head, Position, TreeHead};

use super::{segments, tree};
use crate::{
    append::StoredOutcome,
    log::{RawOutcome, RawRow},
    read::{PAGE_BYTES, PAGE_LIMIT, ReadError, Record},
    sql::{self, RawPage, Tail, integer, page_rows},
    tip::Tip,
};

pub(super) const SELECT_ENTRIES: &str =
    "SELECT position, entry, payload FROM entries WHERE position >= ?1
  ORDER BY position LIMIT ?2";
const OUTCOME: &str =
    "SELECT request_sha256, outcome, position FROM outcomes WHERE caller = ?1 AND key = ?2";

impl From<rusqlite::Error> for ReadError {
    fn from(error: rusqlite::Error) -> Self {
        let is_corrupt = matches!(
            error.sqlite_error_code(),
            Some(rusqlite::ErrorCode::DatabaseCorrupt | rusqlite::ErrorCode::NotADatabase)
        );
        if is_corrupt {
            Self::corrupt(Position::START, error.to_string())
        } else {
            Self::Unavailable { reason: error.to_string() }
        }
    }
}

/// Returns the chain head and the Merkle tree head from the `head` row, unverified.
pub(crate) fn heads(db: &Connection) -> Result<(Head, TreeHead), ReadError> {
    let mut statement = db.prepare_cached("SELECT position, leaf, root FROM head WHERE id = 1")?;
    sql::heads(statement.query_row([], |row| row.try_into()).optional()?)
}

/// Returns a page of unverified rows, starting at stored position `from`.
pub(crate) fn rows_from(
    db: &Connection,
    mut from: i64,
    limit: usize,
) -> Result<RawPage, ReadError> {
    // Otherwise the writer could seal entries between two queries.
    let _snapshot = db.unchecked_transaction()?;
    let limit = limit.min(PAGE_LIMIT);
    let (mut rows, mut bytes) = (Vec::new(), 0);
    let mut is_sealed = true;
    while is_sealed && rows.len() < limit && bytes <= PAGE_BYTES {
        let mut more = segments::rows_from(db, from)?;
        is_sealed = !more.is_empty();
        if !is_sealed {
            more = unsealed_rows(db, from, limit - rows.len())?.rows;
        }
        for row in more.into_iter().take(limit - rows.len()) {
            if bytes > PAGE_BYTES {
                break;
            }
            from = row.stored_position.saturating_add(1);
            bytes += row.entry.len() + row.payload.len();
            rows.push(row);
        }
    }
    Ok(RawPage { rows, hit_byte_limit: bytes > PAGE_BYTES })
}

/// Like [`rows_from`], but reads only the table `entries`.
pub(super) fn unsealed_rows(
    db: &Connection,
    from: i64,
    limit: usize,
) -> Result<RawPage, ReadError> {
    let mut statement = db.prepare_cached(SELECT_ENTRIES)?;
    let mut selected = statement.query(params![from, page_rows(limit)])?;
    let mut rows = Vec::new();
    let mut bytes = 0;
    while bytes <= PAGE_BYTES
        && let Some(row) = selected.next()?
    {
        let row = RawRow { stored_position: row.get(0)?, entry: row.get(1)?, payload: row.get(2)? };
        bytes += row.entry.len() + row.payload.len();
        rows.push(row);
    }
    Ok(RawPage { rows, hit_byte_limit: bytes > PAGE_BYTES })
}

/// Returns a page of verified records. Fails as corrupt if a page that isn't full ends before
/// `durable`, the position of the last durable entry.
pub(crate) fn read_from(
    db: &Connection,
    from: Position,
    limit: usize,
    durable: Position,
) -> Result<Vec<Record>, ReadError> {
    let from = from.max(Position::FIRST);
    rows_from(db, integer(from.get()), limit)?.check(from, limit, durable)
}

/// Returns the outcome stored under `caller`'s idempotency key, if any.
pub(crate) fn outcome(
    db: &Connection,
    caller: &str,
    key: &str,
) -> Result<Option<StoredOutcome>, ReadError> {
    let row = db.prepare_cached(OUTCOME)?.query_row([caller, key], |row| row.try_into());
    row.optional()?.map(sql::stored_outcome).transpose()
}

/// Implements [`crate::RawLog::outcomes`].
pub(crate) fn outcomes(db: &Connection, after: Position) -> Result<Vec<RawOutcome>, ReadError> {
    let refusals = if after == Position::START { "OR position IS NULL" } else { "" };
    let mut statement = db.prepare(&format!(
        "SELECT request_sha256, outcome, position, caller, key FROM outcomes
         WHERE position > ?1 {refusals}"
    ))?;
    let outcomes = statement.query_and_then([integer(after.get())], |row| {
        let stored = sql::stored_outcome(row.try_into()?)?;
        Ok(RawOutcome::from_stored(row.get(3)?, row.get(4)?, stored))
    })?;
    outcomes.collect()
}

/// Verifies the last entries, the right edge of the Merkle tree and the `head` row, and returns the
/// state from which appends continue.
pub(crate) fn verified_tip(db: &Connection) -> Result<Tip, ReadError> {
    let (head, tree_head) = heads(db)?;
    let mut tail = Tail::new(head);
    while let Some(from) = tail.next_page() {
        tail.add(&read_from(db, from, PAGE_LIMIT, head.position)?)?;
    }
    let last_stored = db.query_row("SELECT max(position) FROM entries", [], |row| row.get(0))?;
    let time = tail.finish(last_stored)?.time();
    Ok(Tip::new(head, time, tree::reopen(db, tree_head)?))
}
