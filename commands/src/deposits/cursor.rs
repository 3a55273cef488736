//! The cursor, which persists the progress of a network's deposit scan. Without a valid one, the
//! server rescans from the configured first block (the *birth height*), which loses nothing but can
//! delay new deposits by days.
//!
//! Deposits are recorded in the event log, but the cursor is stored outside it. It therefore names
//! the log's last entry (its *head*), and is valid only while the log contains that entry.

use super::skipped::Skipped;
use crate::worker::StepError;
use serde::{Deserialize, Serialize};
use strongroom_domain::{Head, Network, deposit::BlockRef};
use strongroom_store::BoxFuture;

/// The progress of the deposit scan on one network.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cursor {
    /// Some of the last blocks that were read, lowest first. The log has the deposits of these and
    /// all lower blocks, except for `skipped`. If the chain has replaced some of them, they are
    /// read again.
    pub blocks: Vec<BlockRef>,
    /// The blocks that couldn't be read or traced, and are retried later.
    pub skipped: Skipped,
    /// The log's head when the cursor was saved. If the log doesn't have this entry, it is another
    /// log or an older copy, so it may lack deposits of these blocks.
    pub log: Head,
    /// Where to resume if the log has lost that entry, as in a rollback.
    pub earlier: ResumePoints,
}

/// Resume points near the tip are about this many blocks apart.
const SPACING: u64 = 32;

/// Earlier positions of the scan, oldest first: the log up to each head has all deposits up to its
/// block. Their spacing doubles with their age, so there are few, and a rescan is proportional to
/// what was lost.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ResumePoints(Vec<(Head, BlockRef)>);

impl ResumePoints {
    /// Records that the scan has reached `block`, with the log's head `log`. Pass `None` while a
    /// lower block is still unread, which adds no resume point.
    pub(super) fn advance(&mut self, block: Option<&BlockRef>, log: Option<Head>) {
        let height = block.map_or(0, |block| block.height);
        // After a reorg or a requested rescan, the higher blocks have yet to be read again.
        self.0.retain(|(_, earlier)| earlier.height < height || Some(earlier) == block);
        self.0.extend(log.zip(block.cloned()));
        self.0.dedup_by_key(|(_, earlier)| {
            (height.saturating_sub(earlier.height) / SPACING).checked_ilog2()
        });
    }

    /// Returns the cursor of the newest resume point.
    pub(super) fn into_cursor(mut self) -> Option<Cursor> {
        let (log, block) = self.0.pop()?;
        Some(Cursor { blocks: vec![block], skipped: Skipped::default(), log, earlier: self })
    }
}

/// Storage for cursors and rescan requests, where a standby or a restored server can find them.
pub trait CursorStore: Send + Sync {
    /// Returns the network's cursor, or `None` if it is missing or corrupt. Fails if the store is
    /// unavailable.
    fn load(&self, network: Network) -> BoxFuture<'_, Result<Option<Cursor>, StepError>>;

    /// Replaces the network's cursor durably.
    fn save(&self, network: Network, cursor: Cursor) -> BoxFuture<'_, Result<(), StepError>>;

    /// Returns the height from which an operator has requested a rescan, if any.
    fn requested_rescan(&self, network: Network) -> BoxFuture<'_, Result<Option<u64>, StepError>>;

    /// Removes the request to rescan from this height. A request for another height stays.
    fn clear_rescan(&self, network: Network, from: u64) -> BoxFuture<'_, Result<(), StepError>>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resume_points_are_few_and_near_any_height() {
        let block = |height| BlockRef { height, hash: "00".into() };
        let mut points = ResumePoints::default();
        for height in 1..=100_000 {
            points.advance(Some(&block(height)), Some(Head::default()));
        }
        assert!(points.0.len() < 16, "{points:?}");
        for lost in [1, 100, 1_000, 10_000] {
            let mut rewound = points.clone();
            rewound.advance(Some(&block(100_000 - lost)), None);
            let rescanned = 100_000 - rewound.into_cursor().unwrap().blocks[0].height;
            assert!((lost..=4 * lost + 2 * SPACING).contains(&rescanned), "{lost}: {rescanned}");
        }
    }
}
