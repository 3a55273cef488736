//! Enactment and veto of an approved policy change.
//!
//! A new policy takes effect only after its quorum has approved it and a delay has elapsed. Until
//! it is enacted, any single security officer can veto it.

use super::{
    DecisionResult,
    proposal::{void, void_reason},
};
use crate::{
    ErrorCode, ProposalId, Refusal, State, Timestamp, UserId,
    governance::{self, PolicyChanged, Role},
    policy::Policy,
    proposal::{self, Subject, Votes},
    reasons,
};

/// Returns the votes and the proposed policy of a policy change that is not yet closed.
fn policy_of(state: &State, id: ProposalId) -> Result<(&Votes, &Policy), Refusal> {
    let votes = state.proposal(id).votes_unless_closed()?;
    let Subject::PolicyChange(policy) = &votes.opened.subject else {
        return ErrorCode::ProposalKind.refuse(reasons::proposal_not_policy_change());
    };
    Ok((votes, policy))
}

/// Enacts an approved policy once its delay has elapsed.
///
/// Voids the proposal instead if the policy has been superseded or is no longer valid, or, without
/// waiting for the delay, if too few of its approvals still count or a suspension blocks it.
pub(super) fn enact(state: &State, id: ProposalId, now: Timestamp) -> DecisionResult {
    let (votes, policy) = policy_of(state, id)?;
    let Some(approved_at) = votes.approved_at else {
        return ErrorCode::PolicyDelay.refuse(reasons::policy_change_not_approved());
    };
    let in_force_at = approved_at.plus_seconds(votes.opened.delay_s);
    if let Some(reason) = void_reason(state, state.proposal(id)) {
        return void(state, id, &reason);
    }
    if now < in_force_at {
        return ErrorCode::PolicyDelay.refuse(reasons::policy_change_time_locked(in_force_at));
    }
    if policy.version <= state.governance.in_force()?.policy.version {
        return void(state, id, &reasons::superseded_by_newer_policy());
    }
    // A wallet can have been created during the time lock.
    if let Err(refusal) = policy.check_keeps_networks(state) {
        return void(state, id, &refusal.reason);
    }
    let changed = PolicyChanged { proposal: id, policy: policy.clone() };
    match state.decide_governance(governance::Command::EnactPolicy(changed)) {
        Ok(events) => Ok(events.and(state.decide_proposal(id, proposal::Command::Fulfill)?)),
        // Keep the refusal out of the log. Entries must replay identically, so storing it
        // would freeze the code and the order of every governance check.
        Err(_) => void(state, id, &reasons::policy_no_longer_fits_governance()),
    }
}

/// Vetoes an approved policy before it takes effect. Requires the security officer role.
pub(super) fn veto(state: &State, id: ProposalId, officer: UserId) -> DecisionResult {
    state.governance.in_force()?.require_role(officer, Role::Officer)?;
    policy_of(state, id)?;
    state.decide_proposal(id, proposal::Command::Veto { user: officer })
}
