//! Reads from the log what happened to each transfer, while the server runs.

use std::collections::{BTreeMap, BTreeSet};

use crate::logged::LoggedEvent;

/// Events that end a transfer.
const ENDS: [&str; 10] = [
    "transfer.confirmed",
    "transfer.refused",
    "transfer.blocked",
    "transfer.failed",
    "transfer.rejected",
    "transfer.canceled",
    "transfer.expired",
    "transfer.stopped",
    "transfer.canceled_on_chain",
    "transfer.attempts_expired",
];

/// Events that only a human causes, or a service that has detected an error.
const ALARMING: [&str; 5] = [
    "key.quarantined",
    "key.halted",
    "signer.quarantined",
    "reconciliation.discrepancy_found",
    "freeze.set",
];

#[derive(Default)]
pub(super) struct TransferEvents {
    /// By stream and event type, the time of the first such event.
    first: BTreeMap<String, BTreeMap<String, u64>>,
    /// The number of events of each type.
    counts: BTreeMap<String, usize>,
    /// Events of [`ALARMING`] that were found.
    pub(super) alarming: BTreeSet<String>,
}

impl TransferEvents {
    /// Adds the log's next event, with its time in microseconds since the Unix epoch.
    pub(super) fn add(&mut self, time: u64, event: LoggedEvent) {
        *self.counts.entry(event.kind.clone()).or_default() += 1;
        if ALARMING.contains(&event.kind.as_str()) {
            self.alarming.insert(format!("{} of {}", event.kind, event.stream));
        }
        if event.stream.starts_with("transfer-") {
            let story = self.first.entry(event.stream).or_default();
            story.entry(event.kind).or_insert(time);
        }
    }

    /// Returns the time of a transfer's first event of this type, in microseconds since the Unix
    /// epoch.
    pub(super) fn when(&self, transfer: &str, event: &str) -> Option<u64> {
        self.first.get(&format!("transfer-{transfer}"))?.get(event).copied()
    }

    /// Returns the type of the event that ended a transfer.
    pub(super) fn end(&self, transfer: &str) -> Option<&'static str> {
        ENDS.into_iter().find(|event| self.when(transfer, event).is_some())
    }

    /// Returns the number of events of this type.
    pub(super) fn count(&self, event: &str) -> usize {
        self.counts.get(event).copied().unwrap_or_default()
    }

    /// Returns the IDs of the transfers that haven't ended.
    pub(super) fn open(&self) -> impl Iterator<Item = &str> {
        let transfers = self.first.keys().filter_map(|stream| stream.strip_prefix("transfer-"));
        transfers.filter(|transfer| self.end(transfer).is_none())
    }

    /// Returns the type of a transfer's last event.
    pub(super) fn last(&self, transfer: &str) -> String {
        let story = self.first.get(&format!("transfer-{transfer}"));
        let last = story.and_then(|story| story.iter().max_by_key(|(_, when)| **when));
        last.map_or_else(|| "nothing".to_owned(), |(event, _)| event.clone())
    }
}
