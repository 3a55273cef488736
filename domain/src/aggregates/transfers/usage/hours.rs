//! Hourly buckets of transfer totals, the storage behind [`Usage`](super::Usage) and velocity
//! limits.
//!
//! Memory use depends on the retention period, not on the number of transfers. Hours are numbered
//! from the Unix epoch.

use serde::{Deserialize, Serialize};
use std::ops::Range;
use strongroom_primitives::{Amount, Timestamp};

const HOUR_MICROS: u64 = 3_600_000_000;

/// Totals over a set of transfers.
///
/// The sums saturate instead of overflowing, which is harmless because no chain has 2^128 base
/// units.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Tally {
    /// The number of transfers.
    pub transfers: u64,
    /// The total amount, in base units.
    pub amount: Amount,
    /// The total value in minor units of the pricing currency, each transfer at its price when
    /// requested.
    pub value: Amount,
    /// The part of `amount` that had no price, and so is not included in `value`.
    pub unpriced: Amount,
}

impl Tally {
    /// Returns the tally of a single transfer. `value` is `None` if no price was available.
    pub fn one(amount: Amount, value: Option<Amount>) -> Self {
        let unpriced = if value.is_some() { Amount::ZERO } else { amount };
        Self { transfers: 1, amount, value: value.unwrap_or_default(), unpriced }
    }

    #[must_use]
    pub(super) fn plus(self, other: Self) -> Self {
        Self {
            transfers: self.transfers.saturating_add(other.transfers),
            amount: self.amount.saturating_add(other.amount),
            value: self.value.saturating_add(other.value),
            unpriced: self.unpriced.saturating_add(other.unpriced),
        }
    }

    #[must_use]
    fn minus(self, other: Self) -> Self {
        Self {
            transfers: self.transfers.saturating_sub(other.transfers),
            amount: self.amount.saturating_sub(other.amount),
            value: self.value.saturating_sub(other.value),
            unpriced: self.unpriced.saturating_sub(other.unpriced),
        }
    }
}

/// Returns the number of the hour that contains `time`, counted from the Unix epoch.
pub(crate) const fn hour_of(time: Timestamp) -> u64 {
    time.micros() / HOUR_MICROS
}

/// Returns the exclusive start of the window of `window_s` seconds that ends at `at`.
pub(super) const fn window_start(at: Timestamp, window_s: u64) -> Timestamp {
    Timestamp::from_micros(at.micros().saturating_sub(window_s.saturating_mul(1_000_000)))
}

/// Returns the hour that contains a window's first instant, one microsecond after its exclusive
/// start.
pub(super) const fn first_hour(window_start: Timestamp) -> u64 {
    window_start.micros().saturating_add(1) / HOUR_MICROS
}

/// Tallies by hour, in ascending order. Hours without transfers are omitted.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Hours(pub(super) Vec<(u64, Tally)>);

impl Hours {
    /// Adds a transfer. `hour` must not be earlier than the last hour added.
    pub(super) fn add(&mut self, hour: u64, tally: Tally) {
        if let Some((last, sum)) = self.0.last_mut()
            && *last == hour
        {
            *sum = sum.plus(tally);
            return;
        }
        // Most clients withdraw rarely, so avoid allocating spare capacity.
        self.0.reserve_exact(1);
        self.0.push((hour, tally));
    }

    /// Subtracts a transfer from its hour. Does nothing if that hour has been pruned.
    pub(super) fn free(&mut self, hour: u64, tally: Tally) {
        if let Some((_, sum)) =
            self.0.iter_mut().rev().find(|(counted_hour, _)| *counted_hour == hour)
        {
            *sum = sum.minus(tally);
        }
    }

    /// Returns the total over a range of hours.
    pub(super) fn sum(&self, hours: Range<u64>) -> Tally {
        let latest_first = self.0.iter().rev().skip_while(|(hour, _)| *hour >= hours.end);
        let in_range = latest_first.take_while(|(hour, _)| *hour >= hours.start);
        in_range.fold(Tally::default(), |sum, (_, tally)| sum.plus(*tally))
    }

    /// Drops the hours before `first`. Returns whether any remain.
    pub(super) fn prune_before(&mut self, first: u64) -> bool {
        self.0.retain(|(hour, _)| *hour >= first);
        !self.0.is_empty()
    }
}
