//! Tests signers' build reports and the list of admitted builds.
//!
//! A *build* is the hash of the binary that a signer runs, which the signer reports in a signed
//! message. A quorum can *admit* a list of builds. While that list isn't empty, only signers that
//! have reported an admitted build get new work.

use crate::{
    commands::*,
    genesis::*,
    governance::{apply_user_change, proposal_id, propose},
    key_changes::quarantine,
    ledger::*,
    names::*,
    tiers::ledger_with_offline_signers,
};
use std::collections::BTreeMap;
use strongroom_domain::{
    Bytes, Command, Digest, ErrorCode, KeyId, LogId,
    approval_message::{self, Vote},
    check_builds,
    governance::{Role, UserChange},
    key::CeremonyPlan,
    planned_change,
    proposal::Subject,
    signer::{BuildReport, SignerBuild},
};
use strongroom_domain_testkit::names::any_failure;
use uuid::Uuid;

const OLD: Digest = Digest([1; 32]);
const NEW: Digest = Digest([2; 32]);

/// Returns signer `n`'s signed report that it currently runs `build`.
fn report(ledger: &TestLedger, n: u8, build: Digest) -> BuildReport {
    let running = SignerBuild::new(build);
    let text = approval_message::build_report(LOG, signer(n), &running, ledger.now);
    let signature = sign(&key_of(signer(n).0), &text);
    BuildReport { running, enclave: None, at: ledger.now, signature }
}

/// Builds the command that records that the server has reached signer `n`, which runs [`OLD`].
pub(crate) fn reach(ledger: &TestLedger, n: u8) -> Command {
    Command::ReachSigner { signer: signer(n), report: report(ledger, n, OLD) }
}

/// Builds the command that records `report` as coming from signer 1.
fn reach_first(report: BuildReport) -> Command {
    Command::ReachSigner { signer: signer(1), report }
}

/// Records that signer 1 now runs [`NEW`].
fn update_first(ledger: &mut TestLedger) {
    ledger.wait(1);
    assert_eq!(ledger.execute(reach_first(report(ledger, 1, NEW))).unwrap().len(), 1);
}

/// Returns the governance change that admits exactly these builds.
pub(crate) fn admit(builds: &[Digest]) -> UserChange {
    let name = |build: &Digest| (*build, label(&format!("release {}", build.0[0])));
    UserChange::ChangeBuilds { builds: builds.iter().map(name).collect() }
}

/// Returns a funded ledger in which all four signers run [`OLD`], the only admitted build.
fn admitted() -> TestLedger {
    let mut ledger = TestLedger::funded();
    for n in 1..=4 {
        ledger.execute(reach(&ledger, n)).unwrap();
    }
    apply_user_change(&mut ledger, 1, admit(&[OLD]));
    ledger
}

#[test]
fn a_report_is_bound_to_its_signer_log_and_content() {
    let mut ledger = TestLedger::initialized();
    let right = report(&ledger, 1, OLD);
    let text =
        approval_message::build_report(LogId(Uuid::max()), signer(1), &right.running, right.at);
    for wrong in [
        report(&ledger, 2, OLD),
        BuildReport { signature: sign(&key_of(signer(1).0), &text), ..right.clone() },
        BuildReport { running: SignerBuild::new(NEW), ..right.clone() },
        BuildReport {
            running: SignerBuild { hsm: Some(label("x")), ..SignerBuild::new(OLD) },
            ..right.clone()
        },
        BuildReport { at: right.at.plus_seconds(1), ..right.clone() },
        BuildReport { enclave: Some(Bytes(vec![0; 20_000])), ..right.clone() },
    ] {
        ledger.refused(reach_first(wrong), ErrorCode::ReportInvalid);
    }
    ledger.execute(reach_first(right)).unwrap();
}

#[test]
fn a_report_counts_only_within_a_minute() {
    let mut ledger = TestLedger::initialized();
    let mut later = TestLedger::initialized();
    later.wait(60);
    let early = reach(&ledger, 1);
    ledger.refused(reach(&later, 1), ErrorCode::ReportTime);
    later.refused(early.clone(), ErrorCode::ReportTime);
    ledger.wait(59);
    ledger.execute(early).unwrap();
}

#[test]
fn an_older_report_does_not_undo_an_update() {
    let mut ledger = admitted();
    let older = reach(&ledger, 1);
    update_first(&mut ledger);
    ledger.refused(older.clone(), ErrorCode::ReportTime);
    ledger.execute(Command::LoseSigner { signer: signer(1), reason: any_failure() }).unwrap();
    ledger.refused(older, ErrorCode::ReportTime);
}

#[test]
fn a_signer_with_another_build_gets_no_new_work() {
    let mut ledger = admitted();
    update_first(&mut ledger);
    ledger.approve_transfer(1, LTC_WALLET, 1_000);
    ledger.refused(ledger.attempt(1, 1), ErrorCode::BuildNotAdmitted);

    let proposal = proposal_id(9);
    let initiator = INITIATOR;
    let expires_at = ledger.in_an_hour();
    let plan = CeremonyPlan { key: KeyId(Uuid::from_u128(0x777)), ..frost_plan() };
    let new_key =
        Command::RequestKey { proposal, plan, cosigners: Vec::new(), initiator, expires_at };
    ledger.refused(new_key, ErrorCode::BuildNotAdmitted);
    let refresh = planned_change(&ledger.state, FROST_KEY, [].into(), None).unwrap();
    let refresh = Command::RequestKeyChange { proposal, change: refresh, initiator, expires_at };
    ledger.refused(refresh, ErrorCode::BuildNotAdmitted);

    apply_user_change(&mut ledger, 2, admit(&[OLD, NEW]));
    ledger.execute(ledger.attempt(1, 1)).unwrap();
}

#[test]
fn an_attempt_under_way_survives_an_update() {
    let mut ledger = admitted();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    update_first(&mut ledger);
    ledger.authorized(1, 1).unwrap();
}

#[test]
fn a_signer_without_a_report_is_admitted_only_while_the_list_is_empty() {
    let mut ledger = TestLedger::initialized();
    apply_user_change(&mut ledger, 1, admit(&[OLD]));
    let refusal = check_builds(&ledger.state, [&signer(1)]).unwrap_err();
    assert_eq!(refusal.code, ErrorCode::BuildNotAdmitted);
    apply_user_change(&mut ledger, 2, UserChange::ChangeBuilds { builds: BTreeMap::new() });
    check_builds(&ledger.state, [&signer(1)]).unwrap();
}

#[test]
fn approvers_are_warned_if_no_signer_is_left() {
    let mut ledger = admitted();
    ledger.execute(propose(&ledger, 2, Subject::Users(admit(&[NEW])))).unwrap();
    let text = ledger.approval_message(proposal_id(2), ANN, Vote::Approve);
    assert!(text.contains("\"release 1\", run by 4 of 4 signers"), "{text}");
    assert!(text.contains("WARNING: no signer"), "{text}");
    update_first(&mut ledger);
    let text = ledger.approval_message(proposal_id(2), ANN, Vote::Approve);
    assert!(text.contains("WARNING: 3 of 4 signers"), "{text}");
}

/// Approval messages count the signers on each build, so a quarantined signer that still counted
/// could invalidate signed votes by reporting another build.
#[test]
fn a_quarantined_signer_cannot_change_the_approval_message() {
    let officer = user(OLA, &[Role::SecurityOfficer], &[]);
    let mut ledger = ledger_with_offline_signers(&[], |governance| governance.users.push(officer));
    for n in 1..=4 {
        ledger.execute(reach(&ledger, n)).unwrap();
    }
    ledger.execute(quarantine(1)).unwrap();
    ledger.execute(propose(&ledger, 2, Subject::Users(admit(&[OLD, NEW])))).unwrap();
    let text = ledger.approval_message(proposal_id(2), ANN, Vote::Approve);
    assert!(text.contains("\"release 1\", run by 3 of 3 signers"), "{text}");
    update_first(&mut ledger);
    assert_eq!(ledger.approval_message(proposal_id(2), ANN, Vote::Approve), text);
}
