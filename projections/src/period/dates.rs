//! Reporting periods of whole days.

use strongroom_domain::{Date, Timestamp};

/// A range of UTC days that includes both ends.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct DateRange {
    /// The first day.
    pub first: Date,
    /// The last day.
    pub last: Date,
}

impl DateRange {
    /// Returns the calendar month before the one that contains `today`.
    pub fn last_month(today: Date) -> Self {
        let last = month_start(today).minus(1);
        Self { first: month_start(last), last }
    }

    /// Returns the calendar quarter before the one that contains `today`.
    pub fn last_quarter(today: Date) -> Self {
        Self::quarter_to_date(Self::quarter_to_date(today).first.minus(1))
    }

    /// Returns the days of the current calendar quarter, up to and including `today`.
    pub fn quarter_to_date(today: Date) -> Self {
        let (month, _) = month_and_day(today);
        let months_before = month.saturating_sub(1) % 3;
        let first =
            (0..months_before).fold(month_start(today), |start, _| month_start(start.minus(1)));
        Self { first, last: today }
    }

    /// Returns midnight after the last day, which is no longer in the range.
    pub const fn end(self) -> Timestamp {
        self.last.plus(1).start()
    }

    /// Iterates over the days in order.
    pub fn days(self) -> impl Iterator<Item = Date> {
        std::iter::successors(Some(self.first), |day| Some(day.plus(1)))
            .take_while(move |day| *day <= self.last)
    }
}

fn month_start(date: Date) -> Date {
    date.minus(month_and_day(date).1.saturating_sub(1))
}

fn month_and_day(date: Date) -> (u64, u64) {
    let text = date.to_string();
    let mut numbers = text.split('-').skip(1).map(|number| number.parse().unwrap_or(1));
    (numbers.next().unwrap_or(1), numbers.next().unwrap_or(1))
}
