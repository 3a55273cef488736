//! Makes a key, which signers hold in shares, whole, or together with cosigners of a multisig key.

use super::prelude::*;
use crate::{
    key::{CeremonyPlan, Command, Cosigner, Custody},
    transfer,
};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KeyCeremony {
    #[serde(flatten)]
    pub plan: CeremonyPlan,
    /// For a multisig key: the cosigners that aren't signers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cosigners: Vec<Cosigner>,
}

impl Question for KeyCeremony {
    fn carry_out(&self, state: &State, _: &ApprovedProposal<'_>) -> Decided {
        state.ask_key(self.plan.key, Command::Approve)
    }

    fn stays_approved(&self) -> bool {
        true
    }

    fn call_off(&self, state: &State, _: transfer::Command, reason: &str) -> Decided {
        state.ask_key(self.plan.key, Command::Fail { reason: reason.to_owned() })
    }

    fn text(&self, _: &State, names: Names<'_>) -> String {
        match self.plan.protocol.custody() {
            Custody::Cosigners => multisig(names, &self.plan, &self.cosigners),
            Custody::Shares | Custody::Whole => ceremony(names, &self.plan),
        }
    }
}

fn ceremony(names: Names<'_>, plan: &CeremonyPlan) -> String {
    let mut text = format!(
        "MAKE A KEY    {}\nProtocol:     {}\nTo sign:      {} of {} signers\n",
        plan.key,
        plan.protocol.name(),
        plan.threshold,
        plan.participants.len()
    );
    for signer in &plan.participants {
        let _ = writeln!(text, "Held by:      signer {}", names.id(Labelled::Signer(*signer)));
    }
    text
}

/// Lists every cosigner, because as many of them as must sign can spend without this log.
fn multisig(names: Names<'_>, plan: &CeremonyPlan, cosigners: &[Cosigner]) -> String {
    let total = plan.participants.len().saturating_add(cosigners.len());
    let mut text = format!(
        "MAKE A KEY OF COSIGNERS    {}\nProtocol:     {}\nTo sign:      {} of {total} cosigners\n",
        plan.key,
        plan.protocol.name(),
        plan.threshold,
    );
    for signer in &plan.participants {
        let label = names.label(Labelled::Signer(*signer));
        let _ = writeln!(text, "Cosigner:     signer {signer}, with a key that it makes{label}");
    }
    for cosigner in cosigners {
        let name = escaped(&cosigner.name.to_string());
        let key = escaped(&cosigner.key);
        let _ = writeln!(text, "Cosigner:     {name}, with {key}");
    }
    if cosigners.len() >= usize::from(plan.threshold) {
        let _ = writeln!(
            text,
            "Beware:       those that are no signers can spend without approvals in this log"
        );
    }
    text
}
