//! Enrols or retires a signer.

use super::prelude::*;
use crate::{
    charter::{Command, Enrolment, Link, SignerChange, SignersChanged},
    decision::signers::enrol,
    key::Key,
    statement::charter::{cosignatures, describe_running},
};

impl Question for SignerChange {
    fn carry_out(&self, state: &State, approved: &ApprovedProposal<'_>) -> Decided {
        let changed = SignersChanged { proposal: approved.id, change: self.clone() };
        let events = state.ask_charter(Command::ChangeSigners(changed))?;
        check_use(state, self)?;
        let Self::Enrol(enrolment) = self else { return Ok(events) };
        Ok(events.and(enrol(state, enrolment, Some(approved.id))?))
    }

    fn text(&self, state: &State, _: Names<'_>) -> String {
        let mut text = match self {
            Self::Enrol(enrolment) => enrolled(enrolment),
            Self::Retire { signer } => format!(
                "RETIRE A SIGNER: it holds no key and cosigns the log no more\nSigner:       {signer}\n"
            ),
        };
        // Writing to a String doesn't fail.
        if let Self::Enrol(Enrolment { label: Some(label), .. }) = self {
            let _ = writeln!(text, "Known as:     {label}");
        }
        if let Self::Enrol(Enrolment { running: Some(running), .. }) = self {
            let _ = writeln!(text, "Says it runs: {}", describe_running(running));
        }
        if let Ok(charter) = state.charter.in_force()
            && let Ok(next) = charter.after_signers(self)
        {
            let witnesses = next.witnesses();
            let until_now = charter.witnesses();
            let _ = writeln!(text, "Witnesses:    {witnesses}, until now {until_now}");
            text.push_str(&cosignatures(&next));
        }
        text
    }
}

/// Refuses to enrol a signer twice, and to retire one that takes part in a key.
fn check_use(state: &State, change: &SignerChange) -> Result<(), Refusal> {
    let id = change.signer();
    if matches!(change, SignerChange::Enrol(_)) {
        if state.signers.contains_key(&id) {
            let reason = format!("there is or was a signer {id}: enrol it with another id");
            return Rule::SignerState.refuse(reason);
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
        Some((key, _)) => Rule::SignerState
            .refuse(format!("signer {id} takes part in key {key}: drop it there first")),
        None => Ok(()),
    }
}

fn enrolled(enrolment: &Enrolment) -> String {
    let Enrolment { id, identity_key, sealing_key, link, label: _, running: _ } = enrolment;
    match link {
        Link::Connected { witness_key } => format!(
            "ENROL A SIGNER that may hold keys, and cosigns the log\n\
             Signer:       {id}\n\
             Signs with:   {identity_key}\n\
             Cosigns with: {witness_key}\n\
             Sealed to:    {sealing_key}\n"
        ),
        Link::Offline => format!(
            "ENROL AN OFFLINE SIGNER that may hold keys, and that custodians visit\n\
             Signer:       {id}\n\
             Signs with:   {identity_key}\n\
             Sealed to:    {sealing_key}\n"
        ),
    }
}
