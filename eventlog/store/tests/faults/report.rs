//! Coverage counters for the fault simulation, which show that every kind of fault and recovery
//! path occurred.
//!
//! A *history* is one seeded simulation, and a *run* is the part of it between two restarts. A
//! *lie* is a sync that reported success but persisted nothing.

use std::collections::BTreeMap;

/// Event counts for one history, or summed over many.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Report {
    pub(crate) histories: u64,
    pub(crate) runs: u64,
    /// The number of runs in which each fault fired, by fault name.
    pub(crate) faults: BTreeMap<&'static str, u64>,
    pub(crate) appends: u64,
    pub(crate) acknowledged: u64,
    pub(crate) refused: u64,
    /// Retries that were rejected because their idempotency key was already used.
    pub(crate) repeats: u64,
    pub(crate) queue_full: u64,
    /// Attempts to open the log twice that were locked out.
    pub(crate) second_writers: u64,
    pub(crate) reads: u64,
    pub(crate) reads_refused: u64,
    pub(crate) opens_refused: u64,
    pub(crate) openings_interrupted: u64,
    /// Runs in which a fault made the log stop accepting appends.
    pub(crate) stops: u64,
    pub(crate) reopened: u64,
    /// Appends with an unknown result that turned out to be committed.
    pub(crate) unknown_committed: u64,
    /// Appends with an unknown result that turned out not to be committed.
    pub(crate) unknown_not_committed: u64,
    pub(crate) lies_found_at_opening: u64,
    pub(crate) lies_found_by_verifying: u64,
    pub(crate) lies_found_by_appending: u64,
    /// Logs that were valid after a lie but had lost their last entries.
    pub(crate) lies_cut_short: u64,
    /// Those truncated logs that were shorter than a tree head that a witness had seen.
    pub(crate) detected_by_witness: u64,
    pub(crate) lies_without_loss: u64,
}

impl Report {
    pub(crate) fn fired(&mut self, what: &'static str) {
        *self.faults.entry(what).or_default() += 1;
    }

    /// Asserts that every fault and key recovery path occurred, so that the simulation cannot pass
    /// vacuously.
    pub(crate) fn assert_coverage(&self) {
        let kinds = [
            "failing read",
            "failing sync",
            "failing write",
            "full disk",
            "kill",
            "lying sync",
            "power cut",
            "short read",
        ];
        for kind in kinds {
            assert!(self.faults.contains_key(kind), "no {kind} occurred");
        }
        let counted = [
            ("repeated requests", self.repeats),
            ("full queues", self.queue_full),
            ("second writers", self.second_writers),
            ("stops", self.stops),
            ("appends without a response that were made", self.unknown_committed),
            ("appends without a response that were not", self.unknown_not_committed),
            ("lies found as corruption", self.lies_found_at_opening + self.lies_found_by_verifying),
            ("lies found by a witness", self.detected_by_witness),
        ];
        for (what, times) in counted {
            assert!(times > 0, "no {what}");
        }
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for (what, times) in &other.faults {
            *self.faults.entry(what).or_default() += times;
        }
        self.histories += other.histories;
        self.runs += other.runs;
        self.appends += other.appends;
        self.acknowledged += other.acknowledged;
        self.refused += other.refused;
        self.repeats += other.repeats;
        self.queue_full += other.queue_full;
        self.second_writers += other.second_writers;
        self.reads += other.reads;
        self.reads_refused += other.reads_refused;
        self.opens_refused += other.opens_refused;
        self.openings_interrupted += other.openings_interrupted;
        self.stops += other.stops;
        self.reopened += other.reopened;
        self.unknown_committed += other.unknown_committed;
        self.unknown_not_committed += other.unknown_not_committed;
        self.lies_found_at_opening += other.lies_found_at_opening;
        self.lies_found_by_verifying += other.lies_found_by_verifying;
        self.lies_found_by_appending += other.lies_found_by_appending;
        self.lies_cut_short += other.lies_cut_short;
        self.detected_by_witness += other.detected_by_witness;
        self.lies_without_loss += other.lies_without_loss;
    }
}
