//! An in-memory log backend for tests, which passes the same conformance suite as the persistent
//! ones.
//!
//! Like them, it only provides storage. The store crate's [`Tip`] decides whether an append extends
//! the head, and its [`Tree`] computes the Merkle tree hashes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use strongroom_eventlog::export::RawEntry;
use strongroom_eventlog::{Digest, Head, Position, Tile, Timestamp, leaf_hash};
use tokio::sync::watch;

use strongroom_store::backend::{CheckedAppend, Continuity, Row, Tip};
use strongroom_store::backend::{Subtree, TileSource, Tree, check_width};
use strongroom_store::{Append, AppendError, Appended, StoredOutcome};
use strongroom_store::{AppendLog, BoxFuture, ReadLog};
use strongroom_store::{PAGE_LIMIT, ReadError, Record};
use strongroom_store::{RawLog, RawOutcome, RawRow};
use strongroom_store::{Subscription, async_trait};

/// An event log held in memory. Clones share the same log.
#[derive(Clone)]
pub struct MemoryLog {
    state: Arc<Mutex<State>>,
    /// Publishes each new head to subscriptions.
    heads: Arc<watch::Sender<Head>>,
}

struct State {
    tip: Tip,
    contents: Contents,
}

/// The equivalent of a persistent backend's tables.
#[derive(Default)]
struct Contents {
    entries: Vec<RawEntry>,
    /// Stored responses, keyed by caller and idempotency key.
    outcomes: BTreeMap<(String, String), StoredOutcome>,

    /// Hashes of complete Merkle subtrees, keyed by level and index.
    subtrees: BTreeMap<(u8, u64), Digest>,
}

impl Default for MemoryLog {
    fn default() -> Self {
        let tip = Tip::new(Head::EMPTY, Timestamp::EPOCH, Tree::new());
        let state = Mutex::new(State { tip, contents: Contents::default() });
        Self { state: Arc::new(state), heads: Arc::new(watch::Sender::new(Head::EMPTY)) }
    }
}

impl MemoryLog {
    /// Runs `work` with the state locked.
    fn with<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        work(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Applies an append and publishes the new head under one lock, so heads are published in
    /// order.
    fn append_now(&self, checked: CheckedAppend) -> Result<Appended, AppendError> {
        self.with(|state| {
            let appended = state.append(checked)?;
            self.heads.send_replace(appended.head);
            Ok(appended)
        })
    }
}

impl State {
    fn append(&mut self, checked: CheckedAppend) -> Result<Appended, AppendError> {
        let contents = &mut self.contents;
        if let Some(key) = &checked.idempotency {
            key.check(contents.outcome(&key.caller, &key.key))?;
        }
        let appended = self.tip.extend(&checked)?;
        let position = checked.position();
        let pair = |row: Row| RawEntry { entry: row.entry, payload: row.payload };
        contents.entries.extend(checked.rows.into_iter().map(pair));
        let completed_hashes = self.tip.completed_hashes();
        let subtree = |Subtree { level, index, hash }| ((level, index), hash);
        contents.subtrees.extend(completed_hashes.subtrees.into_iter().map(subtree));
        if let Some(key) = checked.idempotency {
            contents.outcomes.insert(key.name(), key.stored(position));
        }
        Ok(appended)
    }
}

impl Contents {
    fn outcome(&self, caller: &str, key: &str) -> Option<StoredOutcome> {
        self.outcomes.get(&(caller.to_owned(), key.to_owned())).cloned()
    }

    fn record(&self, position: Position) -> Option<Result<Record, ReadError>> {
        let index = usize::try_from(position.previous()?.get()).ok()?;
        let RawEntry { entry, payload } = self.entries.get(index)?.clone();
        Some(Record::checked(position, entry, payload))
    }

    fn page(&self, from: Position, limit: usize) -> Result<Vec<Record>, ReadError> {
        let mut continuity = Continuity::from(from.max(Position::FIRST));
        let mut page = Vec::new();
        while page.len() < limit.min(PAGE_LIMIT) {
            let Some(record) = self.record(continuity.next()) else { break };
            let record = record?;
            continuity.follow(&record)?;
            page.push(record);
        }
        Ok(page)
    }

    /// Returns the hashes of a Merkle tree tile. Leaf hashes are recomputed from the entries.
    fn hashes(&self, tile: Tile) -> Result<Vec<Digest>, ReadError> {
        let size = u64::try_from(self.entries.len()).unwrap_or(u64::MAX);
        let durable = Position::new(size).unwrap_or(Position::START);
        let hashes = match TileSource::for_tile(tile, durable)? {
            TileSource::LeafTile { index, width } => {
                let entries = self.entries.iter().skip(usize::try_from(index * 256).unwrap());
                entries.take(width).map(|pair| leaf_hash(&pair.entry)).collect()
            }
            TileSource::Entries { first, width } => {
                let before = first.previous().map_or(0, Position::get);
                let entries =
                    self.entries.iter().skip(usize::try_from(before).unwrap_or(usize::MAX));
                entries.take(width).map(|pair| leaf_hash(&pair.entry)).collect()
            }
            TileSource::Subtrees { level, first, width } => {
                let from = self.subtrees.range((level, first)..).take(width);
                from.map(|(_, hash)| *hash).collect()
            }
        };
        check_width(tile, hashes)
    }
}

#[async_trait]
impl ReadLog for MemoryLog {
    fn head(&self) -> Head {
        *self.heads.borrow()
    }

    async fn read_from(&self, from: Position, limit: usize) -> Result<Vec<Record>, ReadError> {
        self.with(|state| state.contents.page(from, limit))
    }

    async fn outcome(&self, caller: &str, key: &str) -> Result<Option<StoredOutcome>, ReadError> {
        Ok(self.with(|state| state.contents.outcome(caller, key)))
    }

    async fn tiles(&self, tiles: &[Tile]) -> Result<Vec<Vec<Digest>>, ReadError> {
        let hashes =
            |state: &mut State| tiles.iter().map(|tile| state.contents.hashes(*tile)).collect();
        self.with(hashes)
    }

    fn subscribe(&self, from: Position) -> Subscription {
        Subscription::new(Arc::new(self.clone()), self.heads.subscribe(), from)
    }
}

impl AppendLog for MemoryLog {
    fn append(&self, append: Append) -> BoxFuture<'static, Result<Appended, AppendError>> {
        let appended = CheckedAppend::new(append).and_then(|checked| self.append_now(checked));
        Box::pin(async move { appended })
    }

    fn stop_reason(&self) -> Option<String> {
        None
    }
}

#[async_trait]
impl RawLog for MemoryLog {
    async fn head(&mut self) -> Result<Head, ReadError> {
        Ok(*self.heads.borrow())
    }

    async fn raw_after(&mut self, after: i64, limit: usize) -> Result<Vec<RawRow>, ReadError> {
        let after = usize::try_from(after).unwrap_or(0);
        let limit = limit.min(PAGE_LIMIT);
        let page = self.with(|state| {
            let pairs = state.contents.entries.iter().zip(1_i64..).skip(after).take(limit);
            let row = |(pair, stored_position): (&RawEntry, i64)| {
                let RawEntry { entry, payload } = pair.clone();
                RawRow { stored_position, entry, payload }
            };
            pairs.map(row).collect()
        });
        Ok(page)
    }

    async fn outcomes(&mut self, after: Position) -> Result<Vec<RawOutcome>, ReadError> {
        let outcomes = self.with(|state| {
            let outcomes =
                state.contents.outcomes.iter().filter(|(_, stored)| {
                    after == Position::START || stored.position > Some(after)
                });
            let outcomes = outcomes.map(|((caller, key), stored)| {
                RawOutcome::from_stored(caller.clone(), key.clone(), stored.clone())
            });
            outcomes.collect()
        });
        Ok(outcomes)
    }
}
