//! Bounds when each log entry arrived at this signer, and derives when its waiting period (such as
//! a time lock) starts. A compromised server could backdate an entry to skip that wait, so its
//! timestamp (`dated`) is trusted only if the entry arrived within a minute of it.
//!
//! Instead of storing an arrival time per entry, the signer periodically writes a *mark* to its
//! journal: all entries up to this position had arrived by this time.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use strongroom_domain::Timestamp;

/// An entry that arrives within this many seconds of its timestamp is *prompt*, and its waiting
/// periods and limits count from the timestamp. A server that backdates entries gains at most this
/// much.
const PROMPT_S: u64 = strongroom_domain::usage::CLOCK_TOLERANCE_S;

pub(super) fn is_timely(dated: Timestamp, arrived_by: Timestamp) -> bool {
    arrived_by <= dated.plus_seconds(PROMPT_S)
}

/// A journal record stating that all entries up to a position had arrived by a given time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ArrivalMark {
    /// The position of the last entry that the mark covers.
    pub position: u64,
    /// The time by which this signer had read the entries, or witnesses had cosigned them.
    pub arrived_by: Timestamp,
}

/// An index from each marked position to the time by which all entries up to it had arrived.
#[derive(Default)]
pub(super) struct ArrivalMarks(BTreeMap<u64, Timestamp>);

impl ArrivalMarks {
    pub(super) fn new(marks: impl IntoIterator<Item = ArrivalMark>) -> Self {
        let mut times: BTreeMap<u64, Timestamp> = BTreeMap::new();
        for mark in marks {
            let time = times.entry(mark.position).or_insert(mark.arrived_by);
            *time = mark.arrived_by.min(*time);
        }
        // Entries arrive in order, so a mark also bounds all earlier positions. Propagate the
        // minimum backward.
        let mut earliest = None;
        for time in times.values_mut().rev() {
            *time = earliest.map_or(*time, |earlier: Timestamp| earlier.min(*time));
            earliest = Some(*time);
        }
        Self(times)
    }

    /// Returns the time by which the entry had arrived, or `None` if no mark covers it.
    pub(super) fn arrived_by(&self, position: u64) -> Option<Timestamp> {
        self.0.range(position..).next().map(|(_, time)| *time)
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}

/// The start of a waiting period that an entry triggers. These fields are serialized in snapshots.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct WaitingTime {
    pub(super) position: u64,
    /// The entry's timestamp, as set by the server.
    pub(super) dated: Timestamp,
    /// The earliest time by which the entry is known to have arrived.
    pub(super) arrived_by: Timestamp,
}

impl WaitingTime {
    /// Returns the entry's timestamp, or its arrival time if it arrived late.
    pub(super) fn starts_at(&self) -> Timestamp {
        if self.is_late() { self.arrived_by } else { self.dated }
    }

    pub(super) fn is_late(&self) -> bool {
        !is_timely(self.dated, self.arrived_by)
    }

    /// Moves a late entry's arrival back to `known_by`, if that is earlier. Returns `true` if it
    /// changed.
    pub(super) fn confirm_arrival(&mut self, known_by: Option<Timestamp>) -> bool {
        let earlier = known_by.filter(|known_by| self.is_late() && *known_by < self.arrived_by);
        self.arrived_by = earlier.unwrap_or(self.arrived_by);
        earlier.is_some()
    }
}
