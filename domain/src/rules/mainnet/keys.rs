//! The mainnet rules on a wallet's key.

use crate::aggregates::keys::key::{CeremonyPlan, Waiver};
use strongroom_primitives::{ErrorCode, Network, Refusal, reasons};

/// Checks that a key with this many external cosigners may get a wallet on `network`.
///
/// Checking each new wallet suffices: only MPC keys change their threshold, and never to 1.
pub(in crate::rules) fn check_key(
    plan: &CeremonyPlan,
    cosigners: usize,
    network: Network,
) -> Result<(), Refusal> {
    if !network.may_have_real_funds() {
        return Ok(());
    }
    // External cosigners that reach the threshold can spend without us. Deposits and internal
    // transfers to such a wallet would be a way out of custody that only the `keys` quorum has
    // approved.
    if cosigners >= usize::from(plan.threshold) {
        return ErrorCode::MainnetRule.refuse(reasons::cosigners_reach_threshold(network));
    }
    if plan.threshold == 1 && !plan.waivers.contains(&Waiver::SingleSigner) {
        return ErrorCode::MainnetRule.refuse(reasons::mainnet_single_signer(network));
    }
    Ok(())
}
