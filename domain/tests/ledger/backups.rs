//! Tests of key share backups, recovery drills, and restoring a share from a backup.
//!
//! Backup shards are held by users (`officers`), so the log contains only the signer's report. The
//! signer signs it, so the server can't fabricate a backup. A backup belongs to one *epoch*
//! (generation of shares) and can't restore a share of another.

use crate::{ledger::*, names::*};
use std::collections::BTreeSet;
use strongroom_domain::{
    Bytes, Command, ErrorCode, ProposalId, SignerId, Timestamp, UserId, approval_message,
    key::{BackedUp, Joining, KeyChange, RecoveryDrilled},
};
use strongroom_domain_testkit::names::any_failure;
use uuid::Uuid;

/// The users who hold the backup shards.
const OFFICERS: [UserId; 3] = [ANN, BEN, CAT];

/// Signs a backup report with its signer's identity key, and returns the command that records it.
fn signed_backup(mut backed_up: BackedUp) -> Command {
    let text = approval_message::backup(LOG, FROST_KEY, &backed_up);
    backed_up.signature = sign(&key_of(backed_up.signer.0), &text);
    Command::BackUpKey { key: FROST_KEY, backed_up }
}

/// A valid but unsigned report of a 2-of-3 backup.
fn report(participant: SignerId, taken_at: Timestamp) -> BackedUp {
    BackedUp {
        signer: participant,
        epoch: 1,
        taken_at,
        threshold: 2,
        officers: OFFICERS.to_vec(),
        commitment: vec![Bytes(vec![2; 33]), Bytes(vec![3; 33])],
        signature: Bytes::default(),
    }
}

/// Like `signed_backup`, for a drill report.
fn signed_drill(mut drilled: RecoveryDrilled) -> Command {
    let text = approval_message::drill(LOG, FROST_KEY, &drilled);
    drilled.signature = sign(&key_of(drilled.signer.0), &text);
    Command::DrillKey { key: FROST_KEY, drilled }
}

/// A valid but unsigned report of a drill by two shard holders.
fn drill_report(participant: SignerId, taken_at: Timestamp) -> RecoveryDrilled {
    let officers = OFFICERS[..2].to_vec();
    RecoveryDrilled {
        signer: participant,
        epoch: 1,
        taken_at,
        officers,
        signature: Bytes::default(),
    }
}

/// A ledger in which signer 1 backed up its share and ran a drill an hour later.
pub(crate) fn drilled() -> TestLedger {
    let mut ledger = TestLedger::funded();
    ledger.execute(signed_backup(report(signer(1), ledger.now))).unwrap();
    ledger.wait(3_600);
    ledger.execute(signed_drill(drill_report(signer(1), ledger.now))).unwrap();
    ledger
}

/// Proposes to restore signer 1's share. A key change without helpers restores from a backup.
fn restore(ledger: &TestLedger) -> Command {
    let change = KeyChange {
        key: FROST_KEY,
        dropped: BTreeSet::from([signer(1)]),
        joining: Some(Joining { signer: signer(1), index: 1 }),
        helpers: Vec::new(),
    };
    let proposal = ProposalId(Uuid::from_u128(0xd0));
    let expires_at = ledger.in_an_hour();
    Command::RequestKeyChange { proposal, change, initiator: INITIATOR, expires_at }
}

#[test]
fn backups_and_drills_are_signed_by_the_signer() {
    let mut ledger = drilled();
    let active = ledger.state.keys[&FROST_KEY].existing().unwrap().clone();
    assert_eq!(active.backups[&signer(1)].officers, OFFICERS);
    assert_eq!(active.drilled[&signer(1)], ledger.now);
    ledger.wait(60);
    let mut forged = signed_backup(report(signer(2), ledger.now));
    if let Command::BackUpKey { backed_up, .. } = &mut forged {
        backed_up.officers.swap(0, 1);
    }
    ledger.refused(forged, ErrorCode::KeyBackup);
    let mut altered = signed_drill(drill_report(signer(1), ledger.now));
    if let Command::DrillKey { drilled, .. } = &mut altered {
        drilled.officers = vec![ANN, CAT];
    }
    ledger.refused(altered, ErrorCode::KeyBackup);
}

/// Recording the same report again is a no-op, but an older or conflicting one is refused.
#[test]
fn a_repeated_report_changes_nothing() {
    let mut ledger = drilled();
    let history = ledger.history.len();
    let backed_up = ledger.state.keys[&FROST_KEY].existing().unwrap().backups[&signer(1)].clone();
    let taken_at = backed_up.taken_at;
    ledger.execute(Command::BackUpKey { key: FROST_KEY, backed_up }).unwrap();
    let drill = signed_drill(drill_report(signer(1), ledger.now));
    ledger.execute(drill.clone()).unwrap();
    assert_eq!(ledger.history.len(), history);
    ledger.refused(signed_drill(drill_report(signer(1), taken_at)), ErrorCode::KeyBackup);
    let other = BackedUp { threshold: 3, ..report(signer(1), taken_at) };
    let three = vec![Bytes(vec![2; 33]); 3];
    ledger.refused(signed_backup(BackedUp { commitment: three, ..other }), ErrorCode::KeyBackup);
    // A later backup replaces the earlier one, and needs its own drill.
    ledger.wait(60);
    ledger.execute(signed_backup(report(signer(1), ledger.now))).unwrap();
    assert!(ledger.state.keys[&FROST_KEY].existing().unwrap().drilled.is_empty());
    ledger.refused(drill, ErrorCode::KeyBackup);
}

#[test]
fn a_future_dated_or_stale_report_is_refused() {
    let mut ledger = TestLedger::funded();
    let now = ledger.now;
    // A signer's clock may be up to 10 minutes ahead.
    ledger.refused(signed_backup(report(signer(1), now.plus_seconds(601))), ErrorCode::KeyBackup);
    ledger.wait(8 * 86_400);
    ledger.refused(signed_backup(report(signer(1), now)), ErrorCode::KeyBackup);
}

#[test]
fn a_backup_needs_distinct_known_holders_and_a_threshold_of_at_least_two() {
    let ledger = TestLedger::funded();
    let valid = || report(signer(1), ledger.now);
    let unknown_user = UserId(Uuid::from_u128(0x999));
    for wrong in [
        BackedUp { officers: vec![ANN, unknown_user, BEN], ..valid() },
        BackedUp { officers: vec![ANN, BEN, ANN], ..valid() },
        BackedUp { threshold: 1, commitment: vec![Bytes(vec![2; 33])], ..valid() },
        BackedUp { officers: vec![ANN], ..valid() },
        BackedUp { commitment: vec![Bytes(vec![2; 33])], ..valid() },
        BackedUp { commitment: vec![Bytes(vec![2; 32]); 2], ..valid() },
        BackedUp { epoch: 2, ..valid() },
        BackedUp { signer: signer(4), ..valid() },
    ] {
        ledger.clone().refused(signed_backup(wrong), ErrorCode::KeyBackup);
    }
}

/// A backup is current if it belongs to the key's current epoch.
#[test]
fn a_drill_needs_enough_officers_of_a_current_backup() {
    let ledger = drilled();
    let at = ledger.now.plus_seconds(60);
    let valid = || drill_report(signer(1), at);
    for wrong in [
        RecoveryDrilled { officers: vec![ANN], ..valid() },
        RecoveryDrilled { officers: vec![ANN, ANN], ..valid() },
        RecoveryDrilled { officers: vec![ANN, DAN], ..valid() },
        RecoveryDrilled { epoch: 2, ..valid() },
        RecoveryDrilled { signer: signer(2), ..valid() },
    ] {
        ledger.clone().refused(signed_drill(wrong), ErrorCode::KeyBackup);
    }
}

#[test]
fn a_share_can_only_be_restored_from_a_backup_of_this_epoch() {
    let mut without = TestLedger::funded();
    let request = restore(&without);
    without.refused(request, ErrorCode::KeyBackup);
    let mut ledger = drilled();
    let request = restore(&ledger);
    ledger.execute(request).unwrap();
    let change = ledger.state.keys[&FROST_KEY].existing().unwrap().change.clone().unwrap();
    assert_eq!(change.participants.len(), 3);
    assert!(!change.approved);
    ledger.approve(change.proposal, &[ANN, BEN]);
    // The quorum approved a restore from backup, so a retry can't switch to other signers as
    // helpers.
    let helpers = vec![signer(2), signer(3)];
    let reason = any_failure();
    let retry = Command::RetryKeyChange { key: FROST_KEY, helpers, reason };
    ledger.refused(retry, ErrorCode::CeremonyPlan);
}

/// Verifiers reject a log in which the server has altered a report.
#[test]
fn a_forged_backup_or_drill_is_refused() {
    crate::forgery::check_cannot_be_altered(&drilled().history, |command| {
        matches!(command, Command::BackUpKey { .. } | Command::DrillKey { .. })
    });
}
