//! The `release_signer` proposal: lifts the quarantine that a security officer imposed on a signer,
//! so that other signers cooperate with it again.

use super::prelude::*;
use crate::aggregates::{
    approvals::proposal::ReleaseSigner,
    keys::signer::{Command, Released},
};

impl ProposalAction for ReleaseSigner {
    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        let release = Command::Release(Released { proposal: approved.id });
        state.decide_signer(self.signer, release)
    }

    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message {
        let signer = self.signer;
        let quarantine = state.signers.get(&signer).and_then(|signer| signer.quarantine.as_ref());
        let keys = state.keys.iter().filter(|(_, key)| {
            key.existing().is_ok_and(|active| active.index_of(signer).is_some())
        });
        Message::default()
            .line("TRUST A SIGNER that is quarantined: others work with it again")
            .field("Signer:", names.id(LabelTarget::Signer(signer)))
            .fields("Set by:", quarantine.map(|quarantine| phrase!("officer {}", quarantine.user)))
            .fields("Because:", quarantine.map(|quarantine| &quarantine.reason))
            .fields("Holds:", keys.map(|(id, _)| phrase!("key {}", id)))
    }
}
