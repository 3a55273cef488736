//! The in-memory index of a KurrentDB log: every entry's hash and every outcome's location, so that
//! these lookups need no server call. It covers only durable entries, and holds no payloads.
//!
//! An *outcome* is the stored response to a request with an idempotency key, which is replayed on a
//! retry. A refused request has no log entry, so its outcome is kept in a separate stream. A *tile*
//! is a row of up to 256 adjacent hashes on one level of the Merkle tree.

use std::collections::{BTreeMap, HashMap};

use strongroom_eventlog::{Digest, Position, Tile};
use strongroom_store::ReadError;
use strongroom_store::backend::{CompletedHashes, Subtree, TileSource, check_width};

/// Where an outcome is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OutcomeLocation {
    /// In the metadata of the entry at this position.
    Entry(Position),
    /// At this revision of the refusals stream.
    Refusal(u64),
}

/// The index, rebuilt from the whole log when it is opened. It takes 32 bytes per entry, plus the
/// outcomes.
#[derive(Default)]
pub(super) struct Index {
    /// The leaf hash of each entry, in log order.
    leaves: Vec<Digest>,
    /// The hashes of the Merkle tree's complete subtrees, by level and index.
    subtrees: BTreeMap<(u8, u64), Digest>,
    /// Keyed by the hash of the caller and the idempotency key.
    outcomes: HashMap<Digest, OutcomeLocation>,
}

impl Index {
    pub(super) fn leaf(&self, position: Position) -> Option<Digest> {
        let index = usize::try_from(position.previous()?.get()).ok()?;
        self.leaves.get(index).copied()
    }

    /// Appends the leaf hash of the next entry.
    pub(super) fn add_leaf(&mut self, leaf: Digest) {
        self.leaves.push(leaf);
    }

    /// Adds newly completed subtrees. Leaf hashes are added separately, by [`Self::add_leaf`].
    pub(super) fn add_subtrees(&mut self, completed_hashes: &CompletedHashes) {
        for Subtree { level, index, hash } in &completed_hashes.subtrees {
            self.subtrees.insert((*level, *index), *hash);
        }
    }

    /// Returns the hashes of a tile.
    pub(super) fn hashes(&self, tile: Tile) -> Result<Vec<Digest>, ReadError> {
        let leaves = |first: u64, width| {
            let from = usize::try_from(first).unwrap_or(usize::MAX);
            self.leaves.iter().skip(from).take(width).copied().collect()
        };
        let durable = u64::try_from(self.leaves.len()).ok().and_then(Position::new);
        let hashes = match TileSource::for_tile(tile, durable.unwrap_or(Position::START))? {
            TileSource::LeafTile { index, width } => leaves(index.saturating_mul(256), width),
            TileSource::Entries { first, width } => {
                leaves(first.previous().map_or(0, Position::get), width)
            }
            TileSource::Subtrees { level, first, width } => {
                let from = self.subtrees.range((level, first)..).take(width);
                from.map(|(_, hash)| *hash).collect()
            }
        };
        check_width(tile, hashes)
    }

    /// Records an outcome's location. If `name` already has one, keeps and returns that instead.
    pub(super) fn add_outcome(
        &mut self,
        name: Digest,
        location: OutcomeLocation,
    ) -> Option<OutcomeLocation> {
        let existing = self.outcomes.get(&name).copied();
        if existing.is_none() {
            self.outcomes.insert(name, location);
        }
        existing
    }

    pub(super) fn outcome(&self, name: Digest) -> Option<OutcomeLocation> {
        self.outcomes.get(&name).copied()
    }
}
