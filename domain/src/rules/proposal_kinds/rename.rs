//! The `rename` proposal: changes the label of a wallet, signer, client or account. Labels are the
//! display names that later approval messages show.

use super::prelude::*;
use crate::{
    aggregates::{approvals::proposal::Rename, ledger::labels::LabelChanged},
    rules::ledger::labels,
};

impl ProposalAction for Rename {
    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        let Self { labeled, label } = self.clone();
        labels::record(state, LabelChanged { labeled, label, proposal: Some(approved.id) })
    }

    fn text(&self, _: &State, names: LabelResolver<'_>) -> Message {
        let title = match self.labeled {
            LabelTarget::Wallet(_) => "Wallet:",
            LabelTarget::Signer(_) => "Signer:",
            LabelTarget::Client(_) => "Client:",
            LabelTarget::Account(_) => "Account:",
        };
        let kind = self.labeled.kind();
        Message::default()
            .field("RENAME", phrase!("this {}, so that later proposals show another label", kind))
            .field(title, names.id(self.labeled))
            .field("New label:", &self.label)
    }
}
