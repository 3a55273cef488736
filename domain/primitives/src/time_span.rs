//! Parses and formats the durations in policy files, such as `1d 12h`.

use crate::TextError;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A duration in seconds, written as whole days, hours, minutes and seconds, such as `1d 12h`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TimeSpan(pub u64);

/// Each unit with its length in seconds, in the order in which units must be written.
const UNITS: [(&str, u64); 4] = [("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1)];

impl TryFrom<String> for TimeSpan {
    type Error = TextError;

    fn try_from(text: String) -> Result<Self, TextError> {
        let mut seconds = Some(0_u64);
        let mut units = UNITS.iter();
        for word in text.split(' ') {
            let part = units
                .by_ref()
                .find_map(|(unit, length)| Some((word.strip_suffix(unit)?, length)))
                .filter(|(count, _)| count.bytes().all(|b| b.is_ascii_digit()))
                .and_then(|(count, length)| count.parse::<u64>().ok()?.checked_mul(*length));
            seconds = seconds.and_then(|sum| sum.checked_add(part?));
        }
        seconds.map(Self).ok_or_else(|| {
            TextError(format!(
                "`{text}` is not a duration: expected whole days, hours, minutes and seconds, such as `24h` or `1d 12h`"
            ))
        })
    }
}

impl From<TimeSpan> for String {
    fn from(span: TimeSpan) -> Self {
        span.to_string()
    }
}

impl fmt::Display for TimeSpan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut left = self.0;
        let mut written = false;
        for (unit, length) in UNITS {
            let count = left.checked_div(length).unwrap_or_default();
            left = left.checked_rem(length).unwrap_or_default();
            if count > 0 || (length == 1 && !written) {
                write!(f, "{}{count}{unit}", if written { " " } else { "" })?;
                written = true;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::TimeSpan;

    #[test]
    fn a_duration_is_parsed_and_formatted() {
        for (text, seconds) in [("0s", 0), ("90s", 90), ("24h", 86_400), ("1d 12h", 129_600)] {
            assert_eq!(
                TimeSpan::try_from(text.to_owned()).map(|span| span.0),
                Ok(seconds),
                "{text}"
            );
        }
        for (seconds, text) in [(0, "0s"), (90, "1m 30s"), (86_400, "1d"), (129_600, "1d 12h")] {
            assert_eq!(TimeSpan(seconds).to_string(), text);
        }
    }

    #[test]
    fn a_malformed_duration_is_rejected() {
        for wrong in ["", "24", "h", "1.5h", "-1h", "12h 1d", "1h  1m", "99999999999999999999s"] {
            assert!(TimeSpan::try_from(wrong.to_owned()).is_err(), "{wrong}");
        }
    }
}
