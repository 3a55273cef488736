//! Gives a wallet, a signer, a client or an account another label.

use super::prelude::*;
use crate::{decision::labels, labels::LabelChanged, policy::Label};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rename {
    pub labelled: Labelled,
    pub label: Label,
}

impl Question for Rename {
    fn carry_out(&self, state: &State, approved: &ApprovedProposal<'_>) -> Decided {
        let Self { labelled, label } = self.clone();
        labels::record(state, LabelChanged { labelled, label, proposal: Some(approved.id) })
    }

    fn text(&self, _: &State, names: Names<'_>) -> String {
        let title = match self.labelled {
            Labelled::Wallet(_) => "Wallet:",
            Labelled::Signer(_) => "Signer:",
            Labelled::Client(_) => "Client:",
            Labelled::Account(_) => "Account:",
        };
        format!(
            "RENAME        this {}, so that later proposals show another label\n\
             {title:<14}{}\n\
             New label:    {}\n",
            self.labelled.kind(),
            names.id(self.labelled),
            self.label
        )
    }
}
