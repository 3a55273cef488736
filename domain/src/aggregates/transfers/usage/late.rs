//! Protects velocity limits against backdated requests.
//!
//! A request is *late* if it reached a signer more than a minute after its timestamp in the log. A
//! compromised server could withhold many requests whose timestamps are spread out so that each
//! fits the limits, and then release them all at once. Each signer therefore keeps its own
//! [`LateRequests`], and counts a late request from the earliest time at which it is known to have
//! existed.

use super::{
    CountedRequest, MAX_LOOKBACK_S, Tally, Usage, VelocityGroup,
    hours::{first_hour, hour_of, window_start},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use strongroom_primitives::{Asset, Timestamp, TransferId};

/// A late request, with both its claimed and its observed time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct LateRequest {
    requested: CountedRequest,
    /// The position of the request's log entry.
    position: u64,
    /// The timestamp of that entry, as claimed by the server.
    dated: Timestamp,
    /// The earliest time at which the request is known to have existed.
    from: Timestamp,
}

/// The requests that reached one signer late, which count toward velocity limits beyond their
/// timestamps.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LateRequests {
    /// Keyed by sequence number. See [`Usage::number`].
    all: BTreeMap<u64, LateRequest>,
    /// The key in `all` of each transfer.
    numbers: BTreeMap<TransferId, u64>,
}

/// The claimed and the observed time of a log entry, from one signer's point of view.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SeenAt {
    /// The entry's position in the log.
    pub position: u64,
    /// The entry's timestamp, as claimed by the server.
    pub dated: Timestamp,
    /// The earliest time at which the entry is known to have existed.
    pub from: Timestamp,
}

impl LateRequests {
    /// Records a late request that `usage` has just counted, or ignores it if `usage` has not.
    pub fn track(&mut self, usage: &Usage, requested: CountedRequest, seen_at: SeenAt) {
        let SeenAt { position, dated, from } = seen_at;
        let Some(number) = usage.number(requested.transfer) else { return };
        self.numbers.insert(requested.transfer, number);
        self.all.insert(number, LateRequest { requested, position, dated, from });
    }

    /// Removes the requests that no window can reach at `now`.
    pub fn prune(&mut self, now: Timestamp) {
        while let Some(first) = self.all.first_entry()
            && first.get().from.plus_seconds(MAX_LOOKBACK_S) < now
        {
            self.numbers.remove(&first.remove().requested.transfer);
        }
    }

    /// Applies evidence that entries existed earlier than previously known. Returns whether
    /// anything changed.
    ///
    /// `known_by` returns the time by which the entry at a position provably existed. A request
    /// stops being late if `is_timely`, given its timestamp and that time, finds them close enough.
    pub fn prove(
        &mut self,
        known_by: impl Fn(u64) -> Option<Timestamp>,
        is_timely: impl Fn(Timestamp, Timestamp) -> bool,
    ) -> bool {
        let mut has_changed = false;
        for request in self.all.values_mut() {
            if let Some(date) = known_by(request.position).filter(|date| *date < request.from) {
                request.from = date;
                has_changed = true;
            }
        }
        if has_changed {
            self.all.retain(|_, request| !is_timely(request.dated, request.from));
            let left = &self.all;
            self.numbers.retain(|_, number| left.contains_key(number));
        }
        has_changed
    }

    /// Returns the earliest time at which a late request is known to have existed, or `None` if it
    /// is not late.
    pub fn from(&self, transfer: TransferId) -> Option<Timestamp> {
        self.all.get(self.numbers.get(&transfer)?).map(|request| request.from)
    }

    /// Stops counting a request that ended without any signed payment.
    pub fn free(&mut self, transfer: TransferId) {
        if let Some(number) = self.numbers.remove(&transfer) {
            self.all.remove(&number);
        }
    }

    /// Removes all late requests, so that their timestamps in the log are trusted again.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    /// Returns the number of late requests.
    pub fn len(&self) -> usize {
        self.all.len()
    }

    /// Returns whether there are no late requests.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Returns the late requests to add to the result of [`Usage::within`]: those timestamped
    /// before the window's first hour, but first known to exist after its start.
    ///
    /// If `before` is a request's sequence number, only earlier requests are included.
    pub fn within<'a>(
        &'a self,
        group: &'a VelocityGroup,
        at: Timestamp,
        window_s: u64,
        before: Option<u64>,
    ) -> impl Iterator<Item = (Asset, Tally)> + 'a {
        let start = window_start(at, window_s);
        let first = first_hour(start);
        let earlier = self.all.range(..before.unwrap_or(u64::MAX)).map(|(_, request)| request);
        earlier
            // `Usage::within` already counts everything timestamped from the first hour on.
            .filter(move |request| hour_of(request.requested.time) < first && request.from > start)
            .filter(move |request| request.requested.counts_for(group))
            .map(|request| {
                let CountedRequest { asset, amount, value, .. } = request.requested;
                (asset, Tally::one(amount, value))
            })
    }
}
