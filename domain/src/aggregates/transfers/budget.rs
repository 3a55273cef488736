//! Fee budgets, which cap the cost of internal transfers (sweeps, consolidations and other
//! transfers between our own addresses) and of fee subsidies, which let a stuck transfer exceed its
//! max fee.
//!
//! Internal transfers have no individual approval, so a compromised server could use them to burn
//! funds on fees. Two limits bound that loss: each transfer must be worth its fee, and a quorum
//! caps the total per key rotation and per day. `rules/transfers/internal_transfers.rs` enforces
//! both.
//!
//! Withdrawals have a daily budget of their own, which `rules/transfers/withdrawal_fees.rs` enforces.
//!
//! An *attempt* is one of the alternative transactions built for a transfer. A transfer is
//! *reopened* if a reorg reverts it after it has ended.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use strongroom_primitives::{
    Amount, ErrorCode, FundsModel, Refusal, Timestamp, TransferId, reason::AssetAmount, reasons,
};

/// If the fee is at most 1/21 of the amount, at least 20 times the fee arrives.
const MIN_AMOUNT_TO_FEE: u128 = 21;

/// Returns the maximum fee for an internal transfer of `amount`, such that it delivers at least 20
/// times its fee.
pub fn max_internal_transfer_cost(amount: Amount) -> Amount {
    Amount::new(amount.units().checked_div(MIN_AMOUNT_TO_FEE).unwrap_or_default())
}

/// The fees authorized in one key rotation or on one day.
///
/// For internal transfers, it counts authorized fees and ignores the actual fees that the server
/// reports later. A withdrawal counts at its actual fee once its outcome is booked.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FeeBudget {
    /// The current day, in days since the Unix epoch (UTC). 0 for a rotation's budget.
    day: u64,
    /// The total cost of the transfers that have ended, plus all fee subsidies.
    ended: Amount,
    in_flight: BTreeMap<TransferId, Reservation>,
}

/// The part of the budget that one unfinished transfer uses.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Reservation {
    /// The most that the transfer may cost. Counts against the budget until the transfer ends.
    max_cost: Amount,
    /// What counts once the transfer ends: the fee of its most expensive attempt, because attempts
    /// conflict with each other, or the sum of all on networks that can charge for each.
    cost: Amount,
    /// Whether a reorg reverted the transfer after it had released its unused reservation.
    is_reopened: bool,
}

impl Reservation {
    /// Returns whether the reservation counts against the budget. A reopened transfer counts only
    /// once it has a new attempt, so that several reopened transfers don't block each other.
    fn counts(&self) -> bool {
        !self.is_reopened || !self.cost.is_zero()
    }
}

/// One day in microseconds, the unit of [`Timestamp`].
const DAY_US: u64 = 86_400_000_000;

/// Returns the days since the Unix epoch (UTC).
fn day_of(at: Timestamp) -> u64 {
    at.micros().checked_div(DAY_US).unwrap_or_default()
}

impl FeeBudget {
    /// Returns the budget as of `at`, reset if a new day has begun. Unfinished transfers carry
    /// over to the new day.
    #[must_use]
    pub fn on(self, at: Timestamp) -> Self {
        Self { day: day_of(at).max(self.day), ended: self.spent_on(at), ..self }
    }

    /// Returns the cost of the transfers that have ended on the day of `at`.
    pub fn spent_on(&self, at: Timestamp) -> Amount {
        if day_of(at) > self.day { Amount::ZERO } else { self.ended }
    }

    /// Returns how much remains of a daily `total` at `at`.
    pub fn left_on(&self, at: Timestamp, total: Amount) -> Amount {
        total.saturating_sub(self.spent_on(at)).saturating_sub(self.reserved())
    }

    fn reserved(&self) -> Amount {
        let counted = self.in_flight.values().filter(|planned| planned.counts());
        counted.fold(Amount::ZERO, |sum, planned| sum.saturating_add(planned.max_cost))
    }

    /// Returns the total that counts against the budget so far. Saturates on overflow.
    pub fn authorized(&self) -> Amount {
        self.ended.saturating_add(self.reserved())
    }

    /// Returns how much remains of the `total` that a quorum approved.
    pub fn left(&self, total: Amount) -> Amount {
        total.saturating_sub(self.authorized())
    }

    /// Refuses a new internal transfer if its maximum cost, `max_cost`, exceeds what remains of
    /// `total`.
    pub(crate) fn check(&self, max_cost: Amount, total: AssetAmount) -> Result<(), Refusal> {
        let left = self.left(total.amount);
        if max_cost <= left {
            return Ok(());
        }
        ErrorCode::Budget.refuse(reasons::fee_budget_exceeded(
            total.asset.amount(max_cost),
            total.asset.amount(left),
            total,
        ))
    }

    /// Reserves `max_cost` for a new transfer.
    pub(crate) fn begin(&mut self, id: TransferId, max_cost: Amount) {
        self.in_flight.insert(id, Reservation { max_cost, cost: Amount::ZERO, is_reopened: false });
    }

    /// Raises the reservation of an unfinished internal transfer to `max_cost`.
    pub(crate) fn raise(&mut self, id: TransferId, max_cost: Amount) {
        if let Some(planned) = self.in_flight.get_mut(&id) {
            planned.max_cost = max_cost;
        }
    }

    /// Reopens an internal transfer that a reorg reverted. Its earlier attempts are already
    /// counted.
    pub(crate) fn reopen(&mut self, id: TransferId, max_cost: Amount) {
        self.in_flight.insert(id, Reservation { max_cost, cost: Amount::ZERO, is_reopened: true });
    }

    /// Makes a reopened transfer count against the budget now, instead of from its next attempt.
    pub(crate) fn count_reopened(&mut self, id: TransferId) {
        if let Some(planned) = self.in_flight.get_mut(&id) {
            planned.is_reopened = false;
        }
    }

    /// Checks the first new attempt of a reopened transfer as if it were a new internal transfer.
    ///
    /// Otherwise a compromised server could report many cheap transfers as confirmed and then as
    /// reverted, and replace each at its max fee.
    pub(crate) fn check_reopened(&self, id: TransferId, total: AssetAmount) -> Result<(), Refusal> {
        let uncounted = self.in_flight.get(&id).filter(|planned| !planned.counts());
        uncounted.map_or(Ok(()), |planned| self.check(planned.max_cost, total))
    }

    /// Records the authorized fee of one of the transfer's attempts.
    pub(crate) fn attempt(&mut self, id: TransferId, cost: Amount, funds: FundsModel) {
        if let Some(planned) = self.in_flight.get_mut(&id) {
            let adds_up = funds.charges_each_attempt();
            planned.cost =
                if adds_up { planned.cost.saturating_add(cost) } else { planned.cost.max(cost) };
        }
    }

    /// Ends an internal transfer, replacing its reservation with the cost of its attempts.
    pub(crate) fn end(&mut self, id: TransferId) {
        if let Some(planned) = self.in_flight.remove(&id) {
            self.spend(planned.cost);
        }
    }

    /// Returns whether a transfer has a reservation.
    pub(crate) fn has_begun(&self, id: TransferId) -> bool {
        self.in_flight.contains_key(&id)
    }

    /// Ends a withdrawal, replacing its reservation with its `actual` fee or, if that is more, the
    /// attempts that were recorded for it. Anything above the reservation doesn't count, because it
    /// is a raise that a quorum approved, or a subsidy.
    pub(crate) fn settle(&mut self, id: TransferId, actual: Amount) {
        if let Some(planned) = self.in_flight.remove(&id) {
            self.spend(actual.max(planned.cost).min(planned.max_cost));
        }
    }

    /// Counts a cost that is never given back.
    pub(crate) fn spend(&mut self, cost: Amount) {
        self.ended = self.ended.saturating_add(cost);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    const TOTAL: Amount = Amount::new(100);
    const TOTAL_LTC: AssetAmount =
        strongroom_primitives::Network::LITECOIN.native_asset().amount(TOTAL);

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
    fn a_new_day_begins_with_the_transfers_in_flight() {
        let at = |day: u64| Timestamp::from_micros(day.saturating_mul(DAY_US));
        let mut budget = FeeBudget::default().on(at(3));
        for (n, cost) in [(1, 30), (2, 50)] {
            budget.begin(id(n), Amount::new(60));
            budget.attempt(id(n), Amount::new(cost), FundsModel::AccountWithNonce);
        }
        budget.end(id(1));
        assert_eq!(budget.authorized(), Amount::new(90));
        // A clock that is slightly behind doesn't start a new day.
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
        budget.check_reopened(id(1), TOTAL_LTC).unwrap();
        budget.attempt(id(1), Amount::new(30), FundsModel::AccountWithNonce);
        budget.check_reopened(id(1), TOTAL_LTC).unwrap();
        assert_eq!(budget.check_reopened(id(2), TOTAL_LTC).unwrap_err().code, ErrorCode::Budget);
        budget.end(id(1));
        budget.check_reopened(id(2), TOTAL_LTC).unwrap();
    }

    /// Once the transfer has ended, it counts at the fee of its most expensive attempt.
    #[test]
    fn an_internal_transfer_counts_at_its_max_fee_until_it_is_over() {
        let mut budget = FeeBudget::default();
        budget.begin(id(1), Amount::new(60));
        assert_eq!(budget.left(TOTAL), Amount::new(40));
        assert_eq!(budget.check(Amount::new(41), TOTAL_LTC).unwrap_err().code, ErrorCode::Budget);
        budget.check(Amount::new(40), TOTAL_LTC).unwrap();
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
