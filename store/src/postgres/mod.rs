//! The log on PostgreSQL, 15 and newer. Only one session writes, and the database refuses all
//! others: see `schema.sql` and docs/decisions/0011-postgresql.md. It belongs to the *sequencer*, a
//! thread that takes appends from a queue. Readers use other connections.

mod audit;
mod batch;
mod commit;
mod connections;
mod key_values;
mod payload;
mod query;
mod sequencer;
mod session;
mod tree;
mod verify;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use strongroom_ledger::{Digest, Head, Position, Tile};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};

use crate::append::{Append, AppendError, Appended, StoredOutcome};
use crate::log::{AppendLog, BoxFuture, ReadLog, SplitLog, Subscription};
use crate::open::{OpenError, Options};
use crate::read::{ReadError, Record};
use crate::tip::Checked;
pub use audit::PostgresAudit;
use connections::Connections;
pub(crate) use key_values::PostgresKeyValues;
use sequencer::{Request, Sequencer};
use session::{READER, Target};

/// How often a standby tries to open the log.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// A log in a PostgreSQL database, open for writing. Clones share the same log. Dropping the last
/// one waits for queued appends, and then another process can open the log.
///
/// After any error of its session the log has stopped for good ([`AppendError::Stopped`]), because
/// a commit without an answer may have been made. Opening it again finds out.
#[derive(Clone)]
pub struct PostgresLog {
    writing: Arc<Writing>,
    reading: Reading,
}

struct Writing {
    /// `None` only while the log is being closed.
    queue: Option<mpsc::Sender<Request>>,
    state: Arc<SequencerState>,
    thread: Option<JoinHandle<()>>,
}

/// The sequencer reports it to the log's handles.
#[derive(Default)]
struct SequencerState {
    /// The reason why the log has stopped.
    stopped: OnceLock<String>,
    commits: AtomicU64,
}

/// Subscriptions keep only this part, so they don't keep the log locked.
#[derive(Clone)]
struct Reading {
    readers: Arc<Connections>,
    heads: watch::Receiver<Head>,
}

impl PostgresLog {
    /// Opens the log at `postgres://user@host:port/database`, and creates its tables if needed.
    /// Verifies its last entries, its tree and its head. Fails immediately with
    /// [`OpenError::Locked`] if another session has the log.
    pub async fn open(url: &str, options: &Options) -> Result<Self, OpenError> {
        let target = Target::find(url, options).await?;
        let state = Arc::new(SequencerState::default());
        let (queue, requests) = mpsc::channel(options.queue.max(1));
        let (opened, answer) = oneshot::channel();
        let thread = std::thread::Builder::new().name("sequencer".to_owned());
        let thread = thread.spawn({
            let target = target.clone();
            let options = options.clone();
            let state = Arc::clone(&state);
            move || sequence(&target, &options, requests, state, opened)
        });
        let thread = thread.map_err(|error| OpenError::Unavailable(error.to_string()))?;
        let thread_ended =
            |_| Err(OpenError::Unavailable("the sequencer's thread ended".to_owned()));
        // If this fails, the thread ends because its queue has no sender any more.
        let heads = answer.await.unwrap_or_else(thread_ended)?;
        let writing = Writing { queue: Some(queue), state, thread: Some(thread) };
        let readers = Arc::new(Connections::open(&target, options, READER).await?);
        Ok(Self { writing: Arc::new(writing), reading: Reading { readers, heads } })
    }

    /// Checks the URL and the password file, without connecting.
    pub fn check_location(url: &str, options: &Options) -> Result<(), OpenError> {
        Target::of_each_host(url, options).map(drop)
    }

    /// Like [`PostgresLog::open`], but waits up to `timeout` until the log is free and the
    /// database answers. A standby uses it to take over.
    pub async fn open_when_free(
        url: &str,
        options: &Options,
        timeout: Duration,
    ) -> Result<Self, OpenError> {
        let start = Instant::now();
        loop {
            match Self::open(url, options).await {
                Err(OpenError::Locked { .. } | OpenError::Unavailable(_))
                    if start.elapsed() < timeout =>
                {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                opened => return opened,
            }
        }
    }

    /// The number of commits since the log was opened. Several appends can share one.
    pub fn commits(&self) -> u64 {
        self.writing.state.commits.load(Ordering::Relaxed)
    }

    /// Verifies all entries, the tree and the head.
    pub async fn verify_all(&self) -> Result<Head, ReadError> {
        self.reading.readers.run(|db| Box::pin(verify::verify_all(db))).await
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
        payload::check(&checked)?;
        let (answer, answered) = oneshot::channel();
        let queue = self.writing.queue.as_ref().ok_or_else(|| self.writing.stopped())?;
        match queue.try_send(Request { checked, answer }) {
            Ok(()) => Ok(answered),
            Err(TrySendError::Full(_)) => {
                Err(AppendError::Unavailable { reason: "its queue is full".to_owned() })
            }
            Err(TrySendError::Closed(_)) => Err(self.writing.stopped()),
        }
    }
}

/// Runs the sequencer. It has its own thread and runtime, so that nothing delays it.
fn sequence(
    target: &Target,
    options: &Options,
    requests: mpsc::Receiver<Request>,
    state: Arc<SequencerState>,
    opened: oneshot::Sender<Result<watch::Receiver<Head>, OpenError>>,
) {
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            let _ = opened.send(Err(OpenError::Unavailable(error.to_string())));
            return;
        }
    };
    runtime.block_on(async {
        match Sequencer::open(target, options, requests, state).await {
            // If the caller no longer waits, its queue is closed too, and the sequencer ends
            // immediately.
            Ok(sequencer) => {
                let _ = opened.send(Ok(sequencer.heads()));
                sequencer.run().await;
            }
            Err(error) => drop(opened.send(Err(error))),
        }
    });
}

impl AppendLog for PostgresLog {
    fn append(&self, append: Append) -> BoxFuture<'static, Result<Appended, AppendError>> {
        self.submit(Checked::new(append))
    }

    fn stop_reason(&self) -> Option<String> {
        let has_ended = || self.writing.queue.as_ref().is_none_or(mpsc::Sender::is_closed);
        let thread_ended = || has_ended().then(|| "its thread ended".to_owned());
        self.writing.state.stopped.get().cloned().or_else(thread_ended)
    }

    fn commits_alone(&self) -> BoxFuture<'_, Result<bool, ReadError>> {
        Box::pin(self.reading.readers.run(|db| Box::pin(query::commits_alone(db))))
    }
}

impl SplitLog for PostgresLog {
    fn reading(&self) -> &dyn ReadLog {
        &self.reading
    }
}

impl ReadLog for Reading {
    fn head(&self) -> Head {
        *self.heads.borrow()
    }

    fn read_from(
        &self,
        from: Position,
        limit: usize,
    ) -> BoxFuture<'_, Result<Vec<Record>, ReadError>> {
        // Taken before reading, because entries that are durable now must be found.
        let durable = self.head().position;
        let reading: BoxFuture<'_, Result<Vec<Record>, ReadError>> = Box::pin(
            self.readers.run(move |db| Box::pin(query::read_from(db, from, limit, durable))),
        );
        Box::pin(async move {
            let mut page = reading.await?;
            // The database also shows a commit whose wait for the replica was cancelled.
            let head = self.head().position;
            page.retain(|record| record.entry.position <= head);
            Ok(page)
        })
    }

    fn outcome<'a>(
        &'a self,
        caller: &'a str,
        key: &'a str,
    ) -> BoxFuture<'a, Result<Option<StoredOutcome>, ReadError>> {
        let caller = caller.to_owned();
        let key = key.to_owned();
        let reading: BoxFuture<'a, Result<Option<StoredOutcome>, ReadError>> = Box::pin(
            self.readers
                .run(move |db| Box::pin(async move { query::outcome(db, &caller, &key).await })),
        );
        Box::pin(async move {
            let outcome = reading.await?;
            // Otherwise a repeated request would be confirmed although its commit has reached no replica.
            if let Some(position) = outcome.as_ref().and_then(|outcome| outcome.position) {
                let mut heads = self.heads.clone();
                if heads.wait_for(|head| head.position >= position).await.is_err() {
                    let reason = "it has stopped before this request was durable".to_owned();
                    return Err(ReadError::Unavailable { reason });
                }
            }
            Ok(outcome)
        })
    }

    fn tiles<'a>(
        &'a self,
        tiles: &'a [Tile],
    ) -> BoxFuture<'a, Result<Vec<Vec<Digest>>, ReadError>> {
        let tiles = tiles.to_vec();
        let durable = self.head().position;
        Box::pin(
            self.readers
                .run(move |db| Box::pin(async move { tree::tiles(db, &tiles, durable).await })),
        )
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
        self.queue = None;
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the sequencer's thread panicked");
        }
    }
}
