//! The [`ReadLog`] implementation for KurrentDB.
//!
//! Each entry fetched from the server is checked against its leaf hash in the in-memory index,
//! which this process either verified when it opened the log or has written since. An *outcome* is
//! the stored response to a request with an idempotency key.

use std::sync::{Arc, PoisonError, RwLock, RwLockWriteGuard};

use kurrentdb::RecordedEvent;
use strongroom_eventlog::{ChainError, Digest, Head, Position, Tile};
use strongroom_store::backend::Continuity;
use strongroom_store::{
    PAGE_BYTES, PAGE_LIMIT, ReadError, ReadLog, Record, StoredOutcome, Subscription, async_trait,
};
use tokio::sync::watch;

use super::connection::{Connection, ReadFailure};
use super::index::{Index, OutcomeLocation};
use super::record;
use super::refusals::fetch;

/// The maximum number of attempts to read a page while the server is unavailable.
const MAX_ATTEMPTS: usize = 3;

/// The state shared by the readers and the writer task.
pub(super) struct Shared {
    pub(super) connection: Connection,
    /// The name of the stream that holds the outcomes of refused requests.
    pub(super) refusals_stream: String,
    pub(super) index: RwLock<Index>,
}

/// The read half of the log. Each subscription holds a clone.
#[derive(Clone)]
pub(super) struct ReadHalf {
    pub(super) shared: Arc<Shared>,
    /// The latest durable head, published by the writer task.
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

    /// Decodes and verifies an event, and checks that it is the indexed entry for `expected`.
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

    /// Fetches and verifies the stored outcome for a caller's idempotency key, if there is one.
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
        outcome.stored(Some(position)).map(Some).map_err(|error| error.at(position))
    }
}

#[async_trait]
impl ReadLog for ReadHalf {
    fn head(&self) -> Head {
        *self.heads.borrow()
    }

    async fn read_from(&self, from: Position, limit: usize) -> Result<Vec<Record>, ReadError> {
        // Read only up to the durable head. Those entries must exist, whereas later ones may
        // not.
        let durable = self.head().position.get();
        let from = from.max(Position::FIRST);
        let available = (durable + 1).saturating_sub(from.get());
        let count = available.min(u64::try_from(limit).unwrap_or(u64::MAX));
        if count == 0 {
            return Ok(Vec::new());
        }
        self.shared.range(from, count).await
    }

    async fn outcome(&self, caller: &str, key: &str) -> Result<Option<StoredOutcome>, ReadError> {
        self.shared.stored(caller, key).await
    }

    async fn tiles(&self, tiles: &[Tile]) -> Result<Vec<Vec<Digest>>, ReadError> {
        let hashes = |index: &Index| tiles.iter().map(|tile| index.hashes(*tile)).collect();
        self.shared.index(hashes)
    }

    fn subscribe(&self, from: Position) -> Subscription {
        Subscription::new(Arc::new(self.clone()), self.heads.clone(), from)
    }
}
