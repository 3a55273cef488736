//! Sums that can be negative.

use crate::QueryError;
use alloy_primitives::{I256, U256};
use std::{iter::Sum, ops, str::FromStr};
use strongroom_domain::Amount;

/// A positive or negative number of an asset's base units, or of a currency's minor units.
///
/// It has 256 bits, so sums of [`Amount`]s can't overflow in practice.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SignedAmount(I256);

impl SignedAmount {
    /// Zero units.
    pub const ZERO: Self = Self(I256::ZERO);

    /// Returns `true` if the amount is zero.
    pub fn is_zero(self) -> bool {
        self == Self::ZERO
    }

    /// Returns `true` if the amount is below zero.
    pub fn is_negative(self) -> bool {
        self < Self::ZERO
    }

    /// Returns the absolute value, capped at the largest [`Amount`].
    pub fn magnitude(self) -> Amount {
        Amount::new(self.0.unsigned_abs().saturating_to())
    }

    /// Formats the exact amount in whole units, such as `-0.50000000`.
    pub fn with_decimals(self, decimals: u8) -> String {
        let places = usize::from(decimals);
        let digits = format!("{:0>1$}", self.0.unsigned_abs().to_string(), places + 1);
        let (whole, fraction) = digits.split_at(digits.len() - places);
        let sign = if self.is_negative() { "-" } else { "" };
        let point = if places == 0 { "" } else { "." };
        format!("{sign}{whole}{point}{fraction}")
    }

    /// Returns the value at `price` per whole unit, rounded toward zero. `None` on overflow.
    pub(super) fn value_at(self, price: Amount, decimals: u8) -> Option<Self> {
        let unit = I256::try_from(U256::from(10).checked_pow(U256::from(decimals))?).ok()?;
        self.0.checked_mul(Self::from(price).0)?.checked_div(unit).map(Self)
    }
}

impl From<Amount> for SignedAmount {
    fn from(amount: Amount) -> Self {
        Self(I256::from_raw(U256::from(amount.units())))
    }
}

impl FromStr for SignedAmount {
    type Err = QueryError;

    fn from_str(text: &str) -> Result<Self, QueryError> {
        let corrupt = |error| QueryError::Corrupt(format!("`{text}`: {error}"));
        I256::from_dec_str(text).map(Self).map_err(corrupt)
    }
}

impl ops::Add for SignedAmount {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }
}

impl ops::Sub for SignedAmount {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0.saturating_sub(other.0))
    }
}

impl Sum for SignedAmount {
    fn sum<I: Iterator<Item = Self>>(amounts: I) -> Self {
        amounts.fold(Self::ZERO, ops::Add::add)
    }
}
