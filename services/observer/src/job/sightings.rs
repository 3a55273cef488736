//! Remembers when the observer first saw each of a transfer's losing attempts.
//!
//! A Solana node reports a blockhash that it hasn't seen yet as it does an expired one. A
//! compromised server could use that to have a live attempt counted as free. But it can't predict a
//! blockhash, so a node knows an attempt's once it has finalized a block that is newer than the
//! attempt. That is measured on the observer's clock, because the server dates the log's entries.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, PoisonError},
};
use strongroom_domain::{Bytes, Timestamp};

/// How many seconds the chain's clock may be ahead of the observer's.
const MAX_SKEW_S: u64 = 15;
/// How many seconds a sighting is kept. Evicting one only restarts its wait.
const MAX_AGE_S: u64 = 86_400;

/// When each unsigned transaction was first seen.
#[derive(Default)]
pub(super) struct Sightings(Mutex<BTreeMap<Bytes, Timestamp>>);

impl Sightings {
    /// Records the `transactions`, and returns the block time after which the chain has all of
    /// their blockhashes. `None` if there are no transactions.
    pub(super) fn record(
        &self,
        transactions: &BTreeSet<Bytes>,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        seen.retain(|_, at| now < at.plus_seconds(MAX_AGE_S));
        let times =
            transactions.iter().map(|unsigned| *seen.entry(unsigned.clone()).or_insert(now));
        times.max().map(|latest| latest.plus_seconds(MAX_SKEW_S))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_attempt_restarts_the_wait() {
        let sightings = Sightings::default();
        let at = |seconds| Timestamp::EPOCH.plus_seconds(seconds);
        let record = |attempts: &[u8], seconds| {
            let transactions = attempts.iter().map(|attempt| Bytes(vec![*attempt])).collect();
            sightings.record(&transactions, at(seconds))
        };
        assert_eq!(record(&[], 100), None);
        assert_eq!(record(&[1], 100), Some(at(100 + MAX_SKEW_S)));
        assert_eq!(record(&[1], 200), Some(at(100 + MAX_SKEW_S)));
        assert_eq!(record(&[1, 2], 300), Some(at(300 + MAX_SKEW_S)));
    }
}
