//! Lifts a freeze, which one officer alone has set.

use super::prelude::*;
use crate::{
    FreezeId,
    freeze::{self, FreezeScope},
};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Unfreeze {
    pub freeze: FreezeId,
}

impl Question for Unfreeze {
    fn carry_out(&self, state: &State, approved: &ApprovedProposal<'_>) -> Decided {
        let lift = freeze::Command::Lift { freeze: self.freeze, proposal: approved.id };
        ask(Stream::Freezes, &state.freezes, lift)
    }

    fn text(&self, state: &State, names: Names<'_>) -> String {
        let mut text =
            format!("LIFT A FREEZE so that payments go on\nFreeze:       {}\n", self.freeze);
        if let Some(frozen) = state.freezes.get(self.freeze) {
            let scope = match frozen.scope {
                FreezeScope::Wallet(id) => format!("wallet {}", names.id(Labelled::Wallet(id))),
                FreezeScope::Client(id) => format!("client {}", names.id(Labelled::Client(id))),
                FreezeScope::Destination { .. } | FreezeScope::Everything => {
                    frozen.scope.to_string()
                }
            };
            // Writing to a String doesn't fail.
            let _ = write!(
                text,
                "Of:           {scope}\nSet by:       officer {}\nBecause:      {}\n",
                frozen.person,
                escaped(&frozen.reason)
            );
        }
        text
    }
}
