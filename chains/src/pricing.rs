//! What planners know and report about a fee that is too low: [`Escalation`] and [`FeeShortfall`].
//!
//! An *attempt* is one candidate transaction of a transfer, and the *max fee* is the transfer's
//! approved fee limit. A *subsidy* is an amount that the institution adds to that limit for a stuck
//! transfer.

use strongroom_domain::{Amount, Reason};

/// Evidence that a transfer's current attempt pays too little, whatever the node estimates.
///
/// The planner then doubles that attempt's price, up to the fee limit. The price is in the log, so
/// escalation continues after a restart.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Escalation {
    /// The node rejects the attempt for its fee. So its mempool doesn't have it, and the next
    /// attempt may pay less than the minimum increase of a replacement.
    Rejected {
        /// The priority fee per gas that an EVM node's error demands, in wei.
        min_priority_fee: Option<u128>,
    },
    /// The node accepted the attempt, but block producers leave it out.
    Stalled,
}

impl Escalation {
    pub(crate) const fn is_rejection(self) -> bool {
        matches!(self, Self::Rejected { .. })
    }
}

/// Why a fee limit is too low, and what would be enough.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FeeShortfall {
    /// The cost that exceeds the limit.
    pub cause: Reason,
    /// A limit with which the attempt can be planned at current fees, and isn't underpriced. It has
    /// no margin. In base units of the native asset.
    pub needed: Amount,
}

impl FeeShortfall {
    /// Returns the max fee to suggest. See [`sufficient_limit`].
    ///
    /// `covered` is the part of the fee limit that others provide: a subsidy, or the other members
    /// of a batch.
    pub fn sufficient_max_fee(&self, covered: Amount) -> Amount {
        sufficient_limit(self.needed, covered)
    }

    /// Returns [`Self::sufficient_max_fee`], followed by max fees with ever less margin, in case
    /// the policy or a balance doesn't allow it.
    pub fn sufficient_max_fees(&self, covered: Amount) -> [Amount; 5] {
        [
            self.sufficient_max_fee(covered),
            self.max_fee_with_margin(covered, 50, 2),
            self.max_fee_with_margin(covered, 25, 2),
            self.max_fee_with_margin(covered, 10, 2),
            self.max_fee_with_margin(covered, 0, 3),
        ]
    }

    /// Raises [`Self::needed`] to at least `needed`.
    #[must_use]
    pub fn at_least(self, needed: Amount) -> Self {
        Self { needed: self.needed.max(needed), ..self }
    }

    /// Returns `needed` plus `percent` percent, less `covered`, rounded up to `digits` significant
    /// digits.
    fn max_fee_with_margin(&self, covered: Amount, percent: u128, digits: u32) -> Amount {
        let margin = Amount::new(self.needed.units().saturating_mul(percent).div_ceil(100));
        round_up(self.needed.saturating_add(margin).saturating_sub(covered), digits)
    }
}

/// Returns the limit to suggest for a cost of `needed`, of which others pay `covered`. It still
/// suffices if fees double while users approve it, and has one significant digit, so that it
/// doesn't change with every block.
pub fn sufficient_limit(needed: Amount, covered: Amount) -> Amount {
    round_up(needed.saturating_add(needed).saturating_sub(covered), 1)
}

/// Rounds up to this many significant digits. Saturates on overflow.
pub fn round_up(amount: Amount, digits: u32) -> Amount {
    let length = amount.units().checked_ilog10().map_or(0, |log| log.saturating_add(1));
    let step = 10_u128.saturating_pow(length.saturating_sub(digits));
    Amount::new(amount.units().div_ceil(step).saturating_mul(step))
}

#[cfg(test)]
mod tests {
    use super::FeeShortfall;
    use strongroom_domain::{Amount, reasons};

    #[test]
    fn suggested_max_fees_are_round_and_leave_out_what_others_cover() {
        for (needed, covered, expected) in [
            (12_621, 0, [30_000, 19_000, 16_000, 14_000, 12_700]),
            (12_621, 10_000, [20_000, 9_000, 5_800, 3_900, 2_630]),
            (u128::MAX, 0, [u128::MAX; 5]),
        ] {
            let shortfall =
                FeeShortfall { cause: reasons::plan_build_failed(), needed: Amount::new(needed) };
            let suggested = shortfall.sufficient_max_fees(Amount::new(covered));
            assert_eq!(suggested, expected.map(Amount::new));
        }
    }
}
