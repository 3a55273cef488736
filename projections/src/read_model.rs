//! A read model: the file with all reports, which follows a log. One connection writes, and several
//! read.

use crate::{
    apply::{self, Entry},
    error::{Behind, OpenError, QueryError, RunError},
    reader::Pool,
    schema,
    view::View,
};
use rusqlite::Connection;
use std::convert::Infallible;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use strongroom_domain::{Head, Recorded, UnreadableEntry};
use strongroom_store::{Position, ReadError, ReadLog, Record};
use tokio::sync::watch;
use tokio::time::Instant;

/// How many queries can run at the same time. Others wait.
const READER_COUNT: usize = 4;
/// How long to wait before the log is read again, after it couldn't be read.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Clones share the same read model.
#[derive(Clone)]
pub struct Projections {
    writer: Arc<Mutex<Connection>>,
    readers: Arc<Pool>,
    /// The last entry that the reports contain.
    applied_head: Arc<watch::Sender<Head>>,
}

impl Projections {
    /// Opens the read model at `path`, or creates it. If another build wrote it, it is created
    /// again. Refuses other files.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        let path = path.as_ref();
        let writer = schema::writer(path)?;
        let head = apply::head(&writer)?;
        Ok(Self {
            readers: Arc::new(Pool::open(path, READER_COUNT)?),
            writer: Arc::new(Mutex::new(writer)),
            applied_head: Arc::new(watch::Sender::new(head)),
        })
    }

    /// The last entry that the reports contain.
    pub fn head(&self) -> Head {
        *self.applied_head.borrow()
    }

    /// Waits until the reports contain the entry at `position`.
    pub async fn wait_for(&self, position: u64, deadline: Instant) -> Result<(), Behind> {
        let mut heads = self.applied_head.subscribe();
        let has_entry = heads.wait_for(|head| head.position.get() >= position);
        // The sender lives as long as this handle, so only the deadline ends the wait early.
        if let Ok(Ok(_)) = tokio::time::timeout_at(deadline, has_entry).await {
            return Ok(());
        }
        Err(Behind { wanted: position, reached: self.head().position.get() })
    }

    /// Reads one snapshot. Blocks, so async code must use [`Self::read`].
    pub fn view<T>(
        &self,
        query: impl FnOnce(&View<'_>) -> Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        self.readers.take()?.view(query)
    }

    /// Reads one snapshot, on a thread that may block.
    pub async fn read<T, F>(&self, query: F) -> Result<T, QueryError>
    where
        T: Send + 'static,
        F: FnOnce(&View<'_>) -> Result<T, QueryError> + Send + 'static,
    {
        let readers = Arc::clone(&self.readers);
        tokio::task::spawn_blocking(move || readers.take()?.view(query))
            .await
            .unwrap_or(Err(QueryError::Closed))
    }

    /// Removes all rows.
    async fn empty(&self) -> Result<Head, RunError> {
        self.write(|db| {
            apply::empty(db)?;
            Ok(apply::head(db)?)
        })
        .await
    }

    async fn write<F>(&self, work: F) -> Result<Head, RunError>
    where
        F: FnOnce(&Connection) -> Result<Head, RunError> + Send + 'static,
    {
        let this = self.clone();
        let written = tokio::task::spawn_blocking(move || {
            let db = this.writer.lock().unwrap_or_else(PoisonError::into_inner);
            let head = work(&db)?;
            // Sent while the lock is held, so that heads arrive in order.
            this.applied_head.send_replace(head);
            Ok(head)
        });
        written.await.unwrap_or(Err(RunError::Closed))
    }

    /// Applies the whole log, and then new entries, until the log is closed (`Ok`) or there is a
    /// permanent error. Only one call may run at a time. Dropping the future loses nothing.
    pub async fn run(&self, log: Arc<dyn ReadLog>) -> Result<(), RunError> {
        loop {
            let Err(error) = self.follow(&log).await;
            if let RunError::Log(ReadError::Unavailable { reason }) = &error {
                tracing::warn!(reason, "the read model waits, because the log can't be read now");
                tokio::time::sleep(RETRY_INTERVAL).await;
            } else if matches!(error, RunError::Log(ReadError::Closed)) {
                return Ok(());
            } else {
                return Err(error);
            }
        }
    }

    /// Applies the entries after the head, until the first error.
    async fn follow(&self, log: &Arc<dyn ReadLog>) -> Result<Infallible, RunError> {
        let next = self.matching_head(&**log).await?.position.next();
        let mut subscription = Arc::clone(log).subscribe(next.unwrap_or(Position::LAST));
        loop {
            let batch = subscription.next_batch().await?;
            let entries = batch.iter().map(decode).collect::<Result<Vec<_>, _>>()?;
            let head = self.write(move |db| apply::batch(db, &entries)).await?;
            tracing::debug!(position = %head.position, "applied entries to the read model");
        }
    }

    /// Returns the last applied entry if this log contains it. Otherwise the read model is of another log, and is
    /// emptied.
    async fn matching_head(&self, log: &dyn ReadLog) -> Result<Head, RunError> {
        // This waits for all writes, including those of a dropped `run`.
        let head = self.write(|db| Ok(apply::head(db)?)).await?;
        if head.position == Position::START {
            return Ok(head);
        }
        if head.position > log.head().position {
            tracing::warn!(
                position = %head.position,
                log = %log.head().position,
                "the read model is ahead of the log, so it is created again"
            );
            return self.empty().await;
        }
        let entry = log.read_from(head.position, 1).await?;
        let leaf = entry.first().map(Record::leaf);
        if leaf != Some(head.leaf) {
            tracing::warn!(
                position = %head.position, leaf = %head.leaf,
                "the read model belongs to another log, so it is created again"
            );
            return self.empty().await;
        }
        Ok(head)
    }
}

fn decode(record: &Record) -> Result<Entry, UnreadableEntry> {
    let recorded = Recorded::read(&record.entry.borrow(), record.leaf(), &record.payload)?;
    Ok(Entry { recorded, actor: record.entry.actor.clone() })
}
