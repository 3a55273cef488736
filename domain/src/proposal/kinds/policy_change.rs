//! The `policy_change` proposal: replaces the policy, after a time lock during which any security
//! officer can veto it.

use super::prelude::*;
use crate::{
    approval_message::policy,
    governance::{Command, PolicyChanged},
    policy::Policy,
};

impl ProposalAction for Policy {
    fn needs_veto_period(&self, _: &State) -> bool {
        true
    }

    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        let changed = PolicyChanged { proposal: approved.id, policy: self.clone() };
        let events = state.decide_governance(Command::EnactPolicy(changed))?;
        self.check_keeps_networks(state)?;
        self.check_keeps_tokens(state)?;
        if state.may_have_real_funds() {
            state.governance.in_force()?.quorums.check_order(self)?;
        }
        Ok(events)
    }

    fn text(&self, state: &State, _: LabelResolver<'_>) -> Message {
        state.governance.in_force().map_or_else(
            |_| policy::whole(self),
            |governance| policy::change(&state.accounts, &governance.policy, self),
        )
    }
}
