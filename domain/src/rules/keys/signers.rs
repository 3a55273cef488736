//! Decisions about signers, the processes that hold keys: enrollment, build reports, quarantine and
//! offline sessions.
//!
//! A signer reports its *build* (the SHA-256 of its binary), and governance can restrict new work
//! to admitted builds. A security officer can *quarantine* a signer to take it out of use. In an
//! *offline session*, custodians carry the log to an air-gapped signer and bring its responses
//! back.

use crate::{
    aggregates::{
        governance::Enrollment,
        keys::signer::{
            BuildReport, CUSTODIANS, Command, Enrolled, OfflineSessionCompleted, Quarantined,
        },
        ledger::labels::LabelChanged,
    },
    rules::{DecisionResult, approval_message, ledger::labels},
    state::State,
};
use strongroom_primitives::{
    Bytes, ErrorCode, LabelTarget, ProposalId, Refusal, Role, SignerId, Timestamp, reasons,
};

/// Checks that none of `signers` is quarantined.
///
/// # Errors
///
/// [`ErrorCode::SignerQuarantined`] for the first one that is.
pub fn check_trusted<'a>(
    state: &State,
    signers: impl IntoIterator<Item = &'a SignerId>,
) -> Result<(), Refusal> {
    let quarantined =
        |id: &&SignerId| state.signers.get(id).is_some_and(|signer| signer.quarantine.is_some());
    match signers.into_iter().find(quarantined) {
        None => Ok(()),
        Some(signer) => ErrorCode::SignerQuarantined.refuse(reasons::signer_in_quarantine(*signer)),
    }
}

/// Checks that all `signers` run a build that governance admits. An empty build list admits any.
///
/// Call it only when assigning new work. Work in progress continues, because an outdated build is
/// not evidence of a compromise.
///
/// # Errors
///
/// [`ErrorCode::BuildNotAdmitted`] if a signer runs another build or has not reported one.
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
            Some(running) => reasons::signer_build_not_admitted(*id, running.build),
            None => reasons::signer_build_unreported(*id),
        };
        return ErrorCode::BuildNotAdmitted.refuse(reason);
    }
    Ok(())
}

/// Records that the server reached a connected signer, with the signer's signed build report. The
/// build is recorded even if it is not admitted.
pub(in crate::rules) fn reach(
    state: &State,
    id: SignerId,
    report: BuildReport,
    now: Timestamp,
) -> DecisionResult {
    let governance = state.governance.in_force()?;
    if governance.is_offline(id) {
        return ErrorCode::SignerState.refuse(reasons::build_report_from_air_gapped_signer(id));
    }
    let text = approval_message::build_report(governance.log, id, &report.running, report.at);
    if !has_signed(state, id, &text, &report.signature)? {
        return ErrorCode::ReportInvalid.refuse(reasons::build_report_signature_invalid(id));
    }
    report.check(now)?;
    state.decide_signer(id, Command::Reach(report))
}

/// Whether `signature` is a valid signature of `text` by the signer's enrolled identity key.
pub(in crate::rules) fn has_signed(
    state: &State,
    signer: SignerId,
    text: &str,
    signature: &Bytes,
) -> Result<bool, Refusal> {
    Ok(approval_message::verify(&enrollment(state, signer)?.identity_key, text, signature))
}

/// Refuses any signer that is not enrolled in the governance configuration.
pub(in crate::rules) fn check_enrolled<'a>(
    state: &State,
    signers: impl IntoIterator<Item = &'a SignerId>,
) -> Result<(), Refusal> {
    signers.into_iter().try_for_each(|signer| enrollment(state, *signer).map(drop))
}

fn enrollment(state: &State, signer: SignerId) -> Result<&Enrollment, Refusal> {
    let unknown = || Refusal::new(ErrorCode::SignerState, reasons::signer_not_enrolled(signer));
    state.governance.in_force()?.signers.get(&signer).ok_or_else(unknown)
}

/// Quarantines a signer immediately, on one security officer's authority.
pub(in crate::rules) fn quarantine(
    state: &State,
    id: SignerId,
    quarantined: Quarantined,
) -> DecisionResult {
    state.governance.in_force()?.require_role(quarantined.user, Role::SecurityOfficer)?;
    state.decide_signer(id, Command::Quarantine(quarantined))
}

/// Records a completed offline session. This is allowed even after the signer was quarantined,
/// because others may already have the signatures that it made.
pub(in crate::rules) fn offline_session(
    state: &State,
    completed_session: OfflineSessionCompleted,
) -> DecisionResult {
    let governance = state.governance.in_force()?;
    let id = completed_session.signer;
    if !governance.is_offline(id) {
        return ErrorCode::OfflineSessionInvalid.refuse(reasons::signer_not_air_gapped(id));
    }
    if completed_session.custodians.len() < CUSTODIANS {
        return ErrorCode::OfflineSessionInvalid
            .refuse(reasons::offline_session_too_few_custodians(CUSTODIANS));
    }
    let text = approval_message::offline_session(governance.log, &completed_session);
    if !has_signed(state, id, &text, &completed_session.signature)? {
        return ErrorCode::OfflineSessionInvalid
            .refuse(reasons::offline_session_signature_invalid(id));
    }
    state.decide_signer(id, Command::OfflineSession(completed_session))
}

/// Returns the events for a newly enrolled signer and its initial label. `proposal` is `None` at
/// genesis.
pub(crate) fn enroll(
    state: &State,
    enrollment: &Enrollment,
    proposal: Option<ProposalId>,
) -> DecisionResult {
    let enrolled = Enrolled {
        running: enrollment.running.clone(),
        identity_key: enrollment.identity_key.clone(),
        offline: enrollment.is_offline(),
        simulated_air_gap: enrollment.has_simulated_air_gap(),
    };
    let events = state.decide_signer(enrollment.id, Command::Enroll(enrolled))?;
    let Some(label) = enrollment.label.clone() else { return Ok(events) };
    let changed = LabelChanged { labeled: LabelTarget::Signer(enrollment.id), label, proposal };
    Ok(events.and(labels::decide(state, changed)?))
}
