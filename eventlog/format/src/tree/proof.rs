//! Builds inclusion and consistency proofs (RFC 6962, sections 2.1.1 and 2.1.2).
//!
//! Each hash in a proof covers a range of leaves, and is computed from full subtrees whose hashes
//! are stored in *tiles* (rows of up to 256 hashes). The caller first gets the list of tiles from a
//! `…_tiles` function, reads them, and then builds the proof.

use std::collections::BTreeSet;

use crate::hash::{Digest, node_hash};
use crate::tree::TreeHead;
use crate::tree::tile::{TILE_HEIGHT, Tile, Tiles};
use crate::tree::verify::ProofError;

/// Returns the tiles that [`root`] and [`crate::Frontier::from_tiles`] need.
pub fn root_tiles(size: u64) -> Vec<Tile> {
    tiles_of(&[Range { start: 0, end: size }], size)
}

/// Returns the tiles that [`prove_inclusion`] needs, or none if `index` is not in the tree.
pub fn inclusion_tiles(index: u64, size: u64) -> Vec<Tile> {
    inclusion_ranges(index, size).map_or_else(|_| Vec::new(), |ranges| tiles_of(&ranges, size))
}

/// Returns the tiles that [`prove_consistency`] needs, or none if `old` exceeds `new`.
pub fn consistency_tiles(old: u64, new: u64) -> Vec<Tile> {
    consistency_ranges(old, new).map_or_else(|_| Vec::new(), |ranges| tiles_of(&ranges, new))
}

/// Computes the root hash of the tree with `size` leaves from the tiles listed by [`root_tiles`].
pub fn root(size: u64, tiles: &Tiles) -> Result<Digest, ProofError> {
    if size == 0 {
        return Ok(TreeHead::EMPTY.root);
    }
    Range { start: 0, end: size }.hash(size, tiles)
}

/// Returns the inclusion proof (audit path) of leaf `index`, starting with its sibling.
pub fn prove_inclusion(index: u64, size: u64, tiles: &Tiles) -> Result<Vec<Digest>, ProofError> {
    hashes_of(&inclusion_ranges(index, size)?, size, tiles)
}

/// Returns the proof that the tree with `old` leaves is a prefix of the tree with `new` leaves. The
/// proof is empty if `old` is 0 or equals `new`.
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

/// Returns the leaf range of each hash in `PATH` (RFC 6962, section 2.1.1).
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

/// Returns the leaf range of each hash in `PROOF` (RFC 6962, section 2.1.2).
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
    // A node that starts at leaf 0 is the old tree itself, whose root the verifier already has.
    if node.start != 0 {
        proof.push(node);
    }
    proof.reverse();
    Ok(proof)
}

/// The leaves `start..end` under one tree node. `start` is therefore a multiple of the length
/// rounded up to a power of two.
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

    /// Splits at the largest power of two below the length, as RFC 6962 specifies. The length must
    /// be greater than 1.
    pub(crate) fn split(self) -> (Self, Self) {
        let left = 1_u64 << self.len().saturating_sub(1).checked_ilog2().unwrap_or(0);
        let middle = self.start.saturating_add(left);
        (Self { start: self.start, end: middle }, Self { start: middle, end: self.end })
    }

    /// Decomposes the range into full subtrees of decreasing size, from left to right.
    pub(crate) fn full_subtrees(self) -> impl Iterator<Item = FullSubtree> {
        let mut start = self.start;
        std::iter::from_fn(move || {
            let height = self.end.checked_sub(start)?.checked_ilog2()?;
            let subtree = FullSubtree { height, index: start >> height };
            start = start.saturating_add(1 << height);
            Some(subtree)
        })
    }

    /// Computes the range's Merkle tree hash. Fails if the range is empty or a tile is missing.
    pub(crate) fn hash(self, size: u64, tiles: &Tiles) -> Result<Digest, ProofError> {
        let mut peaks = Vec::new();
        for subtree in self.full_subtrees() {
            peaks.push(subtree.hash(size, tiles)?);
        }
        fold_peaks(&peaks).ok_or(ProofError::Empty)
    }
}

/// Combines the roots of adjacent full subtrees of decreasing size into one root. Returns `None` if
/// there are none.
pub(crate) fn fold_peaks(peaks: &[Digest]) -> Option<Digest> {
    let (last, rest) = peaks.split_last()?;
    Some(rest.iter().rev().fold(*last, |right, left| node_hash(*left, right)))
}

impl FullSubtree {
    /// Returns the tile from which this subtree's hash is computed, in a tree of `size` leaves.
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
        // A tile holds 256 hashes, so the low 8 bits are the offset within it.
        let first = (self.index << (self.height % TILE_HEIGHT)) & 0xff;
        let row = usize::try_from(first)
            .ok()
            .and_then(|first| hashes.get(first..first.checked_add(count)?))
            .ok_or(ProofError::TileWidth { tile, actual: hashes.len() })?;
        Ok(root_of_row(row))
    }
}

/// Computes the Merkle root of a row whose length is a power of two.
fn root_of_row(row: &[Digest]) -> Digest {
    if row.len() <= 1 {
        return row.first().copied().unwrap_or_default();
    }
    let (left, right) = row.split_at(row.len() / 2);
    node_hash(root_of_row(left), root_of_row(right))
}
