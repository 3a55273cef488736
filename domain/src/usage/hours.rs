//! Sums of transfers by the hour. Their memory depends on how long they are kept, and not on the number of transfers.

use crate::{Amount, Timestamp};
use serde::{Deserialize, Serialize};
use std::ops::Range;

const HOUR_MICROS: u64 = 3_600_000_000;

/// Sums over transfers.
///
/// They saturate, but no chain has 2^128 base units.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Tally {
    pub transfers: u64,
    /// In base units.
    pub amount: Amount,
    /// In minor units of the currency, at the price of each request.
    pub value: Amount,
    /// Base units of transfers without a price.
    pub unpriced: Amount,
}

impl Tally {
    /// One transfer. `value` is `None` if there was no price.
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

/// Returns the hour of a time, counted from 1970.
pub(crate) const fn hour_of(time: Timestamp) -> u64 {
    time.micros() / HOUR_MICROS
}

/// Returns the start of a window that ends at `at`. Only requests after the start are in the window.
pub(super) const fn window_start(at: Timestamp, window_s: u64) -> Timestamp {
    Timestamp::from_micros(at.micros().saturating_sub(window_s.saturating_mul(1_000_000)))
}

/// Returns the hour in which a window begins, one microsecond after its start.
pub(super) const fn first_hour(window_start: Timestamp) -> u64 {
    window_start.micros().saturating_add(1) / HOUR_MICROS
}

/// The sums of the hours with transfers, in order.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Hours(pub(super) Vec<(u64, Tally)>);

impl Hours {
    /// Counts a transfer in the last hour, or in a later one.
    pub(super) fn add(&mut self, hour: u64, tally: Tally) {
        if let Some((last, sum)) = self.0.last_mut()
            && *last == hour
        {
            *sum = sum.plus(tally);
            return;
        }
        // Most clients pay seldom, so no room is kept for more hours.
        self.0.reserve_exact(1);
        self.0.push((hour, tally));
    }

    /// Stops counting a transfer of this hour. Ignores one that was forgotten.
    pub(super) fn free(&mut self, hour: u64, tally: Tally) {
        if let Some((_, sum)) =
            self.0.iter_mut().rev().find(|(counted_hour, _)| *counted_hour == hour)
        {
            *sum = sum.minus(tally);
        }
    }

    /// Adds up some hours.
    pub(super) fn sum(&self, hours: Range<u64>) -> Tally {
        let latest_first = self.0.iter().rev().skip_while(|(hour, _)| *hour >= hours.end);
        let in_range = latest_first.take_while(|(hour, _)| *hour >= hours.start);
        in_range.fold(Tally::default(), |sum, (_, tally)| sum.plus(*tally))
    }

    /// Forgets the hours before `first`. Returns whether any are left.
    pub(super) fn forget(&mut self, first: u64) -> bool {
        self.0.retain(|(hour, _)| *hour >= first);
        !self.0.is_empty()
    }
}
