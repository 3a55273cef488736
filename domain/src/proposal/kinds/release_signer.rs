//! Lets others work with a quarantined signer again.

use super::prelude::*;
use crate::{
    SignerId,
    signer::{Command, Released},
};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReleaseSigner {
    pub signer: SignerId,
}

impl Question for ReleaseSigner {
    fn carry_out(&self, state: &State, approved: &ApprovedProposal<'_>) -> Decided {
        let release = Command::Release(Released { proposal: approved.id });
        state.ask_signer(self.signer, release)
    }

    fn text(&self, state: &State, names: Names<'_>) -> String {
        let signer = self.signer;
        let mut text = format!(
            "TRUST A SIGNER that is quarantined: others work with it again\nSigner:       {}\n",
            names.id(Labelled::Signer(signer))
        );
        let quarantine = state.signers.get(&signer).and_then(|signer| signer.quarantine.as_ref());
        // Writing to a String doesn't fail.
        if let Some(quarantine) = quarantine {
            let reason = escaped(&quarantine.reason);
            let _ = write!(
                text,
                "Set by:       officer {}\nBecause:      {reason}\n",
                quarantine.person
            );
        }
        for (id, key) in &state.keys {
            if key.existing().is_ok_and(|active| active.index_of(signer).is_some()) {
                let _ = writeln!(text, "Holds:        key {id}");
            }
        }
        text
    }
}
