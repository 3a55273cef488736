//! Compresses the older entries of a SQLite log.
//!
//! New entries go into `entries`. Once enough newer ones follow, they are *sealed*: 256 at a time move
//! into one row of `segments`. Its `data` is a zlib stream (RFC 1950) of each entry and its payload, both
//! prefixed with their length (u32, big-endian).

use miniz_oxide::{deflate::compress_to_vec_zlib, inflate::decompress_to_vec_zlib_with_limit};
use rusqlite::{Connection, OptionalExtension as _, params};
use strongroom_eventlog::{ENTRY_LIMIT, PAYLOAD_LIMIT, Position};

use super::query::unsealed_rows;
use crate::{
    log::RawRow,
    read::{PAGE_BYTES, ReadError},
    sql::{integer, position},
};

/// The number of entries in a segment, unless they would be longer than a page.
const SEGMENT_ENTRIES: usize = 256;
/// At least this many entries stay unsealed, because followers read the newest ones most.
const UNSEALED_ENTRIES: i64 = 1_024;
/// The most that a valid segment expands to, in bytes.
const MAX_SEGMENT_BYTES: usize = PAGE_BYTES + ENTRY_LIMIT + PAYLOAD_LIMIT + 8 * SEGMENT_ENTRIES;
/// The compression level, from 1 to 10. Appends wait for it.
const LEVEL: u8 = 4;

/// Seals all entries that are old enough. Must run in a write transaction, after the entries up to
/// `head` were inserted.
pub(super) fn seal(db: &Connection, head: Position) -> Result<(), ReadError> {
    let last_sealable = integer(head.get()) - UNSEALED_ENTRIES;
    let mut last_sealed = db.prepare_cached("SELECT coalesce(max(last), 0) FROM segments")?;
    let mut first = last_sealed.query_row([], |row| row.get::<_, i64>(0))? + 1;
    while last_sealable - first >= integer(SEGMENT_ENTRIES as u64) - 1 {
        let from = position(first)?;
        // A corrupt row must not be hidden in a segment, or be deleted.
        let records = unsealed_rows(db, first, SEGMENT_ENTRIES)?;
        let data = encode(&records.rows);
        let last = first + integer(records.check(from, SEGMENT_ENTRIES, head)?.len() as u64) - 1;
        let data = compress_to_vec_zlib(&data, LEVEL);
        db.prepare_cached("INSERT INTO segments VALUES (?1, ?2, ?3)")?
            .execute(params![last, first, data])?;
        db.prepare_cached("DELETE FROM entries WHERE position BETWEEN ?1 AND ?2")?
            .execute([first, last])?;
        first = last + 1;
    }
    Ok(())
}

fn encode(rows: &[RawRow]) -> Vec<u8> {
    let mut data = Vec::new();
    for bytes in rows.iter().flat_map(|row| [&row.entry, &row.payload]) {
        data.extend(u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_be_bytes());
        data.extend(bytes);
    }
    data
}

/// Returns the unverified rows from position `from` to the end of its segment, or those of the next
/// segment if it is missing. Returns none if no sealed entry is that late, and one empty row if the
/// segment is corrupt.
pub(super) fn rows_from(db: &Connection, from: i64) -> Result<Vec<RawRow>, ReadError> {
    let sql = "SELECT first, last, data FROM segments WHERE last >= ?1 ORDER BY last LIMIT 1";
    let segment: Option<(i64, i64, Vec<u8>)> =
        db.prepare_cached(sql)?.query_row([from], |row| row.try_into()).optional()?;
    let Some((first, last, data)) = segment else { return Ok(Vec::new()) };
    let data = decompress_to_vec_zlib_with_limit(&data, MAX_SEGMENT_BYTES).ok();
    let Some(mut rows) = data.and_then(|data| decode(&data, first, last)) else {
        // Every reader then reports an altered entry, rather than a database that it can't read.
        let stored_position = first.clamp(from, last);
        return Ok(vec![RawRow { stored_position, entry: Vec::new(), payload: Vec::new() }]);
    };
    rows.retain(|row| row.stored_position >= from);
    Ok(rows)
}

fn decode(mut data: &[u8], first: i64, last: i64) -> Option<Vec<RawRow>> {
    let mut next = || {
        let (length, rest) = data.split_first_chunk()?;
        let (bytes, rest) = rest.split_at_checked(u32::from_be_bytes(*length).try_into().ok()?)?;
        data = rest;
        Some(bytes.to_vec())
    };
    let row = |stored_position| Some(RawRow { stored_position, entry: next()?, payload: next()? });
    let rows: Vec<_> = (first..=last).map(row).collect::<Option<_>>()?;
    (data.is_empty() && !rows.is_empty()).then_some(rows)
}
