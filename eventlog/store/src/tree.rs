//! The storage layout of the Merkle tree over the log's entries, shared by all backends.
//!
//! A *tile* is a run of up to 256 hashes at one level of the tree. A backend stores each complete
//! tile of leaves, and the root of each complete subtree of 256 leaves, 256² leaves, and so on.
//! These never change, so the backend only inserts them, in the same transaction as the entries
//! that complete them. Leaves after the last complete tile are hashed from their entries on demand.

use strongroom_eventlog::tree::{TILE_WIDTH, root_tiles};
use strongroom_eventlog::{Digest, Frontier, Position, ProofError, Tile, Tiles, TreeHead};

use crate::read::ReadError;

const HASH_BYTES: usize = 32;

/// A complete tile of 256 leaf hashes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LeafTile {
    /// The tile's number. Its first leaf is the entry at position `index * 256 + 1`.
    pub(crate) index: u64,
    pub(crate) hashes: Vec<Digest>,
}

/// The root of a complete subtree over `256^level` leaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Subtree {
    /// The subtree's level, at least 1.
    pub level: u8,
    /// The subtree's number within its level. Its first leaf is `index * 256^level`.
    pub index: u64,
    /// The subtree's root hash.
    pub hash: Digest,
}

/// Tiles and subtrees that are complete, but that the backend has not stored yet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CompletedHashes {
    pub(crate) leaf_tiles: Vec<LeafTile>,
    /// The newly completed subtrees, at all levels.
    pub subtrees: Vec<Subtree>,
}

/// The in-memory right edge of the Merkle tree: enough to append leaves and compute the root.
#[derive(Debug, Clone, Default)]
pub struct Tree {
    /// The hashes along the tree's right edge, which determine its root.
    frontier: Frontier,
    /// The leaves of the last, incomplete tile.
    pending: Vec<Digest>,
    /// Hashes that the backend has yet to take and store.
    completed_hashes: CompletedHashes,
}

impl Tree {
    /// Creates an empty tree.
    pub fn new() -> Self {
        Self::default()
    }

    /// Restores the tree of an existing log from the tiles that [`Tree::needed`] lists.
    ///
    /// # Errors
    ///
    /// [`ReadError::Corrupt`] if `tiles` don't hash to `head`, the tree head that was stored with
    /// the last entry.
    pub fn reopen(head: TreeHead, tiles: &Tiles) -> Result<Self, ReadError> {
        let frontier = Frontier::from_tiles(head.size, tiles)
            .map_err(|error| corrupt(head.size, &error.to_string()))?;
        let root = frontier.root();
        if root != head.root {
            let reason = format!(
                "the stored tree has the root {root} at size {}, but the head row has {}",
                head.size, head.root
            );
            return Err(corrupt(head.size, &reason));
        }
        let pending = match Tile::in_tree(0, head.size / u64::from(TILE_WIDTH), head.size) {
            Some(tile) => tiles
                .hashes(tile)
                .ok_or_else(|| corrupt(head.size, "the last tile is missing"))?
                .to_vec(),
            None => Vec::new(),
        };
        Ok(Self { frontier, pending, completed_hashes: CompletedHashes::default() })
    }

    /// Returns the tiles that [`Tree::reopen`] needs for a tree of `size` leaves.
    pub fn needed(size: u64) -> Vec<Tile> {
        root_tiles(size)
    }

    /// Appends a leaf, and queues any tile or subtree that it completes for
    /// [`Self::take_completed_hashes`].
    pub fn push(&mut self, leaf: Digest) {
        let subtrees = &mut self.completed_hashes.subtrees;
        let index = self.frontier.size() / u64::from(TILE_WIDTH);
        self.frontier
            .push(leaf, |level, index, hash| subtrees.push(Subtree { level, index, hash }));
        self.pending.push(leaf);
        if self.pending.len() == usize::from(TILE_WIDTH) {
            let hashes = std::mem::take(&mut self.pending);
            self.completed_hashes.leaf_tiles.push(LeafTile { index, hashes });
        }
    }

    /// Takes the hashes completed since the last call. Store them in the same transaction as the
    /// entries.
    pub fn take_completed_hashes(&mut self) -> CompletedHashes {
        std::mem::take(&mut self.completed_hashes)
    }

    pub(crate) fn head(&self) -> TreeHead {
        self.frontier.head()
    }
}

impl LeafTile {
    /// Returns the stored encoding: 256 concatenated hashes of 32 bytes.
    pub(crate) fn bytes(&self) -> Vec<u8> {
        self.hashes.iter().flat_map(|hash| *hash.as_bytes()).collect()
    }
}

/// Where a backend must read the hashes of a requested tile from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TileSource {
    /// A prefix of a stored leaf tile.
    LeafTile {
        /// The tile's number.
        index: u64,
        /// How many of its hashes to return.
        width: usize,
    },
    /// The incomplete last leaf tile, whose leaves must be hashed from their entries.
    Entries {
        /// The position of the first entry.
        first: Position,
        /// The number of entries.
        width: usize,
    },
    /// Consecutive stored subtree roots.
    Subtrees {
        /// The level of the subtrees, at least 1.
        level: u8,
        /// The index of the first subtree.
        first: u64,
        /// The number of subtrees.
        width: usize,
    },
}

impl TileSource {
    /// Locates `tile` in a log whose last durable entry is at `durable`.
    ///
    /// # Errors
    ///
    /// [`ReadError::Unavailable`] if the tile is empty or extends past that entry.
    pub fn for_tile(tile: Tile, durable: Position) -> Result<Self, ReadError> {
        let size = durable.get();
        let beyond = || ReadError::Unavailable {
            reason: format!("tile {tile} reaches beyond the log, which has {size} entries"),
        };
        let widest = Tile::in_tree(tile.level, tile.index, size).ok_or_else(beyond)?;
        if tile.width == 0 || tile.width > widest.width {
            return Err(beyond());
        }
        let width = usize::from(tile.width);
        let first = tile.index.checked_mul(u64::from(TILE_WIDTH)).ok_or_else(beyond)?;
        if tile.level > 0 {
            return Ok(Self::Subtrees { level: tile.level, first, width });
        }
        if widest.is_full() {
            return Ok(Self::LeafTile { index: tile.index, width });
        }
        let first = first.checked_add(1).and_then(Position::new).ok_or_else(beyond)?;
        Ok(Self::Entries { first, width })
    }
}

/// Decodes the first `width` hashes of a stored leaf tile.
pub(crate) fn leaf_hashes(
    index: u64,
    bytes: &[u8],
    width: usize,
) -> Result<Vec<Digest>, ReadError> {
    let (hashes, rest) = bytes.as_chunks::<HASH_BYTES>();
    if hashes.len() != usize::from(TILE_WIDTH) || !rest.is_empty() {
        let reason = format!("leaf tile {index} has {} bytes, but must have 8192", bytes.len());
        return Err(corrupt(index.saturating_add(1).saturating_mul(256), &reason));
    }
    Ok(hashes.iter().take(width).map(|hash| Digest(*hash)).collect())
}

/// Returns `hashes` if there are exactly as many as `tile` is wide.
///
/// # Errors
///
/// [`ReadError::Corrupt`] otherwise, as when rows are missing.
pub fn check_width(tile: Tile, hashes: Vec<Digest>) -> Result<Vec<Digest>, ReadError> {
    if hashes.len() == usize::from(tile.width) {
        return Ok(hashes);
    }
    let end = tile.leaves().map_or(0, |(_, end)| end);
    let reason =
        format!("tile {tile} should have {} hashes, but {} are stored", tile.width, hashes.len());
    Err(corrupt(end, &reason))
}

/// Creates the error for a corrupt Merkle tree in a log of `size` entries.
pub(crate) fn corrupt(size: u64, reason: &str) -> ReadError {
    let position = Position::new(size).unwrap_or(Position::START);
    ReadError::corrupt(position, format!("its tree: {reason}"))
}

/// Reports a failed proof as corruption, because an intact tree always yields a valid one.
pub(crate) fn no_proof(size: u64, error: ProofError) -> ReadError {
    corrupt(size, &error.to_string())
}

#[cfg(test)]
mod tests {
    use strongroom_eventlog::leaf_hash;

    use super::*;

    fn leaves(count: u64) -> Vec<Digest> {
        (0..count).map(|number| leaf_hash(&number.to_be_bytes())).collect()
    }

    #[test]
    fn what_grew_is_every_full_leaf_tile_and_subtree_once() {
        let mut tree = Tree::new();
        let mut completed_hashes = CompletedHashes::default();
        for leaf in leaves(600) {
            tree.push(leaf);
            let more = tree.take_completed_hashes();
            completed_hashes.leaf_tiles.extend(more.leaf_tiles);
            completed_hashes.subtrees.extend(more.subtrees);
        }
        let tiles = completed_hashes.leaf_tiles.iter().map(|tile| (tile.index, tile.hashes.len()));
        assert_eq!(tiles.collect::<Vec<_>>(), [(0, 256), (1, 256)]);
        let subtrees: Vec<_> = completed_hashes
            .subtrees
            .iter()
            .map(|subtree| (subtree.level, subtree.index))
            .collect();
        assert_eq!(subtrees, [(1, 0), (1, 1)]);
        assert_eq!(tree.take_completed_hashes(), CompletedHashes::default());
    }

    #[test]
    fn a_tile_beyond_the_log_is_refused_and_never_cut_short() {
        let durable = Position::new(300).unwrap();
        let source =
            |level, index, width| TileSource::for_tile(Tile { level, index, width }, durable);
        assert_eq!(source(0, 0, 256), Ok(TileSource::LeafTile { index: 0, width: 256 }));
        assert_eq!(source(0, 0, 7), Ok(TileSource::LeafTile { index: 0, width: 7 }));
        let first = Position::new(257).unwrap();
        assert_eq!(source(0, 1, 44), Ok(TileSource::Entries { first, width: 44 }));
        assert_eq!(source(1, 0, 1), Ok(TileSource::Subtrees { level: 1, first: 0, width: 1 }));
        for (level, index, width) in
            [(0, 1, 45), (0, 1, 0), (0, 2, 1), (1, 0, 2), (2, 0, 1), (63, 1, 1), (0, u64::MAX, 1)]
        {
            let refused = source(level, index, width);
            assert!(matches!(refused, Err(ReadError::Unavailable { .. })), "{refused:?}");
        }
    }
}
