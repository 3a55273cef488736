//! Chooses the participants of a key that sign next. If a session fails, often nothing shows which signer is the reason, so
//! the signers that failed last are asked last.

use super::Signers;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{MutexGuard, PoisonError},
};
use strongroom_domain::{KeyId, SignerId};

/// The recent failures of a key's signers. They are only in memory, so after a restart the order starts anew.
#[derive(Clone, Default, Debug)]
pub struct SignerSelection {
    /// The signers that failed since they signed last, the latest at the end.
    failed: Vec<SignerId>,
    /// The sets of signers that failed together since the key signed last.
    failed_sets: BTreeSet<BTreeSet<SignerId>>,
}

impl SignerSelection {
    /// These signers gave no signature, and `suspects` of them may be the reason.
    pub fn failed(&mut self, signers: &[SignerId], suspects: &BTreeSet<SignerId>) {
        self.failed.retain(|id| !suspects.contains(id));
        self.failed.extend(suspects);
        self.failed_sets.insert(signers.iter().copied().collect());
    }

    pub fn signed(&mut self, signers: &[SignerId]) {
        self.failed.retain(|id| !signers.contains(id));
        self.failed_sets.clear();
    }

    /// Returns `threshold` of `able`, in their order, or `None` if they are too few. Sets that have not failed come
    /// first, because two cheats that take turns could else spoil every session.
    pub fn choose(&self, able: &[SignerId], threshold: usize) -> Option<Vec<SignerId>> {
        let mut ranked = able.to_vec();
        // `None` comes before every position, so signers that haven't failed come first.
        ranked.sort_by_key(|id| self.failed.iter().position(|failed| failed == id));
        let mut sets = subsets(&ranked, threshold).peekable();
        let first = sets.peek().cloned();
        let next = sets.find(|set| !self.failed_sets.contains(set)).or(first)?;
        Some(able.iter().copied().filter(|id| next.contains(id)).collect())
    }
}

/// Returns every set of `size` signers. Sets without the last signers come first.
fn subsets(ranked: &[SignerId], size: usize) -> impl Iterator<Item = BTreeSet<SignerId>> {
    // Each number from 0 is a set, with one bit for each signer. At most ten signers hold a key, so 16 bits
    // are enough, and the shift never overflows.
    let subset_count = 1_u32 << ranked.len().min(16);
    let members = move |bits: u32| -> BTreeSet<SignerId> {
        let ranked = ranked.iter().enumerate();
        let members = ranked.filter(move |(index, _)| (bits >> index) & 1 == 1);
        members.map(|(_, id)| *id).collect()
    };
    (0..subset_count)
        .filter(move |bits| usize::try_from(bits.count_ones()) == Ok(size))
        .map(members)
}

impl Signers {
    /// Returns whose turn it is to sign with this key, of those participants that can be asked now. `None` if they are
    /// too few.
    pub fn choose(
        &self,
        key: KeyId,
        participants: &[SignerId],
        threshold: usize,
    ) -> Option<Vec<SignerId>> {
        let able_signers = self.able_signers(key);
        let able: Vec<_> =
            participants.iter().copied().filter(|id| able_signers.contains(id)).collect();
        self.selection().entry(key).or_default().choose(&able, threshold)
    }

    /// Remembers that these signers gave no signature, and which of them may be the reason.
    pub fn failed(&self, key: KeyId, signers: &[SignerId], suspects: &BTreeSet<SignerId>) {
        if !suspects.is_empty() {
            self.selection().entry(key).or_default().failed(signers, suspects);
        }
    }

    pub fn signed(&self, key: KeyId, signers: &[SignerId]) {
        self.selection().entry(key).or_default().signed(signers);
    }

    fn selection(&self) -> MutexGuard<'_, BTreeMap<KeyId, SignerSelection>> {
        self.0.selection.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    fn signers(count: u128) -> Vec<SignerId> {
        (1..=count).map(|n| SignerId(Uuid::from_u128(n))).collect()
    }

    #[test]
    fn the_signer_that_failed_last_is_chosen_last_until_it_signs() {
        let participants = signers(3);
        let mut selection = SignerSelection::default();
        assert_eq!(selection.choose(&participants, 2).unwrap(), participants[..2]);
        selection.failed(&participants[..2], &[participants[0]].into());
        assert_eq!(selection.choose(&participants, 2).unwrap(), participants[1..]);
        selection.failed(&participants[1..], &[participants[1]].into());
        assert_eq!(selection.choose(&participants, 2).unwrap(), [participants[0], participants[2]]);
        // No other participant is left.
        assert_eq!(selection.choose(&participants[..2], 2).unwrap(), participants[..2]);
        assert_eq!(selection.choose(&participants[..1], 2), None);
        selection.signed(&[participants[1], participants[2]]);
        assert_eq!(selection.choose(&participants, 2).unwrap(), participants[1..]);
    }

    /// Up to `threshold - 1` signers spoil every session that they are in, and nothing shows which
    /// ones.
    #[test]
    fn undetected_cheats_cannot_block_enough_honest_participants() {
        for (count, threshold) in [(3, 2), (5, 3), (7, 4)] {
            let participants = signers(count);
            for cheats in subsets(&participants, threshold - 1) {
                let mut selection = SignerSelection::default();
                let mut sessions = 0;
                loop {
                    let chosen = selection.choose(&participants, threshold).unwrap();
                    if chosen.iter().all(|id| !cheats.contains(id)) {
                        break;
                    }
                    selection.failed(&chosen, &chosen.iter().copied().collect());
                    sessions += 1;
                    assert!(sessions <= 35, "{cheats:?} of {count}");
                }
            }
        }
    }
}
