//! Detects security officers who would hold backup shards of several shares of one MPC key.
//! `strongroom-signer share backup` checks this before it hands out any shard.
//!
//! Shards can be combined without a signer, the log or an approval. If the same two officers can
//! restore enough shares of one *epoch* (one generation of the key's shares), they hold the whole
//! key, whatever its threshold. The audit control `backup-shards-are-separated` makes the same
//! check after the fact.

use std::collections::{BTreeMap, BTreeSet};

use strongroom_domain::{SignerId, UserId, key::BackedUp};

/// How a planned backup overlaps with the recorded backups of the key's other shares.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShardOverlap {
    /// The planned backup's officers who already hold shards, with the signers whose shares those belong to.
    pub officers: BTreeMap<UserId, BTreeSet<SignerId>>,
    /// How many shares the planned backup's officers could restore among themselves, including the planned one.
    pub restorable_shares: usize,
}

impl ShardOverlap {
    /// Returns the overlap, or `None` if no officer of `planned` holds a shard of another share of
    /// the same epoch. Shares of different epochs can't be combined.
    ///
    /// `recorded` must be every backup of the key, not only each signer's latest: a new backup doesn't invalidate
    /// the shards of an earlier one.
    pub fn find(planned: &BackedUp, recorded: &[BackedUp]) -> Option<Self> {
        let mut officers: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        let mut restorable = BTreeSet::from([planned.signer]);
        for backup in recorded {
            if backup.epoch != planned.epoch || backup.signer == planned.signer {
                continue;
            }
            let shared = || backup.officers.iter().filter(|id| planned.officers.contains(id));
            for officer in shared() {
                officers.entry(*officer).or_default().insert(backup.signer);
            }
            if shared().count() >= usize::from(backup.threshold) {
                restorable.insert(backup.signer);
            }
        }
        (!officers.is_empty()).then_some(Self { officers, restorable_shares: restorable.len() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_domain::{Bytes, Timestamp};
    use uuid::Uuid;

    fn backup(signer: u128, epoch: u32, officers: [u128; 3]) -> BackedUp {
        BackedUp {
            signer: SignerId(Uuid::from_u128(signer)),
            epoch,
            taken_at: Timestamp::from_micros(0),
            threshold: 2,
            officers: officers.map(|id| UserId(Uuid::from_u128(id))).to_vec(),
            commitment: Vec::new(),
            signature: Bytes::default(),
        }
    }

    /// Each case lists the recorded backups, as `backup(signer, epoch, officers)`, and expects the
    /// number of overlapping officers and of restorable shares.
    #[test]
    fn only_other_shares_of_the_same_epoch_overlap() {
        let planned = backup(1, 2, [1, 2, 3]);
        for (recorded, expected) in [
            (vec![backup(2, 2, [4, 5, 6])], None),
            (vec![backup(1, 2, [1, 2, 3])], None),
            (vec![backup(2, 1, [1, 2, 3])], None),
            (vec![backup(2, 2, [3, 4, 5])], Some((1, 1))),
            (vec![backup(2, 2, [1, 2, 4]), backup(3, 2, [2, 3, 5])], Some((3, 3))),
            // The second backup of share 2 doesn't revoke the first.
            (vec![backup(2, 2, [1, 2, 3]), backup(2, 2, [4, 5, 6])], Some((3, 2))),
        ] {
            let overlap = ShardOverlap::find(&planned, &recorded);
            let counts = overlap.map(|overlap| (overlap.officers.len(), overlap.restorable_shares));
            assert_eq!(counts, expected, "{recorded:?}");
        }
    }
}
