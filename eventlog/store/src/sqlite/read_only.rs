//! Opens a WAL-mode SQLite database read-only, even on a read-only medium.
//!
//! Even for reading, SQLite normally creates `-wal` and `-shm` files next to the database. Where it
//! can't, and the database provably can't change, this module falls back to SQLite's immutable
//! mode.

use std::fmt::Write as _;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::{Connection, ErrorCode, OpenFlags};
use rustix::fs::{StatVfsMountFlags, statvfs};

/// The reason why [`open_read_only`] failed.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, thiserror::Error)]
pub enum ReadOnlyError {
    /// SQLite failed to open or read the file.
    #[error(transparent)]
    Sqlite(#[from] rusqlite::Error),
    /// The directory isn't writable, and immutable mode is unsafe because a server may be writing
    /// to the database or has left entries in its WAL.
    #[error(
        "SQLite must create files next to {path} to read it, but the directory isn't writable: \
        copy {path}, and {path}-wal if it exists, to a writable directory and open the copy"
    )]
    NotWritable { path: PathBuf },
}

/// Opens the SQLite database at `path` read-only. A server may be writing to it concurrently.
///
/// # Errors
///
/// [`ReadOnlyError::NotWritable`] if SQLite can't create its auxiliary files, unless the file
/// system is mounted read-only and the WAL is empty.
pub fn open_read_only(path: &Path) -> Result<Connection, ReadOnlyError> {
    open(path, is_on_read_only_medium(path))
}

/// Opens the database normally if possible. Otherwise falls back to immutable mode, which needs no
/// locks or auxiliary files, but only if the medium `is_read_only` and the WAL is empty.
fn open(path: &Path, is_read_only: bool) -> Result<Connection, ReadOnlyError> {
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let db = Connection::open_with_flags(path, flags)?;
    db.busy_timeout(Duration::from_secs(5))?;
    match first_read(&db) {
        Ok(()) => return Ok(db),
        Err(error) if !is_missing_files(&error) => return Err(error.into()),
        Err(_) if !is_read_only || has_pending_entries(path) => {
            return Err(ReadOnlyError::NotWritable { path: path.to_owned() });
        }
        Err(_) => drop(db),
    }
    let db = Connection::open_with_flags(immutable(path), flags | OpenFlags::SQLITE_OPEN_URI)?;
    first_read(&db)?;
    Ok(db)
}

/// Forces a read, because SQLite creates the `-wal` and `-shm` files only then.
fn first_read(db: &Connection) -> rusqlite::Result<()> {
    db.query_row("PRAGMA schema_version", [], |_| Ok(()))
}

fn is_missing_files(error: &rusqlite::Error) -> bool {
    matches!(error.sqlite_error_code(), Some(ErrorCode::CannotOpen | ErrorCode::ReadOnly))
}

fn is_on_read_only_medium(path: &Path) -> bool {
    statvfs(path).is_ok_and(|system| system.f_flag.contains(StatVfsMountFlags::RDONLY))
}

/// Returns `true` if the `-wal` file is not empty, or can't be inspected.
fn has_pending_entries(path: &Path) -> bool {
    let mut wal = path.as_os_str().to_owned();
    wal.push("-wal");
    match std::fs::metadata(wal) {
        Ok(file) => file.len() > 0,
        Err(error) => error.kind() != ErrorKind::NotFound,
    }
}

/// Returns a URI that opens `path` in immutable mode (<https://sqlite.org/uri.html>).
fn immutable(path: &Path) -> String {
    // Give an absolute path an empty authority, so that `//a/b` isn't parsed as the authority `a`.
    let mut uri = String::from(if path.is_absolute() { "file://" } else { "file:" });
    for byte in path.as_os_str().as_bytes() {
        if byte.is_ascii_alphanumeric() || b"/-_.~".contains(byte) {
            uri.push(char::from(*byte));
        } else {
            // Writing to a `String` can't fail.
            let _ = write!(uri, "%{byte:02X}");
        }
    }
    uri + "?immutable=1"
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conformance::{BlockingLog as _, append_after};
    use crate::log::ReadLog as _;
    use crate::sqlite::{SqliteLog, query};
    use std::os::unix::fs::symlink;
    use tempfile::TempDir;

    /// Creates a log with one entry for which SQLite can't create the `-shm` file, even as root,
    /// because a dangling symlink has its name.
    fn log_without_shm_file() -> (TempDir, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a log? 100%.db");
        let log = SqliteLog::open(&path).unwrap();
        log.append_blocking(append_after(log.head(), &["a"])).unwrap();
        drop(log);
        // Closing the last writable connection removes `-wal` and `-shm`.
        let writer = Connection::open(&path).unwrap();
        writer.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(())).unwrap();
        drop(writer);
        symlink("nowhere/at/all", directory.path().join("a log? 100%.db-shm")).unwrap();
        (directory, path)
    }

    #[test]
    fn a_log_on_a_read_only_medium_can_be_verified() {
        let (_directory, path) = log_without_shm_file();
        let db = open(&path, true).unwrap();
        assert_eq!(query::verified_tip(&db).unwrap().head.position.get(), 1);
    }

    #[test]
    fn a_log_that_may_change_is_not_opened_as_unchangeable() {
        let (directory, path) = log_without_shm_file();
        assert!(!is_on_read_only_medium(&path));
        assert!(matches!(open(&path, false), Err(ReadOnlyError::NotWritable { .. })));
        std::fs::write(directory.path().join("a log? 100%.db-wal"), b"entries").unwrap();
        let refused = open(&path, true).unwrap_err();
        assert!(refused.to_string().contains("a log? 100%.db-wal"), "{refused}");
    }
}
