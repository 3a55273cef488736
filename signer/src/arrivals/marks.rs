//! Tells by when an entry had certainly arrived, and where its waiting time begins. The server's
//! date counts only if the entry arrived at most a minute after it.
//!
//! This signer doesn't store an arrival for each entry. Now and then it writes a *mark*: by this
//! time, all entries up to this position had arrived.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use strongroom_domain::Timestamp;

/// If an entry arrives at most this many seconds after its date, waiting times and limits count from its date.
/// So a server that dates entries wrongly gains at most this much.
const PROMPT_S: u64 = 60;

pub(super) fn is_prompt(dated: Timestamp, arrived_by: Timestamp) -> bool {
    arrived_by <= dated.plus_seconds(PROMPT_S)
}

/// A line of the journal, which says that all entries up to a position had arrived by a time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ArrivalMark {
    pub position: u64,
    /// The time at which this signer had read the entries, or witnesses had cosigned them.
    pub arrived_by: Timestamp,
}

/// The time by which each marked entry, and all before it, had arrived.
#[derive(Default)]
pub(super) struct ArrivalMarks(BTreeMap<u64, Timestamp>);

impl ArrivalMarks {
    pub(super) fn new(marks: impl IntoIterator<Item = ArrivalMark>) -> Self {
        let mut times: BTreeMap<u64, Timestamp> = BTreeMap::new();
        for mark in marks {
            let time = times.entry(mark.position).or_insert(mark.arrived_by);
            *time = mark.arrived_by.min(*time);
        }
        // If a later entry had arrived, so had the earlier ones. So the earliest later time counts for them too.
        let mut earliest = None;
        for time in times.values_mut().rev() {
            *time = earliest.map_or(*time, |earlier: Timestamp| earlier.min(*time));
            earliest = Some(*time);
        }
        Self(times)
    }

    /// The time by which the entry had arrived.
    pub(super) fn arrived_by(&self, position: u64) -> Option<Timestamp> {
        self.0.range(position..).next().map(|(_, time)| *time)
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}

/// A waiting time, which starts with an entry. Snapshots have these fields.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct WaitingTime {
    pub(super) position: u64,
    /// The entry's date, from the server.
    pub(super) dated: Timestamp,
    /// The earliest time by which the entry had certainly arrived.
    pub(super) arrived_by: Timestamp,
}

impl WaitingTime {
    /// The entry's date, or its arrival if it arrived late.
    pub(super) fn starts_at(&self) -> Timestamp {
        if self.is_late() { self.arrived_by } else { self.dated }
    }

    pub(super) fn is_late(&self) -> bool {
        !is_prompt(self.dated, self.arrived_by)
    }

    /// Notes that the entry had arrived by then, if that is earlier than known. Returns whether this
    /// changes the waiting time.
    pub(super) fn confirm_arrival(&mut self, known_by: Option<Timestamp>) -> bool {
        let earlier = known_by.filter(|known_by| self.is_late() && *known_by < self.arrived_by);
        self.arrived_by = earlier.unwrap_or(self.arrived_by);
        earlier.is_some()
    }
}
