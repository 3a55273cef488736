//! Creates proofs (RFC 6962, sections 2.1.1 and 2.1.2). Each hash of a proof covers a range of
//! leaves. It is computed from full subtrees, whose hashes are in tiles, rows of up to 256 hashes.
//! The caller first asks which tiles a proof needs, and reads them.

use std::collections::BTreeSet;

use crate::hash::{Digest, node_hash};
use crate::tree::TreeHead;
use crate::tree::tile::{TILE_HEIGHT, Tile, Tiles};
use crate::tree::verify::ProofError;

/// The tiles that [`root`] and [`crate::Frontier::from_tiles`] need.
pub fn root_tiles(size: u64) -> Vec<Tile> {
    tiles_of(&[Range { start: 0, end: size }], size)
}

/// The tiles that [`prove_inclusion`] needs. Empty if there is no such proof.
pub fn inclusion_tiles(index: u64, size: u64) -> Vec<Tile> {
    inclusion_ranges(index, size).map_or_else(|_| Vec::new(), |ranges| tiles_of(&ranges, size))
}

/// The tiles that [`prove_consistency`] needs. Empty if there is no such proof.
pub fn consistency_tiles(old: u64, new: u64) -> Vec<Tile> {
    consistency_ranges(old, new).map_or_else(|_| Vec::new(), |ranges| tiles_of(&ranges, new))
}

pub fn root(size: u64, tiles: &Tiles) -> Result<Digest, ProofError> {
    if size == 0 {
        return Ok(TreeHead::EMPTY.root);
    }
    Range { start: 0, end: size }.hash(size, tiles)
}

/// The audit path of the leaf `index`, starting with its sibling.
pub fn prove_inclusion(index: u64, size: u64, tiles: &Tiles) -> Result<Vec<Digest>, ProofError> {
    hashes_of(&inclusion_ranges(index, size)?, size, tiles)
}

/// Proves that the tree with `new` leaves begins with the tree with `old` leaves. The proof is
/// empty if `old` is 0 or equal to `new`.
pub fn prove_consistency(old: u64, new: u64, tiles: &Tiles) -> Result<Vec<Digest>, ProofError> {
    hashes_of(&consistency_ranges(old, new)?, new, tiles)
}

fn tiles_of(ranges: &[Range], size: u64) -> Vec<Tile> {
    let subtrees = ranges.iter().flat_map(|range| range.full_subtrees());
    subtrees.filter_map(|subtree| subtree.tile(size)).collect::<BTreeSet<_>>().into_iter().collect()
}

fn hashes_of(ranges: &[Range], size: u64, tiles: &Tiles) -> Result<Vec<Digest>, ProofError> {
    ranges.iter().map(|range| range.hash(size, tiles)).collect()
}

/// The ranges of PATH in RFC 6962, section 2.1.1.
fn inclusion_ranges(index: u64, size: u64) -> Result<Vec<Range>, ProofError> {
    if index >= size {
        return Err(ProofError::NoSuchLeaf { index, size });
    }
    let mut node = Range { start: 0, end: size };
    let mut path = Vec::new();
    while node.len() > 1 {
        let (left, right) = node.split();
        let inside_left = index < left.end;
        path.push(if inside_left { right } else { left });
        node = if inside_left { left } else { right };
    }
    path.reverse();
    Ok(path)
}

/// The ranges of PROOF in RFC 6962, section 2.1.2.
fn consistency_ranges(old: u64, new: u64) -> Result<Vec<Range>, ProofError> {
    if old > new {
        return Err(ProofError::Shrunk { old, new });
    }
    if old == 0 {
        return Ok(Vec::new());
    }
    let mut node = Range { start: 0, end: new };
    let mut proof = Vec::new();
    while node.end != old {
        let (left, right) = node.split();
        let inside_left = old <= left.end;
        proof.push(if inside_left { right } else { left });
        node = if inside_left { left } else { right };
    }
    // A node at the start of the tree is the old tree, and the verifier has its root.
    if node.start != 0 {
        proof.push(node);
    }
    proof.reverse();
    Ok(proof)
}

/// The leaves `start..end`, which are a node of some tree. So `start` is a multiple of the smallest
/// power of two that is at least the length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Range {
    pub(crate) start: u64,
    pub(crate) end: u64,
}

/// A full subtree over the leaves `[index * 2^height, (index + 1) * 2^height)`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FullSubtree {
    height: u32,
    index: u64,
}

impl Range {
    pub(crate) const fn len(self) -> u64 {
        self.end.saturating_sub(self.start)
    }

    /// Splits after the largest power of two below the length, as RFC 6962 does. The length must be
    /// more than 1.
    pub(crate) fn split(self) -> (Self, Self) {
        let left = 1_u64 << self.len().saturating_sub(1).checked_ilog2().unwrap_or(0);
        let middle = self.start.saturating_add(left);
        (Self { start: self.start, end: middle }, Self { start: middle, end: self.end })
    }

    /// Splits into full subtrees from left to right. Each is smaller than the one before.
    pub(crate) fn full_subtrees(self) -> impl Iterator<Item = FullSubtree> {
        let mut start = self.start;
        std::iter::from_fn(move || {
            let height = self.end.checked_sub(start)?.checked_ilog2()?;
            let subtree = FullSubtree { height, index: start >> height };
            start = start.saturating_add(1 << height);
            Some(subtree)
        })
    }

    /// The Merkle tree hash. Fails if the range is empty.
    pub(crate) fn hash(self, size: u64, tiles: &Tiles) -> Result<Digest, ProofError> {
        let mut peaks = Vec::new();
        for subtree in self.full_subtrees() {
            peaks.push(subtree.hash(size, tiles)?);
        }
        fold_peaks(&peaks).ok_or(ProofError::Empty)
    }
}

/// Combines the roots of full subtrees, from left to right, each smaller than the one before.
pub(crate) fn fold_peaks(peaks: &[Digest]) -> Option<Digest> {
    let (last, rest) = peaks.split_last()?;
    Some(rest.iter().rev().fold(*last, |right, left| node_hash(*left, right)))
}

impl FullSubtree {
    /// The tile that contains the subtree's hashes, in a tree of `size` leaves.
    pub(crate) fn tile(self, size: u64) -> Option<Tile> {
        let level = u8::try_from(self.height / TILE_HEIGHT).ok()?;
        let first = self.index.checked_shl(self.height % TILE_HEIGHT)?;
        Tile::in_tree(level, first >> TILE_HEIGHT, size)
    }

    pub(crate) fn hash(self, size: u64, tiles: &Tiles) -> Result<Digest, ProofError> {
        let tile = self.tile(size).ok_or(ProofError::Empty)?;
        let hashes = tiles.hashes(tile).ok_or(ProofError::MissingTile { tile })?;
        if hashes.len() != usize::from(tile.width) {
            return Err(ProofError::TileWidth { tile, actual: hashes.len() });
        }
        let count = 1_usize << (self.height % TILE_HEIGHT);
        // A tile has 256 hashes, so the lowest 8 bits are the place in the tile.
        let first = (self.index << (self.height % TILE_HEIGHT)) & 0xff;
        let row = usize::try_from(first)
            .ok()
            .and_then(|first| hashes.get(first..first.checked_add(count)?))
            .ok_or(ProofError::TileWidth { tile, actual: hashes.len() })?;
        Ok(root_of_row(row))
    }
}

/// The root over hashes whose number is a power of two.
fn root_of_row(row: &[Digest]) -> Digest {
    if row.len() <= 1 {
        return row.first().copied().unwrap_or_default();
    }
    let (left, right) = row.split_at(row.len() / 2);
    node_hash(root_of_row(left), root_of_row(right))
}
