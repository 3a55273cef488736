//! The tables of a log, and the settings that make it durable. Triggers refuse changes of stored rows.

use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags};
use std::fs::OpenOptions;
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;
use strongroom_eventlog::TreeHead;

use super::read_only::open_read_only;
use crate::open::OpenError;

/// SQLite 3.51.3. Older versions can corrupt a database when one connection commits while another resets
/// the write-ahead log (WAL).
const MIN_SQLITE_VERSION: i32 = 3_051_003;
/// "SRlg". Distinguishes a log from other SQLite files.
const APPLICATION_ID: i32 = 0x5352_6c67;
/// The version of these tables.
const FORMAT: i32 = 1;

/// The WAL is rewritten in pieces of this size, to limit the memory.
const WAL_CHUNK_BYTES: usize = 1024 * 1024;

/// `entries` has the log, and `outcomes` the responses for repeated requests. With its index, a backup finds the new ones.
///
/// `leaf_tiles` and `subtrees` have the hashes of the log's Merkle tree. A leaf tile has 256 leaves, and a
/// subtree of level `n` covers `256^n` leaves. Only full ones are stored, because they never change.
///
/// The triggers apply to every connection. But `REPLACE` deletes rows without running them unless
/// `recursive_triggers` is on, so the writer turns it on.
const TABLES: &str = "
CREATE TABLE entries (
  position INTEGER PRIMARY KEY, entry BLOB NOT NULL, payload BLOB NOT NULL) STRICT;
CREATE TABLE outcomes (
  caller TEXT NOT NULL, key TEXT NOT NULL, request_sha256 BLOB NOT NULL, outcome BLOB NOT NULL,
  position INTEGER, PRIMARY KEY (caller, key)) STRICT, WITHOUT ROWID;
CREATE INDEX outcomes_by_position ON outcomes (position);
CREATE TRIGGER entries_stay BEFORE UPDATE ON entries
  BEGIN SELECT RAISE(ABORT, 'entries are append-only'); END;
CREATE TRIGGER entries_remain BEFORE DELETE ON entries
  BEGIN SELECT RAISE(ABORT, 'entries are append-only'); END;
CREATE TRIGGER outcomes_stay BEFORE UPDATE ON outcomes
  BEGIN SELECT RAISE(ABORT, 'outcomes are append-only'); END;
CREATE TRIGGER outcomes_remain BEFORE DELETE ON outcomes
  BEGIN SELECT RAISE(ABORT, 'outcomes are append-only'); END;
CREATE TABLE leaf_tiles (
  number INTEGER PRIMARY KEY, hashes BLOB NOT NULL CHECK (length(hashes) = 8192)) STRICT;
CREATE TABLE subtrees (
  level INTEGER NOT NULL CHECK (level > 0), number INTEGER NOT NULL,
  hash BLOB NOT NULL CHECK (length(hash) = 32), PRIMARY KEY (level, number)) STRICT, WITHOUT ROWID;
CREATE TABLE head (
  id INTEGER PRIMARY KEY CHECK (id = 1), position INTEGER NOT NULL, leaf BLOB NOT NULL,
  root BLOB NOT NULL CHECK (length(root) = 32)) STRICT;
CREATE TRIGGER leaf_tiles_stay BEFORE UPDATE ON leaf_tiles
  BEGIN SELECT RAISE(ABORT, 'leaf tiles are append-only'); END;
CREATE TRIGGER leaf_tiles_remain BEFORE DELETE ON leaf_tiles
  BEGIN SELECT RAISE(ABORT, 'leaf tiles are append-only'); END;
CREATE TRIGGER subtrees_stay BEFORE UPDATE ON subtrees
  BEGIN SELECT RAISE(ABORT, 'subtrees are append-only'); END;
CREATE TRIGGER subtrees_remain BEFORE DELETE ON subtrees
  BEGIN SELECT RAISE(ABORT, 'subtrees are append-only'); END;
";

/// Checks the SQLite that is linked, which can differ from the one at build time.
pub(crate) fn check_sqlite() -> Result<(), OpenError> {
    let version = rusqlite::version_number();
    if version < MIN_SQLITE_VERSION {
        return Err(OpenError::SqliteTooOld { actual: version, least: MIN_SQLITE_VERSION });
    }
    Ok(())
}

/// Opens the only connection that writes. Creates the tables if the file is new.
pub(crate) fn writer(path: &Path) -> Result<Connection, OpenError> {
    rewrite_wal(path)?;
    let db = Connection::open_with_flags(
        path,
        OpenFlags::SQLITE_OPEN_READ_WRITE
            | OpenFlags::SQLITE_OPEN_CREATE
            | OpenFlags::SQLITE_OPEN_NO_MUTEX,
    )?;
    db.busy_timeout(Duration::from_secs(5))?;
    enable_wal(&db)?;
    // SQLite's automatic checkpoint copies the WAL into the database, but ignores a failed fsync. So
    // `Committer::checkpoint` replaces it. `trusted_schema` and `cell_size_check` protect against a file that was
    // corrupted or altered. The WAL's file is cut to 64 MiB after use, and the cache has at most 64 MiB.
    db.execute_batch(
        "PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0; PRAGMA recursive_triggers = ON;
         PRAGMA journal_size_limit = 67108864; PRAGMA cache_size = -65536;
         PRAGMA trusted_schema = OFF; PRAGMA cell_size_check = ON;",
    )?;
    let synchronous: i32 = db.query_row("PRAGMA synchronous", [], |row| row.get(0))?;
    if synchronous != 2 {
        return Err(OpenError::Unavailable(format!(
            "SQLite's synchronous setting is {synchronous}, but must be FULL (2)"
        )));
    }
    if is_new(&db)? {
        create(&db)?;
    }
    check_format(&db)?;
    Ok(db)
}

/// Turns on the write-ahead log. SQLite reports `wal` before it commits this change, which can still fail.
/// So this reads all rows of the result, which completes the change, and then asks for the mode again.
pub(crate) fn enable_wal(db: &Connection) -> Result<(), OpenError> {
    let mut change = db.prepare("PRAGMA journal_mode = WAL")?;
    let mut rows = change.query([])?;
    while rows.next()?.is_some() {}
    let mode: String = db.query_row("PRAGMA journal_mode", [], |row| row.get(0))?;
    if mode != "wal" {
        return Err(OpenError::Unavailable(format!("SQLite's journal mode is {mode}, not wal")));
    }
    Ok(())
}

/// Makes an existing WAL durable by writing all its bytes again unchanged, before anything is read
/// from it or added.
///
/// If a writer died or its fsync failed, the operating system can show commits that it will never
/// write to the disk, because Linux forgets pages whose fsync failed. At the next power failure
/// they would be lost, with all later commits, even those whose own fsync succeeded.
fn rewrite_wal(log: &Path) -> Result<(), OpenError> {
    let mut wal_path = log.as_os_str().to_owned();
    wal_path.push("-wal");
    let file = match OpenOptions::new().read(true).write(true).open(wal_path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    let mut buffer = vec![0; WAL_CHUNK_BYTES];
    let mut offset = 0;
    loop {
        let length = file.read_at(&mut buffer, offset)?;
        let Some(chunk) = buffer.get(..length).filter(|chunk| !chunk.is_empty()) else { break };
        file.write_all_at(chunk, offset)?;
        offset = offset.saturating_add(u64::try_from(length).unwrap_or(u64::MAX));
    }
    Ok(file.sync_all()?)
}

/// Opens a connection that can't write.
pub(crate) fn reader(path: &Path) -> Result<Connection, OpenError> {
    let db = open_read_only(path)?;
    // Without this setting, SQLite compiles a statement again whenever its `LIMIT ?` gets a value.
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
    db.execute_batch(
        "PRAGMA query_only = ON; PRAGMA trusted_schema = OFF; PRAGMA cell_size_check = ON;",
    )?;
    check_format(&db)?;
    Ok(db)
}

fn is_new(db: &Connection) -> Result<bool, OpenError> {
    let tables: i64 = db.query_row("SELECT count(*) FROM sqlite_schema", [], |row| row.get(0))?;
    Ok(tables == 0)
}

fn create(db: &Connection) -> Result<(), OpenError> {
    let empty_root = TreeHead::EMPTY.root;
    db.execute_batch(&format!(
        "BEGIN EXCLUSIVE; {TABLES}
         INSERT INTO head VALUES (1, 0, zeroblob(32), x'{empty_root}');
         PRAGMA application_id = {APPLICATION_ID}; PRAGMA user_version = {FORMAT}; COMMIT;"
    ))?;
    Ok(())
}

fn check_format(db: &Connection) -> Result<(), OpenError> {
    let application: i32 = db.query_row("PRAGMA application_id", [], |row| row.get(0))?;
    if application != APPLICATION_ID {
        return Err(OpenError::NotALog);
    }
    let format = db.query_row("PRAGMA user_version", [], |row| row.get(0))?;
    if format != FORMAT {
        return Err(OpenError::Format { actual: format, expected: FORMAT });
    }
    Ok(())
}
