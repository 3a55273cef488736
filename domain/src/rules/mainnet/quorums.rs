//! The mainnet rule on the `users` quorum, without which no one can be enrolled, removed or reinstated.

use crate::{aggregates::governance::ActiveGovernance, state::State};
use strongroom_primitives::{ErrorCode, Refusal, reasons};

/// Requires that the `users` quorum can do without any one member, who may lose their key.
///
/// This applies when the quorum is chosen, so that it never blocks the removal of a compromised member.
pub(super) fn check_spare_member(state: &State, next: &ActiveGovernance) -> Result<(), Refusal> {
    let is_unchanged = state.governance.in_force().is_ok_and(|current| {
        current.policy.admits_real_funds() && current.quorums.users == next.quorums.users
    });
    let quorum = next.quorums(&next.quorums.users);
    match quorum.users().into_iter().find(|id| !quorum.reachable_without(&[*id].into())) {
        Some(member) if !is_unchanged => {
            ErrorCode::MainnetRule.refuse(reasons::mainnet_member_indispensable(member))
        }
        Some(_) | None => Ok(()),
    }
}
