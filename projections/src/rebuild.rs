//! Rebuilds a read model from a verified log, for auditors.

use crate::{
    apply::{self, Entry},
    deferred_indexes,
    error::{OpenError, RunError},
    schema,
};
use rusqlite::Connection;
use std::fs::{File, OpenOptions};
use std::path::{Path, PathBuf};
use strongroom_domain::{Head, RecordedEntry};

/// The number of entries per transaction. One transaction per entry would be much slower.
const BATCH_SIZE: usize = 1000;

/// A read model under construction. Call [`Self::finish`] after the last entry.
pub struct Rebuild {
    db: Connection,
    path: PathBuf,
    entries: Vec<Entry>,
}

impl Rebuild {
    /// Creates an empty read model at `path`, which must not exist.
    pub fn create(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        let path = path.as_ref();
        drop(OpenOptions::new().write(true).create_new(true).open(path)?);
        let db = schema::writer(path)?;
        deferred_indexes::defer(&db)?;
        Ok(Self { db, path: path.to_owned(), entries: Vec::new() })
    }

    /// Adds the next entry and its actor. The caller must have verified the entry.
    pub fn push(&mut self, recorded: RecordedEntry, actor: String) -> Result<(), RunError> {
        self.entries.push(Entry { recorded, actor });
        if self.entries.len() >= BATCH_SIZE { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<(), RunError> {
        apply::batch(&self.db, &self.entries)?;
        self.entries.clear();
        Ok(())
    }

    /// Writes the remaining entries, syncs the file to disk, and returns the last entry.
    pub fn finish(mut self) -> Result<Head, RunError> {
        self.flush()?;
        deferred_indexes::create(&self.db)?;
        let head = apply::head(&self.db)?;
        // Checkpoints the write-ahead log, so that the result is a single self-contained file.
        self.db.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(()))?;
        self.db.query_row("PRAGMA journal_mode = DELETE", [], |_| Ok(()))?;
        drop(self.db);
        // `RunError` has no I/O variant, so write failures are reported as database errors.
        let unwritten =
            |error: std::io::Error| rusqlite::Error::ToSqlConversionFailure(Box::new(error));
        let directory = match self.path.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => parent,
            _ => Path::new("."),
        };
        let synced = File::open(&self.path).and_then(|file| file.sync_all());
        synced.and_then(|()| File::open(directory)?.sync_all()).map_err(unwritten)?;
        Ok(head)
    }
}
