//! Opens and creates read model files. A file with a different format is rebuilt rather than
//! migrated.

use crate::{
    FORMAT, PROJECTIONS, deferred_indexes, error::OpenError, projection::StoredProjection as _,
    step_limit, totals,
};
use rusqlite::{Connection, OpenFlags, TransactionBehavior};
use std::path::{Path, PathBuf};
use std::time::Duration;
use strongroom_store::open_read_only;

/// "SRrm". Distinguishes a read model from other SQLite files.
const APPLICATION_ID: i32 = 0x5352_726d;
/// The number of prepared statements that each connection caches.
const STATEMENT_CACHE_SIZE: usize = 256;
/// The write connection's page cache, in KiB. If a transaction's changes don't fit, SQLite writes
/// some pages several times.
const WRITER_CACHE_KIB: u32 = 32 * 1024;

const HEAD: &str = "
CREATE TABLE head (
  id INTEGER PRIMARY KEY CHECK (id = 1), position INTEGER NOT NULL, leaf TEXT NOT NULL) STRICT;
INSERT INTO head VALUES (1, 0, '0000000000000000000000000000000000000000000000000000000000000000');
";

/// Opens the file at `path` for writing. Creates it if it doesn't exist. If it has a different format,
/// it is replaced by its [`successor`], or else by an empty one.
pub(crate) fn writer(path: &Path) -> Result<Connection, OpenError> {
    let db = connect(path)?;
    match format(&db, path)? {
        Some(FORMAT) => return Ok(db),
        Some(other_format) => {
            tracing::warn!(
                found = other_format,
                expected = FORMAT,
                "the read model has a different format; rebuilding it"
            );
            drop(db);
            remove(path)?;
            if let Err(error) = adopt_successor(path) {
                tracing::warn!(%error, "can't use the prepared read model");
            }
            return writer(path);
        }
        None => {}
    }
    create_tables(&db)?;
    Ok(db)
}

/// Returns the path at which a new build prepares the read model that replaces the one at `path`.
pub(crate) fn successor(path: &Path) -> PathBuf {
    path.with_added_extension("next")
}

/// Renames the successor to `path`, if there is one. Fails if another process has it open.
fn adopt_successor(path: &Path) -> Result<(), OpenError> {
    let successor = successor(path);
    if !successor.exists() {
        return Ok(());
    }
    // This merges the write-ahead log into the file, and needs an exclusive lock.
    Connection::open(&successor)?.pragma_update(None, "journal_mode", "DELETE")?;
    Ok(std::fs::rename(successor, path)?)
}

/// Creates a temporary read model, which is deleted when the connection closes.
pub(crate) fn temporary() -> Result<Connection, OpenError> {
    // With an empty name, SQLite works in memory and spills to a file that no other process can
    // open.
    let mut db = Connection::open("")?;
    configure(&mut db)?;
    create_tables(&db)?;
    Ok(db)
}

pub(crate) fn reader(path: &Path) -> Result<Connection, OpenError> {
    let mut db = open_read_only(path)?;
    configure(&mut db)?;
    let path = path.display().to_string();
    match format(&db, path.as_ref())? {
        Some(FORMAT) => Ok(db),
        Some(actual) => Err(OpenError::Format { path, actual, expected: FORMAT }),
        None => Err(OpenError::NotOurs { path }),
    }
}

/// Applies the settings that all connections have.
fn configure(db: &mut Connection) -> rusqlite::Result<()> {
    db.set_prepared_statement_cache_capacity(STATEMENT_CACHE_SIZE);
    step_limit::enforce(db)
}

/// Sets the size of a connection's page cache.
pub(crate) fn limit_cache(db: &Connection, kib: u32) -> rusqlite::Result<()> {
    // A negative size is in KiB.
    db.pragma_update(None, "cache_size", i64::from(kib).saturating_neg())
}

/// Opens a write connection, without checking the file's format.
pub(crate) fn connect(path: &Path) -> rusqlite::Result<Connection> {
    let mut db =
        Connection::open_with_flags(path, OpenFlags::default() - OpenFlags::SQLITE_OPEN_URI)?;
    // An external reader can lock the file. Wait for it, because reads and new orders fail if the
    // projections can't be written. SQLite honors the timeout only if the transaction starts as a
    // write transaction.
    db.busy_timeout(Duration::from_mins(1))?;
    db.set_transaction_behavior(TransactionBehavior::Immediate);
    configure(&mut db)?;
    db.pragma_update(None, "journal_mode", "WAL")?;
    // A power failure can lose whole batches, which are then simply applied again.
    db.pragma_update(None, "synchronous", "NORMAL")?;
    limit_cache(&db, WRITER_CACHE_KIB)?;
    // A statement with triggers first copies each page that it changes. For a transfer, these
    // copies would otherwise spill to a file.
    db.pragma_update(None, "temp_store", "MEMORY")?;
    Ok(db)
}

/// Runs `work`, whose temporary data may not fit in memory, with that data in files beside the database.
/// No transaction may be open.
pub(crate) fn with_temporary_files(
    db: &Connection,
    work: impl FnOnce() -> rusqlite::Result<()>,
) -> rusqlite::Result<()> {
    // In a container, `/tmp` is often memory too. This setting applies to the whole process.
    let directory = db.path().and_then(|path| Path::new(path).parent()?.to_str());
    db.pragma_update(None, "temp_store_directory", directory.unwrap_or_default())?;
    db.pragma_update(None, "temp_store", "FILE")?;
    work()?;
    db.pragma_update(None, "temp_store_directory", "")?;
    db.pragma_update(None, "temp_store", "MEMORY")
}

/// Returns the read model's format, or `None` if the database is empty. Rejects databases of other
/// applications.
fn format(db: &Connection, path: &Path) -> Result<Option<i32>, OpenError> {
    let pragma = |name| db.pragma_query_value(None, name, |row| row.get::<_, i32>(0));
    let tables: i64 = db.query_row("SELECT count(*) FROM sqlite_schema", [], |row| row.get(0))?;
    match (pragma("application_id")?, tables) {
        (APPLICATION_ID, _) => Ok(Some(pragma("user_version")?)),
        (0, 0) => Ok(None),
        _ => Err(OpenError::NotOurs { path: path.display().to_string() }),
    }
}

fn create_tables(db: &Connection) -> Result<(), OpenError> {
    let transaction = db.unchecked_transaction()?;
    transaction.execute_batch(HEAD)?;
    transaction.execute_batch(deferred_indexes::CREATE_TABLE)?;
    for projection in PROJECTIONS {
        transaction.execute_batch(&projection.create_table())?;
    }
    transaction.execute_batch(&totals::create_row_counts())?;
    transaction.pragma_update(None, "application_id", APPLICATION_ID)?;
    transaction.pragma_update(None, "user_version", FORMAT)?;
    Ok(transaction.commit()?)
}

fn remove(path: &Path) -> Result<(), OpenError> {
    std::fs::remove_file(path)?;
    for suffix in ["-wal", "-shm"] {
        let mut name = path.as_os_str().to_owned();
        name.push(suffix);
        match std::fs::remove_file(name) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error.into()),
            _ => {}
        }
    }
    Ok(())
}
