//! The `screening` proposal: compliance officers clear a screening check manually, because its
//! result is inconclusive or its service is unavailable.

use super::{
    hold_deposit::{check_unchanged, deposit_facts},
    prelude::*,
    transfer::describe_transfer,
};
use crate::{
    aggregates::{approvals::proposal::ProposedScreening, compliance::screening::ScreeningSubject},
    rules::compliance::screening,
};
use strongroom_primitives::ScreeningCheck;

impl ProposalAction for ProposedScreening {
    fn quorums(&self, state: &State, default_quorums: Quorums) -> Result<Quorums, Refusal> {
        screening::quorums(state, &self.about, default_quorums)
    }

    fn check(&self, state: &State, _: &ApprovedProposal) -> Result<(), Refusal> {
        screening::check_proposed(state, &self.about, &self.check)
    }

    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        if let ScreeningSubject::Deposit(id) = self.about {
            check_unchanged(state, id, approved.id)?;
        }
        screening::approve(state, approved.id, self)
    }

    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message {
        let Self { about, check, record } = self;
        let message =
            if *check == ScreeningCheck::Lists && screening::has_sanctioned_sender(state, about) {
                Message::default()
                    .field("RELEASE", "a deposit from a SANCTIONED address to its client")
                    .field("Match:", "exact: the address marked below is on a sanctions list")
                    .field("CHECK FIRST:", "that a license or an official order allows this")
            } else {
                let review = phrase!("the {}, which needs manual review", check);
                Message::default().field("CLEAR", review)
            };
        let message = message.identified_by(Message::default().field("Record:", record));
        match about {
            ScreeningSubject::Transfer(id) => message.and(describe_transfer(state, names, *id)),
            ScreeningSubject::Deposit(id) => message.and(deposit_facts(state, names, *id)),
            ScreeningSubject::Address { .. } => message.field("About:", about),
        }
    }
}
