//! [`Timestamp`], the UTC time with microsecond precision used throughout the log.
//!
//! Timestamps are part of hashed entries, so each has exactly one text form.

use std::fmt;
use std::str::FromStr;
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

const MICROS_PER_SECOND: u64 = 1_000_000;
const SECONDS_PER_DAY: u64 = 86_400;
/// The number of days in 400 years, one full cycle of the Gregorian calendar.
const DAYS_PER_ERA: u64 = 146_097;
/// The number of days from 0000-03-01 to 1970-01-01. Years are counted from March, so that a leap
/// day falls at the end.
const DAYS_TO_EPOCH: u64 = 719_468;

/// Microseconds since 1970-01-01T00:00:00Z, up to the end of the year 9999.
///
/// Its only text form is the RFC 3339 (section 5.6) profile `2026-11-22T17:18:00.000000Z`. Leap
/// seconds can't be represented.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Timestamp(u64);

/// A string is not a [`Timestamp`] in canonical form.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not a time: expected the form 2026-11-22T17:18:00.000000Z, from 1970 to 9999, in UTC")]
pub struct TimestampError;

impl Timestamp {
    /// The Unix epoch, 1970-01-01T00:00:00.000000Z.
    pub const EPOCH: Self = Self(0);
    /// The latest representable time, 9999-12-31T23:59:59.999999Z.
    pub const MAX: Self = Self(253_402_300_799_999_999);
    /// The length of the text form, in bytes.
    pub(crate) const TEXT_LEN: usize = 27;

    /// Creates a timestamp from microseconds since the Unix epoch, saturating at
    /// [`Timestamp::MAX`].
    pub const fn from_micros(micros: u64) -> Self {
        if micros <= Self::MAX.0 { Self(micros) } else { Self::MAX }
    }

    /// Returns the microseconds since the Unix epoch.
    pub const fn micros(self) -> u64 {
        self.0
    }

    /// Adds `seconds`, saturating at [`Timestamp::MAX`].
    #[must_use]
    pub const fn plus_seconds(self, seconds: u64) -> Self {
        Self::from_micros(self.0.saturating_add(seconds.saturating_mul(MICROS_PER_SECOND)))
    }

    /// Accepts only the canonical form that `Display` produces.
    pub(crate) fn from_text(text: &[u8]) -> Result<Self, TimestampError> {
        let text: &[u8; Self::TEXT_LEN] = text.try_into().map_err(|_| TimestampError)?;
        let separators =
            [(4, b'-'), (7, b'-'), (10, b'T'), (13, b':'), (16, b':'), (19, b'.'), (26, b'Z')];
        if separators.iter().any(|(start, separator)| text.get(*start) != Some(separator)) {
            return Err(TimestampError);
        }
        let number = |start: usize, width: usize| digits(text.get(start..start + width)?);
        let parts = || {
            let year = number(0, 4)?;
            let month = number(5, 2)?;
            let day = number(8, 2)?;
            let hour = number(11, 2)?;
            let minute = number(14, 2)?;
            let second = number(17, 2)?;
            let is_valid = year >= 1970
                && (1..=12).contains(&month)
                && (1..=days_of_month(year, month)).contains(&day)
                && hour < 24
                && minute < 60
                && second < 60;
            let days = days_since_epoch(year, month, day);
            let seconds = days * SECONDS_PER_DAY + hour * 3600 + minute * 60 + second;
            is_valid.then_some(seconds * MICROS_PER_SECOND + number(20, 6)?)
        };
        parts().map(Self).ok_or(TimestampError)
    }
}

fn digits(text: &[u8]) -> Option<u64> {
    text.iter().try_fold(0, |value, byte| {
        byte.is_ascii_digit().then(|| value * 10 + u64::from(byte - b'0'))
    })
}

fn is_leap(year: u64) -> bool {
    year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400))
}

fn days_of_month(year: u64, month: u64) -> u64 {
    match month {
        2 => 28 + u64::from(is_leap(year)),
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// Howard Hinnant's `days_from_civil` algorithm.
///
/// It counts years from March, so that the leap day is the last day of a year. March to July and
/// August to December each have 153 days. It saturates on an invalid date, which the caller
/// rejects.
fn days_since_epoch(year: u64, month: u64, day: u64) -> u64 {
    let year = if month <= 2 { year.saturating_sub(1) } else { year };
    let month = if month <= 2 { month + 9 } else { month - 3 };
    let before_month = (153 * month + 2) / 5;
    let before_year = 365 * year + year / 4 - year / 100 + year / 400;
    (before_year + before_month + day).saturating_sub(DAYS_TO_EPOCH + 1)
}

/// Returns the year, month and day. This is Howard Hinnant's `civil_from_days`, the inverse of
/// [`days_since_epoch`].
fn date_of(days_since_epoch: u64) -> (u64, u64, u64) {
    let shifted = days_since_epoch + DAYS_TO_EPOCH;
    let era = shifted / DAYS_PER_ERA;
    let day_of_era = shifted % DAYS_PER_ERA;
    // Remove the leap days (every 4th year, except every 100th, except every 400th), so that each
    // year has 365 days.
    let year_of_era =
        (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let shifted_month = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * shifted_month + 2) / 5 + 1;
    let month = if shifted_month < 10 { shifted_month + 3 } else { shifted_month - 9 };
    (era * 400 + year_of_era + u64::from(month <= 2), month, day)
}

impl fmt::Display for Timestamp {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0 / MICROS_PER_SECOND;
        let (year, month, day) = date_of(seconds / SECONDS_PER_DAY);
        let hour = seconds / 3600 % 24;
        let minute = seconds / 60 % 60;
        let second = seconds % 60;
        let micros = self.0 % MICROS_PER_SECOND;
        write!(out, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{micros:06}Z")
    }
}

impl fmt::Debug for Timestamp {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, out)
    }
}

/// Clamps times before 1970 to [`Timestamp::EPOCH`].
impl From<SystemTime> for Timestamp {
    fn from(time: SystemTime) -> Self {
        let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        Self::from_micros(u64::try_from(since.as_micros()).unwrap_or(u64::MAX))
    }
}

impl FromStr for Timestamp {
    type Err = TimestampError;

    fn from_str(text: &str) -> Result<Self, TimestampError> {
        Self::from_text(text.as_bytes())
    }
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_times_have_the_expected_text() {
        for (micros, text) in [
            (0, "1970-01-01T00:00:00.000000Z"),
            (951_782_400_000_000, "2000-02-29T00:00:00.000000Z"),
            (1_795_367_880_000_001, "2026-11-22T17:18:00.000001Z"),
            (4_107_542_400_000_000, "2100-03-01T00:00:00.000000Z"),
            (Timestamp::MAX.micros(), "9999-12-31T23:59:59.999999Z"),
        ] {
            let time = Timestamp::from_micros(micros);
            assert_eq!(time.to_string(), text);
            assert_eq!(text.parse(), Ok(time));
        }
        assert_eq!(Timestamp::from_micros(Timestamp::MAX.micros() + 1), Timestamp::MAX);
    }

    #[test]
    fn every_day_of_four_centuries_converts_back_to_itself() {
        for day in 0..DAYS_PER_ERA {
            let (year, month, day_of_month) = date_of(day);
            assert_eq!(days_since_epoch(year, month, day_of_month), day);
            assert!((1..=days_of_month(year, month)).contains(&day_of_month));
        }
    }

    #[test]
    fn any_other_spelling_is_refused() {
        for text in [
            "",
            "2026-11-22T17:18:00Z",
            "2026-11-22T17:18:00.000Z",
            "2026-11-22T17:18:00.0000000Z",
            "2026-11-22t17:18:00.000000Z",
            "2026-11-22 17:18:00.000000Z",
            "2026-11-22T17:18:00.000000z",
            "2026-11-22T17:18:00,000000Z",
            "2026-11-22T24:00:00.000000Z",
            "2026-11-22T17:60:00.000000Z",
            "2016-12-31T23:59:60.000000Z",
            "2026-02-29T00:00:00.000000Z",
            "2100-02-29T00:00:00.000000Z",
            "2026-00-10T00:00:00.000000Z",
            "2026-13-10T00:00:00.000000Z",
            "2026-11-00T00:00:00.000000Z",
            "2026-11-31T00:00:00.000000Z",
            "1969-12-31T23:59:59.999999Z",
            "0000-00-00T00:00:00.000000Z",
            "+026-11-22T17:18:00.000000Z",
        ] {
            assert_eq!(text.parse::<Timestamp>(), Err(TimestampError), "{text}");
        }
    }
}
