//! This service's copy of the log, in its own SQLite file.

use rusqlite::{Connection, OptionalExtension as _, params};
use std::{
    mem,
    path::Path,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Instant,
};
use strongroom_domain::{Digest, Stream};
use strongroom_eventlog::{WitnessPolicy, WitnessedCheckpoint, export::RawEntry};
use strongroom_follower::{CopyStorage, Verified};
use strongroom_replay::LogFinding;
use tokio::sync::{broadcast, watch};

/// How many entries are read at once.
const BATCH_ENTRIES: i64 = 500;
/// The capacity of the channel that wakes jobs. Events that overflow it are caught by the next
/// rescan.
const MAX_WAITING_EVENTS: usize = 16_384;

const SCHEMA: &str = "
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL;
    CREATE TABLE IF NOT EXISTS entries (
        position INTEGER PRIMARY KEY,
        entry TEXT NOT NULL,
        payload TEXT NOT NULL,
        root TEXT NOT NULL
    ) STRICT;";

pub(crate) struct LogCopy {
    db: Connection,
    /// Verified entries that aren't stored yet.
    batch: Vec<Verified>,
    /// Notifies the jobs of each new event.
    pub(crate) streams: broadcast::Sender<Stream>,
    /// When the copy last caught up with the custody server, if it has since startup.
    pub(crate) current_at: watch::Sender<Option<Instant>>,
    /// The size of the largest witnessed checkpoint since startup.
    pub(crate) witnessed_size: Arc<AtomicU64>,
}

/// Reads the copy's Merkle roots from other threads than the follower's.
pub(crate) struct StoredRoots(Mutex<Connection>);

impl StoredRoots {
    /// Opens the copy in the data directory, which [`LogCopy::open`] has created.
    pub(crate) fn open(data: &Path) -> Result<Self, LogFinding> {
        Ok(Self(Mutex::new(connect(data)?)))
    }

    /// Returns the root over the first `size` entries, if they are stored.
    pub(crate) fn get(&self, size: u64) -> Result<Option<Digest>, LogFinding> {
        stored_root(&self.0.lock().unwrap_or_else(PoisonError::into_inner), size)
    }
}

fn connect(data: &Path) -> Result<Connection, LogFinding> {
    Connection::open(data.join("log.db")).map_err(|error| failed(&error))
}

fn stored_root(db: &Connection, size: u64) -> Result<Option<Digest>, LogFinding> {
    let sql = "SELECT root FROM entries WHERE position = ?1";
    let stored = db.query_row(sql, [integer(size)], |row| row.get::<_, String>(0));
    let root = stored.optional().map_err(|error| failed(&error))?;
    let root = root.map(|root| root.parse::<Digest>()).transpose();
    root.map_err(|_| {
        LogFinding::unreadable(format!("the copy of the log: entry {size} has no root"))
    })
}

fn failed(error: &rusqlite::Error) -> LogFinding {
    LogFinding::unreadable(format!("the copy of the log: {error}"))
}

/// Positions end at 2^53 - 1, so all of them fit.
fn integer(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

impl LogCopy {
    /// Opens the copy in the data directory.
    pub(crate) fn open(data: &Path) -> Result<Self, LogFinding> {
        let streams = broadcast::Sender::new(MAX_WAITING_EVENTS);
        let db = connect(data)?;
        db.execute_batch(SCHEMA).map_err(|error| failed(&error))?;
        Ok(Self {
            db,
            batch: Vec::new(),
            streams,
            current_at: watch::Sender::new(None),
            witnessed_size: Arc::default(),
        })
    }

    fn read(&self, after: u64) -> Result<Vec<RawEntry>, rusqlite::Error> {
        let sql =
            "SELECT entry, payload FROM entries WHERE position > ?1 ORDER BY position LIMIT ?2";
        let mut statement = self.db.prepare_cached(sql)?;
        let pairs = statement.query_map(params![integer(after), BATCH_ENTRIES], |row| {
            let (entry, payload): (String, String) = (row.get(0)?, row.get(1)?);
            Ok(RawEntry { entry: entry.into_bytes(), payload: payload.into_bytes() })
        })?;
        pairs.collect()
    }

    fn write(&mut self, batch: &[Verified]) -> Result<(), rusqlite::Error> {
        let transaction = self.db.transaction()?;
        for Verified { entry, payload, tree, .. } in batch {
            let sql = "INSERT INTO entries VALUES (?1, ?2, ?3, ?4)";
            let root = tree.root.to_string();
            transaction.prepare_cached(sql)?.execute((integer(tree.size), entry, payload, root))?;
        }
        transaction.commit()
    }
}

impl CopyStorage for LogCopy {
    fn stored_entries(&mut self, after: u64) -> Result<Vec<RawEntry>, LogFinding> {
        self.read(after).map_err(|error| failed(&error))
    }

    fn add(&mut self, entry: Verified) -> Result<(), LogFinding> {
        self.batch.push(entry);
        Ok(())
    }

    fn unstored(&self) -> usize {
        self.batch.len()
    }

    fn store(&mut self) -> Result<(), LogFinding> {
        let batch = mem::take(&mut self.batch);
        self.write(&batch).map_err(|error| failed(&error))?;
        for (stream, _) in batch.into_iter().flat_map(|entry| entry.recorded.events) {
            // Sending fails harmlessly if no job is listening.
            drop(self.streams.send(stream));
        }
        Ok(())
    }

    fn discard_unstored(&mut self) {
        self.batch.clear();
    }

    fn witnessed(
        &mut self,
        checkpoint: &WitnessedCheckpoint,
        _: &WitnessPolicy,
    ) -> Result<(), LogFinding> {
        self.witnessed_size.fetch_max(checkpoint.head().size, Ordering::Relaxed);
        Ok(())
    }

    fn confirmed(&mut self) -> Result<(), LogFinding> {
        self.current_at.send_replace(Some(Instant::now()));
        Ok(())
    }

    fn root(&mut self, size: u64) -> Result<Option<Digest>, LogFinding> {
        stored_root(&self.db, size)
    }
}
