//! Blocks that are read later, so that none of them stops a network: those that the node can't give, although it gives
//! others, and disputed ones. A disputed block has a deposit that reconciliation may have found first, as a discrepancy
//! between the log and the chain. Until users have decided about the discrepancy, the domain refuses the deposit,
//! because it could be credited twice.

use crate::worker::after;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, time::Duration};
use strongroom_domain::Timestamp;

/// The most unreadable blocks that are skipped. With more, the server waits until the node is repaired.
pub(super) const MAX_SKIPPED: usize = 100;
/// How often a block is tried again.
const RETRY_INTERVAL: Duration = Duration::from_mins(1);
/// The time after which reconciliation doesn't wait for a block any more. What it paid to us then appears as a
/// discrepancy.
const MAX_RECONCILIATION_DELAY: Duration = Duration::from_hours(1);

/// The skipped blocks, by height.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Skipped(BTreeMap<u64, Retries>);

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Retries {
    first: Timestamp,
    last: Timestamp,
}

impl Skipped {
    /// Notes that a block couldn't be read now.
    pub(super) fn fail(&mut self, height: u64, now: Timestamp) {
        self.note(height, now);
    }

    fn note(&mut self, height: u64, now: Timestamp) {
        let first = self.0.get(&height).map_or(now, |tries| tries.first);
        self.0.insert(height, Retries { first, last: now });
    }

    /// The number of blocks that the node can't give.
    pub(super) fn unreadable(&self) -> usize {
        self.0.len()
    }

    pub(super) fn remove(&mut self, height: u64) {
        self.0.remove(&height);
    }

    /// Drops the blocks below `height`, and returns their heights.
    pub(super) fn drop_below(&mut self, height: u64) -> Vec<u64> {
        let kept = self.0.split_off(&height);
        std::mem::replace(&mut self.0, kept).into_keys().collect()
    }

    /// The block whose last try is the oldest, if it must be tried again.
    pub(super) fn due(&self, now: Timestamp) -> Option<u64> {
        let (height, tries) = self.0.iter().min_by_key(|(_, tries)| tries.last)?;
        (after(tries.last, RETRY_INTERVAL) <= now).then_some(*height)
    }

    pub(super) fn heights(&self) -> impl ExactSizeIterator<Item = u64> {
        self.0.keys().copied()
    }

    /// Whether reconciliation needn't wait for skipped blocks any more. The delay counts from the oldest one, because a
    /// new unreadable block every hour would otherwise postpone comparisons forever.
    pub(super) fn allow_reconciliation(&self, now: Timestamp) -> bool {
        let oldest = self.0.values().map(|tries| tries.first).min();
        oldest.is_none_or(|first| after(first, MAX_RECONCILIATION_DELAY) <= now)
    }
}
