//! Verifies proofs (RFC 9162, sections 2.1.3.2 and 2.1.4.2). A proof is a list of hashes. Together with
//! a leaf, they must give the root of its tree. To show that one tree begins with another, they must
//! give both roots. A proof with too many or too few hashes is refused, even if the roots are right.

use crate::hash::{Digest, node_hash};
use crate::tree::TreeHead;
use crate::tree::tile::Tile;

/// The longest proof in trees of at most 2^63-1 leaves.
pub(crate) const MAX_PROOF_HASHES: usize = 63;

/// Why a proof can't be created, or is wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProofError {
    #[error("an empty part of the tree has no hash")]
    Empty,
    #[error("a tree of {size} leaves has no leaf {index} (they are counted from 0)")]
    NoSuchLeaf { index: u64, size: u64 },
    #[error("a tree of {old} leaves can't become one of {new} leaves, because trees only grow")]
    Shrunk { old: u64, new: u64 },
    #[error("tile {tile} is missing")]
    MissingTile { tile: Tile },
    #[error("tile {tile} has {actual} hashes, it should have {}", tile.width)]
    TileWidth { tile: Tile, actual: usize },
    #[error("a proof between these sizes can't have {actual} hashes")]
    Length { actual: usize },
    #[error("the proof gives the root {actual}, but the tree of {size} leaves has {expected}")]
    Root { size: u64, expected: Digest, actual: Digest },
}

/// Checks that `leaf` has the index `index` in the tree `head`.
pub fn verify_inclusion(
    leaf: Digest,
    index: u64,
    head: TreeHead,
    path: &[Digest],
) -> Result<(), ProofError> {
    if index >= head.size {
        return Err(ProofError::NoSuchLeaf { index, size: head.size });
    }
    let mut climb = Climb { index, last_index: head.size.saturating_sub(1) };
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

/// Checks that the tree `new` begins with the tree `old`. The proof must be empty if `old` is empty
/// or the same as `new`.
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
        // Every tree continues the empty one, so only the root of an empty tree can be wrong.
        return if old.size == 0 {
            require_empty(old).and_then(|()| require_empty(new))
        } else {
            require_root(new, old.root)
        };
    }
    let length = ProofError::Length { actual: proof.len() };
    // Start at the largest full subtree that ends with the old tree's last leaf. Both trees have it.
    let mut climb = Climb { index: old.size - 1, last_index: new.size - 1 };
    let shared_levels = climb.index.trailing_ones();
    climb = Climb {
        index: climb.index.unbounded_shr(shared_levels),
        last_index: climb.last_index.unbounded_shr(shared_levels),
    };
    // An old tree that is full is a node of the new one. The verifier has its root, so the proof
    // leaves it out.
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

/// The side of the node on which the next hash of the proof is.
enum Side {
    Left,
    Right,
}

/// The way from a leaf to the root: the index of the current node, and that of the last node on its
/// level. RFC 9162 calls them `fn` and `sn`.
struct Climb {
    index: u64,
    last_index: u64,
}

impl Climb {
    /// Goes up to the next hash of the proof. `None` at the root.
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

fn require_empty(head: TreeHead) -> Result<(), ProofError> {
    if head.size == 0 { require_root(head, TreeHead::EMPTY.root) } else { Ok(()) }
}

fn require_root(head: TreeHead, root: Digest) -> Result<(), ProofError> {
    if head.root == root {
        return Ok(());
    }
    Err(ProofError::Root { size: head.size, expected: head.root, actual: root })
}
