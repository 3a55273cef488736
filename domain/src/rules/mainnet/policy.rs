//! The mainnet rules on the policy's observers and limits.

use super::real_networks;
use crate::{aggregates::policy::Policy, state::State};
use strongroom_primitives::{ErrorCode, Refusal, reasons};

/// Requires an observer on every network with real funds. Lightning always has its gate instead.
pub(super) fn check_observers(_: &State, policy: &Policy) -> Result<(), Refusal> {
    match real_networks(policy).find(|network| policy.is_unobserved(*network, 0)) {
        Some(network) => ErrorCode::MainnetRule.refuse(reasons::mainnet_unobserved(network)),
        None => Ok(()),
    }
}
