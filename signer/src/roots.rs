//! Knows the roots of the log's Merkle tree at recent sizes, to compare them with checkpoints,
//! which may be older than the last entry. It stores every 256th frontier: the few hashes from
//! which a tree can be continued. The leaves after it give the root at any size in between.

use std::collections::VecDeque;

use strongroom_eventlog::{Digest, Frontier, TreeHead};

/// The number of leaves between two stored frontiers. Computing a root takes at most as many
/// hashes.
const STEP: u64 = 256;
/// The number of stored frontiers. 32 of them have all their leaves, so roots are known for at
/// least the last 32 × 256 = 8192 sizes.
const STEPS: usize = 33;

#[derive(Default)]
pub struct Roots {
    /// One for every [`STEP`] leaves, the oldest first.
    steps: VecDeque<Frontier>,
    /// All leaves after the oldest frontier.
    leaves: VecDeque<Digest>,
    tip: Frontier,
}

impl Roots {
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

    /// The size and root of the whole tree.
    pub fn head(&self) -> TreeHead {
        self.tip.head()
    }

    /// The root at this size, or `None` if the size is in the future or too old.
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

/// Only thousands of leaves are stored.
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
