//! Verifies Merkle inclusion and consistency proofs (RFC 9162, sections 2.1.3.2 and 2.1.4.2).
//!
//! An inclusion proof, combined with a leaf, must reproduce the tree's root. A consistency proof
//! must reproduce the roots of both the old and the new tree. A proof of the wrong length is
//! rejected even if the roots match.

use crate::hash::{Digest, node_hash};
use crate::tree::TreeHead;
use crate::tree::tile::Tile;

/// The maximum length of a proof in a tree of up to 2^63-1 leaves.
pub(crate) const MAX_PROOF_HASHES: usize = 63;

/// Why a proof can't be built, or failed verification.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProofError {
    /// The hash of an empty range of leaves was requested.
    #[error("an empty part of the tree has no hash")]
    Empty,
    /// The leaf index is beyond the end of the tree.
    #[error("a tree of {size} leaves has no leaf {index} (they are counted from 0)")]
    NoSuchLeaf { index: u64, size: u64 },
    /// The old tree is larger than the new one.
    #[error("a tree of {old} leaves can't become one of {new} leaves, because trees only grow")]
    Shrunk { old: u64, new: u64 },
    /// A required tile was not supplied, or was supplied with too few hashes.
    #[error("tile {tile} is missing")]
    MissingTile { tile: Tile },
    /// A tile has the wrong number of hashes.
    #[error("tile {tile} has {actual} hashes, but should have {}", tile.width)]
    TileWidth { tile: Tile, actual: usize },
    /// The proof has too many or too few hashes.
    #[error("a proof between these sizes can't have {actual} hashes")]
    Length { actual: usize },
    /// The computed root differs from the tree head's.
    #[error("the proof gives the root {actual}, but the tree of {size} leaves has {expected}")]
    Root { size: u64, expected: Digest, actual: Digest },
}

/// Verifies that `path` proves `leaf` to be at `index` in the tree `head`.
pub fn verify_inclusion(
    leaf: Digest,
    index: u64,
    head: TreeHead,
    path: &[Digest],
) -> Result<(), ProofError> {
    if index >= head.size {
        return Err(ProofError::NoSuchLeaf { index, size: head.size });
    }
    let mut climb = PathCursor { index, last_index: head.size.saturating_sub(1) };
    let mut hash = leaf;
    for sibling in path {
        hash = match climb.step().ok_or(ProofError::Length { actual: path.len() })? {
            Side::Left => node_hash(*sibling, hash),
            Side::Right => node_hash(hash, *sibling),
        };
    }
    if climb.last_index != 0 {
        return Err(ProofError::Length { actual: path.len() });
    }
    require_root(head, hash)
}

/// Verifies that the tree `old` is a prefix of the tree `new`. The proof must be empty if `old` is
/// empty or the same size as `new`.
pub fn verify_consistency(
    old: TreeHead,
    new: TreeHead,
    proof: &[Digest],
) -> Result<(), ProofError> {
    if old.size > new.size {
        return Err(ProofError::Shrunk { old: old.size, new: new.size });
    }
    if old.size == 0 || old.size == new.size {
        if !proof.is_empty() {
            return Err(ProofError::Length { actual: proof.len() });
        }
        // The empty tree is a prefix of every tree, so all that can be wrong is the root of a head
        // that claims to be empty.
        return if old.size == 0 {
            require_empty(old).and_then(|()| require_empty(new))
        } else {
            require_root(new, old.root)
        };
    }
    let length = ProofError::Length { actual: proof.len() };
    // Start at the largest full subtree that ends with the old tree's last leaf, which both trees
    // share.
    let mut climb = PathCursor { index: old.size - 1, last_index: new.size - 1 };
    let shared_levels = climb.index.trailing_ones();
    climb = PathCursor {
        index: climb.index.unbounded_shr(shared_levels),
        last_index: climb.last_index.unbounded_shr(shared_levels),
    };
    // If the old tree is full, it is a node of the new one. The verifier already has its root, so
    // the proof omits it.
    let (first, rest) = if old.size.is_power_of_two() {
        (old.root, proof)
    } else {
        proof.split_first().map(|(first, rest)| (*first, rest)).ok_or(length)?
    };
    let mut old_root = first;
    let mut new_root = first;
    for sibling in rest {
        match climb.step().ok_or(length)? {
            Side::Left => {
                old_root = node_hash(*sibling, old_root);
                new_root = node_hash(*sibling, new_root);
            }
            Side::Right => new_root = node_hash(new_root, *sibling),
        }
    }
    if climb.last_index != 0 {
        return Err(length);
    }
    require_root(old, old_root)?;
    require_root(new, new_root)
}

/// The side of the current node on which the proof's next hash lies.
enum Side {
    Left,
    Right,
}

/// A cursor that ascends from a node to the root. It holds the index of the current node and of the
/// last node on that level, which RFC 9162 calls `fn` and `sn`.
struct PathCursor {
    index: u64,
    last_index: u64,
}

impl PathCursor {
    /// Ascends past the proof's next hash and returns its side, or `None` if already at the root.
    fn step(&mut self) -> Option<Side> {
        if self.last_index == 0 {
            return None;
        }
        let side = if self.index & 1 == 1 || self.index == self.last_index {
            // At the right edge, skip the levels where the node has no sibling.
            let skipped_levels = if self.index == 0 { 0 } else { self.index.trailing_zeros() };
            self.index >>= skipped_levels;
            self.last_index >>= skipped_levels;
            Side::Left
        } else {
            Side::Right
        };
        self.index >>= 1;
        self.last_index >>= 1;
        Some(side)
    }
}

/// Checks that a head of size 0 has the empty tree's root. Any other head passes.
fn require_empty(head: TreeHead) -> Result<(), ProofError> {
    if head.size == 0 { require_root(head, TreeHead::EMPTY.root) } else { Ok(()) }
}

fn require_root(head: TreeHead, root: Digest) -> Result<(), ProofError> {
    if head.root == root {
        return Ok(());
    }
    Err(ProofError::Root { size: head.size, expected: head.root, actual: root })
}
