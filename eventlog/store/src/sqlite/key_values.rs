//! The SQLite implementation of [`KeyValues`], for server state outside the log, such as sessions.
//!
//! It lives in a database file of its own, and is used whenever the log isn't on PostgreSQL.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use rusqlite::{Connection, OptionalExtension, Row, TransactionBehavior, params, params_from_iter};

use super::{schema, sync_directory};
use crate::key_values::{
    GET, KeyValueChange, KeyValues, KeyValuesError, LIST, StoredValue, end, sorted,
};
use crate::open::OpenError;

const TABLE: &str = "
CREATE TABLE IF NOT EXISTS key_values (
  key TEXT PRIMARY KEY, version INTEGER NOT NULL, value BLOB NOT NULL) STRICT;
";

pub(crate) struct SqliteKeyValues {
    db: Arc<Mutex<Connection>>,
}

impl SqliteKeyValues {
    /// Opens the store at `path`, creating the file if necessary.
    pub(crate) fn open(path: &Path) -> Result<Self, OpenError> {
        schema::check_sqlite()?;
        let db = Connection::open(path)?;
        db.busy_timeout(Duration::from_secs(5))?;
        schema::enable_wal(&db)?;
        db.execute_batch("PRAGMA synchronous = FULL; PRAGMA trusted_schema = OFF;")?;
        db.execute_batch(TABLE)?;
        sync_directory(path)?;
        Ok(Self { db: Arc::new(Mutex::new(db)) })
    }

    /// Runs `work` on the blocking thread pool, because a write waits for an fsync.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, KeyValuesError> {
        let db = Arc::clone(&self.db);
        // The connection is still usable after a panic.
        let work = move || work(&mut db.lock().unwrap_or_else(PoisonError::into_inner));
        let joined = tokio::task::spawn_blocking(work).await;
        let result = joined.map_err(|error| KeyValuesError(error.to_string()))?;
        result.map_err(|error| KeyValuesError(error.to_string()))
    }
}

#[async_trait]
impl KeyValues for SqliteKeyValues {
    async fn get(&self, key: &str) -> Result<Option<StoredValue>, KeyValuesError> {
        // Fast path: every API request looks up its token, which is cheaper than a thread
        // handoff. But don't block on the mutex, because a write may hold it during an fsync.
        if let Ok(db) = self.db.try_lock() {
            return read(&db, key).map_err(|error| KeyValuesError(error.to_string()));
        }
        let key = key.to_owned();
        self.run(move |db| read(db, &key)).await
    }

    async fn database_version(&self) -> Result<String, KeyValuesError> {
        Ok(rusqlite::version().to_owned())
    }

    async fn list(&self, prefix: &str) -> Result<Vec<StoredValue>, KeyValuesError> {
        let range = [prefix.to_owned(), end(prefix)];
        self.run(move |db| {
            let mut statement = db.prepare_cached(&with_sqlite_parameters(LIST))?;
            statement.query_map(range, read_stored)?.collect::<rusqlite::Result<Vec<_>>>()
        })
        .await
    }

    async fn write(&self, changes: Vec<KeyValueChange>) -> Result<bool, KeyValuesError> {
        let changes = sorted(changes)?;
        self.run(move |db| write(db, &changes)).await
    }
}

fn read(db: &Connection, key: &str) -> rusqlite::Result<Option<StoredValue>> {
    db.prepare_cached(&with_sqlite_parameters(GET))?.query_row([key], read_stored).optional()
}

/// Applies `changes` in one transaction. Returns `false` and rolls back if any value has changed
/// since it was read.
fn write(db: &mut Connection, changes: &[KeyValueChange]) -> rusqlite::Result<bool> {
    let transaction = db.transaction_with_behavior(TransactionBehavior::Immediate)?;
    for KeyValueChange { key, expected_version, version, value, statement } in changes {
        let mut prepared = transaction.prepare_cached(&with_sqlite_parameters(statement))?;
        let arguments = params![key, expected_version, version, value];
        // SQLite rejects arguments beyond the last parameter that the statement uses.
        let arguments = arguments.iter().take(prepared.parameter_count());
        if prepared.execute(params_from_iter(arguments))? == 0 {
            return Ok(false);
        }
    }
    transaction.commit()?;
    Ok(true)
}

/// Rewrites PostgreSQL placeholders (`$1`) in SQLite's syntax (`?1`).
fn with_sqlite_parameters(sql: &str) -> String {
    sql.replace('$', "?")
}

fn read_stored(row: &Row<'_>) -> rusqlite::Result<StoredValue> {
    Ok(StoredValue { key: row.get(0)?, version: row.get(1)?, value: row.get(2)? })
}
