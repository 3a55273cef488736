//! The mainnet rules on the policy's observers and limits.

use super::real_networks;
use crate::{
    aggregates::{
        ledger::wallet::Tier,
        policy::{Policy, Route, RouteFinder, RouteSource},
    },
    rules::keys::tiers,
    state::State,
};
use strongroom_primitives::{ErrorCode, Refusal, reasons};

/// Requires an observer on every network with real funds. Lightning always has its gate instead.
pub(super) fn check_observers(_: &State, policy: &Policy) -> Result<(), Refusal> {
    match real_networks(policy).find(|network| policy.is_unobserved(*network, 0)) {
        Some(network) => ErrorCode::MainnetRule.refuse(reasons::mainnet_unobserved(network)),
        None => Ok(()),
    }
}

/// Requires a limit that counts toward the exposure on every withdrawal of real funds that the
/// policy may allow, from any present or future wallet.
pub(super) fn check_withdrawal_limits(_: &State, policy: &Policy) -> Result<(), Refusal> {
    let finder = RouteFinder::new(policy);
    let is_unlimited = |route: &Route<'_>| !route.is_internal && route.amount_limits().is_empty();
    for network in real_networks(policy) {
        let is_possible = |tier: &Tier| tiers::check_network(network, *tier).is_ok();
        for tier in Tier::ALL.into_iter().filter(is_possible) {
            for asset in policy.assets_on(network) {
                let source = RouteSource { wallet: None, network, tier, asset, initiator: None };
                if finder.routes(source).iter().any(is_unlimited) {
                    let reason =
                        reasons::mainnet_withdrawals_unlimited(network, asset, tier.name());
                    return ErrorCode::MainnetRule.refuse(reason);
                }
            }
        }
    }
    Ok(())
}

/// Likewise for book transfers, if the policy allows them.
pub(super) fn check_book_transfer_limits(_: &State, policy: &Policy) -> Result<(), Refusal> {
    if policy.book_transfers.is_empty() {
        return Ok(());
    }
    let mut assets = real_networks(policy).flat_map(|network| policy.assets_on(network));
    // Whether any rule bounds them doesn't depend on the span.
    match assets.find(|asset| policy.book_transfer_bound(*asset, 1).rules.is_empty()) {
        Some(asset) => {
            ErrorCode::MainnetRule.refuse(reasons::mainnet_book_transfers_unlimited(asset))
        }
        None => Ok(()),
    }
}
