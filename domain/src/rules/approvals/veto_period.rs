//! Enactment and veto of an approved change.
//!
//! A new policy takes effect only after its quorum has approved it and the *veto period* has
//! elapsed. With real funds, so does every other change that could weaken a control. Until it is
//! enacted, any single security officer can veto it.

use super::proposal::{void, void_reason};
use crate::{
    aggregates::approvals::proposal::{self, Opened, Subject, Votes},
    rules::{DecisionResult, proposal_kinds::ApprovedProposal},
    state::State,
};
use strongroom_primitives::{ErrorCode, ProposalId, Refusal, Role, Timestamp, UserId, reasons};

/// Returns the votes on a proposal that has a veto period and is not yet closed.
fn votes_of(state: &State, id: ProposalId) -> Result<&Votes, Refusal> {
    let votes = state.proposal(id).votes_unless_closed()?;
    if !votes.opened.has_veto_period() {
        return ErrorCode::ProposalKind.refuse(reasons::proposal_has_no_veto_period());
    }
    Ok(votes)
}

/// Enacts an approved change once its veto period has elapsed.
///
/// Voids the proposal instead if the change has been superseded or is no longer valid, or, without
/// waiting, if too few of its approvals still count or a suspension blocks it.
pub(in crate::rules) fn enact(state: &State, id: ProposalId, now: Timestamp) -> DecisionResult {
    let votes = votes_of(state, id)?;
    let Opened { subject, initiator, delay_s, .. } = &votes.opened;
    let Some(approved_at) = votes.approved_at else {
        return ErrorCode::PolicyDelay.refuse(reasons::change_not_approved());
    };
    let in_force_at = approved_at.plus_seconds(*delay_s);
    if let Some(reason) = void_reason(state, state.proposal(id)) {
        return void(state, id, &reason);
    }
    if now < in_force_at {
        return ErrorCode::PolicyDelay.refuse(reasons::change_time_locked(in_force_at));
    }
    if let Subject::PolicyChange(policy) = subject {
        if policy.version <= state.policy()?.version {
            return void(state, id, &reasons::superseded_by_newer_policy());
        }
        // A wallet can have been created, or a token used, during the veto period.
        let kept =
            policy.check_keeps_networks(state).and_then(|()| policy.check_keeps_tokens(state));
        if let Err(refusal) = kept {
            return void(state, id, &refusal.reason);
        }
    }
    let approved = ApprovedProposal { id, initiator: *initiator, now };
    match subject.action().execute(state, &approved) {
        Ok(events) => Ok(events.and(state.decide_proposal(id, proposal::Command::Fulfill)?)),
        // Keep the refusal out of the log. Entries must replay identically, so storing it
        // would freeze the code and the order of every governance check.
        Err(_) => void(state, id, &reasons::change_no_longer_valid()),
    }
}

/// Vetoes an approved change before it takes effect. Requires the security officer role.
pub(in crate::rules) fn veto(state: &State, id: ProposalId, officer: UserId) -> DecisionResult {
    state.governance.in_force()?.require_role(officer, Role::SecurityOfficer)?;
    votes_of(state, id)?;
    state.decide_proposal(id, proposal::Command::Veto { user: officer })
}

/// Voids every change that is in its veto period, because a rollback may have dropped its veto.
pub(in crate::rules) fn void_after_rollback(state: &State) -> DecisionResult {
    let is_waiting =
        |id: &&ProposalId| votes_of(state, **id).is_ok_and(|votes| votes.approved_at.is_some());
    let waiting = state.opened_at.keys().filter(is_waiting);
    waiting.map(|id| void(state, *id, &reasons::veto_may_be_lost())).collect()
}
