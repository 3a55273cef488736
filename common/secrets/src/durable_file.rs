//! Atomic, durable file writes: after a crash, either the old or the new file is there in full.
//! Content goes to a temporary file, the *draft*, which is then moved into place. Only the owner
//! can read the result.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read as _, Seek as _, SeekFrom, Write},
    os::unix::fs::{FileExt as _, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};

use rand::{RngCore, rngs::OsRng};
use rustix::io::Errno;
use thiserror::Error;

/// Returns the bytes available to non-root users on the file system that contains `path`, or `None`
/// if it can't be queried.
pub fn free_disk_bytes(path: &Path) -> Option<u64> {
    let disk = rustix::fs::statvfs(path).ok()?;
    disk.f_bavail.checked_mul(disk.f_frsize)
}

/// What to do if the file exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IfExists {
    /// Replace the file atomically.
    Replace,
    /// Fail and keep the old file. Use this for data that must never be lost, such as a key share.
    Keep,
}

/// Why a file was not written durably.
///
/// The path still holds the old file, if any. It holds the complete new one if only a final step
/// failed: removing the temporary file or syncing the directory.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Error)]
pub enum DurableFileError {
    /// The file system operation `step` failed with `source` while writing `path`.
    #[error("cannot {step} {}: {source}", path.display())]
    Io { step: &'static str, path: PathBuf, source: io::Error },
    /// `path` exists, and the caller passed [`IfExists::Keep`].
    #[error(
        "{} already exists and is not replaced: move it away if you don't need it",
        path.display()
    )]
    Exists { path: PathBuf },
    /// `path` has no file name, like `/` or `..`.
    #[error("{} does not name a file in a directory", path.display())]
    NoName { path: PathBuf },
}

/// Atomically writes `bytes` to `path` with mode 0600. On success, both the file and its directory
/// entry are durable.
pub fn write_durably(
    path: &Path,
    bytes: &[u8],
    existing: IfExists,
) -> Result<(), DurableFileError> {
    write_durably_by(path, existing, |file| file.write_all(bytes))
}

/// Like [`write_durably`], but streams content that is too large to hold in memory.
pub fn write_durably_by(
    path: &Path,
    existing: IfExists,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> Result<(), DurableFileError> {
    let (Some(directory), Some(name)) = (path.parent(), path.file_name()) else {
        return Err(DurableFileError::NoName { path: path.to_owned() });
    };
    let directory = or_current_directory(directory);
    let mut draft_name = std::ffi::OsString::from(".");
    draft_name.push(name);
    draft_name.push(format!(".{:016x}.draft", OsRng.next_u64()));
    let draft = directory.join(draft_name);
    let result = write_draft(&draft, write)
        .map_err(at("write a draft of", path))
        .and_then(|()| put_in_place(&draft, path, existing));
    if result.is_err() {
        // A draft that can't be removed is harmless, because nothing reads it.
        let _ = fs::remove_file(&draft);
    }
    result?;
    // Until the directory is synced, a crash could undo the change.
    sync_directory(directory).map_err(at("sync the directory of", path))
}

/// Removes the drafts that crashed writes to `path` left behind. No other process may write to
/// `path` concurrently.
pub fn remove_drafts(path: &Path) -> io::Result<()> {
    let (Some(directory), Some(name)) = (path.parent(), path.file_name()) else { return Ok(()) };
    let start = format!(".{}.", name.to_string_lossy());
    for entry in fs::read_dir(or_current_directory(directory))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let random_part = name.strip_prefix(&start).and_then(|rest| rest.strip_suffix(".draft"));
        // A dot means that the draft belongs to another file, such as `name.other`.
        if random_part.is_some_and(|part| !part.contains('.')) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// Returns `.` for the empty path, which is the parent of a bare file name.
fn or_current_directory(directory: &Path) -> &Path {
    if directory.as_os_str().is_empty() { Path::new(".") } else { directory }
}

/// Makes new, renamed or removed names in `directory` durable.
pub fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

/// Makes a file that an earlier process wrote durable from `offset` on, and syncs its directory.
///
/// If that process was killed, or its own sync failed, what is readable may be only in the page cache.
/// Linux doesn't retry the pages of a failed sync, so this writes them again.
///
/// # Errors
///
/// Fails if the file can't be read, written or synced.
pub fn sync_inherited(path: &Path, offset: u64) -> io::Result<()> {
    let mut file = OpenOptions::new().read(true).write(true).open(path)?;
    let mut bytes = Vec::new();
    file.seek(SeekFrom::Start(offset))?;
    file.read_to_end(&mut bytes)?;
    file.write_all_at(&bytes, offset)?;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    file.sync_all().and_then(|()| sync_directory(directory.unwrap_or(Path::new("."))))
}

fn write_draft(draft: &Path, write: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(draft)?;
    write(&mut file)?;
    file.sync_all()
}

fn put_in_place(draft: &Path, path: &Path, existing: IfExists) -> Result<(), DurableFileError> {
    match existing {
        IfExists::Replace => fs::rename(draft, path).map_err(at("put in place", path)),
        // Linking fails atomically if the name is taken, whereas checking first would be racy.
        IfExists::Keep => match fs::hard_link(draft, path) {
            Ok(()) => fs::remove_file(draft).map_err(at("remove the draft of", path)),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                Err(DurableFileError::Exists { path: path.to_owned() })
            }
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NOSYS) => {
                rename_unless_taken(draft, path)
            }
            Err(error) => Err(at("put in place", path)(error)),
        },
    }
}

/// The fallback for Gramine, which has no hard links. The lock is enough to make the check and
/// rename atomic, because only one process may use an enclave's files at a time
/// (`docs/operate/hardening.md`).
fn rename_unless_taken(draft: &Path, path: &Path) -> Result<(), DurableFileError> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    if path.try_exists().map_err(at("put in place", path))? {
        return Err(DurableFileError::Exists { path: path.to_owned() });
    }
    fs::rename(draft, path).map_err(at("put in place", path))
}

fn at(step: &'static str, path: &Path) -> impl FnOnce(io::Error) -> DurableFileError {
    let path = path.to_owned();
    move |source| DurableFileError::Io { step, path, source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drafts_of_a_file_with_a_longer_name_stay() {
        let directory = tempfile::tempdir().unwrap();
        let own_draft = directory.path().join(".state.0123456789abcdef.draft");
        let other_draft = directory.path().join(".state.old.0123456789abcdef.draft");
        fs::write(&own_draft, b"").unwrap();
        fs::write(&other_draft, b"").unwrap();
        remove_drafts(&directory.path().join("state")).unwrap();
        assert!(!own_draft.exists());
        assert!(other_draft.exists());
    }

    #[test]
    fn without_links_an_existing_file_is_kept_too() {
        let directory = tempfile::tempdir().unwrap();
        let draft = directory.path().join("draft");
        let share = directory.path().join("share");
        fs::write(&draft, b"first").unwrap();
        rename_unless_taken(&draft, &share).unwrap();
        fs::write(&draft, b"second").unwrap();
        let second = rename_unless_taken(&draft, &share);
        assert!(matches!(second, Err(DurableFileError::Exists { .. })));
        assert_eq!(fs::read(&share).unwrap(), b"first");
    }

    #[test]
    fn drafts_of_a_bare_file_name_can_be_removed() {
        remove_drafts(Path::new("no-such-file")).unwrap();
    }
}
