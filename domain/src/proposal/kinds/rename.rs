//! Gives a wallet, a signer, a client or an account another label.

use super::prelude::*;
use crate::{decision::labels, labels::LabelChanged, policy::Label};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rename {
    pub labelled: LabelTarget,
    pub label: Label,
}

impl ProposalAction for Rename {
    fn execute(&self, state: &State, approved: &ApprovedProposal<'_>) -> DecisionResult {
        let Self { labelled, label } = self.clone();
        labels::record(state, LabelChanged { labelled, label, proposal: Some(approved.id) })
    }

    fn text(&self, _: &State, names: Names<'_>) -> Message {
        let title = match self.labelled {
            LabelTarget::Wallet(_) => "Wallet:",
            LabelTarget::Signer(_) => "Signer:",
            LabelTarget::Client(_) => "Client:",
            LabelTarget::Account(_) => "Account:",
        };
        let kind = self.labelled.kind();
        Message::default()
            .field("RENAME", phrase!("this {}, so that later proposals show another label", kind))
            .field(title, names.id(self.labelled))
            .field("New label:", &self.label)
    }
}
