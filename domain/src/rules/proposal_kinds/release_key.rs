//! The `release_key` proposal: lifts a key's quarantine, so that signers use the key again.

use super::prelude::*;
use crate::aggregates::{approvals::proposal::ReleaseKey, keys::key};

impl ProposalAction for ReleaseKey {
    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        let release = key::Command::Release { proposal: approved.id };
        state.decide_key(self.key, release)
    }

    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message {
        let wallets = state.key(self.key).existing().into_iter().flat_map(|key| &key.wallets);
        let wallets = wallets.map(|id| phrase!("wallet {}", names.id(LabelTarget::Wallet(*id))));
        Message::default()
            .field("RELEASE A KEY", "that is quarantined: signers use it again")
            .field("Key:", self.key)
            .field("Signs for:", Phrase::join("; ", wallets).or("no wallet"))
    }
}
