//! Calendar dates in UTC.

use crate::{Timestamp, as_text};
use std::{fmt, str::FromStr};

const MICROS_PER_DAY: u64 = 86_400_000_000;

/// A calendar date in UTC, such as `2026-12-21`, stored as days since the Unix epoch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Date(u64);

/// The error for parsing a string that is not a valid `YYYY-MM-DD` date.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("invalid date: expected YYYY-MM-DD, with a year from 1970 to 9999")]
pub struct DateError;

impl Date {
    /// Returns the UTC date on which `time` falls.
    pub const fn from_timestamp(time: Timestamp) -> Self {
        Self(time.micros() / MICROS_PER_DAY)
    }

    /// Returns midnight UTC at the start of this date.
    pub const fn start(self) -> Timestamp {
        Timestamp::from_micros(self.0.saturating_mul(MICROS_PER_DAY))
    }

    /// Returns the date `days` later, saturating on overflow.
    #[must_use]
    pub const fn plus(self, days: u64) -> Self {
        Self(self.0.saturating_add(days))
    }

    /// Returns the date `days` earlier, saturating at 1970-01-01.
    #[must_use]
    pub const fn minus(self, days: u64) -> Self {
        Self(self.0.saturating_sub(days))
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.start().to_string().split('T').next().unwrap_or_default())
    }
}

impl FromStr for Date {
    type Err = DateError;

    fn from_str(text: &str) -> Result<Self, DateError> {
        format!("{text}T00:00:00.000000Z").parse().ok().map(Self::from_timestamp).ok_or(DateError)
    }
}

as_text!(Date);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_has_one_spelling() {
        let noon: Timestamp = "2026-12-21T12:00:00.000000Z".parse().unwrap();
        assert_eq!("2026-12-21".parse(), Ok(Date::from_timestamp(noon)));
        assert_eq!(Date::from_timestamp(noon).to_string(), "2026-12-21");
        for wrong in ["", "2026-2-1", "2026-02-30", "20261221", "2026-12-21T00:00:00.000000Z"] {
            assert_eq!(wrong.parse::<Date>(), Err(DateError), "{wrong}");
        }
    }
}
