//! The read model: an SQLite file that holds all projections and follows a log. It has one write
//! connection and several read connections.
//!
//! A commit writes a page of every table and index that changed, however small the change. So while
//! the log is busy, entries are first *applied* to an open, in-memory transaction, and *committed*
//! together later. A caller that waits for either stage triggers it immediately. After a crash,
//! uncommitted entries are applied again.
//!
//! If the file can't be written, as on a full disk, [`Projections::run`] keeps retrying. Callers that
//! need the newest entries fail meanwhile, and the rest of the server continues.

use crate::{
    Filter, Projection, Row,
    apply::{self, Entry},
    deferred_indexes,
    error::{Behind, OpenError, QueryError, RunError},
    reader::Pool,
    schema,
    view::View,
};
use rusqlite::Connection;
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use strongroom_domain::{Head, RecordedEntry, UnreadableEntry};
use strongroom_store::{Position, ReadError, ReadLog, Record, Subscription};
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

/// The number of queries that can run concurrently. Further queries wait.
const READER_COUNT: usize = 4;
/// How long to wait before retrying when the log is unavailable.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// How long to wait before retrying when the file can't be written.
const WRITE_RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How long new entries are collected before they are applied, unless a caller waits for them.
const APPLY_INTERVAL: Duration = Duration::from_millis(50);
/// How long a transaction stays open while the log is busy, unless a caller waits for its commit.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// The number of entries in each transaction while a read model catches up. Indexes of random IDs are
/// rewritten almost entirely by each commit, however few entries it has. A new read model defers its
/// indexes unless the log is shorter than this.
const CATCH_UP_ENTRIES: u64 = 20_000;

/// A handle to the read model. Clones share the same file and connections.
#[derive(Clone)]
pub struct Projections {
    /// `None` after a write has failed.
    writer: Arc<Mutex<Option<Connection>>>,
    readers: Arc<Pool>,
    /// How far the write connection has applied the log.
    applied: ProjectionStage,
    /// How far the log is committed, and thus visible to all connections.
    committed: ProjectionStage,
    path: Arc<Path>,
    /// The write connection's page cache, unless it has the default size.
    writer_cache_kib: Option<u32>,
    /// The error of a failed write, until the projections have caught up again.
    write_error: watch::Sender<Option<String>>,
}

/// The progress of one stage, applied or committed.
#[derive(Clone)]
struct ProjectionStage {
    /// The last entry that has reached this stage.
    head: watch::Sender<Head>,
    /// The highest position for which a caller has waited.
    wanted: watch::Sender<u64>,
    write_error: watch::Receiver<Option<String>>,
}

impl ProjectionStage {
    fn new(head: Head, write_error: watch::Receiver<Option<String>>) -> Self {
        Self { head: watch::Sender::new(head), wanted: watch::Sender::new(0), write_error }
    }

    fn position(&self) -> u64 {
        self.head.borrow().position.get()
    }

    async fn wait_for(&self, position: u64, deadline: Instant) -> Result<(), Behind> {
        self.wanted.send_modify(|wanted| *wanted = position.max(*wanted));
        // Requests would otherwise occupy the server until their deadlines.
        let deadline = if self.write_error.borrow().is_some() { Instant::now() } else { deadline };
        self.observe(position, deadline).await
    }

    async fn observe(&self, position: u64, deadline: Instant) -> Result<(), Behind> {
        let mut heads = self.head.subscribe();
        let has_entry = heads.wait_for(|head| head.position.get() >= position);
        // The sender lives as long as this handle, so only the deadline ends the wait early.
        if let Ok(Ok(_)) = tokio::time::timeout_at(deadline, has_entry).await {
            return Ok(());
        }
        let is_unwritable = self.write_error.borrow().is_some();
        Err(Behind { wanted: position, reached: self.position(), is_unwritable })
    }

    /// Resolves as soon as a caller waits for an entry that hasn't reached this stage.
    async fn until_wanted(&self) {
        let reached = self.position();
        drop(self.wanted.subscribe().wait_for(|wanted| *wanted > reached).await);
    }

    fn is_wanted(&self) -> bool {
        let reached = self.position();
        *self.wanted.borrow() > reached
    }
}

impl Projections {
    /// Opens the read model at `path`, creating it if necessary. A read model with a different
    /// [`FORMAT`](crate::FORMAT) is replaced by an empty one.
    ///
    /// # Errors
    ///
    /// [`OpenError::NotOurs`] if the file is a database of another application.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        Self::open_with(path.as_ref(), None)
    }

    /// Like [`Self::open`], with page caches of about `cache_kib` in total. The operating system
    /// caches the file too, so small ones cost CPU time rather than disk reads.
    pub fn open_with_cache(path: impl AsRef<Path>, cache_kib: u32) -> Result<Self, OpenError> {
        Self::open_with(path.as_ref(), Some(cache_kib))
    }

    /// Opens the read model that [`Self::open`] will put in place of the one at `path`, so that a
    /// new build can fill it while the old one is running. Returns `None` unless there is one at
    /// `path` that has a different [`FORMAT`](crate::FORMAT).
    pub fn open_successor(path: &Path) -> Result<Option<Self>, OpenError> {
        let is_outdated = matches!(schema::reader(path), Err(OpenError::Format { .. }));
        is_outdated.then(|| Self::open(schema::successor(path))).transpose()
    }

    fn open_with(path: &Path, cache_kib: Option<u32>) -> Result<Self, OpenError> {
        let writer = schema::writer(path)?;
        // Each commit empties the readers' caches, so the writer gets most of the memory.
        let writer_cache_kib = cache_kib.map(|total| total.saturating_sub(total / 4));
        writer_cache_kib.map(|kib| schema::limit_cache(&writer, kib)).transpose()?;
        let head = apply::head(&writer)?;
        let write_error = watch::Sender::new(None);
        Ok(Self {
            readers: Arc::new(Pool::open(path, READER_COUNT, cache_kib.map(|total| total / 16))?),
            writer: Arc::new(Mutex::new(Some(writer))),
            applied: ProjectionStage::new(head, write_error.subscribe()),
            committed: ProjectionStage::new(head, write_error.subscribe()),
            path: path.into(),
            writer_cache_kib,
            write_error,
        })
    }

    /// Returns the last entry that was applied. It may not be committed yet.
    pub fn head(&self) -> Head {
        *self.applied.head.borrow()
    }

    /// Returns a channel with the error of a failed write, which is `None` again once the
    /// projections have caught up.
    pub fn write_error(&self) -> watch::Receiver<Option<String>> {
        self.write_error.subscribe()
    }

    /// Waits until [`Self::find_applied`] sees the entry at `position`. This doesn't force a disk
    /// write.
    pub async fn wait_until_applied(&self, position: u64, deadline: Instant) -> Result<(), Behind> {
        self.applied.wait_for(position, deadline).await
    }

    /// Reads a row including uncommitted changes. `filter` must select the row by its key, because
    /// the query runs on the caller's thread and blocks the writer.
    pub async fn find_applied(
        &self,
        projection: &'static Projection,
        filter: &Filter,
    ) -> Result<Option<Row>, QueryError> {
        let writer = self.writer.lock().await;
        // A failed write rolls back entries for which the caller may already have waited.
        let db = writer.as_ref().filter(|_| self.write_error.borrow().is_none());
        let db = db.ok_or(QueryError::Closed)?;
        deferred_indexes::require_none(db)?;
        View::new(db).find(projection, filter)
    }

    /// Waits until snapshots contain the entry at `position`.
    pub async fn wait_for(&self, position: u64, deadline: Instant) -> Result<(), Behind> {
        self.committed.wait_for(position, deadline).await
    }

    /// Like [`Self::wait_for`], but doesn't force a commit, so it can take up to a second on a busy
    /// log. Meant for readers that follow every entry and would otherwise cause a commit for each.
    pub async fn await_commit(&self, position: u64, deadline: Instant) -> Result<(), Behind> {
        self.committed.observe(position, deadline).await
    }

    /// Empties the projections if they belong to a different history, as after a rollback. Until
    /// this method or [`Self::run`] has done so, readers would mistake the stale entries for those
    /// of `log`.
    pub async fn check_history(&self, log: &dyn ReadLog) -> Result<(), RunError> {
        self.matching_head(log).await.map(drop)
    }

    /// Runs `query` on a consistent snapshot. This blocks, so async code must use [`Self::read`].
    pub fn view<T>(
        &self,
        query: impl FnOnce(&View<'_>) -> Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        self.readers.take()?.view(query)
    }

    /// Runs `query` on a consistent snapshot, on Tokio's blocking thread pool.
    pub async fn read<T, F>(&self, query: F) -> Result<T, QueryError>
    where
        T: Send + 'static,
        F: FnOnce(&View<'_>) -> Result<T, QueryError> + Send + 'static,
    {
        let readers = Arc::clone(&self.readers);
        // Boxed, so that Tokio's task code isn't compiled again for each query.
        let read: Box<dyn FnOnce() -> _ + Send> = Box::new(move || readers.take()?.view(query));
        tokio::task::spawn_blocking(read).await.unwrap_or(Err(QueryError::Closed))
    }

    /// Applies the entries after [`Self::head`], for a caller that reads the log itself instead of
    /// calling [`Self::run`]. It must have checked that they extend that head's hash.
    ///
    /// Everything is committed once the entries reach `log_end`. Until then, a new read model of a long
    /// log refuses queries with [`QueryError::Rebuilding`].
    pub async fn extend(&self, records: Vec<Record>, log_end: Position) -> Result<Head, RunError> {
        let committed = self.committed.position();
        self.write(move |db| {
            if log_end.get() >= CATCH_UP_ENTRIES && apply::head(db)?.position == Position::START {
                deferred_indexes::defer(db)?;
            }
            let head = apply_records(db, &records)?;
            if head.position >= log_end {
                commit(db)?;
                // Within this write, so that no caller stops waiting for the head any sooner.
                deferred_indexes::create(db)?;
            } else if head.position.get().saturating_sub(committed) >= CATCH_UP_ENTRIES {
                commit(db)?;
            }
            Ok(head)
        })
        .await
    }

    /// Removes all rows.
    pub async fn empty(&self) -> Result<Head, RunError> {
        self.write(|db| {
            // A standby may be partway through a catch-up.
            commit(db)?;
            apply::empty(db)?;
            Ok(apply::head(db)?)
        })
        .await
    }

    /// Commits the open transaction, if there is one.
    async fn commit(&self) -> Result<Head, RunError> {
        self.write(|db| {
            commit(db)?;
            Ok(apply::head(db)?)
        })
        .await
    }

    async fn write<F>(&self, work: F) -> Result<Head, RunError>
    where
        F: FnOnce(&Connection) -> Result<Head, RunError> + Send + 'static,
    {
        let this = self.clone();
        let mut writer = Arc::clone(&self.writer).lock_owned().await;
        let written = tokio::task::spawn_blocking(move || {
            // An error or panic drops the connection, which rolls back its transaction, so no
            // reader sees a partially applied entry.
            let db = writer.take().ok_or(RunError::Closed)?;
            let head = work(&db).inspect_err(|_| {
                this.applied.head.send_replace(*this.committed.head.borrow());
            })?;
            // Sent while the lock is held, so that heads arrive in order.
            this.applied.head.send_replace(head);
            if db.is_autocommit() {
                this.committed.head.send_replace(head);
            }
            *writer = Some(db);
            Ok(head)
        });
        written.await.unwrap_or(Err(RunError::Closed))
    }

    /// Catches up with the log and then follows it, until the log is closed (`Ok`) or a permanent
    /// error occurs. Only one call may run at a time. The future is cancellation safe.
    pub async fn run(&self, log: Arc<dyn ReadLog>) -> Result<(), RunError> {
        loop {
            let Err(error) = self.follow(&log).await;
            if let RunError::Log(ReadError::Unavailable { reason }) = &error {
                tracing::warn!(reason, "the log is unavailable; the read model will retry");
                tokio::time::sleep(RETRY_INTERVAL).await;
            } else if matches!(error, RunError::Log(ReadError::Closed)) {
                return Ok(());
            } else if error.is_transient() {
                if self.write_error.send_replace(Some(error.to_string())).is_none() {
                    tracing::error!(%error, "retrying; reads and new orders fail meanwhile");
                }
                tokio::time::sleep(WRITE_RETRY_INTERVAL).await;
            } else {
                return Err(error);
            }
        }
    }

    /// Replaces the write connection if a failed write has closed it.
    async fn reconnect(&self) -> Result<(), RunError> {
        let mut writer = self.writer.lock().await;
        if writer.is_none() && self.write_error.borrow().is_some() {
            let path = Arc::clone(&self.path);
            let connected = tokio::task::spawn_blocking(move || schema::connect(&path)).await;
            let db = connected.map_err(|_panic| RunError::Closed)??;
            self.writer_cache_kib.map(|kib| schema::limit_cache(&db, kib)).transpose()?;
            *writer = Some(db);
        }
        Ok(())
    }

    /// Applies the entries after the head, until the first error.
    async fn follow(&self, log: &Arc<dyn ReadLog>) -> Result<Infallible, RunError> {
        self.reconnect().await?;
        let log_end = log.head().position;
        let next = self.matching_head(&**log).await?.position.next();
        let mut subscription = Arc::clone(log).subscribe(next.unwrap_or(Position::LAST));
        // Starts without entries, because an interrupted build may lack only its indexes.
        let mut records = Vec::new();
        while self.extend(records, log_end).await?.position < log_end {
            records = subscription.next_batch().await?;
        }
        if self.write_error.send_if_modified(|error| error.take().is_some()) {
            tracing::info!("the read model can be written again, and has caught up");
        }
        loop {
            self.fill_transaction(&**log, &mut subscription).await?;
            let head = self.commit().await?;
            tracing::debug!(position = %head.position, "committed entries to the read model");
        }
    }

    /// Waits for new entries, and applies them until it is time to commit.
    async fn fill_transaction(
        &self,
        log: &dyn ReadLog,
        subscription: &mut Subscription,
    ) -> Result<(), RunError> {
        subscription.ready().await;
        let began = Instant::now();
        loop {
            let log_end = log.head().position;
            let records = subscription.next_batch().await?;
            let head = self.write(move |db| apply_records(db, &records)).await?;
            if self.committed.is_wanted() || began.elapsed() >= COMMIT_INTERVAL {
                return Ok(());
            }
            // Don't pause while the projections are still catching up.
            if head.position >= log_end {
                tokio::select! {
                    () = tokio::time::sleep(APPLY_INTERVAL) => {}
                    () = self.applied.until_wanted() => {}
                    () = self.committed.until_wanted() => {}
                }
            }
            // The next entry may be a long time coming, so commit rather than wait for it.
            if log.head().position <= head.position {
                return Ok(());
            }
        }
    }

    /// Returns the last applied entry if `log` contains it. Otherwise the read model belongs to a
    /// different log, and is emptied.
    async fn matching_head(&self, log: &dyn ReadLog) -> Result<Head, RunError> {
        // This waits for all writes, including those of a dropped `run`.
        let head = self.commit().await?;
        if head.position == Position::START {
            return Ok(head);
        }
        if head.position > log.head().position {
            tracing::warn!(
                position = %head.position,
                log = %log.head().position,
                "the read model is ahead of the log; rebuilding it"
            );
            return self.empty().await;
        }
        let entry = log.read_from(head.position, 1).await?;
        let leaf = entry.first().map(Record::leaf);
        if leaf != Some(head.leaf) {
            tracing::warn!(
                position = %head.position, leaf = %head.leaf,
                "the read model belongs to another log; rebuilding it"
            );
            return self.empty().await;
        }
        Ok(head)
    }
}

/// Applies entries to the open transaction, beginning one if necessary.
fn apply_records(db: &Connection, records: &[Record]) -> Result<Head, RunError> {
    if records.is_empty() {
        return Ok(apply::head(db)?);
    }
    let entries = records.iter().map(decode).collect::<Result<Vec<_>, _>>()?;
    if db.is_autocommit() {
        db.execute_batch("BEGIN IMMEDIATE")?;
    }
    apply::within_transaction(db, &entries)
}

/// Commits the open transaction, if there is one.
fn commit(db: &Connection) -> rusqlite::Result<()> {
    if db.is_autocommit() { Ok(()) } else { db.execute_batch("COMMIT") }
}

fn decode(record: &Record) -> Result<Entry, UnreadableEntry> {
    let recorded = RecordedEntry::read(&record.entry.borrow(), record.leaf(), &record.payload)?;
    Ok(Entry { recorded, actor: record.entry.actor.clone() })
}
