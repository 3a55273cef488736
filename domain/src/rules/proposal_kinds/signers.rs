//! The `signers` proposal: enrolls a signer in the governance configuration, or retires one.
//!
//! Connected signers are also witnesses that cosign the log, so the approval message shows the
//! effect on witnessing.

use super::prelude::*;
use crate::{
    aggregates::{
        approvals::message::governance::{cosignatures, describe_build},
        governance::{Command, Enrollment, SignerChange, SignerConnectivity, SignersChanged},
        keys::key::Key,
    },
    rules::keys::signers::enroll,
};

impl ProposalAction for SignerChange {
    /// A new signer can be given key shares, and a connected one is also a witness.
    fn needs_veto_period(&self, state: &State) -> bool {
        matches!(self, Self::Enroll(_)) && state.may_have_real_funds()
    }

    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        let changed = SignersChanged { proposal: approved.id, change: self.clone() };
        let events = state.decide_governance(Command::ChangeSigners(changed))?;
        check_use(state, self)?;
        let Self::Enroll(enrollment) = self else { return Ok(events) };
        Ok(events.and(enroll(state, enrollment, Some(approved.id))?))
    }

    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message {
        let mut message = match self {
            Self::Enroll(enrollment) => enrollment_message(enrollment),
            Self::Retire { signer } => Message::default()
                .line("RETIRE A SIGNER: it holds no key and stops cosigning the log")
                .field("Signer:", names.id(LabelTarget::Signer(*signer))),
        };
        if let Ok(governance) = state.governance.in_force()
            && let Ok(next) = governance.with_signer_change(self)
        {
            message = message
                .field(
                    "Witnesses:",
                    phrase!("{}, until now {}", next.witnesses(), governance.witnesses()),
                )
                .and(cosignatures(&next));
        }
        message
    }
}

/// Refuses to reuse a signer id, or to retire a signer that participates in a key.
fn check_use(state: &State, change: &SignerChange) -> Result<(), Refusal> {
    let id = change.signer();
    if matches!(change, SignerChange::Enroll(_)) {
        if state.signers.contains_key(&id) {
            return ErrorCode::SignerState.refuse(reasons::signer_id_reused(id));
        }
        return Ok(());
    }
    let takes_part = |(_, key): &(_, &Key)| match key {
        Key::Requested(request) => request.plan.participants.contains(&id),
        Key::Ceremony(ceremony) => ceremony.plan.participants.contains(&id),
        Key::Active(active) | Key::Quarantined(active) => {
            let key_change = active.change.as_ref();
            active.index_of(id).is_some()
                || key_change.is_some_and(|key_change| key_change.index_of(id).is_some())
        }
        Key::Unknown | Key::Failed => false,
    };
    match state.keys.iter().find(takes_part) {
        Some((key, _)) => {
            ErrorCode::SignerState.refuse(reasons::signer_still_participant(id, *key))
        }
        None => Ok(()),
    }
}

/// Builds the approval message for enrolling a signer.
fn enrollment_message(enrollment: &Enrollment) -> Message {
    let Enrollment { id, identity_key, link, label, running } = enrollment;
    let (title, witness_key) = match link {
        SignerConnectivity::Connected { witness_key } => {
            ("ENROLL A SIGNER that may hold keys, and cosigns the log", Some(witness_key))
        }
        SignerConnectivity::Offline => {
            ("ENROLL AN OFFLINE SIGNER that may hold keys, and that custodians visit", None)
        }
        SignerConnectivity::SimulatedAirGap => {
            ("ENROLL A SIGNER WITH A SIMULATED AIR GAP, for test networks only", None)
        }
    };
    Message::default()
        .line(title)
        .field("Signer:", id)
        .field("Signs with:", identity_key)
        .fields("Cosigns with:", witness_key)
        .fields("Known as:", label)
        .fields("Says it runs:", running.as_ref().map(describe_build))
}
