//! The Merkle tree over the log's entries, as a backend stores it: the leaves in tiles of 256, and
//! the hash of each full subtree over 256 leaves, over 256², and so on. These never change, so a
//! backend only adds some, in the same transaction as the entries that complete them. The leaves
//! after the last full tile are computed from their entries.

use strongroom_eventlog::tree::{TILE_WIDTH, root_tiles};
use strongroom_eventlog::{Digest, Frontier, Position, ProofError, Tile, Tiles, TreeHead};

use crate::read::ReadError;

const HASH_BYTES: usize = 32;

/// The leaves of 256 entries, to be stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LeafTile {
    /// It starts with the entry at position `index * 256 + 1`.
    pub(crate) index: u64,
    pub(crate) hashes: Vec<Digest>,
}

/// The hash of a full subtree over `256^level` leaves, to be stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Subtree {
    /// At least 1.
    pub level: u8,
    /// Its first leaf is `index * 256^level`.
    pub index: u64,
    pub hash: Digest,
}

/// Completed hashes that are not stored yet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CompletedHashes {
    pub(crate) leaf_tiles: Vec<LeafTile>,
    /// Full subtrees above the leaf tiles.
    pub subtrees: Vec<Subtree>,
}

/// The tree's end, to which leaves are added.
#[derive(Debug, Clone, Default)]
pub struct Tree {
    /// The hashes at the tree's right edge, from which its root follows.
    frontier: Frontier,
    /// The leaves of the last tile, which isn't full.
    pending: Vec<Digest>,
    /// The backend hasn't stored them yet.
    completed_hashes: CompletedHashes,
}

impl Tree {
    pub fn new() -> Self {
        Self::default()
    }

    /// The tree of an existing log. `tiles` are those of [`Tree::needed`], and `head` was stored
    /// with the last entry. Fails if they don't match.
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
            Some(tile) => tiles.hashes(tile).unwrap_or_default().to_vec(),
            None => Vec::new(),
        };
        Ok(Self { frontier, pending, completed_hashes: CompletedHashes::default() })
    }

    /// The tiles that [`Tree::reopen`] needs.
    pub fn needed(size: u64) -> Vec<Tile> {
        root_tiles(size)
    }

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

    /// Returns the hashes that were completed since the last call. Store them with the entries.
    pub fn take_completed_hashes(&mut self) -> CompletedHashes {
        std::mem::take(&mut self.completed_hashes)
    }

    pub(crate) fn head(&self) -> TreeHead {
        self.frontier.head()
    }
}

impl LeafTile {
    /// 256 hashes of 32 bytes.
    pub(crate) fn bytes(&self) -> Vec<u8> {
        self.hashes.iter().flat_map(|hash| *hash.as_bytes()).collect()
    }
}

/// Where the hashes of a tile are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TileSource {
    /// The first `width` hashes of a stored leaf tile.
    LeafTile { index: u64, width: usize },
    /// The tile isn't full yet, so its leaves are hashes of the `width` entries from `first` on.
    Entries { first: Position, width: usize },
    /// The `width` stored subtrees from `first` on.
    Subtrees { level: u8, first: u64, width: usize },
}

impl TileSource {
    /// Finds out where `tile` is stored in a log with `durable` entries. Refuses a tile that
    /// reaches beyond them.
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

/// The first `width` hashes of a stored leaf tile.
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

pub fn check_width(tile: Tile, hashes: Vec<Digest>) -> Result<Vec<Digest>, ReadError> {
    if hashes.len() == usize::from(tile.width) {
        return Ok(hashes);
    }
    let end = tile.leaves().map_or(0, |(_, end)| end);
    let reason =
        format!("tile {tile} should have {} hashes, but {} are stored", tile.width, hashes.len());
    Err(corrupt(end, &reason))
}

/// The error for a log of `size` entries whose tree is wrong.
pub(crate) fn corrupt(size: u64, reason: &str) -> ReadError {
    let position = Position::new(size).unwrap_or(Position::START);
    ReadError::corrupt(position, format!("its tree: {reason}"))
}

/// The error for a proof that can't be made. The stored hashes suffice unless the tree is corrupt.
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
