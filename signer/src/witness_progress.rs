//! Remembers which witnesses cosigned which part of the log, and when. Before a key is used, enough
//! witnesses must have cosigned the entries that the request relies on. Otherwise a compromised server could
//! show this signer a log that nobody else sees, or hide the newest entries from it.

use std::{collections::BTreeMap, ops::RangeInclusive};

use strongroom_domain::{ErrorCode, Refusal, Timestamp};
use strongroom_eventlog::{Cosigner, KeyName};

use crate::follower::SKEW_S;

/// The newest cosignature of each witness. All of them are for roots of this signer's own log, so
/// those of different checkpoints count together.
#[derive(Default)]
pub struct WitnessProgress {
    newest: BTreeMap<KeyName, Cosignature>,
}

/// Ordered by size, then by time, so the newest one is the greatest.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Cosignature {
    /// The number of entries that it covers.
    size: u64,
    /// POSIX seconds. 0 if the witness's clock was ahead of this signer's. Its next cosignature may
    /// count.
    at: u64,
}

impl WitnessProgress {
    /// Remembers who cosigned the first `size` entries.
    pub fn note(&mut self, size: u64, cosigners: &[Cosigner], now: Timestamp) {
        for cosigner in cosigners {
            let at = if cosigner.at > latest_valid_time(now) { 0 } else { cosigner.at };
            let newest = self.newest.entry(cosigner.name.clone()).or_default();
            *newest = (*newest).max(Cosignature { size, at });
        }
    }

    /// Forgets all cosignatures, because the governance configuration names other witnesses or log keys now.
    pub fn forget(&mut self) {
        self.newest.clear();
    }

    /// The number of entries that at least `needed` witnesses have cosigned.
    pub fn size(&self, needed: usize) -> u64 {
        let mut sizes: Vec<_> = self.newest.values().map(|cosigned| cosigned.size).collect();
        sizes.sort_unstable();
        sizes.into_iter().rev().nth(needed.saturating_sub(1)).unwrap_or_default()
    }

    /// Checks that at least `needed` witnesses have cosigned the entry, at any time.
    pub(crate) fn require_witnesses(&self, position: u64, needed: usize) -> Result<(), Refusal> {
        let cosigned = self.count_witnesses(position, &(0..=u64::MAX));
        if cosigned >= needed {
            return Ok(());
        }
        let reason = format!(
            "{needed} witnesses must have cosigned entry {position}, but this signer knows of \
             {cosigned}"
        );
        Err(Refusal::new(ErrorCode::SignerNotWitnessed, reason))
    }

    /// Checks also that the cosignatures are recent by this signer's clock. So nobody can hide
    /// newer entries, such as a freeze, from this signer for long.
    pub(crate) fn require_recent_witnesses(
        &self,
        position: u64,
        needed: usize,
        now: Timestamp,
        max_age_s: u64,
    ) -> Result<(), Refusal> {
        self.require_witnesses(position, needed)?;
        let recent = seconds(now).saturating_sub(max_age_s)..=latest_valid_time(now);
        let cosigned = self.count_witnesses(position, &recent);
        if cosigned >= needed {
            return Ok(());
        }
        let reason = format!(
            "{needed} witnesses must have cosigned entry {position} in the last {max_age_s} s by \
             this signer's clock, but only {cosigned} have: a newer checkpoint is needed"
        );
        Err(Refusal::new(ErrorCode::SignerCheckpointStale, reason))
    }

    fn count_witnesses(&self, position: u64, times: &RangeInclusive<u64>) -> usize {
        let is_counted =
            |cosigned: &&Cosignature| cosigned.size >= position && times.contains(&cosigned.at);
        self.newest.values().filter(is_counted).count()
    }
}

/// The latest cosignature time that counts, in POSIX seconds.
fn latest_valid_time(now: Timestamp) -> u64 {
    seconds(now.plus_seconds(SKEW_S))
}

/// POSIX seconds.
const fn seconds(time: Timestamp) -> u64 {
    time.micros() / 1_000_000
}
