//! A running total of account balances in one asset, which stays exact if it overflows a `u128`.
//! Proofs of reserves use it for what clients are owed, and for the institution's own funds.

use serde::{Deserialize, Serialize};
use strongroom_primitives::Amount;

/// The total of all accounts in an asset. Each balance fits in a `u128`, but their sum may not.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Sum {
    /// The sum modulo 2^128.
    units: Amount,
    /// The number of times that 2^128 must be added to `units`.
    overflows: u64,
}

impl Sum {
    /// Updates the sum after one account's balance has changed, carrying into `overflows`.
    pub(super) fn replace(&mut self, before: Amount, after: Amount) {
        let (units, has_overflowed) = self.units.units().overflowing_add(after.units());
        let (units, has_underflowed) = units.overflowing_sub(before.units());
        self.units = Amount::new(units);
        self.overflows =
            self.overflows.wrapping_add(has_overflowed.into()).wrapping_sub(has_underflowed.into());
    }

    /// Returns the sum, saturating at [`Amount::MAX`].
    pub(super) const fn amount(self) -> Amount {
        if self.overflows == 0 { self.units } else { Amount::MAX }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_total_above_the_highest_amount_never_looks_lower() {
        let nothing = Amount::ZERO;
        let highest = Amount::MAX;
        let mut sum = Sum::default();
        for _ in 0..3 {
            sum.replace(nothing, highest);
            assert_eq!(sum.amount(), highest);
        }
        sum.replace(highest, Amount::new(5));
        assert_eq!(sum.amount(), highest);
        sum.replace(highest, nothing);
        sum.replace(highest, nothing);
        assert_eq!(sum.amount(), Amount::new(5));
    }
}
