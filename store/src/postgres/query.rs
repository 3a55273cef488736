//! Reads a log's tables. Where a column and the entry contradict each other, the log is damaged.

use sqlx::Row;
use sqlx::postgres::{PgConnection, PgRow};
use strongroom_ledger::{Chain, Head, Position, Timestamp};

use crate::append::StoredOutcome;
use crate::log::{RawOutcome, RawRow};
use crate::read::{Continuity, PAGE_BYTES, PAGE_LIMIT, ReadError, Record};
use crate::sql::{hash, integer, page_rows, position};

/// The number of entries that are verified when a log is opened. Verifying all would delay the start
/// of a server with a long log.
const TAIL_ENTRIES: u64 = 1000;

/// Selects at most `$1` rows, and none after the one that exceeds `$2` bytes. The last column is
/// the number of bytes up to and including the row. Sizes are known without reading long values.
const SELECT_PAGE: &str = "SELECT position, entry, payload::text, through FROM (SELECT *,
    sum(size) OVER (ORDER BY position ROWS UNBOUNDED PRECEDING) AS through
  FROM (SELECT position, entry, payload,
      pg_column_size(entry) + pg_column_size(payload) AS size
    FROM strongroom_log.entries WHERE position >= $3 ORDER BY position LIMIT $1) AS rows) AS page
  WHERE through - size <= $2 ORDER BY position";
const SELECT_OUTCOME: &str = "SELECT request_sha256, outcome, position FROM strongroom_log.outcomes
  WHERE caller = $1 AND key = $2";

fn page_bytes() -> i64 {
    i64::try_from(PAGE_BYTES).unwrap_or(i64::MAX)
}

pub(crate) async fn head(db: &mut PgConnection) -> Result<Head, ReadError> {
    let query = sqlx::query_as("SELECT position, leaf FROM strongroom_log.head WHERE id = 1");
    let (stored_position, leaf): (i64, Vec<u8>) = query
        .fetch_optional(db)
        .await?
        .ok_or_else(|| ReadError::corrupt(Position::START, "the head row is missing"))?;
    let position = position(stored_position)?;
    Ok(Head { position, leaf: hash(&leaf, position)? })
}

/// Returns a page of unchecked rows, and whether the limit in bytes ended it.
async fn rows_from(
    db: &mut PgConnection,
    from: i64,
    limit: usize,
) -> Result<(Vec<RawRow>, bool), ReadError> {
    let query = sqlx::query(SELECT_PAGE).bind(page_rows(limit)).bind(page_bytes()).bind(from);
    parse_page(&query.fetch_all(db).await?)
}

/// Reads the columns of [`SELECT_PAGE`]. The result is that of [`rows_from`].
fn parse_page(rows: &[PgRow]) -> Result<(Vec<RawRow>, bool), ReadError> {
    let mut page = Vec::with_capacity(rows.len());
    let mut is_cut = false;
    for row in rows {
        let payload: String = row.try_get(2)?;
        page.push(RawRow {
            stored_position: row.try_get(0)?,
            entry: row.try_get(1)?,
            payload: payload.into_bytes(),
        });
        is_cut = row.try_get::<i64, _>(3)? > page_bytes();
    }
    Ok((page, is_cut))
}

/// Returns a page of unchecked rows that are stored after `after`.
pub(crate) async fn raw_after(
    db: &mut PgConnection,
    after: i64,
    limit: usize,
) -> Result<Vec<RawRow>, ReadError> {
    let (rows, _is_cut) = rows_from(db, after.saturating_add(1), limit).await?;
    Ok(rows)
}

/// Returns a page of the log. All entries up to `durable` must be there, so it fails if the page ends
/// earlier without being full.
pub(crate) async fn read_from(
    db: &mut PgConnection,
    from: Position,
    limit: usize,
    durable: Position,
) -> Result<Vec<Record>, ReadError> {
    let from = from.max(Position::FIRST);
    let limit = limit.min(PAGE_LIMIT);
    let (rows, is_cut) = rows_from(db, integer(from.get()), limit).await?;
    let mut continuity = Continuity::from(from);
    let mut page = Vec::with_capacity(rows.len());
    for row in rows {
        let record = record(row)?;
        continuity.follow(&record)?;
        page.push(record);
    }
    if !is_cut && page.len() < limit && continuity.next() <= durable {
        let reason = format!("it is missing, but the head is at {durable}");
        return Err(ReadError::corrupt(continuity.next(), reason));
    }
    Ok(page)
}

fn record(row: RawRow) -> Result<Record, ReadError> {
    Record::checked(position(row.stored_position)?, row.entry, row.payload)
}

/// The stored answer for an idempotency key. PostgreSQL's text can't contain zero bytes, so such
/// keys have none.
pub(crate) async fn outcome(
    db: &mut PgConnection,
    caller: &str,
    key: &str,
) -> Result<Option<StoredOutcome>, ReadError> {
    if caller.contains('\0') || key.contains('\0') {
        return Ok(None);
    }
    let row = sqlx::query(SELECT_OUTCOME).bind(caller).bind(key).fetch_optional(db).await?;
    row.map(|row| outcome_from_row(&row, 0)).transpose()
}

/// Returns `true` if commits wait for no replica.
pub(crate) async fn commits_alone(db: &mut PgConnection) -> Result<bool, ReadError> {
    let sql = "SELECT current_setting('synchronous_standby_names') = ''";
    let (is_empty,): (bool,) = sqlx::query_as(sql).fetch_one(db).await?;
    Ok(is_empty)
}

pub(crate) async fn outcomes(
    db: &mut PgConnection,
    after: Position,
) -> Result<Vec<RawOutcome>, ReadError> {
    let query = if after == Position::START {
        sqlx::query(
            "SELECT caller, key, request_sha256, outcome, position FROM strongroom_log.outcomes",
        )
    } else {
        let sql = "SELECT caller, key, request_sha256, outcome, position
          FROM strongroom_log.outcomes WHERE position > $1";
        sqlx::query(sql).bind(integer(after.get()))
    };
    let rows = query.fetch_all(db).await?;
    let read = |row: &PgRow| {
        Ok(RawOutcome::of(row.try_get(0)?, row.try_get(1)?, outcome_from_row(row, 2)?))
    };
    rows.iter().map(read).collect()
}

/// Reads an outcome from three columns, starting at `first_column`.
pub(crate) fn outcome_from_row(
    row: &PgRow,
    first_column: usize,
) -> Result<StoredOutcome, ReadError> {
    let request: Vec<u8> = row.try_get(first_column)?;
    let stored_position: Option<i64> = row.try_get(first_column + 2)?;
    let request_sha256 = hash(&request, Position::START)?;
    let position = stored_position.map(position).transpose()?;
    Ok(StoredOutcome { request_sha256, outcome: row.try_get(first_column + 1)?, position })
}

/// Verifies the last entries and the head row. Returns the head, and the time of its entry.
pub(crate) async fn verify_tail(db: &mut PgConnection) -> Result<(Head, Timestamp), ReadError> {
    let head = head(db).await?;
    let from = Position::new(head.position.get().saturating_sub(TAIL_ENTRIES - 1))
        .unwrap_or(head.position);
    let mut next = from.max(Position::FIRST);
    let mut chain: Option<Chain> = None;
    while next <= head.position {
        for record in read_from(db, next, PAGE_LIMIT, head.position).await? {
            let before = Head {
                position: record.entry.position.previous().unwrap_or(Position::START),
                leaf: record.entry.prev,
            };
            let chain = chain.get_or_insert_with(|| Chain::resume(before));
            chain.extend(&record.bytes, &record.payload)?;
            next = record.entry.position.next().unwrap_or(next);
        }
    }
    check_end(db, head, chain.as_ref().map_or(Head::EMPTY, Chain::head)).await?;
    Ok((head, chain.map_or(Timestamp::EPOCH, |chain| chain.time())))
}

/// Checks that the head row has the last entry, and that no entry follows it.
pub(crate) async fn check_end(
    db: &mut PgConnection,
    row: Head,
    last: Head,
) -> Result<(), ReadError> {
    if row != last {
        let reason = format!(
            "the head row has position {} and leaf {}, but the last entry {} has leaf {}",
            row.position, row.leaf, last.position, last.leaf
        );
        return Err(ReadError::corrupt(row.position, reason));
    }
    let query = sqlx::query_as("SELECT max(position) FROM strongroom_log.entries");
    let (last_stored,): (Option<i64>,) = query.fetch_one(db).await?;
    let last_stored = position(last_stored.unwrap_or(0))?;
    if last_stored > row.position {
        let reason = format!("it is after the head, which is at position {}", row.position);
        return Err(ReadError::corrupt(last_stored, reason));
    }
    Ok(())
}
