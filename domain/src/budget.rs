//! Limits what internal transfers may cost, because nobody approves them one by one. Each must be worth
//! its cost, and a quorum limits the total of each rotation and of each day's fee budget.

use crate::{Amount, ErrorCode, FundsModel, Refusal, Timestamp, TransferId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// If an internal transfer costs 1 of 21 parts, 20 times the cost arrives.
const PARTS_PER_COST: u128 = 21;

/// The most that an internal transfer of `amount` may cost, so that it delivers at least 20 times its cost.
pub fn max_internal_transfer_cost(amount: Amount) -> Amount {
    Amount::new(amount.units().checked_div(PARTS_PER_COST).unwrap_or_default())
}

/// What moves were authorized to cost, in one rotation or on one day. Costs that the server reports
/// later don't count, because it could report less.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FeeBudget {
    /// Days since 1970 (UTC). 0 for a rotation.
    day: u64,
    /// Cost of the internal transfers that are over.
    over: Amount,
    under_way: BTreeMap<TransferId, Reservation>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Reservation {
    /// The most that it may cost. Counts until the internal transfer is over.
    most: Amount,
    /// Cost of the most expensive attempt, because they exclude each other, or of all attempts if each can
    /// cost its fee. Only this counts once the internal transfer is over.
    cost: Amount,
    /// A reorg has undone it, after it had given back what it didn't need.
    is_reopened: bool,
}

impl Reservation {
    /// A reopened move counts only once it has a cancellation, so that several of them don't block each other.
    fn counts(&self) -> bool {
        !self.is_reopened || !self.cost.is_zero()
    }
}

/// A day in microseconds, as timestamps count.
const DAY_US: u64 = 86_400_000_000;

impl FeeBudget {
    /// Begins a new day if `at` is in one. Internal transfers that are not over count on the new day too.
    #[must_use]
    pub fn on(self, at: Timestamp) -> Self {
        let day = at.micros().checked_div(DAY_US).unwrap_or_default();
        if day > self.day { Self { day, over: Amount::ZERO, ..self } } else { self }
    }

    /// What all internal transfers were authorized to cost. The largest amount on overflow.
    pub fn authorized(&self) -> Amount {
        let counted = self.under_way.values().filter(|planned| planned.counts());
        counted.fold(self.over, |sum, planned| sum.saturating_add(planned.most))
    }

    /// What is left of a total that a quorum approved.
    pub fn left(&self, total: Amount) -> Amount {
        total.saturating_sub(self.authorized())
    }

    /// Refuses an internal transfer that may cost more than is left of the approved `total`.
    pub(crate) fn check(&self, most: Amount, total: Amount) -> Result<(), Refusal> {
        let left = self.left(total);
        if most <= left {
            return Ok(());
        }
        let reason = format!(
            "the internal transfer may cost {most}, but only {left} is left of the approved total of {total}: \
             ask a quorum for a higher total"
        );
        ErrorCode::Budget.refuse(reason)
    }

    /// Counts a new internal transfer, with the most that it may cost.
    pub(crate) fn begin(&mut self, id: TransferId, most: Amount) {
        self.under_way.insert(id, Reservation { most, cost: Amount::ZERO, is_reopened: false });
    }

    /// Notes an internal transfer that a reorg has undone. Its earlier attempts are counted already, and only a cancellation
    /// can follow them.
    pub(crate) fn reopen(&mut self, id: TransferId, most: Amount) {
        self.under_way.insert(id, Reservation { most, cost: Amount::ZERO, is_reopened: true });
    }

    /// Checks the first cancellation of a reopened move like a new internal transfer. Otherwise a server could call many cheap moves
    /// confirmed, call them reverted, and cancel each at its max fee once users have given it up.
    pub(crate) fn check_cancellation(&self, id: TransferId, total: Amount) -> Result<(), Refusal> {
        let uncounted = self.under_way.get(&id).filter(|planned| !planned.counts());
        uncounted.map_or(Ok(()), |planned| self.check(planned.most, total))
    }

    /// Notes what an attempt of the internal transfer was authorized to cost.
    pub(crate) fn attempt(&mut self, id: TransferId, cost: Amount, funds: FundsModel) {
        if let Some(planned) = self.under_way.get_mut(&id) {
            let adds_up = funds.charges_each_attempt();
            planned.cost =
                if adds_up { planned.cost.saturating_add(cost) } else { planned.cost.max(cost) };
        }
    }

    /// From now on the internal transfer counts with the cost of its attempts.
    pub(crate) fn end(&mut self, id: TransferId) {
        if let Some(planned) = self.under_way.remove(&id) {
            self.over = self.over.saturating_add(planned.cost);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    const TOTAL: Amount = Amount::new(100);

    fn id(n: u128) -> TransferId {
        TransferId(Uuid::from_u128(n))
    }

    #[test]
    fn an_internal_transfer_delivers_at_least_20_times_what_it_may_cost() {
        for (amount, cost) in [(20, 0), (21, 1), (41, 1), (42, 2), (2_100, 100)] {
            assert_eq!(
                max_internal_transfer_cost(Amount::new(amount)),
                Amount::new(cost),
                "{amount}"
            );
        }
    }

    #[test]
    fn a_new_day_begins_with_the_moves_that_are_not_over() {
        let at = |day: u64| Timestamp::from_micros(day.saturating_mul(DAY_US));
        let mut budget = FeeBudget::default().on(at(3));
        for (n, cost) in [(1, 30), (2, 50)] {
            budget.begin(id(n), Amount::new(60));
            budget.attempt(id(n), Amount::new(cost), FundsModel::AccountWithNonce);
        }
        budget.end(id(1));
        assert_eq!(budget.authorized(), Amount::new(90));
        // A clock that is a little behind begins no new day.
        assert_eq!(budget.clone().on(at(2)), budget);
        let mut next = budget.on(at(4));
        assert_eq!(next.authorized(), Amount::new(60));
        next.end(id(2));
        assert_eq!(next.authorized(), Amount::new(50));
    }

    #[test]
    fn reopened_moves_are_canceled_as_far_as_the_total_allows() {
        let mut budget = FeeBudget::default();
        for n in 1..=3 {
            budget.reopen(id(n), Amount::new(60));
        }
        budget.check_cancellation(id(1), TOTAL).unwrap();
        budget.attempt(id(1), Amount::new(30), FundsModel::AccountWithNonce);
        budget.check_cancellation(id(1), TOTAL).unwrap();
        assert_eq!(budget.check_cancellation(id(2), TOTAL).unwrap_err().code, ErrorCode::Budget);
        budget.end(id(1));
        budget.check_cancellation(id(2), TOTAL).unwrap();
    }

    /// After that, it counts at its highest fee.
    #[test]
    fn an_internal_transfer_counts_at_its_max_fee_until_it_is_over() {
        let mut budget = FeeBudget::default();
        budget.begin(id(1), Amount::new(60));
        assert_eq!(budget.left(TOTAL), Amount::new(40));
        assert_eq!(budget.check(Amount::new(41), TOTAL).unwrap_err().code, ErrorCode::Budget);
        budget.check(Amount::new(40), TOTAL).unwrap();
        // A later attempt may state a lower cost, but an earlier one can still take effect.
        for cost in [5, 10, 1] {
            budget.attempt(id(1), Amount::new(cost), FundsModel::AccountWithNonce);
        }
        budget.end(id(1));
        assert_eq!((budget.authorized(), budget.left(TOTAL)), (Amount::new(10), Amount::new(90)));
        assert_eq!(budget.left(Amount::new(9)), Amount::ZERO);
    }

    #[test]
    fn where_each_attempt_can_cost_its_fee_all_of_them_count() {
        for (funds, cost) in [
            (FundsModel::Utxo, 10),
            (FundsModel::AccountWithMarker, 16),
            (FundsModel::AccountWithExpiry, 16),
        ] {
            let mut budget = FeeBudget::default();
            budget.begin(id(1), Amount::new(60));
            for cost in [5, 10, 1] {
                budget.attempt(id(1), Amount::new(cost), funds);
            }
            budget.end(id(1));
            assert_eq!(budget.authorized(), Amount::new(cost), "{funds:?}");
        }
    }
}
