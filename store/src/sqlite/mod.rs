//! The log on SQLite, the default backend. Appends wait in a queue for the sequencer, two threads
//! that share the only connection that writes. Readers use other connections, on their own threads.
//! A lock file keeps other processes from writing.

use std::fs::{File, OpenOptions, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread::JoinHandle;

use committer::Committer;
use newest::NewestEntries;
use preparer::{Preparer, Request};
use read_only::ReadOnlyError;
use rusqlite::Connection;
use sequencer::Sequencer;
use strongroom_ledger::{Digest, Head, Position, Tile};
use tokio::sync::{oneshot, watch};

use crate::append::{Append, AppendError, Appended, StoredOutcome};
use crate::log::{AppendLog, BoxFuture, ReadLog, SplitLog, Subscription};
use crate::open::{OpenError, Options};
use crate::read::{PAGE_LIMIT, ReadError, Record};
use crate::tip::{Checked, Tip};

pub(crate) mod audit;
mod committer;
pub(crate) mod key_values;
mod newest;
mod preparer;
pub(crate) mod query;
pub(crate) mod read_only;
pub(crate) mod schema;
mod sequencer;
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

/// A log in a SQLite file, open for writing. Clones share the same log. Dropping the last one waits
/// for queued appends, and then another process can open the log.
#[derive(Clone)]
pub struct SqliteLog {
    writing: Arc<Writing>,
    reading: Reading,
}

struct Writing {
    /// `None` only while the log is being closed.
    queue: Option<SyncSender<Request>>,
    state: Arc<State>,
    threads: Vec<JoinHandle<()>>,
}

/// The sequencer's threads write this, and the log's handles read it.
#[derive(Default)]
struct State {
    /// The reason why the log accepts no more appends. Empty while it does.
    stopped: OnceLock<String>,
    /// Since the log was opened.
    commits: AtomicU64,
}

/// Subscriptions keep only this part, so they don't keep the log locked.
#[derive(Clone)]
struct Reading {
    pool: Arc<Pool>,
    newest: Arc<NewestEntries>,
    heads: watch::Receiver<Head>,
}

struct Pool {
    connections: Vec<Mutex<Connection>>,
    /// If all connections are busy, callers wait for them in turn.
    turn: AtomicUsize,
}

impl SqliteLog {
    /// Opens the log at `path` with the default [`Options`], or creates it.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        Self::open_with(path, &Options::default())
    }

    /// Opens the log at `path`, or creates it. Verifies its last entries and its head.
    pub fn open_with(path: impl AsRef<Path>, options: &Options) -> Result<Self, OpenError> {
        let path = path.as_ref();
        schema::check_sqlite()?;
        // Before `schema::writer`, which rewrites the WAL: no other process may add to it meanwhile.
        let lock = WriteLock::take(path)?;
        let db = schema::writer(path)?;
        sync_directory(path)?;
        let (head, time) = query::verify_tail(&db)?;
        let tip = Tip::new(head, time, tree::reopen(&db)?);
        let (heads, heads_receiver) = watch::channel(head);
        let pool = Pool::open(path, options.readers)?;
        let (queue, requests) = sync_channel(options.queue);
        let state = Arc::new(State::default());
        let preparer = Preparer::new(requests, schema::reader(path)?, tip, options);
        let committer = Committer::new(db, lock, heads, Arc::clone(&state));
        let threads = Sequencer::new(preparer, committer, Arc::clone(&state)).start()?;
        let writing = Writing { queue: Some(queue), state, threads };
        let reading =
            Reading { pool: Arc::new(pool), newest: Arc::default(), heads: heads_receiver };
        Ok(Self { writing: Arc::new(writing), reading })
    }

    /// [`AppendLog::append`] for code that is not async. Panics in an async task.
    pub fn append_blocking(&self, append: Append) -> Result<Appended, AppendError> {
        let answer = self.enqueue(Checked::new(append)?)?;
        answer.blocking_recv().unwrap_or_else(|_| Err(self.writing.stopped()))
    }

    /// The number of commits since the log was opened. Several appends can share one.
    pub fn commits(&self) -> u64 {
        self.writing.state.commits.load(Ordering::Relaxed)
    }

    /// Verifies all entries, at most about a million per second.
    pub fn verify_all(&self) -> Result<Head, ReadError> {
        self.reading.pool.with(query::verify_all)
    }

    fn submit(
        &self,
        checked: Result<Checked, AppendError>,
    ) -> BoxFuture<'static, Result<Appended, AppendError>> {
        match checked.and_then(|checked| self.enqueue(checked)) {
            Err(error) => Box::pin(std::future::ready(Err(error))),
            Ok(answer) => {
                let writing = Arc::clone(&self.writing);
                Box::pin(async move { answer.await.unwrap_or_else(|_| Err(writing.stopped())) })
            }
        }
    }

    fn enqueue(
        &self,
        checked: Checked,
    ) -> Result<oneshot::Receiver<Result<Appended, AppendError>>, AppendError> {
        if self.writing.state.stopped.get().is_some() {
            return Err(self.writing.stopped());
        }
        let (answer, receiver) = oneshot::channel();
        let queue = self.writing.queue.as_ref().ok_or_else(|| self.writing.stopped())?;
        match queue.try_send(Request { checked, answer }) {
            Ok(()) => Ok(receiver),
            Err(TrySendError::Full(_)) => {
                Err(AppendError::Unavailable { reason: "its queue is full".to_owned() })
            }
            Err(TrySendError::Disconnected(_)) => Err(self.writing.stopped()),
        }
    }
}

impl AppendLog for SqliteLog {
    fn append(&self, append: Append) -> BoxFuture<'static, Result<Appended, AppendError>> {
        self.submit(Checked::new(append))
    }

    fn stop_reason(&self) -> Option<String> {
        self.writing.state.stopped.get().cloned()
    }
}

impl SplitLog for SqliteLog {
    fn reading(&self) -> &dyn ReadLog {
        &self.reading
    }
}

/// Reads on the caller's thread, because a page is short and changing threads takes as long.
impl ReadLog for Reading {
    fn head(&self) -> Head {
        *self.heads.borrow()
    }

    fn read_from(
        &self,
        from: Position,
        limit: usize,
    ) -> BoxFuture<'_, Result<Vec<Record>, ReadError>> {
        Box::pin(async move {
            // Taken before reading, because entries that are durable now must be found.
            let durable = self.head().position;
            self.pool.with(|db| query::read_from(db, from, limit, durable))
        })
    }

    fn read_next(&self, from: Position) -> BoxFuture<'_, Result<Vec<Record>, ReadError>> {
        Box::pin(async move {
            let durable = self.head().position;
            let read = || self.pool.with(|db| query::read_from(db, from, PAGE_LIMIT, durable));
            self.newest.page(from, durable, read)
        })
    }

    fn outcome<'a>(
        &'a self,
        caller: &'a str,
        key: &'a str,
    ) -> BoxFuture<'a, Result<Option<StoredOutcome>, ReadError>> {
        Box::pin(async move { self.pool.with(|db| query::outcome(db, caller, key)) })
    }

    fn tiles<'a>(
        &'a self,
        tiles: &'a [Tile],
    ) -> BoxFuture<'a, Result<Vec<Vec<Digest>>, ReadError>> {
        Box::pin(async move {
            let durable = self.head().position;
            self.pool.with(|db| tree::tiles(db, tiles, durable))
        })
    }

    fn subscribe(&self, from: Position) -> Subscription {
        Subscription::new(Arc::new(self.clone()), self.heads.clone(), from)
    }
}

impl Writing {
    fn stopped(&self) -> AppendError {
        let reason = self.state.stopped.get().cloned();
        AppendError::Stopped { reason: reason.unwrap_or_else(|| "its thread ended".to_owned()) }
    }
}

impl Drop for Writing {
    fn drop(&mut self) {
        // The threads end after the last queued append.
        self.queue = None;
        for thread in self.threads.drain(..) {
            if thread.join().is_err() {
                tracing::error!("a thread of the sequencer panicked");
            }
        }
    }
}

impl Pool {
    fn open(path: &Path, readers: usize) -> Result<Self, OpenError> {
        let connections = (0..readers.max(1)).map(|_| schema::reader(path).map(Mutex::new));
        let connections = connections.collect::<Result<_, _>>()?;
        Ok(Self { connections, turn: AtomicUsize::new(0) })
    }

    /// Uses the first free connection, or waits for one of them.
    fn with<T>(
        &self,
        read: impl FnOnce(&Connection) -> Result<T, ReadError>,
    ) -> Result<T, ReadError> {
        if let Some(free) =
            self.connections.iter().find_map(|connection| connection.try_lock().ok())
        {
            return read(&free);
        }
        let turn = self.turn.fetch_add(1, Ordering::Relaxed) % self.connections.len();
        let missing = || ReadError::Unavailable { reason: "there are no readers".to_owned() };
        let connection = self.connections.get(turn).ok_or_else(missing)?;
        read(&connection.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// The name of a new file is durable only after its directory was synced.
fn sync_directory(log: &Path) -> Result<(), OpenError> {
    let directory = log.parent().filter(|parent| !parent.as_os_str().is_empty());
    let directory = directory.unwrap_or_else(|| Path::new("."));
    File::open(directory)
        .and_then(|directory| directory.sync_all())
        .map_err(|error| OpenError::Unavailable(error.to_string()))
}

/// The lock that lets one process write to a log. The operating system releases it when the process
/// ends.
#[derive(Debug)]
pub(crate) struct WriteLock {
    _file: File,
}

impl WriteLock {
    /// Locks the file `<log>.lock` beside the log. The file stays there, because only its lock
    /// matters.
    pub(crate) fn take(log: &Path) -> Result<Self, OpenError> {
        let mut path = log.as_os_str().to_owned();
        path.push(".lock");
        let path = PathBuf::from(path);
        let file = OpenOptions::new().create(true).truncate(false).write(true).open(&path);
        let file = file.map_err(|error| OpenError::Unavailable(error.to_string()))?;
        match file.try_lock() {
            Ok(()) => Ok(Self { _file: file }),
            Err(TryLockError::WouldBlock) => Err(OpenError::Locked { path }),
            Err(TryLockError::Error(error)) => Err(OpenError::Unavailable(error.to_string())),
        }
    }
}
