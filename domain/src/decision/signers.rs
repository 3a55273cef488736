//! Signers: they report what they run, officers quarantine them, and custodians visit the air-gapped ones.

use super::{DecisionResult, labels};
use crate::{
    Bytes, ErrorCode, ProposalId, Refusal, SignerId, State, Timestamp, approval_message,
    governance::{Enrollment, Role},
    labels::{LabelChanged, LabelTarget},
    signer::{BuildReport, CUSTODIANS, Command, Enrolled, OfflineSessionCompleted, Quarantined},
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
            ErrorCode::SignerQuarantined.refuse(format!("an officer quarantined signer {signer}"))
        }
    }
}

/// Refuses signers whose build the quorum has not admitted. Call it only where signers get new work. Work under
/// way goes on, because an old version isn't a theft.
pub fn check_builds<'a>(
    state: &State,
    signers: impl IntoIterator<Item = &'a SignerId>,
) -> Result<(), Refusal> {
    let governance = state.governance.in_force()?;
    if governance.builds.is_empty() {
        return Ok(());
    }
    for id in signers {
        let reason = match state.signers.get(id).and_then(|signer| signer.running.as_ref()) {
            Some(running) if governance.admits(running.build) => continue,
            Some(running) => format!(
                "signer {id} runs the build with SHA-256 {}, which is not admitted",
                running.build
            ),
            None => format!("signer {id} has not said yet which build it runs"),
        };
        return ErrorCode::BuildNotAdmitted.refuse(reason);
    }
    Ok(())
}

/// Records that the server has reached a signer, and what the signer runs. Also records a build that isn't admitted.
pub(super) fn reach(
    state: &State,
    id: SignerId,
    report: BuildReport,
    now: Timestamp,
) -> DecisionResult {
    let governance = state.governance.in_force()?;
    if governance.is_offline(id) {
        let reason =
            format!("signer {id} is offline, so only its offline sessions say what it runs");
        return ErrorCode::SignerState.refuse(reason);
    }
    let text = approval_message::build_report(governance.log, id, &report.running, report.at);
    if !has_signed(state, id, &text, &report.signature)? {
        let reason = format!("signer {id} did not sign this report for this log");
        return ErrorCode::ReportInvalid.refuse(reason);
    }
    report.check(now)?;
    state.decide_signer(id, Command::Reach(report))
}

/// Whether the signer signed `text` with the identity key that the governance configuration lists.
pub(super) fn has_signed(
    state: &State,
    signer: SignerId,
    text: &str,
    signature: &Bytes,
) -> Result<bool, Refusal> {
    Ok(approval_message::verify(&enrollment(state, signer)?.identity_key, text, signature))
}

/// Refuses signers that the governance configuration doesn't name.
pub(super) fn check_enrolled<'a>(
    state: &State,
    signers: impl IntoIterator<Item = &'a SignerId>,
) -> Result<(), Refusal> {
    signers.into_iter().try_for_each(|signer| enrollment(state, *signer).map(drop))
}

fn enrollment(state: &State, signer: SignerId) -> Result<&Enrollment, Refusal> {
    let unknown = || {
        Refusal::new(
            ErrorCode::SignerState,
            format!("signer {signer} is not in the governance configuration"),
        )
    };
    state.governance.in_force()?.signers.get(&signer).ok_or_else(unknown)
}

/// Lets one officer quarantine a signer at once.
pub(super) fn quarantine(state: &State, id: SignerId, quarantined: Quarantined) -> DecisionResult {
    state.governance.in_force()?.require_role(quarantined.user, Role::Officer)?;
    state.decide_signer(id, Command::Quarantine(quarantined))
}

/// Records an offline session. It can also be recorded after the signer was quarantined, because what it
/// signed before may be known to others.
pub(super) fn offline_session(
    state: &State,
    completed_session: OfflineSessionCompleted,
) -> DecisionResult {
    let governance = state.governance.in_force()?;
    let id = completed_session.signer;
    if !governance.is_offline(id) {
        return ErrorCode::OfflineSessionInvalid.refuse(format!("{id} is not an offline signer"));
    }
    if completed_session.custodians.len() < CUSTODIANS {
        let reason = format!("{CUSTODIANS} custodians must unlock an offline signer");
        return ErrorCode::OfflineSessionInvalid.refuse(reason);
    }
    let text = approval_message::offline_session(governance.log, &completed_session);
    if !has_signed(state, id, &text, &completed_session.signature)? {
        return ErrorCode::OfflineSessionInvalid
            .refuse(format!("signer {id} did not sign these responses"));
    }
    state.decide_signer(id, Command::OfflineSession(completed_session))
}

/// Records a signer that the governance configuration names from now on, and its label.
pub(crate) fn enroll(
    state: &State,
    enrollment: &Enrollment,
    proposal: Option<ProposalId>,
) -> DecisionResult {
    let enrolled = Enrolled {
        running: enrollment.running.clone(),
        identity_key: enrollment.identity_key.clone(),
        offline: enrollment.is_offline(),
    };
    let events = state.decide_signer(enrollment.id, Command::Enroll(enrolled))?;
    let Some(label) = enrollment.label.clone() else { return Ok(events) };
    let changed = LabelChanged { labeled: LabelTarget::Signer(enrollment.id), label, proposal };
    Ok(events.and(labels::decide(state, changed)?))
}
