//! Lets a quarantined key sign again.

use super::prelude::*;
use crate::{KeyId, key};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReleaseKey {
    pub key: KeyId,
}

impl Question for ReleaseKey {
    fn carry_out(&self, state: &State, approved: &ApprovedProposal<'_>) -> Decided {
        let release = key::Command::Release { proposal: approved.id };
        state.ask_key(self.key, release)
    }

    fn text(&self, state: &State, names: Names<'_>) -> String {
        let wallet = state.key(self.key).existing().ok().and_then(|active| active.wallet);
        let signs_for = wallet.map_or_else(
            || "no wallet".to_owned(),
            |wallet| format!("wallet {}", names.id(Labelled::Wallet(wallet))),
        );
        format!(
            "RELEASE A KEY that is quarantined: signers use it again\n\
             Key:          {}\n\
             Signs for:    {signs_for}\n",
            self.key
        )
    }
}
