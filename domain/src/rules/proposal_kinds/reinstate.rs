//! The `reinstate` proposal: lifts suspensions. A single security officer can suspend a user, but
//! reinstating them takes a quorum.

use super::prelude::*;
use crate::aggregates::{
    approvals::proposal::Reinstate,
    governance::{Command, UserReinstated},
};
use strongroom_primitives::SuspensionId;

impl ProposalAction for Reinstate {
    fn check(&self, state: &State, _: &ApprovedProposal) -> Result<(), Refusal> {
        let suspensions = &state.governance.in_force()?.suspensions;
        if self.suspensions.is_empty() {
            return ErrorCode::CountLimit.refuse(reasons::reinstatement_empty());
        }
        match self.suspensions.iter().find(|id| suspensions.find(**id).is_none()) {
            None => Ok(()),
            Some(id) => ErrorCode::UserChange.refuse(reasons::suspension_not_in_force(*id)),
        }
    }

    /// Skips suspensions that have ended meanwhile, so that they don't block the rest.
    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        let suspensions = &state.governance.in_force()?.suspensions;
        let in_force = self.suspensions.iter().filter_map(|id| suspensions.find(*id));
        let reinstated = in_force.map(|(user, suspension)| UserReinstated {
            suspension: suspension.id,
            user,
            proposal: approved.id,
            keep_credentials: self.keep_credentials,
        });
        reinstated.map(|event| state.decide_governance(Command::Reinstate(event))).collect()
    }

    fn text(&self, state: &State, _: LabelResolver<'_>) -> Message {
        let title = match self.suspensions.len() {
            1 => phrase!("REINSTATE A USER"),
            count => phrase!("REINSTATE {} USERS", count),
        };
        Message::default()
            .line(title)
            .line(
                "Their roles, approval keys and passkeys work again. Replace any stolen one first.",
            )
            .line(if self.keep_credentials {
                "WARNING: their earlier sessions and API tokens WORK AGAIN. Reject if any was \
                 stolen."
            } else {
                "Their earlier sessions and API tokens stay invalid."
            })
            .and(self.suspensions.iter().map(|id| describe(state, *id)).collect())
    }
}

fn describe(state: &State, id: SuspensionId) -> Message {
    let message = Message::default().field("Suspension:", id);
    let governance = state.governance.in_force().ok();
    let Some((user, suspension)) = governance.and_then(|active| active.suspensions.find(id)) else {
        return message.field("Status:", "already lifted");
    };
    message
        .field("Of:", phrase!("user {}", user))
        .field("Set by:", phrase!("officer {}", suspension.officer))
        .field("Because:", &suspension.reason)
}
