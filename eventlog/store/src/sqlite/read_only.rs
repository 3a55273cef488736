//! Opens SQLite files only for reading, also on a read-only medium.

use std::fmt::Write as _;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::{Connection, ErrorCode, OpenFlags};
use rustix::fs::{StatVfsMountFlags, statvfs};

#[derive(Debug, thiserror::Error)]
pub enum ReadOnlyError {
    #[error(transparent)]
    Sqlite(#[from] rusqlite::Error),
    /// The directory isn't writable, but a server may be writing to the file, or has left entries
    /// beside it.
    #[error(
        "SQLite must create files beside {path} to read it, but the directory isn't writable: copy \
         {path}, and {path}-wal if there is one, into a directory where you can write, and name the \
         copy"
    )]
    NotWritable { path: PathBuf },
}

/// A server may be writing to the file.
pub fn open_read_only(path: &Path) -> Result<Connection, ReadOnlyError> {
    open(path, is_on_read_only_medium(path))
}

/// To read a log, SQLite needs two more files beside it, `-wal` and `-shm`. Only if the medium is
/// read-only and no `-wal` has entries, this tells SQLite that the file never changes. Then SQLite
/// reads it alone, without locks.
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

/// SQLite creates the other files at the first read.
fn first_read(db: &Connection) -> rusqlite::Result<()> {
    db.query_row("PRAGMA schema_version", [], |_| Ok(()))
}

fn is_missing_files(error: &rusqlite::Error) -> bool {
    matches!(error.sqlite_error_code(), Some(ErrorCode::CannotOpen | ErrorCode::ReadOnly))
}

fn is_on_read_only_medium(path: &Path) -> bool {
    statvfs(path).is_ok_and(|system| system.f_flag.contains(StatVfsMountFlags::RDONLY))
}

fn has_pending_entries(path: &Path) -> bool {
    let mut wal = path.as_os_str().to_owned();
    wal.push("-wal");
    match std::fs::metadata(wal) {
        Ok(file) => file.len() > 0,
        Err(error) => error.kind() != ErrorKind::NotFound,
    }
}

/// A URI that tells SQLite that the file never changes (<https://sqlite.org/uri.html>).
fn immutable(path: &Path) -> String {
    // An absolute path follows an empty authority, so that `//a/b` doesn't name the authority `a`.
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

    /// A log with one entry, in a directory where SQLite can't create its files, even as root, because
    /// a broken link has their name.
    fn sealed() -> (TempDir, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a log? 100%.db");
        let log = SqliteLog::open(&path).unwrap();
        log.append_blocking(append_after(log.head(), &["a"])).unwrap();
        drop(log);
        // The last connection that can write removes `-wal` and `-shm`.
        let writer = Connection::open(&path).unwrap();
        writer.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(())).unwrap();
        drop(writer);
        symlink("nowhere/at/all", directory.path().join("a log? 100%.db-shm")).unwrap();
        (directory, path)
    }

    #[test]
    fn a_log_on_a_read_only_medium_can_be_verified() {
        let (_directory, path) = sealed();
        let db = open(&path, true).unwrap();
        assert_eq!(query::verified_tip(&db).unwrap().head.position.get(), 1);
    }

    #[test]
    fn a_log_that_may_change_is_not_opened_as_unchangeable() {
        let (directory, path) = sealed();
        assert!(!is_on_read_only_medium(&path));
        assert!(matches!(open(&path, false), Err(ReadOnlyError::NotWritable { .. })));
        std::fs::write(directory.path().join("a log? 100%.db-wal"), b"entries").unwrap();
        let refused = open(&path, true).unwrap_err();
        assert!(refused.to_string().contains("a log? 100%.db-wal"), "{refused}");
    }
}
