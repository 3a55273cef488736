//! The `prove_reserves` proposal: starts a proof of reserves outside the policy's schedule. See
//! [`crate::reserves`].

use super::prelude::*;
use crate::{aggregates::approvals::proposal::ProveReserves, rules::assurance::reserves};

impl ProposalAction for ProveReserves {
    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        reserves::open(state, Some(approved.id))
    }

    fn text(&self, _: &State, _: LabelResolver<'_>) -> Message {
        Message::default()
            .field("PROVE RESERVES", "what clients are owed, and what wallets hold for them")
            .field(
                "Shows:",
                "totals by asset, to everybody who gets the proof; no client's balance",
            )
    }
}
