//! The file of a read model. A file of another format isn't migrated, but created again.

use crate::{FORMAT, PROJECTIONS, error::OpenError};
use rusqlite::{Connection, OpenFlags, TransactionBehavior};
use std::path::Path;
use std::time::Duration;
use strongroom_store::open_read_only;

/// "SRrm". Distinguishes a read model from other SQLite files.
const APPLICATION_ID: i32 = 0x5352_726d;
/// How many prepared statements a connection keeps, so that SQLite doesn't parse them again.
const STATEMENT_CACHE_SIZE: usize = 256;
/// The writing connection's cache, in KiB. If the changes of a transaction don't fit, SQLite writes pages several times.
const WRITER_CACHE_KIB: i32 = 32 * 1024;

const HEAD: &str = "
CREATE TABLE head (
  id INTEGER PRIMARY KEY CHECK (id = 1), position INTEGER NOT NULL, leaf TEXT NOT NULL) STRICT;
INSERT INTO head VALUES (1, 0, '0000000000000000000000000000000000000000000000000000000000000000');
";

/// Opens the file at `path` for writing. Creates it if it doesn't exist or if another build wrote
/// it.
pub(crate) fn writer(path: &Path) -> Result<Connection, OpenError> {
    let mut db = connect(path)?;
    match format(&db, path)? {
        Some(FORMAT) => return Ok(db),
        Some(other_format) => {
            tracing::warn!(
                found = other_format,
                expected = FORMAT,
                "another build wrote the read model, so it is created again"
            );
            drop(db);
            remove(path)?;
            db = connect(path)?;
        }
        None => {}
    }
    create_tables(&db)?;
    Ok(db)
}

/// Makes a read model that is gone once it is closed.
pub(crate) fn temporary() -> Result<Connection, OpenError> {
    // Without a name, SQLite uses memory, and a file that no other process can open if that isn't
    // enough.
    let db = Connection::open("")?;
    db.set_prepared_statement_cache_capacity(STATEMENT_CACHE_SIZE);
    create_tables(&db)?;
    Ok(db)
}

pub(crate) fn reader(path: &Path) -> Result<Connection, OpenError> {
    let db = open_read_only(path)?;
    db.set_prepared_statement_cache_capacity(STATEMENT_CACHE_SIZE);
    let path = path.display().to_string();
    match format(&db, path.as_ref())? {
        Some(FORMAT) => Ok(db),
        Some(actual) => Err(OpenError::Format { path, actual, expected: FORMAT }),
        None => Err(OpenError::NotOurs { path }),
    }
}

fn connect(path: &Path) -> Result<Connection, OpenError> {
    let mut db =
        Connection::open_with_flags(path, OpenFlags::default() - OpenFlags::SQLITE_OPEN_URI)?;
    // An external reader of the file can lock it. Projections wait, because the server stops if
    // they can't be written.
    // SQLite only waits if a transaction begins as one that writes.
    db.busy_timeout(Duration::from_mins(1))?;
    db.set_transaction_behavior(TransactionBehavior::Immediate);
    db.set_prepared_statement_cache_capacity(STATEMENT_CACHE_SIZE);
    db.pragma_update(None, "journal_mode", "WAL")?;
    // A power failure can undo whole batches, which are then applied again.
    db.pragma_update(None, "synchronous", "NORMAL")?;
    // A negative size is in KiB.
    db.pragma_update(None, "cache_size", -WRITER_CACHE_KIB)?;
    // A statement with triggers first copies each page that it changes. For a transfer, these would go to a file.
    db.pragma_update(None, "temp_store", "MEMORY")?;
    Ok(db)
}

/// Returns the format of a read model, or `None` if the file is empty. Refuses files of other programs.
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
    for projection in PROJECTIONS {
        transaction.execute_batch(&projection.create_table())?;
    }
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
