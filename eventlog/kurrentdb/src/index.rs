//! The hashes of all entries, and the places of all outcomes, so that the server needn't be asked. Contains only durable
//! entries, and no payloads.
//!
//! An *outcome* is the response to a request with an idempotency key, stored for its repetitions. That of a refused
//! request is in another stream than the log, because there is no entry. A *tile* has up to 256 neighboring hashes of
//! a level of the Merkle tree.

use std::collections::{BTreeMap, HashMap};

use strongroom_eventlog::{Digest, Position, Tile};
use strongroom_store::ReadError;
use strongroom_store::backend::{CompletedHashes, Subtree, TileSource, check_width};

/// Where an outcome is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OutcomeLocation {
    /// With its entry.
    Entry(Position),
    /// At this revision of the stream of refusals.
    Refusal(u64),
}

/// Built from the whole log when it is opened. Needs 32 bytes for each entry, and more for outcomes.
#[derive(Default)]
pub(super) struct Index {
    leaves: Vec<Digest>,
    /// The hashes of the Merkle tree's complete subtrees, by level and index.
    subtrees: BTreeMap<(u8, u64), Digest>,
    /// By the hash of caller and idempotency key.
    outcomes: HashMap<Digest, OutcomeLocation>,
}

impl Index {
    pub(super) fn leaf(&self, position: Position) -> Option<Digest> {
        let index = usize::try_from(position.previous()?.get()).ok()?;
        self.leaves.get(index).copied()
    }

    /// Adds the next entry.
    pub(super) fn add_leaf(&mut self, leaf: Digest) {
        self.leaves.push(leaf);
    }

    /// Adds completed subtrees. The leaves are already here.
    pub(super) fn add_subtrees(&mut self, completed_hashes: &CompletedHashes) {
        for Subtree { level, index, hash } in &completed_hashes.subtrees {
            self.subtrees.insert((*level, *index), *hash);
        }
    }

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

    /// Adds an outcome. If there already is one, returns and keeps that one.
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
