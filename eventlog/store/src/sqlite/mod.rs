//! The event log backend for SQLite, which is the default.
//!
//! All appends go through the *sequencer*, a thread that takes them from a queue and commits them
//! in batches over the only writing connection. Reads use a pool of read-only connections, on the
//! caller's thread. A lock file keeps other processes from writing.

use std::fs::{File, OpenOptions, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use async_trait::async_trait;
use committer::Committer;
use read_only::ReadOnlyError;
use rusqlite::Connection;
use strongroom_eventlog::{Digest, Head, Position, Tile};
use tokio::sync::watch;

use crate::append::{Append, AppendError, Appended, StoredOutcome};
use crate::log::{AppendLog, BoxFuture, ReadLog, SplitLog, Subscription};
use crate::open::{OpenError, StoreOptions};
use crate::read::{ReadError, Record};
use crate::recent::RecentEntries;
use crate::sequencer::{AppendQueue, Sequencer, spawn_thread};

pub(crate) mod audit;
mod committer;
pub(crate) mod key_values;
pub(crate) mod query;
pub(crate) mod read_only;
pub(crate) mod schema;
mod segments;
#[cfg(test)]
mod tests;
pub(crate) mod tree;

impl From<rusqlite::Error> for OpenError {
    fn from(error: rusqlite::Error) -> Self {
        ReadError::from(error).into()
    }
}

impl From<ReadOnlyError> for OpenError {
    fn from(error: ReadOnlyError) -> Self {
        match error {
            ReadOnlyError::Sqlite(error) => error.into(),
            ReadOnlyError::NotWritable { .. } => Self::Refused(error.to_string()),
        }
    }
}

/// An event log in a SQLite file, open for writing.
///
/// Clones share the same log. Dropping the last clone waits for queued appends to finish, after
/// which another process can open the log.
#[derive(Clone)]
pub struct SqliteLog {
    queue: AppendQueue,
    reading: ReadHalf,
}

/// The read half of the log. Subscriptions hold only this, so they don't keep the write lock.
#[derive(Clone)]
struct ReadHalf {
    pool: Arc<Pool>,
    recent: RecentEntries,
    heads: watch::Receiver<Head>,
}

/// A fixed set of read-only connections.
struct Pool {
    connections: Vec<Mutex<Connection>>,
    /// A round-robin counter that picks the connection to wait for when all are busy.
    next_connection: AtomicUsize,
}

impl SqliteLog {
    /// Like [`Self::open_with`], with the default [`StoreOptions`].
    pub fn open(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        Self::open_with(path, &StoreOptions::default())
    }

    /// Opens the log at `path`, creating it if necessary, and verifies its last entries and its
    /// head.
    ///
    /// # Errors
    ///
    /// [`OpenError::Locked`] if another process is writing to the log, and [`OpenError::Corrupt`]
    /// if verification fails.
    pub fn open_with(path: impl AsRef<Path>, options: &StoreOptions) -> Result<Self, OpenError> {
        let path = path.as_ref();
        schema::check_sqlite()?;
        // Lock first: `schema::writer` rewrites the WAL, and no other process may append meanwhile.
        let lock = WriteLock::take(path)?;
        let db = schema::writer(path, options.writer_cache_kib)?;
        sync_directory(path)?;
        let (sequencer, queue) = Sequencer::new(query::verified_tip(&db)?, options);
        let pool = Arc::new(Pool::open(path, options.readers)?);
        let reading = ReadHalf { pool, recent: sequencer.recent(), heads: sequencer.heads() };
        let thread = spawn_thread(move || Committer::new(db, lock).run(sequencer))?;
        Ok(Self { queue: queue.with_thread(thread), reading })
    }

    /// Returns the number of commits since the log was opened. Several appends can share one.
    pub fn commits(&self) -> u64 {
        self.queue.commits()
    }
}

impl AppendLog for SqliteLog {
    fn append(&self, append: Append) -> BoxFuture<'static, Result<Appended, AppendError>> {
        self.queue.append(append, |_| Ok(()))
    }

    fn stop_reason(&self) -> Option<String> {
        self.queue.stop_reason()
    }
}

impl SplitLog for SqliteLog {
    fn reading(&self) -> &dyn ReadLog {
        &self.reading
    }
}

/// Reads block the caller's thread, because reading a page takes no longer than a thread handoff.
#[async_trait]
impl ReadLog for ReadHalf {
    fn head(&self) -> Head {
        *self.heads.borrow()
    }

    async fn read_from(&self, from: Position, limit: usize) -> Result<Vec<Record>, ReadError> {
        // Sample the head before the query, so that every entry up to it must be found.
        let durable = self.head().position;
        if let Some(page) = self.recent.page(from, limit, durable) {
            return Ok(page);
        }
        self.pool.with(|db| query::read_from(db, from, limit, durable))
    }

    async fn outcome(&self, caller: &str, key: &str) -> Result<Option<StoredOutcome>, ReadError> {
        self.pool.with(|db| query::outcome(db, caller, key))
    }

    async fn tiles(&self, tiles: &[Tile]) -> Result<Vec<Vec<Digest>>, ReadError> {
        let durable = self.head().position;
        self.pool.with(|db| tree::tiles(db, &self.recent, tiles, durable))
    }

    fn subscribe(&self, from: Position) -> Subscription {
        Subscription::new(Arc::new(self.clone()), self.heads.clone(), from)
    }
}

impl Pool {
    fn open(path: &Path, readers: usize) -> Result<Self, OpenError> {
        let connections = (0..readers.max(1)).map(|_| schema::reader(path).map(Mutex::new));
        let connections = connections.collect::<Result<_, _>>()?;
        Ok(Self { connections, next_connection: AtomicUsize::new(0) })
    }

    /// Runs `read` on the first free connection, or blocks on one if all are busy.
    fn with<T>(
        &self,
        read: impl FnOnce(&Connection) -> Result<T, ReadError>,
    ) -> Result<T, ReadError> {
        if let Some(free) =
            self.connections.iter().find_map(|connection| connection.try_lock().ok())
        {
            return read(&free);
        }
        let next_connection =
            self.next_connection.fetch_add(1, Ordering::Relaxed) % self.connections.len();
        let missing = || ReadError::Unavailable { reason: "there are no readers".to_owned() };
        let connection = self.connections.get(next_connection).ok_or_else(missing)?;
        read(&connection.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Fsyncs the directory that contains `log`, which makes a new file's directory entry durable.
fn sync_directory(log: &Path) -> Result<(), OpenError> {
    let directory = log.parent().filter(|parent| !parent.as_os_str().is_empty());
    let directory = directory.unwrap_or_else(|| Path::new("."));
    Ok(File::open(directory)?.sync_all()?)
}

/// The file lock that restricts a log to one writing process. The OS releases it when the process
/// exits.
#[derive(Debug)]
pub(crate) struct WriteLock {
    file: File,
}

impl Drop for WriteLock {
    /// Unlocks explicitly, because closing the file isn't enough: a child process that another
    /// thread is spawning has a copy of the descriptor, which keeps the lock held (see flock(2)).
    fn drop(&mut self) {
        if let Err(error) = self.file.unlock() {
            tracing::warn!(%error, "the log stays locked until its lock file is closed");
        }
    }
}

impl WriteLock {
    /// Locks `<log>.lock` without blocking. The file is never removed, because only the lock on it
    /// matters.
    pub(crate) fn take(log: &Path) -> Result<Self, OpenError> {
        let mut path = log.as_os_str().to_owned();
        path.push(".lock");
        let path = PathBuf::from(path);
        let file = OpenOptions::new().create(true).truncate(false).write(true).open(&path)?;
        match file.try_lock() {
            Ok(()) => Ok(Self { file }),
            Err(TryLockError::WouldBlock) => Err(OpenError::Locked { path }),
            Err(TryLockError::Error(error)) => Err(error.into()),
        }
    }
}
