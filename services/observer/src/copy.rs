//! This service's copy of the log. It is a SQLite log like the server's, so its older entries are
//! compressed, and `strongroom-replay` can read it.

use futures::executor::block_on;
use std::{
    mem,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Instant,
};
use strongroom_domain::{Digest, Stream};
use strongroom_eventlog::{Position, WitnessPolicy, WitnessedCheckpoint, export::RawEntry};
use strongroom_follower::{CopyStorage, Verified};
use strongroom_replay::LogFinding;
use strongroom_store::{
    Append, AppendLog as _, ENTRIES_LIMIT, RawRow, ReadLog as _, Record, SqliteAudit, SqliteLog,
    StoreOptions, tree_head,
};
use tokio::sync::{broadcast, watch};

/// The copy's name in the data directory.
const FILE: &str = "log.db";
/// The capacity of the channel that wakes jobs. Events that overflow it are caught by the next
/// rescan.
const MAX_WAITING_EVENTS: usize = 16_384;
/// The writer's page cache, in KiB. A copy has no idempotency keys, whose index would need a large one.
const WRITER_CACHE_KIB: u32 = 2 * 1024;

pub(crate) struct LogCopy {
    pub(crate) log: SqliteLog,
    /// Verified entries that aren't stored yet.
    batch: Vec<Verified>,
    /// Notifies the jobs of each new event.
    pub(crate) streams: broadcast::Sender<Stream>,
    /// When the copy last caught up with the custody server, if it has since startup.
    pub(crate) current_at: watch::Sender<Option<Instant>>,
    /// The size of the largest witnessed checkpoint since startup.
    pub(crate) witnessed_size: Arc<AtomicU64>,
}

/// Returns the Merkle root over the first `size` entries, if they are stored.
pub(crate) async fn stored_root(log: &SqliteLog, size: u64) -> Result<Option<Digest>, LogFinding> {
    if size > log.head().position.get() {
        return Ok(None);
    }
    Ok(Some(tree_head(log, size).await.map_err(|error| failed(&error))?.root))
}

fn failed(error: &dyn std::error::Error) -> LogFinding {
    LogFinding::unreadable(format!("the copy of the log: {error}"))
}

impl LogCopy {
    /// Opens the copy in the data directory.
    pub(crate) fn open(data: &Path) -> Result<Self, LogFinding> {
        let options = StoreOptions {
            writer_cache_kib: WRITER_CACHE_KIB,
            readers: 1,
            ..StoreOptions::default()
        };
        Ok(Self {
            log: SqliteLog::open_with(data.join(FILE), &options).map_err(|error| failed(&error))?,
            batch: Vec::new(),
            streams: broadcast::Sender::new(MAX_WAITING_EVENTS),
            current_at: watch::Sender::new(None),
            witnessed_size: Arc::default(),
        })
    }
}

// The futures of a SQLite log need no runtime: it reads on the caller's thread, and writes on its own.
impl CopyStorage for LogCopy {
    fn stored_entries(&mut self, after: u64) -> Result<Vec<RawEntry>, LogFinding> {
        let first = Position::try_from(after).ok().and_then(Position::next);
        let page = block_on(self.log.read_from(first.unwrap_or(Position::LAST), ENTRIES_LIMIT));
        let raw = |Record { bytes, payload, .. }| RawEntry { entry: bytes, payload };
        Ok(page.map_err(|error| failed(&error))?.into_iter().map(raw).collect())
    }

    fn add(&mut self, entry: Verified) -> Result<(), LogFinding> {
        self.batch.push(entry);
        Ok(())
    }

    fn unstored(&self) -> usize {
        self.batch.len()
    }

    fn store(&mut self) -> Result<(), LogFinding> {
        let (mut entries, mut streams) = (Vec::new(), Vec::new());
        for Verified { entry, payload, recorded, .. } in mem::take(&mut self.batch) {
            entries.push(RawEntry { entry: entry.into_bytes(), payload: payload.into_bytes() });
            streams.extend(recorded.events.into_iter().map(|(stream, _)| stream));
        }
        // A hostile server can exceed the page size, and so the limit of one append.
        while !entries.is_empty() {
            let rest = entries.split_off(entries.len().min(ENTRIES_LIMIT));
            let append = Append { entries: mem::replace(&mut entries, rest), idempotency: None };
            block_on(self.log.append(append)).map_err(|error| failed(&error))?;
        }
        for stream in streams {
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
        block_on(stored_root(&self.log, size))
    }
}

/// The copy as another process reads it, while the service may be writing to it. `None` if the
/// service has never run.
pub(crate) struct ReadOnlyCopy(Option<SqliteAudit>);

impl ReadOnlyCopy {
    /// Opens the copy in the data directory.
    pub(crate) fn open(data: &Path) -> Result<Self, LogFinding> {
        let path = data.join(FILE);
        let exists = path.try_exists().map_err(|error| failed(&error))?;
        let log = exists.then(|| SqliteAudit::open_read_only(path)).transpose();
        Ok(Self(log.map_err(|error| failed(&error))?))
    }
}

impl CopyStorage for ReadOnlyCopy {
    fn stored_entries(&mut self, after: u64) -> Result<Vec<RawEntry>, LogFinding> {
        let Some(log) = &self.0 else { return Ok(Vec::new()) };
        let rows = log.raw_after(after.try_into().unwrap_or(i64::MAX), ENTRIES_LIMIT);
        let raw = |RawRow { entry, payload, .. }| RawEntry { entry, payload };
        Ok(rows.map_err(|error| failed(&error))?.into_iter().map(raw).collect())
    }

    fn add(&mut self, _: Verified) -> Result<(), LogFinding> {
        Ok(())
    }

    fn unstored(&self) -> usize {
        0
    }

    fn store(&mut self) -> Result<(), LogFinding> {
        Err(LogFinding::unreadable("the copy of the log was opened read-only"))
    }

    fn discard_unstored(&mut self) {}

    fn root(&mut self, _: u64) -> Result<Option<Digest>, LogFinding> {
        Ok(None)
    }
}
