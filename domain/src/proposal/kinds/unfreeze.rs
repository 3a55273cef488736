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

    fn text(&self, state: &State, names: Names<'_>) -> Message {
        let message = Message::default()
            .field("LIFT A FREEZE", "so that payments go on")
            .field("Freeze:", self.freeze);
        let Some(frozen) = state.freezes.get(self.freeze) else { return message };
        let scope = match frozen.scope {
            FreezeScope::Wallet(id) => phrase!("wallet {}", names.id(Labelled::Wallet(id))),
            FreezeScope::Client(id) => phrase!("client {}", names.id(Labelled::Client(id))),
            FreezeScope::Destination { .. } | FreezeScope::Everything => {
                phrase!("{}", frozen.scope)
            }
        };
        message
            .field("Of:", scope)
            .field("Set by:", phrase!("officer {}", frozen.person))
            .field("Because:", &frozen.reason)
    }
}
