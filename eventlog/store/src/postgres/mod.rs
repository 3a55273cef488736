//! The event log backend for PostgreSQL 15 and later.
//!
//! All appends go through the *sequencer*, a thread that takes them from a queue and commits them
//! in batches over a single session. The database rejects writes from any other session: see
//! `schema.sql` and `docs/internals/decisions/0011-postgresql.md`. Reads use a separate connection pool.

mod audit;
mod commit;
mod connections;
mod key_values;
mod payload;
mod query;
mod session;
mod tree;
mod writer;

use std::sync::Arc;

use async_trait::async_trait;
use strongroom_eventlog::{Digest, Head, Position, Tile};

use tokio::sync::{oneshot, watch};

use crate::append::{Append, AppendError, Appended, StoredOutcome};
use crate::log::{AppendLog, BoxFuture, ReadLog, SplitLog, Subscription};
use crate::open::{OpenError, StoreOptions};
use crate::read::{ReadError, Record};
use crate::recent::RecentEntries;
use crate::sequencer::{AppendQueue, Sequencer, spawn_thread};
pub use audit::PostgresAudit;
use connections::Connections;
pub(crate) use key_values::PostgresKeyValues;
use session::{READER, Target};
use writer::WritingSession;

/// An event log in a PostgreSQL database, open for writing.
///
/// Clones share the same log. Dropping the last clone waits for queued appends to finish, after
/// which another process can open the log.
///
/// Any error on the writing session stops the log permanently ([`AppendError::Stopped`]), because
/// an unacknowledged commit may still have succeeded. Reopening the log determines whether it did.
#[derive(Clone)]
pub struct PostgresLog {
    queue: AppendQueue,
    reading: ReadHalf,
}

/// The read half of the log. Subscriptions hold only this, so they don't keep the write lock.
#[derive(Clone)]
struct ReadHalf {
    readers: Arc<Connections>,
    recent: RecentEntries,
    heads: watch::Receiver<Head>,
}

impl PostgresLog {
    /// Opens the log at `postgres://user@host:port/database`, creating its tables if necessary, and
    /// verifies its last entries, its Merkle tree and its head.
    ///
    /// # Errors
    ///
    /// Fails immediately with [`OpenError::Locked`] if another session holds the write lock.
    pub async fn open(url: &str, options: &StoreOptions) -> Result<Self, OpenError> {
        let target = Target::find(url, options).await?;
        let (opened, response) = oneshot::channel();
        let thread = spawn_thread({
            let target = target.clone();
            let options = options.clone();
            move || write_log(&target, &options, opened)
        })?;
        let thread_ended =
            |_| Err(OpenError::Unavailable("the sequencer's thread ended".to_owned()));
        let (queue, recent, heads) = response.await.unwrap_or_else(thread_ended)?;
        let queue = queue.with_thread(thread);
        let readers = Arc::new(Connections::open(&target, options, READER).await?);
        Ok(Self { queue, reading: ReadHalf { readers, recent, heads } })
    }

    /// Validates the URL and the password file without connecting.
    pub fn check_location(url: &str, options: &StoreOptions) -> Result<(), OpenError> {
        Target::for_each_host(url, options).map(drop)
    }

    /// Returns the number of commits since the log was opened. Several appends can share one.
    pub fn commits(&self) -> u64 {
        self.queue.commits()
    }
}

/// What the sequencer's thread hands back after opening the log: the append queue, the cache of
/// recent entries, and a watch on the durable head.
type Opened = (AppendQueue, RecentEntries, watch::Receiver<Head>);

/// The body of the sequencer's thread. Opens the writing session, reports the result to `opened`,
/// and stores appends until the log is closed. It has its own runtime, so that other tasks can't
/// delay it.
fn write_log(
    target: &Target,
    options: &StoreOptions,
    opened: oneshot::Sender<Result<Opened, OpenError>>,
) {
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return drop(opened.send(Err(error.into()))),
    };
    match runtime.block_on(WritingSession::open(target)) {
        Ok((session, tip)) => {
            let (sequencer, queue) = Sequencer::new(tip, options);
            // If the caller is gone, this drops the queue, and the session ends immediately.
            let _ = opened.send(Ok((queue, sequencer.recent(), sequencer.heads())));
            runtime.block_on(session.run(sequencer));
        }
        Err(error) => drop(opened.send(Err(error))),
    }
}

#[async_trait]
impl AppendLog for PostgresLog {
    fn append(&self, append: Append) -> BoxFuture<'static, Result<Appended, AppendError>> {
        self.queue.append(append, payload::check)
    }

    fn stop_reason(&self) -> Option<String> {
        self.queue.stop_reason()
    }

    async fn commits_without_replica(&self) -> Result<bool, ReadError> {
        self.reading.readers.run(|db| Box::pin(query::commits_without_replica(db))).await
    }
}

impl SplitLog for PostgresLog {
    fn reading(&self) -> &dyn ReadLog {
        &self.reading
    }
}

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
        let mut page = self
            .readers
            .run(move |db| Box::pin(query::read_from(db, from, limit, durable)))
            .await?;
        // Hide entries past our head: the database also shows a commit whose wait for the
        // replica was canceled.
        let head = self.head().position;
        page.retain(|record| record.entry.position <= head);
        Ok(page)
    }

    async fn outcome(&self, caller: &str, key: &str) -> Result<Option<StoredOutcome>, ReadError> {
        let caller = caller.to_owned();
        let key = key.to_owned();
        let outcome = self
            .readers
            .run(move |db| Box::pin(async move { query::outcome(db, &caller, &key).await }))
            .await?;
        // Wait until the entry is durable. Otherwise a retry could be acknowledged although its
        // commit has reached no replica.
        if let Some(position) = outcome.as_ref().and_then(|outcome| outcome.position) {
            let mut heads = self.heads.clone();
            if heads.wait_for(|head| head.position >= position).await.is_err() {
                let reason = "the log stopped before this request was durable".to_owned();
                return Err(ReadError::Unavailable { reason });
            }
        }
        Ok(outcome)
    }

    async fn tiles(&self, tiles: &[Tile]) -> Result<Vec<Vec<Digest>>, ReadError> {
        let (tiles, recent) = (tiles.to_vec(), self.recent.clone());
        let durable = self.head().position;
        self.readers
            .run(move |db| Box::pin(async move { tree::tiles(db, &recent, &tiles, durable).await }))
            .await
    }

    fn subscribe(&self, from: Position) -> Subscription {
        Subscription::new(Arc::new(self.clone()), self.heads.clone(), from)
    }
}
