//! The `policy_change` proposal: replaces the policy, after a time lock during which any security
//! officer can veto it.

use super::prelude::*;
use crate::aggregates::{
    approvals::message::{exposure, policy},
    governance::{ActiveGovernance, Command, PolicyChanged},
    policy::Policy,
};
use crate::rules::mainnet;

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
        let governance = state.governance.in_force()?.clone();
        mainnet::check(state, &ActiveGovernance { policy: self.clone(), ..governance })?;
        Ok(events)
    }

    fn text(&self, state: &State, _: LabelResolver<'_>) -> Message {
        state.governance.in_force().map_or_else(
            |_| policy::whole(self),
            |governance| {
                let next = ActiveGovernance { policy: self.clone(), ..governance.clone() };
                policy::change(&state.accounts, &governance.policy, self)
                    .and(exposure::change(governance, &next))
            },
        )
    }
}

impl Policy {
    /// Checks that the policy admits the network of every wallet. A network without wallets can be
    /// removed, so that a mistyped name doesn't occupy its chain ID forever.
    pub(crate) fn check_keeps_networks(&self, state: &State) -> Result<(), Refusal> {
        let mut in_use = state.wallets.keys().filter_map(|wallet| state.network_of(*wallet));
        match in_use.find(|network| !self.confirmations.contains_key(network)) {
            None => Ok(()),
            Some(network) => ErrorCode::PolicyInvalid.refuse(reasons::network_has_wallets(network)),
        }
    }

    /// Checks that every token in use keeps its contract and decimals. An unused one can be removed,
    /// or have its decimals corrected.
    pub(crate) fn check_keeps_tokens(&self, state: &State) -> Result<(), Refusal> {
        for (asset, was) in &state.policy()?.tokens.0 {
            if !self.tokens.has_definition(*asset, was) && state.uses_token(*asset) {
                return ErrorCode::PolicyInvalid.refuse(reasons::token_redefined(
                    *asset,
                    &was.id,
                    was.decimals,
                ));
            }
            // A deposit scan that is under way would credit the old contract's tokens as the new one's.
            if self.tokens.0.get(asset).is_some_and(|now| now.id != was.id) {
                return ErrorCode::PolicyInvalid.refuse(reasons::token_contract_replaced(*asset));
            }
        }
        Ok(())
    }
}
