//! Opens connections to a SQLite log, with its schema and its durability settings.
//!
//! [`writer`] opens the only writing connection and creates the tables. [`reader`] opens a
//! read-only one. Triggers keep every table except `head` append-only, but let sealed entries be
//! deleted.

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

/// SQLite 3.51.3. Older versions can corrupt a database if one connection commits while another
/// resets the write-ahead log (WAL).
const MIN_SQLITE_VERSION: i32 = 3_051_003;
/// "SRlg" in ASCII. Distinguishes a log from other SQLite files.
const APPLICATION_ID: i32 = 0x5352_6c67;
/// The schema version, stored as `user_version`.
const FORMAT: i32 = 2;

/// The WAL is rewritten in chunks of this size, to bound memory use.
const WAL_CHUNK_BYTES: usize = 1024 * 1024;

/// `segments` and `entries` are the log itself: its [sealed](super::segments) and its newest entries.
/// `outcomes` holds the responses stored under idempotency keys, and
/// its index lets a backup find the new ones. `head` records the last entry and the Merkle root.
///
/// `leaf_tiles` and `subtrees` hold the hashes of the Merkle tree. A leaf tile has 256 leaves, and
/// a subtree at level `n` covers `256^n` leaves. Only complete ones are stored, because they never
/// change.
///
/// The triggers apply to every connection. However, `REPLACE` deletes rows without firing them
/// unless `recursive_triggers` is on, so the writer enables it.
const TABLES: &str = "
CREATE TABLE entries (
  position INTEGER PRIMARY KEY, entry BLOB NOT NULL, payload BLOB NOT NULL) STRICT;
CREATE TABLE segments (last INTEGER PRIMARY KEY, first INTEGER NOT NULL, data BLOB NOT NULL) STRICT;
CREATE TABLE outcomes (
  caller TEXT NOT NULL, key TEXT NOT NULL, request_sha256 BLOB NOT NULL, outcome BLOB NOT NULL,
  position INTEGER, PRIMARY KEY (caller, key)) STRICT, WITHOUT ROWID;
CREATE INDEX outcomes_by_position ON outcomes (position);
CREATE TRIGGER entries_stay BEFORE UPDATE ON entries
  BEGIN SELECT RAISE(ABORT, 'entries are append-only'); END;
CREATE TRIGGER entries_remain BEFORE DELETE ON entries
  WHEN OLD.position > (SELECT coalesce(max(last), 0) FROM segments)
  BEGIN SELECT RAISE(ABORT, 'entries are append-only'); END;
CREATE TRIGGER segments_stay BEFORE UPDATE ON segments
  BEGIN SELECT RAISE(ABORT, 'segments are append-only'); END;
CREATE TRIGGER segments_remain BEFORE DELETE ON segments
  BEGIN SELECT RAISE(ABORT, 'segments are append-only'); END;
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

/// Checks the version of the SQLite library at run time, which can differ from the one at build
/// time.
pub(crate) fn check_sqlite() -> Result<(), OpenError> {
    let version = rusqlite::version_number();
    if version < MIN_SQLITE_VERSION {
        return Err(OpenError::SqliteTooOld { actual: version, min: MIN_SQLITE_VERSION });
    }
    Ok(())
}

/// Opens the only writing connection, and creates the tables if the file is new. The caller must
/// hold the write lock.
pub(crate) fn writer(path: &Path, cache_kib: u32) -> Result<Connection, OpenError> {
    rewrite_wal(path)?;
    let db = Connection::open_with_flags(
        path,
        OpenFlags::SQLITE_OPEN_READ_WRITE
            | OpenFlags::SQLITE_OPEN_CREATE
            | OpenFlags::SQLITE_OPEN_NO_MUTEX,
    )?;
    db.busy_timeout(Duration::from_secs(5))?;
    enable_wal(&db)?;
    // SQLite's automatic checkpoint ignores a failed fsync, so `Committer::checkpoint` replaces it.
    // `trusted_schema` and `cell_size_check` guard against a corrupt or tampered file. The WAL file
    // is truncated to 64 MiB after use.
    db.execute_batch(
        "PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0; PRAGMA recursive_triggers = ON;
         PRAGMA journal_size_limit = 67108864;
         PRAGMA trusted_schema = OFF; PRAGMA cell_size_check = ON;",
    )?;
    // A negative size is in KiB.
    db.pragma_update(None, "cache_size", i64::from(cache_kib).saturating_neg())?;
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

/// Switches to WAL mode. SQLite returns `wal` before it commits the change, which can still fail,
/// so this steps the statement to completion and then reads the mode back.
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

/// Makes an existing WAL durable by rewriting it in place and fsyncing it. This must happen before
/// SQLite reads or appends to it.
///
/// After a writer crashed or its fsync failed, the page cache can show commits that will never
/// reach the disk, because Linux doesn't retry pages whose fsync failed. The next power failure
/// would lose them along with all later commits, even those whose own fsync succeeded.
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

/// Opens a read-only connection, and checks that the file is a log in the supported format.
pub(crate) fn reader(path: &Path) -> Result<Connection, OpenError> {
    let db = open_read_only(path)?;
    // Without the query planner stability guarantee, SQLite recompiles a statement whenever its
    // `LIMIT ?` is bound.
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
