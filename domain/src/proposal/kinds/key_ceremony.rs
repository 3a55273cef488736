//! Makes a key, which signers hold in shares, whole, or together with cosigners of a multisig key.

use super::prelude::*;
use crate::{
    key::{CeremonyPlan, Command, Cosigner, KeyScheme},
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

impl ProposalAction for KeyCeremony {
    fn execute(&self, state: &State, _: &ApprovedProposal<'_>) -> DecisionResult {
        state.decide_key(self.plan.key, Command::Approve)
    }

    fn stays_approved(&self) -> bool {
        true
    }

    fn on_abort(&self, state: &State, _: transfer::Command, reason: &str) -> DecisionResult {
        state.decide_key(self.plan.key, Command::Fail { reason: reason.to_owned() })
    }

    fn text(&self, _: &State, names: Names<'_>) -> Message {
        match self.plan.protocol.scheme() {
            KeyScheme::Multisig => multisig(names, &self.plan, &self.cosigners),
            KeyScheme::Threshold | KeyScheme::SingleKey => ceremony(names, &self.plan),
        }
    }
}

fn ceremony(names: Names<'_>, plan: &CeremonyPlan) -> Message {
    let participants =
        plan.participants.iter().map(|signer| names.id(LabelTarget::Signer(*signer)));
    Message::default()
        .field("MAKE A KEY", plan.key)
        .field("Protocol:", plan.protocol.name())
        .field("To sign:", phrase!("{} of {} signers", plan.threshold, plan.participants.len()))
        .fields("Held by:", participants.map(|participant| phrase!("signer {}", participant)))
}

/// Lists every cosigner, because as many of them as must sign can spend without this log.
fn multisig(names: Names<'_>, plan: &CeremonyPlan, cosigners: &[Cosigner]) -> Message {
    let total = plan.participants.len().saturating_add(cosigners.len());
    let signers = plan.participants.iter().map(|signer| {
        let label = names.label(LabelTarget::Signer(*signer));
        phrase!("signer {}, with a key that it makes{}", signer, label)
    });
    let external = cosigners.iter().map(|Cosigner { name, key }| phrase!("{}, with {}", name, key));
    let warning = "those that are no signers can spend without approvals in this log";
    Message::default()
        .line(phrase!("MAKE A KEY OF COSIGNERS    {}", plan.key))
        .field("Protocol:", plan.protocol.name())
        .field("To sign:", phrase!("{} of {} cosigners", plan.threshold, total))
        .fields("Cosigner:", signers.chain(external))
        .fields("Beware:", (cosigners.len() >= usize::from(plan.threshold)).then_some(warning))
}
