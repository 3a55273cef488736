//! The Merkle tree over the log's entries (RFC 6962, section 2.1), with inclusion and consistency
//! proofs.
//!
//! Stores keep the tree as *tiles*, rows of up to 256 hashes. This module does no I/O: to build a
//! proof, the caller finds out which tiles it needs (for example with [`inclusion_tiles`]), reads
//! them, and passes them in as [`Tiles`].
//!
//! The entry at position `p` is the leaf with index `p - 1`.

use serde::{Deserialize, Serialize};

use crate::hash::{Digest, node_hash};
use crate::tree::proof::{Range, fold_peaks};
use crate::tree::tile::TILE_HEIGHT;

mod proof;
mod tile;
mod verify;

/// A tree's size and root hash, which together commit to its first `size` leaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TreeHead {
    /// The number of leaves.
    pub size: u64,
    /// The Merkle tree hash of those leaves.
    pub root: Digest,
}

impl TreeHead {
    /// The head of the empty tree, whose root is the SHA-256 of the empty string.
    pub const EMPTY: Self = Self {
        size: 0,
        root: Digest([
            0xe3, 0xb0, 0xc4, 0x42, 0x98, 0xfc, 0x1c, 0x14, 0x9a, 0xfb, 0xf4, 0xc8, 0x99, 0x6f,
            0xb9, 0x24, 0x27, 0xae, 0x41, 0xe4, 0x64, 0x9b, 0x93, 0x4c, 0xa4, 0x95, 0x99, 0x1b,
            0x78, 0x52, 0xb8, 0x55,
        ]),
    };
}

/// The roots of the full subtrees along a tree's right edge, which suffice to compute the root and
/// to append leaves.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frontier {
    size: u64,
    /// One subtree root for each set bit of `size`, largest subtree first.
    peaks: Vec<Digest>,
}

impl Frontier {
    /// Creates the frontier of an empty tree.
    pub const fn new() -> Self {
        Self { size: 0, peaks: Vec::new() }
    }

    /// Restores the frontier of a tree with `size` leaves. `tiles` must contain the tiles listed by
    /// [`crate::tree::root_tiles`].
    pub fn from_tiles(size: u64, tiles: &Tiles) -> Result<Self, ProofError> {
        let whole = Range { start: 0, end: size };
        let peaks = whole.full_subtrees().map(|subtree| subtree.hash(size, tiles));
        Ok(Self { size, peaks: peaks.collect::<Result<_, _>>()? })
    }

    /// Returns the number of leaves.
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// Computes the root hash.
    pub fn root(&self) -> Digest {
        fold_peaks(&self.peaks).unwrap_or(TreeHead::EMPTY.root)
    }

    /// Returns the size and root hash.
    pub fn head(&self) -> TreeHead {
        TreeHead { size: self.size, root: self.root() }
    }

    /// Appends a leaf.
    ///
    /// Calls `on_subtree(level, index, hash)` for each newly completed subtree whose hash belongs
    /// in a tile, lowest level first. `level` is at least 1, and `hash` covers the leaves
    /// `[index * 256^level, (index + 1) * 256^level)`.
    ///
    /// Does nothing if the tree already has 2^64-1 leaves. That can't happen to a log, which has at
    /// most 2^53-1 entries.
    pub fn push(&mut self, leaf: Digest, mut on_subtree: impl FnMut(u8, u64, Digest)) {
        let Some(size) = self.size.checked_add(1) else { return };
        let mut hash = leaf;
        for height in 1..=self.size.trailing_ones() {
            let Some(left) = self.peaks.pop() else { break };
            hash = node_hash(left, hash);
            if height.is_multiple_of(TILE_HEIGHT)
                && let Ok(level) = u8::try_from(height / TILE_HEIGHT)
            {
                on_subtree(level, self.size >> height, hash);
            }
        }
        self.peaks.push(hash);
        self.size = size;
    }
}

#[cfg(test)]
mod tests;

pub use proof::{
    consistency_tiles, inclusion_tiles, prove_consistency, prove_inclusion, root, root_tiles,
};
pub use tile::{TILE_WIDTH, Tile, TileError, Tiles};
pub use verify::{ProofError, verify_consistency, verify_inclusion};

pub(crate) use verify::MAX_PROOF_HASHES;
