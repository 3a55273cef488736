//! The log's Merkle roots at recent sizes, for checking checkpoints that lag behind the last entry.
//!
//! The signer pushes each entry's leaf hash as it follows the log. Instead of every root, this
//! stores every 256th *frontier* (the few hashes needed to extend a tree) and the leaves since,
//! from which the root at any size in between is recomputed.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use strongroom_eventlog::{Digest, Frontier, TreeHead};

/// The number of leaves between stored frontiers, which bounds the work of recomputing a root.
const STEP: u64 = 256;
/// The number of stored frontiers. All but the newest are followed by a full step of leaves, so
/// roots are available for at least the last 32 × 256 = 8192 sizes.
const STEPS: usize = 33;

/// A sliding window over the log's Merkle tree that covers at least the last 8192 sizes.
#[derive(Default, Serialize, Deserialize)]
pub struct Roots {
    /// One frontier per [`STEP`] leaves, oldest first.
    steps: VecDeque<Frontier>,
    /// All leaves after the oldest frontier.
    leaves: VecDeque<Digest>,
    /// The frontier of the whole tree.
    tip: Frontier,
}

impl Roots {
    /// Appends the next entry's leaf hash, evicting the oldest step if the window is full.
    pub fn push(&mut self, leaf: Digest) {
        if self.tip.size().is_multiple_of(STEP) {
            self.steps.push_back(self.tip.clone());
            if self.steps.len() > STEPS {
                self.steps.pop_front();
                self.leaves = self.leaves.split_off(to_usize(STEP).min(self.leaves.len()));
            }
        }
        self.tip.push(leaf, |_, _, _| {});
        self.leaves.push_back(leaf);
    }

    /// Returns the size and root of the whole tree.
    pub fn head(&self) -> TreeHead {
        self.tip.head()
    }

    /// Returns the root of the first `size` leaves, or `None` if that size is too large or has left
    /// the window.
    pub fn at(&self, size: u64) -> Option<Digest> {
        if size == self.tip.size() {
            return Some(self.tip.root());
        }
        if size > self.tip.size() {
            return None;
        }
        let base = self.steps.front()?.size();
        let offset = size.checked_sub(base)?;
        let mut frontier = self.steps.get(to_usize(offset / STEP))?.clone();
        let from = to_usize(frontier.size().saturating_sub(base));
        for leaf in self.leaves.range(from..).take(to_usize(offset % STEP)) {
            frontier.push(*leaf, |_, _, _| {});
        }
        Some(frontier.root())
    }
}

/// Converts a leaf count. The window holds only thousands of leaves, so this never saturates.
fn to_usize(leaves: u64) -> usize {
    usize::try_from(leaves).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leaf(number: u64) -> Digest {
        strongroom_eventlog::leaf_hash(&number.to_be_bytes())
    }

    #[test]
    #[ignore = "exhaustive"]
    fn the_root_at_every_recent_size_is_what_it_was_then() {
        let mut roots = Roots::default();
        let mut plain = Frontier::new();
        let mut then = vec![plain.root()];
        for number in 0..9_000 {
            roots.push(leaf(number));
            plain.push(leaf(number), |_, _, _| {});
            then.push(plain.root());
        }
        assert_eq!(roots.head(), plain.head());
        for size in 9_000 - 8_192..=9_000_u64 {
            assert_eq!(roots.at(size), Some(then[usize::try_from(size).unwrap()]), "{size}");
        }
        assert_eq!(roots.at(9_001), None);
        assert_eq!(roots.at(1), None, "too far back");
        assert!(roots.leaves.len() <= STEPS * 256);
    }

    #[test]
    fn an_empty_tree_has_its_root() {
        assert_eq!(Roots::default().at(0), Some(TreeHead::EMPTY.root));
        assert_eq!(Roots::default().at(1), None);
        let mut roots = Roots::default();
        roots.push(leaf(0));
        assert_eq!(roots.at(0), Some(TreeHead::EMPTY.root));
        assert_eq!(roots.at(1), Some(leaf(0)));
    }
}
