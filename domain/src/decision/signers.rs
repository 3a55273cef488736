//! Signers: they report what they run, officers quarantine them, and custodians visit those without a network.

use super::{Events, labels};
use crate::{
    Aggregate as _, Bytes, ProposalId, Refusal, Rule, SignerId, State, Stream, Timestamp,
    aggregate::existing_or_new,
    charter::{Enrolment, Role},
    labels::{LabelChanged, Labelled},
    signer::{CUSTODIANS, Command, Enrolled, ProgramReport, Quarantined, Visited},
    statement,
};

/// Refuses signers that an officer has quarantined.
pub fn check_trusted<'a>(
    state: &State,
    signers: impl IntoIterator<Item = &'a SignerId>,
) -> Result<(), Refusal> {
    let quarantined =
        |id: &&SignerId| state.signers.get(id).is_some_and(|signer| signer.quarantine.is_some());
    match signers.into_iter().find(quarantined) {
        None => Ok(()),
        Some(signer) => {
            let reason = format!("an officer quarantined signer {signer}");
            Err(Refusal::new(Rule::SignerQuarantined, reason))
        }
    }
}

/// Refuses signers whose program the quorum has not admitted. Call it only where signers get new work. Work under
/// way goes on, because an old version isn't a theft.
pub fn check_programs<'a>(
    state: &State,
    signers: impl IntoIterator<Item = &'a SignerId>,
) -> Result<(), Refusal> {
    let charter = state.charter.in_force()?;
    if charter.programs.is_empty() {
        return Ok(());
    }
    for id in signers {
        let reason = match state.signers.get(id).and_then(|signer| signer.running.as_ref()) {
            Some(running) if charter.admits(running.program) => continue,
            Some(running) => format!(
                "signer {id} runs the program with SHA-256 {}, which is not admitted",
                running.program
            ),
            None => format!("signer {id} has not said yet which program it runs"),
        };
        return Err(Refusal::new(Rule::ProgramNotAdmitted, reason));
    }
    Ok(())
}

/// Records that the server has reached a signer, and what the signer runs. Also records a program that isn't admitted.
pub(super) fn reach(
    state: &State,
    id: SignerId,
    report: ProgramReport,
    now: Timestamp,
) -> Result<Events, Refusal> {
    let charter = state.charter.in_force()?;
    if charter.is_offline(id) {
        let reason = format!("signer {id} is offline, so only its visits say what it runs");
        return Err(Refusal::new(Rule::SignerState, reason));
    }
    let text = statement::program(charter.log, id, &report.running, report.at);
    if !has_signed(state, id, &text, &report.signature)? {
        let reason = format!("signer {id} did not sign this report for this log");
        return Err(Refusal::new(Rule::ReportInvalid, reason));
    }
    report.check(now)?;
    let events = existing_or_new(&state.signers, &id).decide(Command::Reach(report))?;
    Ok(Events::default().with(Stream::Signer(id), events))
}

/// Whether the signer signed `text` with the identity key that the charter lists.
pub(super) fn has_signed(
    state: &State,
    signer: SignerId,
    text: &str,
    signature: &Bytes,
) -> Result<bool, Refusal> {
    let unknown =
        || Refusal::new(Rule::SignerState, format!("signer {signer} is not in the charter"));
    let enrolled = state.charter.in_force()?.signers.get(&signer).ok_or_else(unknown)?;
    Ok(statement::verify(&enrolled.identity_key, text, signature))
}

/// Lets one officer quarantine a signer at once.
pub(super) fn quarantine(
    state: &State,
    id: SignerId,
    quarantined: Quarantined,
) -> Result<Events, Refusal> {
    state.charter.in_force()?.require_role(quarantined.person, Role::Officer)?;
    let signer = existing_or_new(&state.signers, &id);
    let events = signer.decide(Command::Quarantine(quarantined))?;
    Ok(Events::default().with(Stream::Signer(id), events))
}

/// Records a visit. It can also be recorded after the signer was quarantined, because what it
/// signed before may be known to others.
pub(super) fn visit(state: &State, visited: Visited) -> Result<Events, Refusal> {
    let charter = state.charter.in_force()?;
    let id = visited.signer;
    let refuse = |reason: String| Err(Refusal::new(Rule::VisitInvalid, reason));
    if !charter.is_offline(id) {
        return refuse(format!("{id} is not an offline signer"));
    }
    if visited.custodians.len() < CUSTODIANS {
        return refuse(format!("{CUSTODIANS} custodians must unlock an offline signer"));
    }
    let text = statement::visit(charter.log, &visited);
    if !has_signed(state, id, &text, &visited.signature)? {
        return refuse(format!("signer {id} did not sign these answers"));
    }
    let events = existing_or_new(&state.signers, &id).decide(Command::Visit(visited))?;
    Ok(Events::default().with(Stream::Signer(id), events))
}

/// Records a signer that the charter names from now on, and its label.
pub(crate) fn enrol(
    state: &State,
    enrolment: &Enrolment,
    proposal: Option<ProposalId>,
    decision: &mut Events,
) -> Result<(), Refusal> {
    let enrolled = Enrolled {
        running: enrolment.running.clone(),
        identity_key: enrolment.identity_key.clone(),
        offline: enrolment.is_offline(),
    };
    let events = existing_or_new(&state.signers, &enrolment.id).decide(Command::Enrol(enrolled))?;
    decision.add(Stream::Signer(enrolment.id), events);
    if let Some(label) = enrolment.label.clone() {
        let changed = LabelChanged { labelled: Labelled::Signer(enrolment.id), label, proposal };
        decision.add(Stream::Labels, labels::decide(state, changed)?);
    }
    Ok(())
}
