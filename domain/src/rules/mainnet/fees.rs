//! The mainnet rules on network fees.

use super::real_networks;
use crate::{
    aggregates::{ledger::account::AccountKind, policy::Policy},
    state::State,
};
use strongroom_primitives::{AccountId, ErrorCode, Refusal, reasons};

/// Requires a daily budget for withdrawal fees, which no velocity limit by amount bounds.
pub(super) fn check_budgets(_: &State, policy: &Policy) -> Result<(), Refusal> {
    match real_networks(policy)
        .find(|network| !policy.withdrawal_fees_per_day.contains_key(network))
    {
        Some(network) => ErrorCode::MainnetRule.refuse(reasons::mainnet_fees_unlimited(network)),
        None => Ok(()),
    }
}

/// Requires each gas station to have its network's default account, or an existing house account.
/// Any other ID could later be opened for a client, whose funds the server could then burn.
pub(super) fn check_gas_stations(state: &State, policy: &Policy) -> Result<(), Refusal> {
    for network in real_networks(policy) {
        let Some(station) = policy.gas_station.get(&network) else { continue };
        let opened = state.active_account(station.account);
        let is_house = station.account == AccountId::default_gas_station(network)
            || opened.is_ok_and(|account| account.kind == AccountKind::House);
        if !is_house {
            let reason = reasons::mainnet_gas_station_not_house(network, station.account);
            return ErrorCode::MainnetRule.refuse(reason);
        }
    }
    Ok(())
}
