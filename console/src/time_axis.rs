//! The time axis of a chart: where it starts, and how long its intervals are.

use strongroom_domain::{Date, Timestamp};

use crate::overview::figures::short_day;

const MINUTE_S: u64 = 60;
const HOUR_S: u64 = 60 * MINUTE_S;
const DAY_S: u64 = 24 * HOUR_S;
/// The intervals shorter than a day. Each divides a day, so that none spans two days' prices.
const SHORT_INTERVALS_S: [u64; 6] = [10, MINUTE_S, 5 * MINUTE_S, 15 * MINUTE_S, HOUR_S, 3 * HOUR_S];
/// The most of these intervals on one axis.
const MAX_SHORT_INTERVALS: usize = 48;

/// Consecutive intervals, from the one that contains `from` to the one that contains `to`.
#[derive(Clone, Copy)]
pub(super) struct TimeAxis {
    from: Timestamp,
    to: Timestamp,
    pub(super) interval_s: u64,
}

impl TimeAxis {
    /// Creates the axis for the last `days` days, including today. It starts no earlier than the
    /// log, and has the shortest interval that fits.
    pub(super) fn new(log_start: Timestamp, now: Timestamp, days: u64) -> Self {
        let first_day = Date::from_timestamp(now).minus(days.saturating_sub(1));
        let daily = Self { from: first_day.start().max(log_start), to: now, interval_s: DAY_S };
        let mut axes = SHORT_INTERVALS_S.into_iter().map(|interval_s| Self { interval_s, ..daily });
        axes.find(|axis| axis.starts().nth(MAX_SHORT_INTERVALS).is_none()).unwrap_or(daily)
    }

    /// Returns the same period in whole days.
    pub(super) const fn daily(self) -> Self {
        Self { interval_s: DAY_S, ..self }
    }

    pub(super) const fn is_daily(self) -> bool {
        self.interval_s == DAY_S
    }

    /// Returns the start of the interval that contains `time`.
    pub(super) const fn interval_start(self, time: Timestamp) -> Timestamp {
        Timestamp::from_micros(time.micros() - time.micros() % (self.interval_s * 1_000_000))
    }

    /// Returns the start of the first interval.
    pub(super) const fn first(self) -> Timestamp {
        self.interval_start(self.from)
    }

    /// Iterates over the starts of the intervals.
    pub(super) fn starts(self) -> impl Iterator<Item = Timestamp> {
        let next = move |start: &Timestamp| Some(start.plus_seconds(self.interval_s));
        std::iter::successors(Some(self.first()), next).take_while(move |start| *start <= self.to)
    }

    /// Names an interval, as precisely as it takes to tell it from the others.
    pub(super) fn label(self, start: Timestamp) -> String {
        let day = short_day(Date::from_timestamp(start));
        let clock: String = start.to_string().chars().skip("2026-01-31T".len()).collect();
        match self.interval_s {
            ..MINUTE_S => format!("{clock:.8}"),
            MINUTE_S..HOUR_S => format!("{clock:.5}"),
            HOUR_S..DAY_S => format!("{day} {clock:.5}"),
            DAY_S.. => day,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_axis_starts_with_the_log_and_its_interval_grows_with_it() {
        let log_start: Timestamp = "2026-11-22T12:07:15.000000Z".parse().unwrap();
        for (age_s, interval_s, count, first) in [
            (0, 10, 1, "12:07:10"),
            (2 * MINUTE_S, 10, 13, "12:07:10"),
            (20 * MINUTE_S, MINUTE_S, 21, "12:07"),
            (3 * HOUR_S, 5 * MINUTE_S, 37, "12:05"),
            (DAY_S, HOUR_S, 25, "22 Nov 12:00"),
            (5 * DAY_S, 3 * HOUR_S, 41, "22 Nov 12:00"),
            (6 * DAY_S, DAY_S, 7, "22 Nov"),
            (365 * DAY_S, DAY_S, 30, "24 Oct"),
        ] {
            let axis = TimeAxis::new(log_start, log_start.plus_seconds(age_s), 30);
            assert_eq!((axis.interval_s, axis.starts().count()), (interval_s, count), "{age_s}");
            assert_eq!(axis.label(axis.first()), first);
        }
    }

    /// Intervals shorter than a day would require reading the individual postings of the period.
    #[test]
    fn an_old_log_is_charted_by_day_even_for_the_shortest_period() {
        let midnight = "2026-11-22T00:00:00.000000Z".parse().unwrap();
        assert!(TimeAxis::new(Timestamp::EPOCH, midnight, 7).is_daily());
    }
}
