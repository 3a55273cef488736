//! Reads entries from the server, and compares each with its leaf, which this program has verified when it opened the
//! log, or has written since.

use std::sync::{Arc, PoisonError, RwLock, RwLockWriteGuard};

use kurrentdb::RecordedEvent;
use strongroom_eventlog::{ChainError, Digest, Head, Position, Tile};
use strongroom_store::backend::Continuity;
use strongroom_store::{
    BoxFuture, PAGE_BYTES, PAGE_LIMIT, ReadError, ReadLog, Record, StoredOutcome, Subscription,
};
use tokio::sync::watch;

use super::connection::{Connection, ReadFailure};
use super::index::{Index, OutcomeLocation};
use super::record;
use super::refusals::fetch;

/// A page is requested at most so often if the connection is lost.
const MAX_ATTEMPTS: usize = 3;

/// The state that reading and writing share.
pub(super) struct Shared {
    pub(super) connection: Connection,
    /// The name of the stream with refusals.
    pub(super) refusals_stream: String,
    pub(super) index: RwLock<Index>,
}

/// The part of the log that only reads. A subscription has a clone of it.
#[derive(Clone)]
pub(super) struct Reading {
    pub(super) shared: Arc<Shared>,
    pub(super) heads: watch::Receiver<Head>,
}

impl Shared {
    pub(super) fn index<T>(&self, read: impl FnOnce(&Index) -> T) -> T {
        read(&self.index.read().unwrap_or_else(PoisonError::into_inner))
    }

    pub(super) fn index_mut(&self) -> RwLockWriteGuard<'_, Index> {
        self.index.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn read_error(&self, position: Position, failure: ReadFailure) -> ReadError {
        failure.at(&self.connection.address.stream, position)
    }

    /// Returns `count` records, starting at `from`, or fewer if they are large.
    async fn range(&self, from: Position, count: u64) -> Result<Vec<Record>, ReadError> {
        for _ in 1..MAX_ATTEMPTS {
            match self.try_range(from, count).await {
                Err(ReadError::Unavailable { .. }) => {}
                ended => return ended,
            }
        }
        self.try_range(from, count).await
    }

    async fn try_range(&self, from: Position, count: u64) -> Result<Vec<Record>, ReadError> {
        let count = usize::try_from(count).unwrap_or(PAGE_LIMIT).min(PAGE_LIMIT);
        let stream = &self.connection.address.stream;
        let revision = from.previous().map_or(0, Position::get);
        let mut reading = self
            .connection
            .read(stream, revision, count)
            .await
            .map_err(|failure| self.read_error(from, failure))?;
        let mut continuity = Continuity::from(from);
        let mut page = Vec::new();
        let mut bytes = 0;
        while page.len() < count && bytes <= PAGE_BYTES {
            let expected = continuity.next();
            let event =
                reading.next().await.map_err(|failure| self.read_error(expected, failure))?;
            let Some(event) = event else {
                let reason =
                    "it was durable, but the server's stream ends before it: it was truncated";
                return Err(ReadError::corrupt(expected, reason));
            };
            let record = self.record(expected, &event)?;
            continuity.follow(&record)?;
            bytes += record.bytes.len() + record.payload.len();
            page.push(record);
        }
        Ok(page)
    }

    fn record(&self, expected: Position, event: &RecordedEvent) -> Result<Record, ReadError> {
        let position = record::position(event.revision)?;
        if position != expected {
            return Err(ChainError::Gap { expected, actual: position }.into());
        }
        let record = record::record(expected, event)?;
        if self.index(|index| index.leaf(expected)) != Some(record.leaf()) {
            return Err(ReadError::corrupt(expected, "it was changed since the log was opened"));
        }
        Ok(record)
    }

    /// The stored response for an idempotency key.
    pub(super) async fn stored(
        &self,
        caller: &str,
        key: &str,
    ) -> Result<Option<StoredOutcome>, ReadError> {
        let name = record::Outcome::name(caller, key);
        let position = match self.index(|index| index.outcome(name)) {
            None => return Ok(None),
            Some(OutcomeLocation::Entry(position)) => position,
            Some(OutcomeLocation::Refusal(revision)) => {
                return fetch(&self.connection, &self.refusals_stream, revision, caller, key)
                    .await
                    .map(Some);
            }
        };
        let stream = &self.connection.address.stream;
        let revision = position.previous().map_or(0, Position::get);
        let read_error = |failure| self.read_error(position, failure);
        let mut reading = self.connection.read(stream, revision, 1).await.map_err(read_error)?;
        let event = reading.next().await.map_err(read_error)?;
        let missing = || ReadError::corrupt(position, "it was durable, but is missing: truncated");
        let event = event.ok_or_else(missing)?;
        self.record(position, &event)?;
        let outcome = record::outcome(position, &event)?
            .filter(|outcome| (outcome.caller.as_str(), outcome.key.as_str()) == (caller, key))
            .ok_or_else(|| {
                ReadError::corrupt(position, "its outcome was changed since the log was opened")
            })?;
        outcome.stored(Some(position)).map(Some).map_err(|why| ReadError::corrupt(position, why))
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
        Box::pin(async move {
            // Entries that are durable now must be found. Later ones may be missing.
            let durable = self.head().position.get();
            let from = from.max(Position::FIRST);
            let available = (durable + 1).saturating_sub(from.get());
            let count = available.min(u64::try_from(limit).unwrap_or(u64::MAX));
            if count == 0 {
                return Ok(Vec::new());
            }
            self.shared.range(from, count).await
        })
    }

    fn outcome<'a>(
        &'a self,
        caller: &'a str,
        key: &'a str,
    ) -> BoxFuture<'a, Result<Option<StoredOutcome>, ReadError>> {
        Box::pin(self.shared.stored(caller, key))
    }

    fn tiles<'a>(
        &'a self,
        tiles: &'a [Tile],
    ) -> BoxFuture<'a, Result<Vec<Vec<Digest>>, ReadError>> {
        let hashes = |index: &Index| tiles.iter().map(|tile| index.hashes(*tile)).collect();
        Box::pin(async move { self.shared.index(hashes) })
    }

    fn subscribe(&self, from: Position) -> Subscription {
        Subscription::new(Arc::new(self.clone()), self.heads.clone(), from)
    }
}
