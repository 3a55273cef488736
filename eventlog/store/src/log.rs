//! The traits that every event log backend implements.
//!
//! The server uses [`AppendLog`] and [`ReadLog`], which return only durable, checked entries. Audit
//! tools use [`RawLog`], which returns rows as stored so that they can diagnose corruption.
//!
//! The *head* is the position and hash of the last entry. An *outcome* is the response stored under
//! a request's idempotency key, which is replayed if the request is retried.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use async_trait::async_trait;
use strongroom_eventlog::{Digest, Head, Position, Tile};
use tokio::sync::watch;

use crate::append::{Append, AppendError, Appended, Idempotency, StoredOutcome};
use crate::read::{PAGE_LIMIT, ReadError, Record};

/// A boxed future, as returned by the methods of `dyn`-compatible traits.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Read access to an event log.
///
/// Readers see only durable entries, in order and without gaps. Each record is checked against its
/// payload, its neighbors on the page and the position it is stored under. A missing or mismatched
/// entry yields [`ReadError::Corrupt`] or [`ReadError::Chain`], never a shorter page.
///
/// New entries may come from memory: see [`crate::StoreOptions::cache_appended_for`].
#[async_trait]
pub trait ReadLog: Send + Sync {
    /// Returns the position and hash of the last durable entry.
    fn head(&self) -> Head;

    /// Returns a page of entries starting at `from`. [`Position::START`] means the first entry.
    ///
    /// `limit` is capped at [`crate::PAGE_LIMIT`]. The page may be shorter than `limit`, but it is
    /// empty only at the end of the log.
    async fn read_from(&self, from: Position, limit: usize) -> Result<Vec<Record>, ReadError>;

    /// Returns the outcome stored under `caller`'s idempotency key, if any.
    async fn outcome(&self, caller: &str, key: &str) -> Result<Option<StoredOutcome>, ReadError>;

    /// Returns the hashes in each of the given Merkle tree tiles.
    ///
    /// Leaf `n` is the entry at position `n + 1`. The caller may request a prefix of a tile. The
    /// hashes are unverified: see [`crate::tree_head`], [`crate::inclusion`] and
    /// [`crate::consistency`].
    ///
    /// # Errors
    ///
    /// [`ReadError::Unavailable`] if a tile extends past the durable head, and
    /// [`ReadError::Corrupt`] if hashes are missing.
    async fn tiles(&self, tiles: &[Tile]) -> Result<Vec<Vec<Digest>>, ReadError>;

    /// Subscribes to all entries starting at `from`, including future ones as they become durable.
    fn subscribe(&self, from: Position) -> Subscription;
}

/// A log that delegates [`ReadLog`] to a separate read half.
///
/// Subscriptions hold only the read half, so they don't keep the log open for writing.
pub trait SplitLog: Send + Sync {
    /// Returns the read half.
    fn reading(&self) -> &dyn ReadLog;
}

#[async_trait]
impl<T: SplitLog> ReadLog for T {
    fn head(&self) -> Head {
        self.reading().head()
    }

    async fn read_from(&self, from: Position, limit: usize) -> Result<Vec<Record>, ReadError> {
        self.reading().read_from(from, limit).await
    }

    async fn outcome(&self, caller: &str, key: &str) -> Result<Option<StoredOutcome>, ReadError> {
        self.reading().outcome(caller, key).await
    }

    async fn tiles(&self, tiles: &[Tile]) -> Result<Vec<Vec<Digest>>, ReadError> {
        self.reading().tiles(tiles).await
    }

    fn subscribe(&self, from: Position) -> Subscription {
        self.reading().subscribe(from)
    }
}

/// Write access to an event log. Only one process at a time can have it.
#[async_trait]
pub trait AppendLog: ReadLog {
    /// Appends the entries atomically and byte for byte, and resolves once they are durable.
    ///
    /// The append has already started when this function returns, so dropping the future doesn't
    /// cancel it.
    ///
    /// # Errors
    ///
    /// These checks run in order, and a rejected append stores nothing:
    ///
    /// 1. [`AppendError::Invalid`] if the append is malformed.
    /// 2. [`AppendError::KeyUsed`], with the stored outcome, if the request is a retry, even if the
    ///    log has grown since. [`AppendError::KeyReused`] if its idempotency key belongs to a
    ///    different request.
    /// 3. [`AppendError::Conflict`] if the entries don't extend the current head.
    ///
    /// A full queue yields [`AppendError::Unavailable`] immediately. After a failure that leaves
    /// durability in doubt, this and every later append fails with [`AppendError::Stopped`].
    fn append(&self, append: Append) -> BoxFuture<'static, Result<Appended, AppendError>>;

    /// Returns the reason why the log has stopped permanently, or `None` while it accepts appends.
    fn stop_reason(&self) -> Option<String>;

    /// Returns `true` if the database is configured to acknowledge commits before a replica has
    /// them. Only PostgreSQL has such a setting; other backends return `false`.
    async fn commits_without_replica(&self) -> Result<bool, ReadError> {
        Ok(false)
    }
}

/// A live stream of a log's entries from a given position, delivered in batches.
pub struct Subscription {
    log: Arc<dyn ReadLog>,
    heads: watch::Receiver<Head>,
    next: Position,
}

impl Subscription {
    /// Creates a subscription that reads from `log` whenever `heads` reports a new durable head.
    ///
    /// This is for backends. Other callers use [`ReadLog::subscribe`].
    pub fn new(log: Arc<dyn ReadLog>, heads: watch::Receiver<Head>, from: Position) -> Self {
        Self { log, heads, next: from.max(Position::FIRST) }
    }

    /// Returns the next entries, waiting until there is at least one. This is cancel-safe.
    ///
    /// # Errors
    ///
    /// [`ReadError::Closed`] after the last entry of a closed log, or any error from reading the
    /// page.
    pub async fn next_batch(&mut self) -> Result<Vec<Record>, ReadError> {
        let next = self.next;
        let closed = self.heads.wait_for(|head| head.position >= next).await.is_err();
        let batch = self.log.read_from(next, PAGE_LIMIT).await?;
        match batch.last() {
            Some(last) => {
                self.next = last.entry.position.next().ok_or(ReadError::Closed)?;
                Ok(batch)
            }
            None if closed => Err(ReadError::Closed),
            None => Err(ReadError::corrupt(next, "the entry is missing, but the head is after it")),
        }
    }

    /// Waits until the next entry is available or the log is closed, without reading it.
    pub async fn ready(&mut self) {
        let next = self.next;
        // An error means that the log was closed.
        let _ = self.heads.wait_for(|head| head.position >= next).await;
    }

    /// Returns the position of the next entry to be delivered.
    pub const fn position(&self) -> Position {
        self.next
    }
}

impl std::fmt::Debug for Subscription {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Subscription").field("next", &self.next).finish_non_exhaustive()
    }
}

/// An unverified row of a log, for tools that diagnose corruption.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RawRow {
    /// The position that the row is stored under. In a corrupt log it may differ from the one
    /// inside the entry.
    pub stored_position: i64,
    /// The encoded entry, exactly as stored.
    pub entry: Vec<u8>,
    /// The entry's payload, exactly as stored.
    pub payload: Vec<u8>,
}

/// A stored outcome together with its idempotency key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RawOutcome {
    /// The caller, key, request hash and response.
    pub idempotency: Idempotency,
    /// The position of the entry that the request produced, or `None` if the request was refused.
    pub position: Option<Position>,
}

impl RawOutcome {
    /// Combines a stored outcome with the caller and key that it is stored under.
    pub fn from_stored(caller: String, key: String, stored: StoredOutcome) -> Self {
        let StoredOutcome { request_sha256, outcome, position } = stored;
        Self { idempotency: Idempotency { caller, key, request_sha256, outcome }, position }
    }
}

/// Unverified, read-only access to a log for an audit. A server may be writing concurrently.
#[async_trait]
pub trait RawLog: Send {
    /// Returns the stored head, without checking it against the entries.
    async fn head(&mut self) -> Result<Head, ReadError>;

    /// Returns a page of unverified rows stored after position `after`, in order of stored
    /// position.
    ///
    /// Pass 0 to start at the first row. The page is empty only at the end of the log.
    async fn raw_after(&mut self, after: i64, limit: usize) -> Result<Vec<RawRow>, ReadError>;

    /// Returns the outcomes of all entries after position `after`, unsorted.
    ///
    /// The result isn't paged, and takes a few hundred bytes of memory per outcome. Outcomes of
    /// refused requests have no position, and are included only if `after` is [`Position::START`].
    async fn outcomes(&mut self, after: Position) -> Result<Vec<RawOutcome>, ReadError>;
}
