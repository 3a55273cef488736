//! The signer's journal: an append-only, checksummed write-ahead log.
//!
//! [`crate::signing_history`] defines the records. Each is durable before the signer responds or
//! signs on its basis. The journal is local to the signer and separate from its copy of the event
//! log.
//!
//! Each line is `checksum sequence batch remaining json\n`: the hex SHA-256 of the rest of the
//! line, the record's number (from 1), the number of the write, and how many records of that write
//! follow. Concurrent callers share one write and one `fdatasync` (group commit).
//!
//! A crash can tear only the last write, which was never acknowledged. Opening the file truncates
//! and reports it. Any other damage is [`JournalError::Corrupt`] and needs an operator. A stale
//! copy of the file looks valid, and can only be detected by comparing the log with the head that
//! the journal records.
//!
//! [`Journal::replace`] compacts the file.

mod line;

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io::{self, Read, Seek as _, Write},
    os::unix::fs::{MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{Condvar, Mutex, MutexGuard, PoisonError},
};

use serde::{Serialize, de::DeserializeOwned};
use strongroom_secrets::{IfExists, sync_directory, sync_inherited, write_durably};
use thiserror::Error;

/// Why the journal couldn't be opened or written.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Error)]
pub enum JournalError {
    /// A file operation, named by `step`, failed.
    #[error("can't {step} the journal {}: {source}", path.display())]
    Io { step: &'static str, path: PathBuf, source: io::Error },
    /// Another process holds the journal's lock.
    #[error(
        "another process uses the journal {}: run only one signer for each data directory",
        path.display()
    )]
    InUse { path: PathBuf },
    /// The file has damage that a crash can't explain. This needs an operator.
    #[error(
        "the journal {} is corrupt at byte {offset}: {what}. Don't repair it by hand",
        path.display()
    )]
    Corrupt { path: PathBuf, offset: usize, what: &'static str },
    /// This or an earlier write failed, so the state on disk is unknown.
    #[error("the journal stopped after a failed write ({0}): restart the signer")]
    Stopped(String),
    /// A record couldn't be serialized, which indicates a bug.
    #[error("can't encode a record as JSON: {0}")]
    Record(serde_json::Error),
}

/// The temporary file that [`Journal::replace`] writes and then renames.
const DRAFT: &str = ".journal.draft";

/// An incomplete final write that was truncated. Callers should log it, because it is expected only
/// after a crash or power loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TornWrite {
    /// The file's length after truncation.
    pub offset: usize,
    /// The number of removed bytes.
    pub bytes: usize,
}

/// The result of [`Journal::open`].
pub struct OpenedJournal<R> {
    /// The journal, locked and ready for appends.
    pub journal: Journal,
    /// All records, oldest first.
    pub records: Vec<R>,
    /// The torn write that was truncated, if any.
    pub cut: Option<TornWrite>,
}

/// An open, exclusively locked journal. Threads can append concurrently through a shared reference.
pub struct Journal {
    path: PathBuf,
    state: Mutex<State>,
    /// Notified after each write, whether it succeeded or failed.
    written: Condvar,
}

struct State {
    /// `None` while a thread is writing to it, and after a failed write.
    file: Option<File>,
    /// Encoded records that the next write appends.
    queued: Vec<String>,
    /// The number of records so far, including queued ones.
    accepted: u64,
    /// The number of records on disk.
    durable: u64,
    /// The number of the last write.
    batch: u64,
    /// The error of a failed write.
    stopped: Option<String>,
}

fn read_content(path: &Path, bytes: &[u8]) -> Result<line::Content, JournalError> {
    line::read(bytes).map_err(|corruption| JournalError::Corrupt {
        path: path.to_owned(),
        offset: corruption.offset,
        what: corruption.reason,
    })
}

fn decode<R: DeserializeOwned>(
    path: &Path,
    content: &line::Content,
) -> Result<Vec<R>, JournalError> {
    let records = content.records.iter().map(|(offset, json)| {
        serde_json::from_str(json).map_err(|_shape| JournalError::Corrupt {
            path: path.to_owned(),
            offset: *offset,
            what: "this version doesn't know this kind of record",
        })
    });
    records.collect()
}

impl Journal {
    /// Creates an empty journal, failing if the file exists.
    ///
    /// [`Journal::open`] never creates one, so that a lost journal isn't mistaken for a new
    /// signer's.
    pub fn create(path: &Path) -> Result<(), JournalError> {
        write_durably(path, b"", IfExists::Keep).map_err(|error| JournalError::Io {
            step: "create",
            path: path.to_owned(),
            source: io::Error::other(error),
        })
    }

    /// Opens, locks and reads a journal, truncating a torn final write.
    ///
    /// # Errors
    ///
    /// [`JournalError::InUse`] if another process has it open. [`JournalError::Corrupt`] if it is
    /// damaged, or a record doesn't deserialize as `R`.
    pub fn open<R: DeserializeOwned>(path: &Path) -> Result<OpenedJournal<R>, JournalError> {
        let io_error =
            |step| move |source| JournalError::Io { step, path: path.to_owned(), source };
        let mut file =
            OpenOptions::new().read(true).append(true).open(path).map_err(io_error("open"))?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(JournalError::InUse { path: path.to_owned() });
            }
            Err(TryLockError::Error(source)) => return Err(io_error("lock")(source)),
        }
        // Another process may have replaced the file between opening and locking.
        let is_same =
            file.metadata().and_then(|metadata| Ok(metadata.ino() == fs::metadata(path)?.ino()));
        if !is_same.map_err(io_error("read"))? {
            return Err(JournalError::InUse { path: path.to_owned() });
        }
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).map_err(io_error("read"))?;
        let content = read_content(path, &bytes)?;
        let records = decode(path, &content)?;
        let cut = (content.end < bytes.len()).then(|| TornWrite {
            offset: content.end,
            bytes: bytes.len().saturating_sub(content.end),
        });
        if cut.is_some() {
            let end = u64::try_from(content.end).unwrap_or(u64::MAX);
            file.set_len(end).map_err(io_error("truncate"))?;
        }
        let last_batch = u64::try_from(content.last_batch).unwrap_or(u64::MAX);
        sync_inherited(path, last_batch).map_err(io_error("sync"))?;
        let count = count(records.len());
        let state = State {
            file: Some(file),
            queued: Vec::new(),
            accepted: count,
            durable: count,
            batch: content.batch,
            stopped: None,
        };
        let path = path.to_owned();
        let state = Mutex::new(state);
        let journal = Self { path, state, written: Condvar::new() };
        Ok(OpenedJournal { journal, records, cut })
    }

    /// Reads a journal without locking or repairing it, so its owner can keep running. A write in
    /// progress is ignored like a torn one. Every append to the returned journal fails.
    pub fn open_read_only<R: DeserializeOwned>(
        path: &Path,
    ) -> Result<OpenedJournal<R>, JournalError> {
        let bytes = fs::read(path).map_err(|source| JournalError::Io {
            step: "read",
            path: path.to_owned(),
            source,
        })?;
        Self::read_only(path, &bytes)
    }

    /// Like [`Self::open_read_only`], but reads the file that this journal has open, even if another
    /// has been moved to its path.
    ///
    /// # Errors
    ///
    /// If the file no longer has exactly the records that were written, the journal stops. Compacting an
    /// older copy would make it look current.
    pub fn reread<R: DeserializeOwned>(&mut self) -> Result<OpenedJournal<R>, JournalError> {
        let path = &self.path;
        let state = self.state.get_mut().unwrap_or_else(PoisonError::into_inner);
        state.check_writable()?;
        let mut bytes = Vec::new();
        if let Some(file) = &mut state.file {
            let read = file.rewind().and_then(|()| file.read_to_end(&mut bytes));
            read.map_err(|source| JournalError::Io { step: "read", path: path.clone(), source })?;
        }
        let opened = Self::read_only(path, &bytes).and_then(|opened| {
            if opened.journal.durable() == state.durable {
                return Ok(opened);
            }
            let what = "something else has written to it";
            Err(JournalError::Corrupt { path: path.clone(), offset: bytes.len(), what })
        });
        opened.inspect_err(|error| state.stopped = Some(error.to_string()))
    }

    fn read_only<R: DeserializeOwned>(
        path: &Path,
        bytes: &[u8],
    ) -> Result<OpenedJournal<R>, JournalError> {
        let content = read_content(path, bytes)?;
        let records = decode(path, &content)?;
        let count = count(records.len());
        let stopped = Some("it was opened read-only".to_owned());
        let state = State {
            file: None,
            queued: Vec::new(),
            accepted: count,
            durable: count,
            batch: content.batch,
            stopped,
        };
        let journal =
            Self { path: path.to_owned(), state: Mutex::new(state), written: Condvar::new() };
        Ok(OpenedJournal { journal, records, cut: None })
    }

    /// Atomically replaces all records with `records`, plus a duplicate of the last one. Does
    /// nothing if `records` is empty.
    ///
    /// After a crash, the file holds either the old or the new records. An error stops the journal
    /// if the file may have been replaced.
    pub fn replace<R: Serialize>(&mut self, records: &[R]) -> Result<(), JournalError> {
        let lines = encode(records)?;
        let Some(last) = lines.last().cloned() else { return Ok(()) };
        let written = count(lines.len()).saturating_add(1);
        // `open` treats a corrupt final write as torn and drops it. Making that write a mere
        // duplicate ensures that no record can be lost this way.
        let bytes = [line::write(&lines, 1, 1), line::write(&[last], written, 2)].concat();
        let path = self.path.clone();
        let io_error = |source| JournalError::Io { step: "compact", path: path.clone(), source };
        let draft = path.with_file_name(DRAFT);
        if draft.exists() {
            fs::remove_file(&draft).map_err(io_error)?;
        }
        let mut options = OpenOptions::new();
        options.read(true).append(true).create_new(true).mode(0o600);
        let mut file = options.open(&draft).map_err(io_error)?;
        // Lock before the rename, so that no other process can take the new journal.
        file.lock().map_err(io_error)?;
        file.write_all(&bytes).and_then(|()| file.sync_all()).map_err(io_error)?;
        let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        let state = self.state.get_mut().unwrap_or_else(PoisonError::into_inner);
        let renamed = fs::rename(&draft, &path)
            .and_then(|()| sync_directory(directory.unwrap_or(Path::new("."))));
        // Appends to either file could be lost now.
        renamed.inspect_err(|error| state.stopped = Some(error.to_string())).map_err(io_error)?;
        state.file = Some(file);
        state.accepted = written;
        state.durable = written;
        state.batch = 2;
        Ok(())
    }

    /// Appends `records` in order and blocks until they are durable. After a crash, either all or
    /// none of them are present.
    ///
    /// # Errors
    ///
    /// [`JournalError::Stopped`] if this or any earlier write failed.
    pub fn append_durable<R: Serialize>(&self, records: &[R]) -> Result<(), JournalError> {
        let lines = encode(records)?;
        let mut state = self.lock();
        state.check_writable()?;
        state.accepted = state.accepted.saturating_add(count(lines.len()));
        let last_record = state.accepted;
        state.queued.extend(lines);
        while state.durable < last_record {
            state.check_writable()?;
            state = match state.file.take() {
                Some(file) => self.write_queued(state, file),
                None => self.written.wait(state).unwrap_or_else(PoisonError::into_inner),
            };
        }
        Ok(())
    }

    /// Fails if any write has failed, because the state on disk is then unknown.
    pub fn check_writable(&self) -> Result<(), JournalError> {
        self.lock().check_writable()
    }

    /// Returns the number of records on disk.
    pub fn durable(&self) -> u64 {
        self.lock().durable
    }

    /// Writes and syncs the queued records of all callers. Releases the lock during the I/O, so
    /// that other callers can queue for the next write.
    fn write_queued<'a>(
        &'a self,
        mut state: MutexGuard<'a, State>,
        mut file: File,
    ) -> MutexGuard<'a, State> {
        let records = std::mem::take(&mut state.queued);
        let first = state.durable.saturating_add(1);
        let batch = state.batch.saturating_add(1);
        drop(state);
        let bytes = line::write(&records, first, batch);
        let written = file.write_all(&bytes).and_then(|()| file.sync_data());
        let mut state = self.lock();
        match written {
            Ok(()) => {
                state.durable = state.durable.saturating_add(count(records.len()));
                state.batch = batch;
                state.file = Some(file);
            }
            // Never retried: a second fsync may succeed even though the first one lost data.
            Err(error) => state.stopped = Some(error.to_string()),
        }
        self.written.notify_all();
        state
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Code under the lock can't panic, so a poisoned state is still consistent.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn encode<R: Serialize>(records: &[R]) -> Result<Vec<String>, JournalError> {
    let lines = records.iter().map(serde_json::to_string).collect::<Result<_, _>>();
    lines.map_err(JournalError::Record)
}

fn count(records: usize) -> u64 {
    u64::try_from(records).unwrap_or(u64::MAX)
}

impl State {
    fn check_writable(&self) -> Result<(), JournalError> {
        self.stopped.clone().map_or(Ok(()), |reason| Err(JournalError::Stopped(reason)))
    }
}

impl Drop for State {
    /// Unlocks explicitly. Closing the file isn't enough, because a child process that another
    /// thread is spawning shares the lock until it calls `exec` (see flock(2)).
    fn drop(&mut self) {
        if let Some(Err(error)) = self.file.as_ref().map(File::unlock) {
            tracing::warn!(%error, "the journal stays locked until its file is closed");
        }
    }
}

#[cfg(test)]
mod tests;
