//! The `policy_change` proposal: replaces the policy, after a time lock during which any security
//! officer can veto it.

use super::prelude::*;
use crate::{approval_message::policy, governance::ActiveGovernance, policy::Policy};

impl ProposalAction for Policy {
    fn check(&self, state: &State, _: &ApprovedProposal<'_>) -> Result<(), Refusal> {
        state.governance.in_force()?.check_next_policy(self)?;
        self.check_keeps_networks(state)
    }

    fn delay_s(&self, governance: &ActiveGovernance) -> u64 {
        governance.quorums.policy_delay_s
    }

    /// Does nothing yet: [`crate::Command::EnactProposal`] enacts the policy after the time lock.
    fn execute(&self, _: &State, _: &ApprovedProposal<'_>) -> DecisionResult {
        Ok(Events::default())
    }

    fn stays_approved(&self) -> bool {
        true
    }

    fn text(&self, state: &State, _: LabelResolver<'_>) -> Message {
        state.governance.in_force().map_or_else(
            |_| policy::whole(self),
            |governance| policy::change(&state.accounts, &governance.policy, self),
        )
    }
}
