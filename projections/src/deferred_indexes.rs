//! Postpones the indexes of a new read model until it has caught up with the log.
//!
//! Sorting a table once costs less than inserting each row into every index, and far less once the
//! indexes outgrow the page cache. The table `deferred_indexes` holds the definitions of those that are
//! missing, so a build that was interrupted resumes where it stopped. Queries are refused meanwhile.

use crate::{
    ACCOUNTS, ADDRESSES, BOOK_TRANSFERS, CLIENTS, DEPOSITS, ENTRIES, EVENTS, POSTINGS, PROPOSALS,
    Projection, SCREENINGS, TRANSFERS, VOTES, error::QueryError, schema,
};
use rusqlite::Connection;

pub(crate) const CREATE_TABLE: &str =
    "CREATE TABLE deferred_indexes (name TEXT PRIMARY KEY, sql TEXT NOT NULL) STRICT";

/// The large projections, each with the indexes that must stay because an `apply` function uses them.
/// Keys always stay.
static DEFERRED: [(&Projection, &[&str]); 12] = [
    (&ACCOUNTS, &[]),
    (&ADDRESSES, &[]),
    (&BOOK_TRANSFERS, &["book_transfers_by_external_id"]),
    (&CLIENTS, &[]),
    (&DEPOSITS, &["deposits_by_state"]),
    (&ENTRIES, &[]),
    (&EVENTS, &[]),
    (&POSTINGS, &["postings_by_account"]),
    (&PROPOSALS, &[]),
    (&SCREENINGS, &[]),
    (&TRANSFERS, &["transfers_by_external_id"]),
    (&VOTES, &[]),
];

/// Drops the indexes that only queries use. No transaction may be open.
pub(crate) fn defer(db: &Connection) -> rusqlite::Result<()> {
    let transaction = db.unchecked_transaction()?;
    for (projection, kept) in DEFERRED {
        // The index of a key has no SQL.
        let all = "SELECT name, sql FROM sqlite_schema
                   WHERE type = 'index' AND tbl_name = ? AND sql NOT NULL";
        for (name, sql) in definitions(db, all, [projection.name])? {
            if !kept.contains(&name.as_str()) {
                db.execute("INSERT INTO deferred_indexes VALUES (?, ?)", [&name, &sql])?;
                db.execute(&format!("DROP INDEX [{name}]"), [])?;
            }
        }
    }
    transaction.commit()
}

/// Creates the deferred indexes, if there are any. No transaction may be open.
pub(crate) fn create(db: &Connection) -> rusqlite::Result<()> {
    // A transaction each, which keeps the write-ahead log as small as one index.
    for (name, sql) in definitions(db, "SELECT name, sql FROM deferred_indexes", [])? {
        schema::with_temporary_files(db, || {
            let transaction = db.unchecked_transaction()?;
            db.execute(&sql, [])?;
            db.execute("DELETE FROM deferred_indexes WHERE name = ?", [name])?;
            transaction.commit()
        })?;
    }
    Ok(())
}

/// Fails with [`QueryError::Rebuilding`] while an index is deferred.
pub(crate) fn require_none(db: &Connection) -> Result<(), QueryError> {
    let is_any_deferred = db.prepare_cached("SELECT 1 FROM deferred_indexes")?.exists([])?;
    if is_any_deferred { Err(QueryError::Rebuilding) } else { Ok(()) }
}

/// Runs a query for the names and SQL of indexes.
fn definitions(
    db: &Connection,
    query: &str,
    values: impl rusqlite::Params,
) -> rusqlite::Result<Vec<(String, String)>> {
    db.prepare_cached(query)?.query_map(values, |row| row.try_into())?.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_indexes_that_apply_functions_use_exist_and_stay() {
        let db = schema::temporary().unwrap();
        defer(&db).unwrap();
        let mut named = db.prepare("SELECT 1 FROM sqlite_schema WHERE name = ?").unwrap();
        for name in DEFERRED.iter().flat_map(|(_, kept)| *kept) {
            assert!(named.exists([name]).unwrap(), "{name}");
        }
    }
}
