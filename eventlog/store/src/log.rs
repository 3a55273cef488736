//! The traits that every backend implements.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use strongroom_eventlog::{Digest, Head, Position, Tile};
use tokio::sync::watch;

use crate::append::{Append, AppendError, Appended, Idempotency, StoredOutcome};
use crate::read::{PAGE_LIMIT, ReadError, Record};

/// The type of futures in traits that are used as `dyn`.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Reads a log.
///
/// Readers see only durable entries, in order and without gaps. Each record was checked against its
/// payload, its neighbors on the page, and its place. If an entry is missing or doesn't match, the
/// response is [`ReadError::Corrupt`] or [`ReadError::Chain`], never a shorter page.
pub trait ReadLog: Send + Sync {
    /// The last durable entry.
    fn head(&self) -> Head;

    /// Returns a page of entries, starting at `from` ([`Position::START`] counts as the first). It
    /// may be shorter than `limit` (at most [`crate::PAGE_LIMIT`]), but it is empty only at the
    /// end.
    fn read_from(
        &self,
        from: Position,
        limit: usize,
    ) -> BoxFuture<'_, Result<Vec<Record>, ReadError>>;

    /// Reads a page for a subscription. Many subscriptions want the same newest entries, so a
    /// backend can read these once for all.
    fn read_next(&self, from: Position) -> BoxFuture<'_, Result<Vec<Record>, ReadError>> {
        self.read_from(from, PAGE_LIMIT)
    }

    /// The stored response for a caller's idempotency key.
    fn outcome<'a>(
        &'a self,
        caller: &'a str,
        key: &'a str,
    ) -> BoxFuture<'a, Result<Option<StoredOutcome>, ReadError>>;

    /// Returns the hashes of tiles of the Merkle tree. The leaf `n` is the entry at position `n +
    /// 1`. The caller can ask for fewer hashes of a tile than it has.
    ///
    /// Fails with [`ReadError::Unavailable`] if a tile reaches beyond the durable head, and with
    /// [`ReadError::Corrupt`] if hashes are missing. The hashes are not verified here, but by
    /// `tree_head`, `inclusion` and `consistency`.
    fn tiles<'a>(&'a self, tiles: &'a [Tile])
    -> BoxFuture<'a, Result<Vec<Vec<Digest>>, ReadError>>;

    /// Returns all entries from `from` on, including future ones as they become durable.
    fn subscribe(&self, from: Position) -> Subscription;
}

/// A log that reads with a part of itself. Subscriptions keep only that part, so they don't keep the
/// log open for writing.
pub trait SplitLog: Send + Sync {
    /// The part that reads.
    fn reading(&self) -> &dyn ReadLog;
}

impl<T: SplitLog> ReadLog for T {
    fn head(&self) -> Head {
        self.reading().head()
    }

    fn read_from(
        &self,
        from: Position,
        limit: usize,
    ) -> BoxFuture<'_, Result<Vec<Record>, ReadError>> {
        self.reading().read_from(from, limit)
    }

    fn outcome<'a>(
        &'a self,
        caller: &'a str,
        key: &'a str,
    ) -> BoxFuture<'a, Result<Option<StoredOutcome>, ReadError>> {
        self.reading().outcome(caller, key)
    }

    fn tiles<'a>(
        &'a self,
        tiles: &'a [Tile],
    ) -> BoxFuture<'a, Result<Vec<Vec<Digest>>, ReadError>> {
        self.reading().tiles(tiles)
    }

    fn subscribe(&self, from: Position) -> Subscription {
        self.reading().subscribe(from)
    }
}

pub trait AppendLog: ReadLog {
    /// Appends all entries or none without changing a byte, and responds when they are durable.
    ///
    /// The append has started when this function returns, so dropping the future doesn't cancel it.
    /// These checks are made in this order: what no log accepts is [`AppendError::Invalid`]. A
    /// repeated idempotency key gets the stored response, even if the log has grown. If the entries
    /// don't follow the log's last one, it is [`AppendError::Conflict`]. Refusals store nothing.
    ///
    /// If the queue is full, the response is immediately [`AppendError::Unavailable`]. After a
    /// failure that leaves open what is durable, this and every later append fails with
    /// [`AppendError::Stopped`].
    fn append(&self, append: Append) -> BoxFuture<'static, Result<Appended, AppendError>>;

    /// Why the log has stopped for good. `None` while it works.
    fn stop_reason(&self) -> Option<String>;

    /// Returns `true` if the database is set to acknowledge appends before a replica has them. Only PostgreSQL has such a
    /// setting.
    fn commits_alone(&self) -> BoxFuture<'_, Result<bool, ReadError>> {
        Box::pin(std::future::ready(Ok(false)))
    }
}

/// All entries of a log from a position on, in batches, without an end.
pub struct Subscription {
    log: Arc<dyn ReadLog>,
    heads: watch::Receiver<Head>,
    next: Position,
}

impl Subscription {
    /// Only backends need this. Reads from `log` whenever `heads` has a new durable head.
    pub fn new(log: Arc<dyn ReadLog>, heads: watch::Receiver<Head>, from: Position) -> Self {
        Self { log, heads, next: from.max(Position::FIRST) }
    }

    /// Returns the next entries, at least one, and waits if there is none. Canceling loses
    /// nothing. After the last entry of a closed log it fails with [`ReadError::Closed`].
    pub async fn next_batch(&mut self) -> Result<Vec<Record>, ReadError> {
        let next = self.next;
        let closed = self.heads.wait_for(|head| head.position >= next).await.is_err();
        let batch = self.log.read_next(next).await?;
        match batch.last() {
            Some(last) => {
                self.next = last.entry.position.next().ok_or(ReadError::Closed)?;
                Ok(batch)
            }
            None if closed => Err(ReadError::Closed),
            None => Err(ReadError::corrupt(next, "it is missing, but the head is after it")),
        }
    }

    /// Waits until there is a next entry or the log is closed, without reading.
    pub async fn ready(&mut self) {
        let next = self.next;
        // An error means that the log was closed.
        let _ = self.heads.wait_for(|head| head.position >= next).await;
    }

    /// The position of the next entry that it returns.
    pub const fn position(&self) -> Position {
        self.next
    }
}

impl std::fmt::Debug for Subscription {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Subscription").field("next", &self.next).finish_non_exhaustive()
    }
}

/// An unchecked row of a log, for tools that report what is wrong with it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RawRow {
    /// The position under which it is stored.
    pub stored_position: i64,
    pub entry: Vec<u8>,
    pub payload: Vec<u8>,
}

/// The stored response for an idempotency key, with the key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RawOutcome {
    pub idempotency: Idempotency,
    /// The request's entry. `None` if it was refused.
    pub position: Option<Position>,
}

impl RawOutcome {
    pub fn from_stored(caller: String, key: String, stored: StoredOutcome) -> Self {
        let StoredOutcome { request_sha256, outcome, position } = stored;
        Self { idempotency: Idempotency { caller, key, request_sha256, outcome }, position }
    }
}

/// A log that is opened only for an audit, possibly while a server writes to it.
pub trait RawLog: Send {
    /// The head that the log claims to have.
    fn head(&mut self) -> BoxFuture<'_, Result<Head, ReadError>>;

    /// Returns a page of unchecked rows that are stored after `after` (0 for the first), in the
    /// order of their stored positions. Empty only at the end.
    fn raw_after(
        &mut self,
        after: i64,
        limit: usize,
    ) -> BoxFuture<'_, Result<Vec<RawRow>, ReadError>>;

    /// Returns the stored responses of the entries after a position, unsorted. They need some hundred bytes of memory each.
    /// Responses to refused requests have no position, and come only with [`Position::START`].
    fn outcomes(&mut self, after: Position) -> BoxFuture<'_, Result<Vec<RawOutcome>, ReadError>>;
}
