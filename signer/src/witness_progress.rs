//! Tracks how much of the log each witness has cosigned, and when.
//!
//! A *witness* cosigns checkpoints of the log. Before a key is used, [`crate::follower`] requires
//! that enough witnesses have cosigned the entries that the request depends on. Otherwise a
//! compromised server could show this signer a private fork of the log (a split view), or withhold
//! the newest entries from it.

use std::{collections::BTreeMap, ops::RangeInclusive};

use strongroom_domain::{ErrorCode, Refusal, Timestamp, policy::TimeSpan, reasons};
use strongroom_eventlog::{Cosigner, KeyName};

use crate::follower::SKEW_S;

/// The latest cosignature of each witness. All are for roots of this signer's own log, so
/// cosignatures of different checkpoints can be counted together.
#[derive(Default)]
pub struct WitnessProgress {
    newest: BTreeMap<KeyName, Cosignature>,
}

/// Ordered by size and then by time, so the latest is the greatest.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Cosignature {
    /// The number of entries that it covers.
    size: u64,
    /// Unix time in seconds. 0 if it was too far ahead of this signer's clock, so that the
    /// witness's next cosignature can supersede it.
    at: u64,
}

impl WitnessProgress {
    /// Records that `cosigners` cosigned the first `size` entries.
    pub fn track(&mut self, size: u64, cosigners: &[Cosigner], now: Timestamp) {
        for cosigner in cosigners {
            let at = if cosigner.at > latest_valid_time(now) { 0 } else { cosigner.at };
            let newest = self.newest.entry(cosigner.name.clone()).or_default();
            // A stored time that is now in the future was recorded while this signer's clock was
            // ahead too. Reset it, so that it can be superseded.
            if newest.at > latest_valid_time(now) {
                newest.at = 0;
            }
            *newest = (*newest).max(Cosignature { size, at });
        }
    }

    /// Discards all cosignatures. Call it when the witnesses or the log's keys change.
    pub fn clear(&mut self) {
        self.newest.clear();
    }

    /// Returns the number of entries that at least `needed` witnesses have cosigned.
    pub fn size(&self, needed: usize) -> u64 {
        let mut sizes: Vec<_> = self.newest.values().map(|cosigned| cosigned.size).collect();
        sizes.sort_unstable();
        sizes.into_iter().rev().nth(needed.saturating_sub(1)).unwrap_or_default()
    }

    /// Requires that at least `needed` witnesses have cosigned the entry, however long ago.
    pub(crate) fn require_witnesses(&self, position: u64, needed: usize) -> Result<(), Refusal> {
        let cosigned = self.count_witnesses(position, &(0..=u64::MAX));
        if cosigned >= needed {
            return Ok(());
        }
        let reason = reasons::signer_lacks_cosignatures(position, needed, cosigned);
        Err(Refusal::new(ErrorCode::SignerNotWitnessed, reason))
    }

    /// Like [`Self::require_witnesses`], but the cosignatures must be at most `max_age_s` old by
    /// this signer's clock. This bounds how long the server can withhold newer entries, such as a
    /// freeze.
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
        let max_age = TimeSpan(max_age_s);
        let reason = reasons::signer_lacks_recent_cosignatures(position, needed, cosigned, max_age);
        Err(Refusal::new(ErrorCode::SignerCheckpointStale, reason))
    }

    /// Counts the witnesses whose latest cosignature covers `position` and falls within `times`.
    fn count_witnesses(&self, position: u64, times: &RangeInclusive<u64>) -> usize {
        let is_counted =
            |cosigned: &&Cosignature| cosigned.size >= position && times.contains(&cosigned.at);
        self.newest.values().filter(is_counted).count()
    }
}

/// Returns the latest acceptable cosignature time, in Unix seconds, allowing for clock skew.
fn latest_valid_time(now: Timestamp) -> u64 {
    seconds(now.plus_seconds(SKEW_S))
}

/// Converts to Unix seconds.
const fn seconds(time: Timestamp) -> u64 {
    time.micros() / 1_000_000
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Both clocks are first an hour ahead, and are then set back.
    #[test]
    fn a_cosignature_counts_after_the_clocks_are_corrected() {
        let mut progress = WitnessProgress::default();
        for at in [7_200, 3_600] {
            let now = Timestamp::EPOCH.plus_seconds(at);
            progress.track(5, &[Cosigner { name: KeyName::new("a").unwrap(), at }], now);
            progress.require_recent_witnesses(5, 1, now, 600).unwrap();
        }
    }
}
