//! Late requests, which reached a signer more than a minute after their dates. A compromised server could
//! have held them back, so that all of them fit into limits over time. So the signer counts them from
//! when it is certain that they existed.

use super::{
    CountedFor, CountedRequest, KEEP_S, Tally, Usage,
    hours::{first_hour, hour_of, window_start},
};
use crate::{Asset, Timestamp, TransferId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct LateRequest {
    requested: CountedRequest,
    position: u64,
    dated: Timestamp,
    /// Since when the request existed for certain.
    from: Timestamp,
}

/// The late requests, by their number among all requests that were counted.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LateRequests {
    all: BTreeMap<u64, LateRequest>,
    numbers: BTreeMap<TransferId, u64>,
}

/// An entry as a signer saw it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SeenAt {
    pub position: u64,
    /// Its date in the log.
    pub dated: Timestamp,
    /// Since when it existed for certain.
    pub from: Timestamp,
}

impl LateRequests {
    /// Adds a request that was just counted. Ignores one that wasn't. Forgets those that no window
    /// needs at `now`.
    pub fn note(
        &mut self,
        usage: &Usage,
        requested: CountedRequest,
        sight: SeenAt,
        now: Timestamp,
    ) {
        let SeenAt { position, dated, from } = sight;
        while let Some(first) = self.all.first_entry() {
            if first.get().from.plus_seconds(KEEP_S) >= now {
                break;
            }
            self.numbers.remove(&first.remove().requested.transfer);
        }
        let Some(number) = usage.number(requested.transfer) else { return };
        self.numbers.insert(requested.transfer, number);
        self.all.insert(number, LateRequest { requested, position, dated, from });
    }

    /// Notes when entries existed, as `known_by` says for a position. A request is not late any more if its
    /// date is close enough to that, as `is_prompt` decides. Returns whether anything changed.
    pub fn prove(
        &mut self,
        known_by: impl Fn(u64) -> Option<Timestamp>,
        is_prompt: impl Fn(Timestamp, Timestamp) -> bool,
    ) -> bool {
        let mut has_changed = false;
        for request in self.all.values_mut() {
            if let Some(date) = known_by(request.position).filter(|date| *date < request.from) {
                request.from = date;
                has_changed = true;
            }
        }
        if has_changed {
            self.all.retain(|_, request| !is_prompt(request.dated, request.from));
            let left = &self.all;
            self.numbers.retain(|_, number| left.contains_key(number));
        }
        has_changed
    }

    /// Returns since when a request existed for certain, if it is late.
    pub fn from(&self, transfer: TransferId) -> Option<Timestamp> {
        self.all.get(self.numbers.get(&transfer)?).map(|request| request.from)
    }

    /// Stops counting a request that came to nothing.
    pub fn free(&mut self, transfer: TransferId) {
        if let Some(number) = self.numbers.remove(&transfer) {
            self.all.remove(&number);
        }
    }

    /// Trusts all dates again.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    pub fn len(&self) -> usize {
        self.all.len()
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Returns what counts in the window of [`Usage::within`], besides the requests that are dated
    /// in its hours. If `before` is the number of a request, only earlier ones are included.
    pub fn within<'a>(
        &'a self,
        group: &'a CountedFor,
        at: Timestamp,
        window_s: u64,
        before: Option<u64>,
    ) -> impl Iterator<Item = (Asset, Tally)> + 'a {
        let start = window_start(at, window_s);
        let first = first_hour(start);
        let earlier = self.all.range(..before.unwrap_or(u64::MAX)).map(|(_, request)| request);
        earlier
            // All dates from the first hour on are in the window already.
            .filter(move |request| hour_of(request.requested.time) < first && request.from > start)
            .filter(move |request| request.requested.counts_for(group))
            .map(|request| {
                let CountedRequest { asset, amount, value, .. } = request.requested;
                (asset, Tally::one(amount, value))
            })
    }
}
