//! Amounts of an asset, with checked arithmetic and without floats.

use crate::{TextError, text::as_text};
use std::{fmt, str::FromStr};

/// A quantity of one asset in its base unit: satoshi, wei. Never negative.
///
/// In JSON it is a decimal string, because many parsers lose integers above 2^53.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Amount(u128);

/// How [`Amount::from_json_number`] treats a fraction of a base unit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rounding {
    Refuse,
    Up,
    Down,
}

impl Amount {
    pub const ZERO: Self = Self(0);
    pub(crate) const MAX: Self = Self(u128::MAX);

    pub const fn new(units: u128) -> Self {
        Self(units)
    }

    pub const fn units(self) -> u128 {
        self.0
    }

    pub const fn is_zero(self) -> bool {
        self.0 == 0
    }

    /// Returns `None` on overflow. There is no `+`, so that every sum is checked.
    #[must_use]
    pub fn checked_add(self, other: Self) -> Option<Self> {
        self.0.checked_add(other.0).map(Self)
    }

    /// Returns `None` if the result would be negative.
    #[must_use]
    pub fn checked_sub(self, other: Self) -> Option<Self> {
        self.0.checked_sub(other.0).map(Self)
    }

    /// Returns the largest amount on overflow, which is above every limit.
    #[must_use]
    pub const fn saturating_add(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }

    #[must_use]
    pub const fn saturating_sub(self, other: Self) -> Self {
        Self(self.0.saturating_sub(other.0))
    }

    /// Reads an amount in the asset's main unit as other programs write it, such as `0.00001` or `1e-05`. Works on
    /// the digits, because a float would lose some. `None` if it is negative, too large, or not a number.
    pub fn from_json_number(number: &str, decimals: u8, rounding: Rounding) -> Option<Self> {
        let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
        let is_digits =
            |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        if !is_digits(whole) || !is_digits(fraction) {
            return None;
        }
        // In base units, the decimal point stands after so many digits. The exponent's type limits the padding.
        let shift = isize::from(exponent.parse::<i16>().ok()?).checked_add(decimals.into())?;
        let point = whole.len().saturating_add_signed(shift);
        let mut digits = format!("{whole}{fraction}");
        digits.push_str(&"0".repeat(point.saturating_sub(digits.len())));
        let (units, rest) = digits.split_at_checked(point)?;
        let units = Self(format!("0{units}").parse().ok()?);
        let is_exact = rest.bytes().all(|digit| digit == b'0');
        match rounding {
            Rounding::Refuse if !is_exact => None,
            Rounding::Up if !is_exact => units.checked_add(Self(1)),
            Rounding::Refuse | Rounding::Up | Rounding::Down => Some(units),
        }
    }

    /// Writes the amount in the asset's main unit, with all decimal places. For example, 50000000 satoshi
    /// with 8 decimals are `0.50000000` bitcoin.
    pub fn with_decimals(self, decimals: u8) -> String {
        let places = usize::from(decimals);
        if places == 0 {
            return self.0.to_string();
        }
        let digits = format!("{:0>width$}", self.0, width = places.saturating_add(1));
        let (whole, fraction) = digits.split_at(digits.len().saturating_sub(places));
        format!("{whole}.{fraction}")
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for Amount {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        // "+5" and "007" parse too, but would give one event two hashes.
        let units = text.parse::<u128>().ok().filter(|units| units.to_string() == text);
        units.map(Self).ok_or_else(|| {
            TextError(format!(
                "`{text}` is not an amount: expected whole base units as a decimal string without sign, leading \
                 zeros or separators"
            ))
        })
    }
}

as_text!(Amount);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_amount_has_one_spelling() {
        for wrong in ["", "+5", "007", "-1", "1.0", "1e3", " 1", "1_000"] {
            let message = wrong.parse::<Amount>().unwrap_err().to_string();
            assert!(message.starts_with(&format!("`{wrong}` is not an amount")), "{message}");
        }
        assert_eq!("0".parse(), Ok(Amount::ZERO));
        assert_eq!(u128::MAX.to_string().parse(), Ok(Amount(u128::MAX)));
    }

    #[test]
    fn decimals_are_all_written() {
        for (units, decimals, text) in [
            (50_000_000, 8, "0.50000000"),
            (123_456_789, 8, "1.23456789"),
            (0, 8, "0.00000000"),
            (7, 0, "7"),
            (1_000_000_000_000_000_001, 18, "1.000000000000000001"),
        ] {
            assert_eq!(Amount(units).with_decimals(decimals), text);
        }
    }
}
