//! Sums of postings.

use crate::{Column, ColumnType, typed::nested};
use alloy_primitives::U256;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use strongroom_domain::Amount;

/// A sum of base units over many postings or accounts, serialized as a decimal string. The same
/// funds can be posted and reversed any number of times, so only 256 bits are sure to hold it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub struct RunningTotal(pub U256);

impl RunningTotal {
    /// Adds an amount. `None` on overflow.
    pub fn checked_add(self, amount: Amount) -> Option<Self> {
        self.0.checked_add(U256::from(amount.units())).map(Self)
    }

    /// Subtracts an amount. `None` if that is more than the total.
    pub fn checked_sub(self, amount: Amount) -> Option<Self> {
        self.0.checked_sub(U256::from(amount.units())).map(Self)
    }

    /// Returns the total, or the largest amount if it is larger.
    pub fn saturated(self) -> Amount {
        Amount::new(self.0.saturating_to())
    }
}

impl Serialize for RunningTotal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for RunningTotal {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        String::deserialize(input)?.parse().map(Self).map_err(de::Error::custom)
    }
}

nested! {
    /// [`Sides`] as they are stored.
    #[derive(Copy, Default)]
    pub struct SideTotals {
        /// The sum of everything that was booked on the debit side.
        debits: RunningTotal,
        /// The sum of everything that was booked on the credit side.
        credits: RunningTotal,
    }
}

/// The total debits and credits of one or more ledger accounts.
///
/// If a stored total exceeds an [`Amount`], the smaller side is subtracted from both, which keeps
/// the balance exact. Only a balance that itself exceeds an [`Amount`] is capped.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Deserialize)]
#[serde(from = "SideTotals")]
pub struct Sides {
    /// The sum of all debits, in base units.
    pub debits: Amount,
    /// The sum of all credits, in base units.
    pub credits: Amount,
}

impl From<SideTotals> for Sides {
    fn from(stored: SideTotals) -> Self {
        Self::from_totals(stored.debits.0, stored.credits.0)
    }
}

impl ColumnType for Sides {
    const COLUMN: Column = SideTotals::COLUMN;
    type Stored = SideTotals;
}

impl Sides {
    fn from_totals(debits: U256, credits: U256) -> Self {
        let fits = debits.max(credits) <= U256::from(u128::MAX);
        let offset = if fits { U256::ZERO } else { debits.min(credits) };
        let amount = |total: U256| Amount::new(total.saturating_sub(offset).saturating_to());
        Self { debits: amount(debits), credits: amount(credits) }
    }

    /// Adds debits to debits and credits to credits.
    pub fn sum(parts: &[Self]) -> Self {
        let total = |side: fn(&Self) -> Amount| {
            parts.iter().map(|part| U256::from(side(part).units())).sum()
        };
        Self::from_totals(total(|part| part.debits), total(|part| part.credits))
    }
}
