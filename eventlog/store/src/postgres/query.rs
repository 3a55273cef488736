//! Read queries on a PostgreSQL log's tables, shared by readers, the writer and audits.
//!
//! New entries are rows of the table `tail`. They are later *sealed*: packed into one row of
//! `segments`, which stores many entries as arrays.
//!
//! The checks on the returned rows are shared with SQLite, in `crate::sql`. An *outcome* is the
//! response stored under a request's idempotency key.

use sqlx::postgres::{PgConnection, PgRow};
use sqlx::{FromRow as _, Row};
use strongroom_eventlog::{Head, Position, TreeHead};

use super::tree;
use crate::append::StoredOutcome;
use crate::log::{RawOutcome, RawRow};
use crate::read::{PAGE_BYTES, PAGE_LIMIT, ReadError, Record};
use crate::sql::{self, OutcomeRow, RawPage, Tail, integer, page_rows};
use crate::tip::Tip;

/// Selects up to `$1` entries from position `$3`, and whether they are sealed.
///
/// If a segment has that position, they are the rest of that segment. Otherwise they come from
/// `tail`, and stop after the row that takes their total above `$2` bytes. `pg_column_size` gives the
/// sizes without reading large values.
///
/// One statement sees one snapshot, so it can't miss rows that are being sealed.
const SELECT_ROWS: &str = "WITH segment AS (
    SELECT * FROM strongroom_log.segments WHERE last >= $3 ORDER BY last LIMIT 1)
  SELECT position, coalesce(entry, '') AS entry, coalesce(payload::text, ''), true
    FROM (SELECT first + number - 1 AS position, entry, payload
      FROM segment, unnest(entries, payloads) WITH ORDINALITY AS sealed (entry, payload, number)) AS rows
    WHERE position >= $3
  UNION ALL SELECT position, entry, payload::text, false FROM (SELECT *,
      sum(size) OVER (ORDER BY position ROWS UNBOUNDED PRECEDING) AS through
    FROM (SELECT position, entry, payload,
        pg_column_size(entry) + pg_column_size(payload) AS size
      FROM strongroom_log.tail WHERE position >= $3 ORDER BY position LIMIT $1) AS rows) AS page
    WHERE through - size <= $2 AND NOT EXISTS (SELECT FROM segment)
  ORDER BY position LIMIT $1";
const SELECT_OUTCOME: &str = "SELECT request_sha256, outcome, position FROM strongroom_log.outcomes
  WHERE caller = $1 AND key = $2";

/// Returns the chain head and the Merkle tree head from the `head` row, unverified.
pub(crate) async fn heads(db: &mut PgConnection) -> Result<(Head, TreeHead), ReadError> {
    let query = sqlx::query_as("SELECT position, leaf, root FROM strongroom_log.head WHERE id = 1");
    sql::heads(query.fetch_optional(db).await?)
}

/// Returns a page of unverified rows, starting at stored position `from`.
pub(crate) async fn rows_from(
    db: &mut PgConnection,
    from: i64,
    limit: usize,
) -> Result<RawPage, ReadError> {
    // The database's sizes include up to 8 bytes of headers per row. This allowance keeps it from
    // ending the tail before the page is full, which would look like missing entries.
    let tail_bytes = i64::try_from(PAGE_BYTES + 8 * PAGE_LIMIT).unwrap_or(i64::MAX);
    let limit = limit.min(PAGE_LIMIT);
    let mut rows: Vec<RawRow> = Vec::new();
    let mut bytes = 0;
    let mut may_have_more = true;
    while may_have_more && rows.len() < limit && bytes <= PAGE_BYTES {
        let next = rows.last().map_or(from, |last| last.stored_position.saturating_add(1));
        let count = page_rows(limit - rows.len());
        let query = sqlx::query_as(SELECT_ROWS).bind(count).bind(tail_bytes).bind(next);
        let selected: Vec<(i64, Vec<u8>, String, bool)> = query.fetch_all(&mut *db).await?;
        may_have_more = selected.last().is_some_and(|(.., is_sealed)| *is_sealed);
        for (stored_position, entry, payload, _) in selected {
            if bytes > PAGE_BYTES {
                break;
            }
            bytes += entry.len() + payload.len();
            rows.push(RawRow { stored_position, entry, payload: payload.into_bytes() });
        }
    }
    Ok(RawPage { rows, hit_byte_limit: bytes > PAGE_BYTES })
}

/// Returns a page of verified records. Fails as corrupt if a page that isn't full ends before
/// `durable`, the position of the last durable entry.
pub(crate) async fn read_from(
    db: &mut PgConnection,
    from: Position,
    limit: usize,
    durable: Position,
) -> Result<Vec<Record>, ReadError> {
    let from = from.max(Position::FIRST);
    rows_from(db, integer(from.get()), limit).await?.check(from, limit, durable)
}

/// Returns the outcome stored under an idempotency key. PostgreSQL's `text` can't hold NUL bytes,
/// so a caller or key that contains one has no outcome.
pub(crate) async fn outcome(
    db: &mut PgConnection,
    caller: &str,
    key: &str,
) -> Result<Option<StoredOutcome>, ReadError> {
    if caller.contains('\0') || key.contains('\0') {
        return Ok(None);
    }
    let row = sqlx::query(SELECT_OUTCOME).bind(caller).bind(key).fetch_optional(db).await?;
    row.as_ref().map(outcome_from_row).transpose()
}

/// Returns `true` if no synchronous standby is configured.
pub(crate) async fn commits_without_replica(db: &mut PgConnection) -> Result<bool, ReadError> {
    let sql = "SELECT current_setting('synchronous_standby_names') = ''";
    Ok(sqlx::query_scalar(sql).fetch_one(db).await?)
}

/// Implements [`crate::RawLog::outcomes`].
pub(crate) async fn outcomes(
    db: &mut PgConnection,
    after: Position,
) -> Result<Vec<RawOutcome>, ReadError> {
    let query = if after == Position::START {
        sqlx::query(
            "SELECT request_sha256, outcome, position, caller, key FROM strongroom_log.outcomes",
        )
    } else {
        let sql = "SELECT request_sha256, outcome, position, caller, key
          FROM strongroom_log.outcomes WHERE position > $1";
        sqlx::query(sql).bind(integer(after.get()))
    };
    let rows = query.fetch_all(db).await?;
    let read = |row: &PgRow| {
        Ok(RawOutcome::from_stored(row.try_get(3)?, row.try_get(4)?, outcome_from_row(row)?))
    };
    rows.iter().map(read).collect()
}

/// Reads an outcome from the first three columns.
pub(crate) fn outcome_from_row(row: &PgRow) -> Result<StoredOutcome, ReadError> {
    sql::stored_outcome(OutcomeRow::from_row(row)?)
}

/// Verifies the last entries, the right edge of the Merkle tree and the `head` row, and returns the
/// state from which appends continue.
pub(crate) async fn verified_tip(db: &mut PgConnection) -> Result<Tip, ReadError> {
    let (head, tree_head) = heads(db).await?;
    let mut tail = Tail::new(head);
    while let Some(from) = tail.next_page() {
        tail.add(&read_from(db, from, PAGE_LIMIT, head.position).await?)?;
    }
    let last_stored = sqlx::query_scalar(
        "SELECT greatest((SELECT max(position) FROM strongroom_log.tail),
           (SELECT max(last) FROM strongroom_log.segments))",
    );
    let time = tail.finish(last_stored.fetch_one(&mut *db).await?)?.time();
    Ok(Tip::new(head, time, tree::reopen(db, tree_head).await?))
}
