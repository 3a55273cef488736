//! The `unfreeze` proposal: lifts freezes. A single security officer can impose a freeze, but
//! lifting it takes a quorum.

use super::prelude::*;
use crate::aggregates::{
    approvals::proposal::Unfreeze,
    transfers::freeze::{self, ActiveFreeze, FreezeScope},
};
use strongroom_primitives::FreezeId;

impl ProposalAction for Unfreeze {
    fn check(&self, state: &State, _: &ApprovedProposal) -> Result<(), Refusal> {
        let count = self.freezes.len();
        if !(1..=Self::MAX_FREEZES).contains(&count) {
            return ErrorCode::CountLimit
                .refuse(reasons::unfreeze_count_out_of_range(count, Self::MAX_FREEZES));
        }
        match self.freezes.iter().find(|id| state.freezes.get(**id).is_none()) {
            None => Ok(()),
            Some(id) => ErrorCode::FreezeState.refuse(reasons::unfreeze_not_in_force(*id)),
        }
    }

    /// Skips freezes that another proposal has lifted meanwhile, so that they don't block the rest.
    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        let lift = |freeze: &FreezeId| {
            let lift = freeze::Command::Lift { freeze: *freeze, proposal: approved.id };
            decide_on(Stream::Freezes, &state.freezes, lift)
        };
        self.freezes.iter().filter(|id| state.freezes.get(**id).is_some()).map(lift).collect()
    }

    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message {
        let title = match self.freezes.len() {
            1 => phrase!("LIFT A FREEZE"),
            count => phrase!("LIFT {} FREEZES", count),
        };
        let is_from_rollback =
            |id: &FreezeId| state.freezes.get(*id).is_some_and(ActiveFreeze::is_from_rollback);
        // These come first, so that none can hide among a thousand freezes.
        let (first, others): (Vec<FreezeId>, Vec<_>) =
            self.freezes.iter().partition(|id| id.is_halt() || is_from_rollback(id));
        let halt_warning =
            "WARNING: this lifts an EMERGENCY HALT. Ask its officer whether that is safe.";
        let rollback_warning = "WARNING: the log was ROLLED BACK. After an override, or if any signer \
            refused the rollback, withdrawals can be paid twice. First ask each signer's operator, \
            compare each wallet with its chain, and repeat any lost restrictions.";
        Message::default()
            .field(title, "so that transfers resume")
            .lines(first.iter().any(|id| id.is_halt()).then_some(halt_warning))
            .lines(first.iter().any(is_from_rollback).then_some(rollback_warning))
            .and(first.into_iter().chain(others).map(|id| describe(state, names, id)).collect())
    }
}

fn describe(state: &State, names: LabelResolver<'_>, id: FreezeId) -> Message {
    let message = Message::default().field(if id.is_halt() { "HALT:" } else { "Freeze:" }, id);
    let Some(frozen) = state.freezes.get(id) else {
        return message.field("Status:", "already lifted");
    };
    let scope = match frozen.scope {
        FreezeScope::Wallet(id) => phrase!("wallet {}", names.id(LabelTarget::Wallet(id))),
        FreezeScope::Client(id) => phrase!("client {}", names.id(LabelTarget::Client(id))),
        FreezeScope::Destination { .. } | FreezeScope::Everything => phrase!("{}", frozen.scope),
    };
    let message = message.field("Of:", scope);
    if frozen.is_from_rollback() {
        return message.field("Set by:", "a rollback of the log");
    }
    message.field("Set by:", phrase!("officer {}", frozen.user)).field("Because:", &frozen.reason)
}
