//! Chooses the gas prices of a replacement on EVM networks.
//!
//! A replacement is a new *attempt*, or candidate transaction, for a stuck transfer. An
//! `Escalation` is evidence that the current attempt pays too little. The *max fee* is the approved
//! limit on the total fee, not EIP-1559's `max_fee_per_gas`.

use super::{EthereumTxParams, Gas};
use crate::{Escalation, PlanError};
use strongroom_domain::{Amount, Network};

/// An escalated tip starts at this fraction of the highest affordable price, because doubling a tip
/// of a few wei would take dozens of signatures.
const STARTING_TIP_DIVISOR: u128 = 1_024;
/// The upper bound on that starting tip: 1 gwei.
const MAX_STARTING_TIP: u128 = 1_000_000_000;

/// The inputs from which a replacement's gas prices are computed.
pub(super) struct GasBump {
    pub(super) network: Network,
    pub(super) market: EthereumTxParams,
    pub(super) escalation: Option<Escalation>,
    /// The highest prices among the earlier attempts.
    pub(super) highest: Gas,
    /// The limit on the whole fee, including non-gas costs.
    pub(super) max_fee: Amount,
}

impl GasBump {
    /// Returns the prices for `limit` gas, or [`PlanError::AboveMaxFee`] if the max fee allows
    /// nothing better than the earlier attempts.
    pub(super) fn gas(&self, limit: u64) -> Result<Gas, PlanError> {
        let reserve = Amount::new(self.market.other_costs_reserve());
        let budget = self.max_fee.saturating_sub(reserve);
        let price_limit = budget.units().checked_div(limit.into()).unwrap_or(0);
        let base_fee = self.market.next_base_fee;
        let tip = self.tip(price_limit);
        let max_fee_per_gas = base_fee.saturating_mul(2).saturating_add(tip);
        let wanted = Gas { limit, max_fee_per_gas, max_priority_fee: tip };
        let bumped = Gas::within_max_fee(wanted, Some(self.highest), budget)
            .ok()
            .map(|gas| self.with_rest_of_budget(gas, price_limit));
        let gas = match self.escalation {
            Some(Escalation::Rejected { min_priority_fee }) => bumped
                .or_else(|| self.below_min_increase(wanted, price_limit))
                .filter(|_| price_limit >= base_fee.max(min_priority_fee.unwrap_or(0))),
            Some(Escalation::Stalled) | None => bumped,
        };
        gas.ok_or_else(|| {
            let to_replace = self.highest.bumped().map_or(u128::MAX, |gas| gas.max_fee_per_gas);
            let price = to_replace.max(base_fee.saturating_add(tip));
            let needed = Amount::new(price.saturating_mul(limit.into())).saturating_add(reserve);
            PlanError::above_max_fee(self.network, needed, self.max_fee)
        })
    }

    /// Returns the priority fee to aim for.
    fn tip(&self, price_limit: u128) -> u128 {
        let offered = self.highest.max_priority_fee;
        let escalated = match self.escalation {
            Some(Escalation::Rejected { min_priority_fee: Some(min) }) if min > offered => min,
            // The tip isn't at fault if the earlier attempts didn't even cover the base fee.
            Some(_) if self.highest.max_fee_per_gas >= self.market.next_base_fee => {
                let start = (price_limit / STARTING_TIP_DIVISOR).clamp(1, MAX_STARTING_TIP);
                offered.saturating_mul(2).max(start)
            }
            Some(_) | None => 0,
        };
        escalated.max(self.market.priority_fee)
    }

    /// Offers the whole budget if what `gas` leaves of it is too little for another replacement.
    fn with_rest_of_budget(&self, gas: Gas, price_limit: u128) -> Gas {
        if gas.bumped().is_some_and(|next| next.max_fee_per_gas <= price_limit) {
            return gas;
        }
        let is_stalled = self.escalation == Some(Escalation::Stalled);
        let max_priority_fee = if is_stalled { price_limit } else { gas.max_priority_fee };
        Gas { max_fee_per_gas: price_limit, max_priority_fee, ..gas }
    }

    /// Returns prices at the limit, if they improve on a rejected attempt's. A cold wallet depends
    /// on this, because its first attempt already offers the highest max fee per gas.
    fn below_min_increase(&self, wanted: Gas, price_limit: u128) -> Option<Gas> {
        let highest = self.highest;
        let tip = wanted.max_priority_fee.max(highest.max_priority_fee).min(price_limit);
        // The limit drifts with non-gas costs, which isn't worth a signature each time.
        let exceeds = |new: u128, old: u128| new > old.saturating_add(old / 100);
        let is_better =
            exceeds(price_limit, highest.max_fee_per_gas) || exceeds(tip, highest.max_priority_fee);
        is_better.then_some(Gas { max_fee_per_gas: price_limit, max_priority_fee: tip, ..wanted })
    }
}
