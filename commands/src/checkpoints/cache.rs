//! Caches the newest checkpoint that each witness cosigned, and lets callers wait for new ones.
//!
//! A *checkpoint* is the event log's signed size and Merkle root. A *witness* (a signer or an
//! outside party) cosigns it, and signers act on an entry only once enough witnesses have recently
//! cosigned a checkpoint that includes it.
//!
//! Witnesses respond at different speeds, so the cache counts each witness for every entry up to
//! its own newest checkpoint. If a signer refuses a request because it requires more or newer
//! cosignatures, the cached ones are marked *outdated*, and only later ones are counted.

use super::{CheckpointStore, CosignedCheckpoint, history::History};
use crate::PortError;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, SystemTime},
};
use strongroom_eventlog::{Cosigner, KeyName};
use tokio::sync::watch;

/// Older cosignatures are evicted, because no key accepts them under any governance configuration.
const MAX_AGE: Duration = Duration::from_hours(1);
/// A cosignature that is this many seconds older than its predecessor means that the witness's clock
/// was set back. Signers tolerate as much skew.
const CLOCK_STEP_S: u64 = 60;

/// The newest checkpoints that have enough cosignatures, and a history of earlier ones. Clones
/// share one cache.
#[derive(Clone, Debug)]
pub struct CheckpointCache(Arc<CheckpointCacheParts>);

#[derive(Debug)]
struct CheckpointCacheParts {
    newest: watch::Sender<NewestCheckpoints>,
    earlier: Mutex<History>,
    /// When the newest saved checkpoint of `earlier` was made.
    saved: Mutex<Option<SystemTime>>,
}

/// A subscription to a [`CheckpointCache`].
pub type CheckpointWatch = watch::Receiver<NewestCheckpoints>;

/// The newest checkpoint that each witness cosigned. They can differ, because a slow witness may
/// cosign an older checkpoint after others have cosigned a larger one.
#[derive(Debug, Default)]
pub struct NewestCheckpoints {
    by_witness: BTreeMap<KeyName, LatestCosignature>,
    /// The number of the checkpoint that was posted last, counted from 1.
    last: u64,
    /// Signers have refused the checkpoints up to this number, because they require more or newer
    /// cosignatures.
    outdated: u64,
}

/// The newest cosignature of a witness.
#[derive(Debug)]
struct LatestCosignature {
    checkpoint: Arc<CosignedCheckpoint>,
    /// The checkpoint's number, counted from 1.
    number: u64,
    /// The number of the first checkpoint with this cosignature.
    first_number: u64,
    /// When the witness cosigned, in POSIX seconds.
    cosigned_at: u64,
}

impl LatestCosignature {
    /// Returns the checkpoint's size and the cosignature's time, which order cosignatures from
    /// oldest to newest.
    fn recency(&self) -> (u64, u64) {
        (self.checkpoint.head.size, self.cosigned_at)
    }
}

impl CheckpointCache {
    /// Creates a cache that starts with `kept`, the checkpoint saved before the server started.
    pub fn new(kept: Option<Arc<CosignedCheckpoint>>) -> Self {
        let mut newest = NewestCheckpoints::default();
        if let Some(kept) = kept {
            newest.post(&kept);
        }
        let earlier = Mutex::default();
        let saved = Mutex::default();
        Self(Arc::new(CheckpointCacheParts { newest: watch::Sender::new(newest), earlier, saved }))
    }

    /// Adds checkpoints from before the server started, which must be ordered oldest first.
    #[must_use]
    pub fn with_earlier(self, earlier: Vec<CosignedCheckpoint>) -> Self {
        let mut history = self.0.earlier.lock().unwrap_or_else(PoisonError::into_inner);
        for checkpoint in earlier {
            history.note(&Arc::new(checkpoint));
        }
        drop(history);
        self
    }

    /// Returns the earlier checkpoints if they are due to be saved.
    pub(super) fn unsaved(&self) -> Option<Vec<Arc<CosignedCheckpoint>>> {
        let saved = *self.0.saved.lock().unwrap_or_else(PoisonError::into_inner);
        self.0.earlier.lock().unwrap_or_else(PoisonError::into_inner).unsaved(saved)
    }

    /// Saves the earlier checkpoints. Blocks the thread.
    pub(super) fn save(
        &self,
        earlier: &[Arc<CosignedCheckpoint>],
        store: &dyn CheckpointStore,
    ) -> Result<(), PortError> {
        let texts: Vec<_> = earlier.iter().map(|checkpoint| checkpoint.text.as_str()).collect();
        store.save_earlier(&texts)?;
        let last_time = earlier.last().map(|checkpoint| checkpoint.since);
        *self.0.saved.lock().unwrap_or_else(PoisonError::into_inner) = last_time;
        Ok(())
    }

    /// Returns the largest checkpoint, which may not be on disk yet.
    pub fn newest(&self) -> Option<Arc<CosignedCheckpoint>> {
        self.0.newest.borrow().newest().cloned()
    }

    /// Returns the number of entries that the largest checkpoint covers, or 0 if there is none.
    pub fn size(&self) -> u64 {
        self.newest().map_or(0, |newest| newest.head.size)
    }

    /// Returns a channel that is notified of each new checkpoint.
    pub fn subscribe(&self) -> CheckpointWatch {
        self.0.newest.subscribe()
    }

    /// Returns the number of the most recently posted checkpoint.
    pub(crate) fn last(&self) -> u64 {
        self.0.newest.borrow().last
    }

    /// Adds a checkpoint if it has a newer cosignature of any witness.
    pub(super) fn post(&self, next: &Arc<CosignedCheckpoint>) {
        let is_posted = self.0.newest.send_if_modified(|newest| newest.post(next));
        if let Some(newest) = self.newest().filter(|_| is_posted) {
            self.0.earlier.lock().unwrap_or_else(PoisonError::into_inner).note(&newest);
        }
    }

    /// Marks the checkpoints up to this number as outdated, because a signer requires more or newer
    /// cosignatures. From now on, callers wait for later ones.
    pub(crate) fn outdated(&self, number: u64) {
        self.0.newest.send_modify(|newest| newest.outdated = newest.outdated.max(number));
    }

    /// Returns the retained earlier checkpoints that cover the entry after `position`, smallest
    /// first.
    pub(crate) fn earlier(&self, position: u64) -> VecDeque<Arc<CosignedCheckpoint>> {
        self.0.earlier.lock().unwrap_or_else(PoisonError::into_inner).after(position)
    }
}

impl NewestCheckpoints {
    /// Returns the largest checkpoint.
    pub fn newest(&self) -> Option<&Arc<CosignedCheckpoint>> {
        self.newest_with(0)
    }

    /// Returns the largest checkpoint that has at least this many cosignatures.
    pub(super) fn newest_with(&self, cosignatures: usize) -> Option<&Arc<CosignedCheckpoint>> {
        let largest = self
            .by_witness
            .values()
            .filter(|latest| latest.checkpoint.cosigners.len() >= cosignatures)
            .max_by_key(|latest| (latest.checkpoint.head.size, latest.number));
        largest.map(|latest| &latest.checkpoint)
    }

    /// Returns the checkpoints posted after this number, smallest first, and the latest number.
    pub(crate) fn after(&self, number: u64) -> (VecDeque<Arc<CosignedCheckpoint>>, u64) {
        let posted = self.by_witness.values().filter(|latest| latest.number > number);
        let posted =
            posted.map(|latest| ((latest.checkpoint.head.size, latest.number), &latest.checkpoint));
        let posted: BTreeMap<_, _> = posted.collect();
        (posted.into_values().cloned().collect(), self.last)
    }

    /// Counts the witnesses that have cosigned the entry at or after `since`, in POSIX seconds.
    pub(super) fn cosigners(&self, position: u64, since: u64) -> usize {
        let counts = |latest: &&LatestCosignature| {
            latest.first_number > self.outdated
                && latest.checkpoint.head.size >= position
                && latest.cosigned_at >= since
        };
        self.by_witness.values().filter(counts).count()
    }

    /// Adds the checkpoint if it has a newer cosignature of any witness, and returns whether it
    /// did.
    fn post(&mut self, next: &Arc<CosignedCheckpoint>) -> bool {
        // Evict cosignatures that are too old for every key, and those under the log's former
        // origin.
        self.by_witness.retain(|_, LatestCosignature { checkpoint, .. }| {
            let age = next.since.duration_since(checkpoint.since);
            checkpoint.origin == next.origin && age.is_ok_and(|age| age < MAX_AGE)
        });
        let size = next.head.size;
        // Evict a witness's cosignature if its clock has since been set back. While the log doesn't
        // grow, the one dated in the future would otherwise outrank all correct ones.
        self.by_witness.retain(|name, latest| {
            let is_corrected = |cosigner: &Cosigner| {
                cosigner.name == *name
                    && cosigner.at.saturating_add(CLOCK_STEP_S) < latest.cosigned_at
            };
            latest.checkpoint.head.size != size || !next.cosigners.iter().any(is_corrected)
        });
        let is_news = |cosigner: &Cosigner| {
            self.by_witness
                .get(&cosigner.name)
                .is_none_or(|latest| latest.recency() < (size, cosigner.at))
        };
        if !next.cosigners.iter().any(is_news) {
            return false;
        }
        self.last = self.last.saturating_add(1);
        for cosigner in &next.cosigners {
            let latest = self.by_witness.get(&cosigner.name);
            if latest.is_some_and(|latest| latest.recency() > (size, cosigner.at)) {
                continue;
            }
            // An earlier checkpoint may have the same cosignature, but fewer of other witnesses.
            let same = latest.filter(|latest| latest.recency() == (size, cosigner.at));
            let newer = LatestCosignature {
                checkpoint: Arc::clone(next),
                number: self.last,
                first_number: same.map_or(self.last, |latest| latest.first_number),
                cosigned_at: cosigner.at,
            };
            self.by_witness.insert(cosigner.name.clone(), newer);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_eventlog::TreeHead;

    fn cosigned_checkpoint(size: u64, cosigners: &[(&str, u64)]) -> Arc<CosignedCheckpoint> {
        let cosigner = |(name, at): &(&str, u64)| Cosigner {
            name: KeyName::new(name).expect("a name"),
            at: *at,
        };
        Arc::new(CosignedCheckpoint {
            origin: "a log".to_owned(),
            head: TreeHead { size, ..TreeHead::EMPTY },
            text: String::new(),
            cosigners: cosigners.iter().map(cosigner).collect(),
            since: SystemTime::now(),
        })
    }

    /// This holds even if the cosignature arrives late.
    #[test]
    fn the_newest_cosignature_of_each_witness_is_kept() {
        let checkpoint_cache = CheckpointCache::new(None);
        checkpoint_cache.post(&cosigned_checkpoint(5, &[("a", 10), ("b", 10)]));
        checkpoint_cache.post(&cosigned_checkpoint(9, &[("a", 20), ("b", 20)]));
        checkpoint_cache.post(&cosigned_checkpoint(5, &[("a", 10), ("b", 10), ("c", 21)]));
        assert_eq!((checkpoint_cache.size(), checkpoint_cache.last()), (9, 3));
        let updates = checkpoint_cache.subscribe();
        let shown = updates.borrow();
        let sizes = |after| -> Vec<u64> {
            shown.after(after).0.iter().map(|checkpoint| checkpoint.head.size).collect()
        };
        assert_eq!((sizes(0), sizes(2), sizes(3)), (vec![5, 9], vec![5], vec![]));
        assert_eq!(
            (shown.cosigners(5, 0), shown.cosigners(6, 0), shown.cosigners(5, 21)),
            (3, 2, 1)
        );
    }

    #[test]
    fn after_a_signers_refusal_only_later_cosignatures_count() {
        let checkpoint_cache = CheckpointCache::new(None);
        let count = || checkpoint_cache.subscribe().borrow().cosigners(5, 0);
        checkpoint_cache.post(&cosigned_checkpoint(5, &[("a", 10), ("b", 10)]));
        assert_eq!(count(), 2);
        checkpoint_cache.outdated(checkpoint_cache.last());
        assert_eq!((count(), checkpoint_cache.size()), (0, 5));
        // The same cosignatures, and a late one.
        checkpoint_cache.post(&cosigned_checkpoint(5, &[("a", 10), ("b", 10), ("c", 11)]));
        assert_eq!(count(), 1);
        checkpoint_cache.post(&cosigned_checkpoint(5, &[("a", 30), ("b", 30)]));
        assert_eq!(count(), 3);
    }

    #[test]
    fn a_witness_counts_again_once_its_clock_is_corrected() {
        let checkpoint_cache = CheckpointCache::new(None);
        checkpoint_cache.post(&cosigned_checkpoint(5, &[("a", 3_610), ("b", 10)]));
        checkpoint_cache.outdated(checkpoint_cache.last());
        checkpoint_cache.post(&cosigned_checkpoint(5, &[("a", 20), ("b", 20)]));
        assert_eq!(checkpoint_cache.subscribe().borrow().cosigners(5, 0), 2);
    }
}
