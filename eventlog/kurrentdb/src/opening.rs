//! Verifies the whole log when it is opened, and rebuilds the in-memory index, Merkle tree and hash
//! chain.
//!
//! A stream whose metadata lets KurrentDB delete events is rejected. An *outcome* is the stored
//! response to a request with an idempotency key, which is replayed on a retry.

use strongroom_eventlog::{ChainError, HashChain, Position};
use strongroom_store::{ReadError, backend::Tree};

use super::connection::{Connection, ReadFailure};
use super::index::{Index, OutcomeLocation};
use super::record;
use super::refusals::StoredRefusal;

/// The stream metadata keys that make the server delete events.
const DELETES_EVENTS: [&str; 3] = ["$maxCount", "$maxAge", "$tb"];

/// The in-memory state derived from the log's entries.
pub(super) struct Rebuilt {
    pub(super) index: Index,
    pub(super) tree: Tree,
    pub(super) chain: HashChain,
}

/// Rejects a stream that was deleted or truncated, or that has a retention limit.
pub(super) async fn check_metadata(connection: &Connection, stream: &str) -> Result<(), ReadError> {
    let corrupt = |reason: String| ReadError::corrupt(Position::START, reason);
    let event = match connection.last(&format!("$${stream}")).await {
        Ok(None) | Err(ReadFailure::NotFound) => return Ok(()),
        Ok(Some(event)) => event,
        Err(failure) => return Err(failure.at(stream, Position::START)),
    };
    let metadata: serde_json::Map<String, serde_json::Value> = serde_json::from_slice(&event.data)
        .map_err(|error| corrupt(format!("the metadata of {stream} cannot be parsed: {error}")))?;
    match DELETES_EVENTS.iter().find(|name| metadata.contains_key(**name)) {
        None => Ok(()),
        Some(name) => Err(corrupt(format!(
            "the metadata of stream {stream} has {name}, which makes the server delete entries: \
            only an administrator can have set it, and deleted entries are lost"
        ))),
    }
}

impl Rebuilt {
    /// Reads and verifies all entries.
    pub(super) async fn read(connection: &Connection) -> Result<Self, ReadError> {
        let mut rebuilt =
            Self { index: Index::default(), tree: Tree::new(), chain: HashChain::start() };
        let mut retries_left = connection.address.retries;
        loop {
            let before = rebuilt.chain.head();
            match rebuilt.read_rest(connection).await {
                // Resume where the connection was lost. Give up only once the retries are used up
                // and an attempt makes no progress.
                Err(ReadError::Unavailable { .. })
                    if rebuilt.chain.head() != before || retries_left > 0 =>
                {
                    retries_left = retries_left.saturating_sub(1);
                }
                ended => return ended.map(|()| rebuilt),
            }
        }
    }

    /// Reads and verifies the entries after the current head.
    async fn read_rest(&mut self, connection: &Connection) -> Result<(), ReadError> {
        let stream = &connection.address.stream;
        let next = self.chain.head().position.get();
        let mut reading = match connection.read(stream, next, usize::MAX).await {
            Ok(reading) => reading,
            Err(failure) => return self.empty_or_error(stream, failure),
        };
        loop {
            match reading.next().await {
                Ok(Some(event)) => self.add(&event)?,
                Ok(None) => return Ok(()),
                Err(failure) => return self.empty_or_error(stream, failure),
            }
        }
    }

    /// Treats a missing stream as an empty log if no entry has been read yet. Anything else is an
    /// error.
    fn empty_or_error(&self, stream: &str, failure: ReadFailure) -> Result<(), ReadError> {
        let last = self.chain.head().position;
        let is_empty = failure == ReadFailure::NotFound && last == Position::START;
        if is_empty { Ok(()) } else { Err(failure.at(stream, last)) }
    }

    /// Verifies the next entry, and adds it to the chain, tree and index.
    fn add(&mut self, event: &kurrentdb::RecordedEvent) -> Result<(), ReadError> {
        let position = record::position(event.revision)?;
        let before = self.chain.head().position;
        let expected = before.next().ok_or(ChainError::Full { position: before })?;
        if position > expected {
            return Err(ChainError::Gap { expected, actual: position }.into());
        }
        let (entry, _) = record::lines(event);
        self.chain.extend(entry, &event.data)?;
        record::check_id(event).map_err(|error| error.at(expected))?;
        record::check_type(expected, event)?;
        if let Some(outcome) = record::outcome(expected, event)? {
            outcome.stored(Some(expected)).map_err(|error| error.at(expected))?;
            let name = record::Outcome::name(&outcome.caller, &outcome.key);
            if self.index.add_outcome(name, OutcomeLocation::Entry(expected)).is_some() {
                let reason = format!("key {} of {} has two outcomes", outcome.key, outcome.caller);
                return Err(ReadError::corrupt(expected, reason));
            }
        }
        let leaf = self.chain.head().leaf;
        self.tree.push(leaf);
        self.index.add_leaf(leaf);
        self.index.add_subtrees(&self.tree.take_completed_hashes());
        Ok(())
    }

    /// Indexes the outcomes of refused requests. Each records the log head at which it was decided,
    /// and this log must contain that head.
    pub(super) fn with_refusals(mut self, refusals: &[StoredRefusal]) -> Result<Self, ReadError> {
        for StoredRefusal { revision, name, decided_after } in refusals {
            if decided_after.position > Position::START
                && self.index.leaf(decided_after.position) != Some(decided_after.leaf)
            {
                let reason = format!(
                    "the refusal at revision {revision} was decided when entry {} had leaf {}, \
                     which this log doesn't have: it was truncated or replaced",
                    decided_after.position, decided_after.leaf
                );
                return Err(ReadError::corrupt(decided_after.position, reason));
            }
            // Two Strongroom servers wrote concurrently. The entry wins, because it is in the log.
            if let Some(OutcomeLocation::Entry(position)) =
                self.index.add_outcome(*name, OutcomeLocation::Refusal(*revision))
            {
                tracing::error!(revision, %position, "a key has both a refusal and an entry: the entry counts");
            }
        }
        Ok(self)
    }
}
