//! A history of earlier checkpoints, which gets sparser with age. A *checkpoint* is the event log's
//! signed size and Merkle root, with timestamped cosignatures from independent witnesses.
//!
//! Earlier checkpoints prove to a signer that was offline how old the entries it missed are.
//! Without them, the signer treats those entries as new, and restarts any time lock on them.

use super::CosignedCheckpoint;
use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, SystemTime},
};

/// The history is thinned at this size, because it is kept in memory and saved as a whole.
const MAX_CHECKPOINTS: usize = 1_024;
/// The minimum time between two retained checkpoints.
const MIN_DISTANCE: Duration = Duration::from_secs(20);
/// After thinning, the gap between two checkpoints is at least `age / AGE_FRACTION`.
const AGE_FRACTION: u32 = 64;
/// How often the history is saved. After a crash, signers may underestimate the age of entries by
/// at most this much.
const SAVE_INTERVAL: Duration = Duration::from_mins(10);

#[derive(Debug, Default)]
pub(super) struct History(VecDeque<Arc<CosignedCheckpoint>>);

impl History {
    /// Adds a checkpoint unless it is too close to the previous one.
    pub(super) fn note(&mut self, next: &Arc<CosignedCheckpoint>) {
        // A rolled-back log has another origin (its name in checkpoints), and begins a new history.
        if self.0.back().is_some_and(|last| last.origin != next.origin) {
            self.0.clear();
        }
        let is_near = |last: &Arc<CosignedCheckpoint>| {
            // If the clock was set back, the distance is unknown.
            next.since.duration_since(last.since).is_ok_and(|apart| apart < MIN_DISTANCE)
        };
        if self.0.back().is_some_and(is_near) {
            return;
        }
        if self.0.len() >= MAX_CHECKPOINTS {
            self.thin(next.since);
        }
        self.0.push_back(Arc::clone(next));
    }

    /// Removes checkpoints that are too close together for their age. About 700 remain to cover a
    /// year.
    fn thin(&mut self, now: SystemTime) {
        let mut kept = VecDeque::new();
        let mut last = None::<SystemTime>;
        while let Some(checkpoint) = self.0.pop_back() {
            let age = now.duration_since(checkpoint.since).unwrap_or_default();
            let apart = last.map(|last| last.duration_since(checkpoint.since).unwrap_or_default());
            if apart.is_none_or(|apart| apart >= age / AGE_FRACTION) {
                last = Some(checkpoint.since);
                kept.push_front(checkpoint);
            }
        }
        while kept.len() >= MAX_CHECKPOINTS {
            kept.pop_front();
        }
        self.0 = kept;
    }

    /// Returns all checkpoints if they are due to be saved again. `saved` is the time of the newest
    /// saved one.
    pub(super) fn unsaved(
        &self,
        saved: Option<SystemTime>,
    ) -> Option<Vec<Arc<CosignedCheckpoint>>> {
        let newest = self.0.back()?.since;
        let is_saved = saved.is_some_and(|saved| {
            newest.duration_since(saved).is_ok_and(|since| since < SAVE_INTERVAL)
        });
        (!is_saved).then(|| self.0.iter().cloned().collect())
    }

    /// Returns the checkpoints that cover the entry after `position`, smallest first.
    pub(super) fn after(&self, position: u64) -> VecDeque<Arc<CosignedCheckpoint>> {
        self.0.iter().filter(|checkpoint| checkpoint.head.size > position).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::UNIX_EPOCH;
    use strongroom_eventlog::TreeHead;

    fn cosigned_checkpoint(origin: &str, size: u64, seconds: u64) -> Arc<CosignedCheckpoint> {
        Arc::new(CosignedCheckpoint {
            origin: origin.to_owned(),
            head: TreeHead { size, ..TreeHead::EMPTY },
            text: String::new(),
            cosigners: Vec::new(),
            since: UNIX_EPOCH + Duration::from_secs(seconds),
        })
    }

    fn sizes(history: &History, after: u64) -> Vec<u64> {
        history.after(after).iter().map(|checkpoint| checkpoint.head.size).collect()
    }

    #[test]
    fn checkpoints_are_kept_at_a_minimum_distance() {
        let mut history = History::default();
        for (size, seconds) in [(1, 0), (2, 5), (3, 20), (9, 39), (12, 40)] {
            history.note(&cosigned_checkpoint("a", size, seconds));
        }
        assert_eq!(sizes(&history, 0), [1, 3, 12]);
        assert_eq!(sizes(&history, 3), [12]);
        history.note(&cosigned_checkpoint("b", 4, 100));
        assert_eq!(sizes(&history, 0), [4], "a rolled-back log begins a new history");
    }

    #[test]
    fn they_are_saved_now_and_then() {
        let mut history = History::default();
        assert!(history.unsaved(None).is_none());
        history.note(&cosigned_checkpoint("a", 1, 1_000));
        history.note(&cosigned_checkpoint("a", 2, 1_500));
        let saved = |seconds| Some(UNIX_EPOCH + Duration::from_secs(seconds));
        let count = |saved| history.unsaved(saved).map(|checkpoints| checkpoints.len());
        assert_eq!((count(None), count(saved(900)), count(saved(901))), (Some(2), Some(2), None));
    }

    #[test]
    fn a_limited_number_of_checkpoints_covers_months() {
        let mut history = History::default();
        for number in 1..=20_000 {
            history.note(&cosigned_checkpoint("a", number, number * 20));
            assert!(history.0.len() <= MAX_CHECKPOINTS);
            assert_eq!(history.0.back().map(|checkpoint| checkpoint.head.size), Some(number));
        }
        assert!(history.0.len() > MAX_CHECKPOINTS / 4);
        assert!(sizes(&history, 0)[0] < 20_000 / 10, "old checkpoints are fewer, but not gone");
    }
}
