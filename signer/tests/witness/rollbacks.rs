//! Tests rolling a signer's log back to an earlier entry, as is needed when the server is restored
//! from an incomplete backup.
//!
//! A signer that has read the lost entries would treat the log's new entries as a fork. A
//! *certificate* signed by a quorum makes it abandon the lost ones. Each rollback has a sequence
//! number that becomes part of the log's origin (its name in checkpoints), which invalidates
//! cosignatures of the abandoned history.
//!
//! `ledger.grow` appends filler entries, and `ledger.rollback(from, abandoned)` signs a certificate
//! that returns from the head `abandoned` to entry `from`. `ledger.cosign(n)` asks the signer to
//! cosign the log's checkpoint, given that it last cosigned size `n`. `home.reader` starts the
//! signer and sends it the log.

use std::fs;

use strongroom_domain::{
    Command, Digest, ErrorCode, Head, Position, ProposalId, TransferId, UserId,
    governance::{LogRolledBack, Role, Rollback, UserChange},
    proposal::Subject,
    protocol::{SignerRequest, SignerResponse},
};
use strongroom_domain_testkit::{
    TestLedger,
    builders::rollback_certificate,
    genesis::user,
    names::{ADA, ANN, BEN, CAT},
};
use strongroom_signer::{
    handlers::Signer,
    journal::Journal,
    latest_checkpoint::LatestCheckpoint,
    rollback::{RollbackError, roll_back},
    signing_history::{JournalRecord, SigningHistory},
};
use strongroom_signer_testkit::LedgerExt as _;
use uuid::Uuid;

use crate::{home::*, steps::Steps as _};

/// An approver who isn't enrolled at genesis.
const EVA: UserId = UserId(Uuid::from_u128(0xe7a));

/// Sets up a stopped signer that has read and cosigned the whole log, and a server restored from a
/// backup that lacks the last three entries. Returns the signer, the restored log and the rollback
/// certificate. `home.ledger` keeps the abandoned history.
fn restored() -> (SignerHome, TestLedger, LogRolledBack) {
    let mut home = SignerHome::connected();
    home.ledger.grow(2);
    let from = home.ledger.size();
    let old = home.ledger.clone();
    home.ledger.grow(3);
    let signer = home.reader();
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
    signer.close().unwrap();
    let certificate = home.ledger.rollback(from, home.ledger.state.head);
    (home, old, certificate)
}

/// Applies the certificate to the signer's files. Returns 0 if there was nothing to truncate.
fn apply_certificate(home: &SignerHome, certificate: &LogRolledBack) -> Result<u64, RollbackError> {
    roll_back(home.directory(), home.genesis(), certificate)
}

/// Returns the same rollback as an override, with the quorum's signatures.
fn overriding(certificate: &LogRolledBack) -> LogRolledBack {
    let rollback = Rollback { abandons_witnessed: true, ..certificate.rollback.clone() };
    rollback_certificate(rollback, &[ANN, BEN])
}

fn show_checkpoint(signer: &Signer, ledger: &TestLedger) -> SignerResponse {
    send_request(signer, &SignerRequest::Checkpoint { checkpoint: ledger.witnessed_by(2) })
}

fn stored_size(home: &SignerHome) -> Option<u64> {
    LatestCheckpoint::read(home.directory()).unwrap().map(|latest| latest.size)
}

#[test]
fn witnessed_entries_are_abandoned_only_with_an_override() {
    let mut home = SignerHome::connected();
    let first = home.ledger.size();
    home.ledger.grow(2);
    let mut ledger = home.ledger.clone();
    home.ledger.grow(3);
    let signer = home.reader();
    show_checkpoint(&signer, &home.ledger);
    // Neither an older checkpoint nor a power failure makes the signer forget.
    show_checkpoint(&signer, &ledger);
    drop(signer);
    let end = home.ledger.state.head;
    let certificate = home.ledger.rollback(ledger.size(), end);
    let error = apply_certificate(&home, &certificate).unwrap_err();
    let size = home.ledger.size();
    assert!(
        matches!(error, RollbackError::Witnessed { witnessed } if witnessed == size),
        "{error}"
    );
    assert_eq!(head(&home.try_open().unwrap()), end);

    let certificate = overriding(&certificate);
    let stored = fs::read(home.directory().join("checkpoint")).unwrap();
    assert!(apply_certificate(&home, &certificate).unwrap() > 0);
    // Simulate a crash before the abandoned checkpoint was deleted.
    fs::write(home.directory().join("checkpoint"), stored).unwrap();
    drop(home.try_open().unwrap());
    assert_eq!(stored_size(&home), None);
    // The entries that the override kept are still protected.
    let error =
        apply_certificate(&home, &home.ledger.numbered_rollback(2, first, end)).unwrap_err();
    assert!(matches!(error, RollbackError::Witnessed { .. }), "{error}");

    ledger.run(Command::RollBackLog(certificate));
    show_checkpoint(&home.reader_of(&ledger), &ledger);
    assert_eq!(head(&home.try_open().unwrap()), ledger.state.head);
    assert_eq!(stored_size(&home), Some(ledger.size()));
}

/// The signer has cosigned a branch that wasn't witnessed, while the log went on without it.
#[test]
fn a_signer_on_another_branch_returns_to_its_witnessed_entries() {
    let mut home = SignerHome::connected();
    home.ledger.grow(2);
    let common = home.ledger.clone();
    let mut ledger = common.clone();
    ledger.grow(4);
    home.ledger.grow(2);
    let signer = home.reader();
    show_checkpoint(&signer, &common);
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
    drop(signer);
    let gone = Head { position: Position::LAST, leaf: Digest([4; 32]) };
    let certificate = ledger.rollback(ledger.size(), gone);
    let mut forged = certificate.clone();
    forged.signatures.pop();
    assert!(matches!(apply_certificate(&home, &forged), Err(RollbackError::Refused(_))));
    assert!(apply_certificate(&home, &certificate).unwrap() > 0);

    // It has forgotten what it cosigned, so it must cosign nothing more under the old origin.
    let signer = home.try_open().unwrap();
    assert_eq!(head(&signer), common.state.head);
    refused(&send_request(&signer, &common.cosign(0)), ErrorCode::SignerLogBehind);
    follow(&signer, &ledger);
    refused(&send_request(&signer, &ledger.cosign(0)), ErrorCode::SignerLogBehind);
    ledger.run(Command::RollBackLog(certificate));
    follow(&signer, &ledger);
    show_checkpoint(&signer, &ledger);
    drop(signer);
    let signer = home.try_open().unwrap();
    assert_eq!(head(&signer), ledger.state.head);
    cosigned(send_request(&signer, &ledger.cosign(0)));
}

#[test]
fn a_rollback_on_another_branch_drops_no_witnessed_entry() {
    let mut home = SignerHome::connected();
    let mut other = home.ledger.clone();
    home.ledger.grow(2);
    show_checkpoint(&home.reader(), &home.ledger);
    let gone = Head { position: Position::LAST, leaf: Digest([4; 32]) };
    other.grow(2);
    let error = apply_certificate(&home, &other.rollback(other.size(), gone)).unwrap_err();
    assert!(matches!(error, RollbackError::Witnessed { .. }), "{error}");
    // The signer can't tell that a longer branch lacks its entries, but keeps them.
    other.grow(1);
    assert_eq!(apply_certificate(&home, &other.rollback(other.size(), gone)).unwrap(), 0);
    let signer = home.try_open().unwrap();
    assert_eq!(head(&signer), home.ledger.state.head);
    refused(&push(&signer, &other), ErrorCode::SignerLogFork);
}

#[test]
fn a_rolled_back_log_is_followed_only_with_a_certificate() {
    let (home, mut ledger, certificate) = restored();
    ledger.grow(2);
    let signer = home.try_open().unwrap();
    let fork = SignerRequest::Extend {
        entries: ledger.wire_entries()[ledger.entries.len() - 2..].to_vec(),
        signed_head: None,
    };
    refused(&send_request(&signer, &fork), ErrorCode::SignerLogFork);
    assert_eq!(
        send_request(&signer, &ledger.cosign(0)),
        SignerResponse::WitnessConflict { size: home.ledger.size() }
    );
    // The certificate can't be applied while the signer runs.
    assert!(matches!(apply_certificate(&home, &certificate), Err(RollbackError::Journal(_))));
}

#[test]
fn a_log_rolls_back_to_where_its_quorum_decided() {
    let (home, mut ledger, certificate) = restored();
    assert!(apply_certificate(&home, &certificate).unwrap() > 0);
    assert_eq!(
        apply_certificate(&home, &certificate).unwrap(),
        0,
        "the same certificate again changes nothing"
    );
    let signer = home.try_open().unwrap();
    assert_eq!(head(&signer), ledger.state.head);
    // The rollback itself must be the next entry.
    refused(&push(&signer, &home.ledger), ErrorCode::LogRollback);
    let mut other = ledger.clone();
    other.grow(1);
    refused(&push(&signer, &other), ErrorCode::LogRollback);
    refused(&send_request(&signer, &ledger.cosign(0)), ErrorCode::SignerLogBehind);
    ledger.run(Command::RollBackLog(certificate));
    let key = ledger.request_key(home.me);
    follow(&signer, &ledger);
    cosigned(send_request(&signer, &ledger.cosign(0)));
    // Cosignatures of the abandoned history are invalid, because the log's origin has changed.
    let abandoned_log = home.ledger.witnessed_by(2);
    refused(
        &send_request(&signer, &SignerRequest::Checkpoint { checkpoint: abandoned_log }),
        ErrorCode::SignerCheckpoint,
    );
    refused(
        &send_request(&signer, &SignerRequest::BeginCeremony { key }),
        ErrorCode::SignerNotWitnessed,
    );
    let covered =
        send_request(&signer, &SignerRequest::Checkpoint { checkpoint: ledger.witnessed_by(2) });
    assert_eq!(covered, SignerResponse::Witnessed { size: ledger.size() });
    drop(signer);
    let signer = home.reader_of(&ledger);
    let size = ledger.size();
    assert_eq!(send_request(&signer, &ledger.cosign(0)), SignerResponse::WitnessConflict { size });
}

#[test]
fn a_second_rollback_follows_the_first() {
    let (home, mut ledger, certificate) = restored();
    apply_certificate(&home, &certificate).unwrap();
    ledger.run(Command::RollBackLog(certificate.clone()));
    ledger.grow(1);
    let from = ledger.size();
    let mut abandoned_log = ledger.clone();
    abandoned_log.grow(2);
    let signer = home.reader_of(&abandoned_log);
    cosigned(send_request(&signer, &abandoned_log.cosign(0)));
    signer.close().unwrap();
    drop(signer);
    assert!(
        matches!(apply_certificate(&home, &certificate), Ok(0)),
        "the first rollback is already recorded"
    );
    let second = abandoned_log.rollback(from, abandoned_log.state.head);
    assert!(apply_certificate(&home, &second).unwrap() > 0);
    let mut ledger = abandoned_log.rewound(from);
    let signer = home.try_open().unwrap();
    assert_eq!(head(&signer), ledger.state.head);
    ledger.run(Command::RollBackLog(second));
    follow(&signer, &ledger);
    cosigned(send_request(&signer, &ledger.cosign(0)));
    let origin = ledger.state.governance.in_force().unwrap().origin();
    assert!(origin.ends_with("/2"), "{origin}");
}

#[test]
fn the_number_of_an_abandoned_rollback_is_not_reused() {
    let (home, ledger, certificate) = restored();
    apply_certificate(&home, &certificate).unwrap();
    let mut second = ledger.clone();
    second.run(Command::RollBackLog(certificate));
    second.grow(1);
    drop(home.reader_of(&second));
    // Roll back to before the first rollback. The log has no record of it there, so the next
    // certificate would reuse number 1.
    let from = ledger.size() - 1;
    let again = ledger.rollback(from, second.state.head);
    assert!(matches!(
        apply_certificate(&home, &again),
        Err(RollbackError::Number { number: 1, last: 1 })
    ));
    let next = ledger.numbered_rollback(2, from, second.state.head);
    assert!(apply_certificate(&home, &next).unwrap() > 0);
    let mut ledger = ledger.rewound(from);
    ledger.run(Command::RollBackLog(next));
    let signer = home.reader_of(&ledger);
    cosigned(send_request(&signer, &ledger.cosign(0)));
}

#[test]
fn a_forged_certificate_changes_nothing() {
    let (home, ledger, certificate) = restored();
    let before = fs::read(home.copy()).unwrap();
    let check_refused = |change: &dyn Fn(&mut LogRolledBack)| {
        let mut forged = certificate.clone();
        change(&mut forged);
        assert!(apply_certificate(&home, &forged).is_err(), "{forged:?}");
    };
    check_refused(&|c| drop(c.signatures.pop()));
    check_refused(&|c| c.signatures[1] = c.signatures[0].clone());
    check_refused(&|c| c.rollback.number = 2);
    check_refused(&|c| c.rollback.abandoned = Position::LAST);
    check_refused(&|c| c.rollback.abandons_witnessed = true);
    check_refused(&|c| c.rollback.from.leaf = Digest([1; 32]));
    // This one is validly signed, but the signer has more entries than the quorum knew of.
    let end = home.ledger.state.head;
    let known = home.ledger.history[home.ledger.history.len() - 2].head;
    let error = apply_certificate(&home, &home.ledger.rollback(ledger.size(), known)).unwrap_err();
    assert!(matches!(error, RollbackError::Further(_)), "{error}");
    let elsewhere = roll_back(home.directory(), Digest([1; 32]), &certificate);
    assert!(matches!(elsewhere, Err(RollbackError::Genesis { .. })));
    assert_eq!(fs::read(home.copy()).unwrap(), before);
    assert_eq!(head(&home.try_open().unwrap()), end);
}

/// The abandoned entries replace `BEN` with `EVA`.
#[test]
fn former_approvers_cannot_roll_the_log_back_to_their_time_in_office() {
    let mut home = SignerHome::connected();
    let old = home.ledger.clone();
    let successor = user(EVA, &[Role::Approver], &["board"]);
    for change in [UserChange::Enroll(successor), UserChange::Remove { user: BEN }] {
        let (proposal, expires_at) = (ProposalId(Uuid::now_v7()), home.ledger.in_an_hour());
        let subject = Subject::Users(change);
        home.ledger.run(Command::Propose { proposal, subject, initiator: ADA, expires_at });
        home.ledger.approve(proposal, &[ANN, CAT]);
    }
    home.reader().close().unwrap();
    let rollback = home.ledger.rollback(old.size(), home.ledger.state.head).rollback;
    let signed_by = |who| {
        let signatures = rollback_certificate(rollback.clone(), who).signatures;
        LogRolledBack::new(rollback.clone(), signatures, old.state.governance.in_force().unwrap())
    };
    for (who, code) in [
        (&[ANN, BEN][..], "rollback_lacks_latest_quorum"),
        (&[ANN, EVA][..], "rollback_quorum_not_reached"),
    ] {
        let error = apply_certificate(&home, &signed_by(who)).unwrap_err();
        let RollbackError::Refused(refusal) = &error else { panic!("{error}") };
        assert_eq!(refusal.reason.code(), code);
    }
    let certificate = signed_by(&[ANN, BEN, EVA]);
    assert!(apply_certificate(&home, &certificate).unwrap() > 0);
    let mut ledger = old.clone();
    ledger.run(Command::RollBackLog(certificate));
    home.reader_of(&ledger);
}

#[test]
fn a_rollback_that_crashed_is_completed_at_the_start() {
    let (home, mut ledger, certificate) = restored();
    let whole = fs::read(home.copy()).unwrap();
    apply_certificate(&home, &certificate).unwrap();
    let cut = fs::read(home.copy()).unwrap();
    assert!(whole.starts_with(&cut) && whole.len() > cut.len());
    // Simulate a crash after the journal recorded the certificate, but before the log copy was
    // truncated.
    fs::write(home.copy(), &whole).unwrap();
    let signer = home.try_open().unwrap();
    assert_eq!(head(&signer), ledger.state.head);
    assert_eq!(fs::read(home.copy()).unwrap(), cut);
    // Simulate a crash after the rollback's own entry was stored, but before the journal recorded
    // the new head. That entry must not be truncated.
    ledger.run(Command::RollBackLog(certificate.clone()));
    follow(&signer, &ledger);
    drop(signer);
    let last = ledger.wire_entries().pop().unwrap();
    let mut further = cut.clone();
    further.extend_from_slice(format!("{}\n{}\n", last.entry, last.payload).as_bytes());
    fs::write(home.copy(), &further).unwrap();
    let signer = home.try_open().unwrap();
    assert_eq!(head(&signer), ledger.state.head);
    assert_eq!(fs::read(home.copy()).unwrap(), further);
}

/// An abstention is the signer's promise never to sign a transfer, so a rollback must not erase it.
#[test]
fn abstentions_survive_a_rollback() {
    let (home, _, certificate) = restored();
    let journal = home.directory().join("journal");
    let transfer = TransferId(Uuid::from_u128(7));
    let signing_history = SigningHistory::open(&journal).unwrap();
    signing_history.abstain(transfer).unwrap();
    drop(signing_history);
    apply_certificate(&home, &certificate).unwrap();
    home.try_open().unwrap();
    SigningHistory::open(&journal).unwrap().abstain(transfer).unwrap();
    let records = Journal::open::<JournalRecord>(&journal).unwrap().records;
    let is_abstention =
        |record: &&JournalRecord| matches!(record, JournalRecord::Abstained(id) if *id == transfer);
    assert_eq!(
        records.iter().filter(is_abstention).count(),
        2,
        "the journal still has both abstentions"
    );
}

#[test]
fn a_running_signer_compacts_its_journal_and_keeps_what_is_open() {
    let mut home = SignerHome::connected();
    let journal = home.directory().join("journal");
    let abstention = JournalRecord::Abstained(TransferId(Uuid::from_u128(7)));
    let mut records = vec![JournalRecord::Verified(Head::EMPTY); 10_000];
    records.push(abstention);
    Journal::open::<JournalRecord>(&journal).unwrap().journal.append_durable(&records).unwrap();
    home.ledger.grow(2);
    let signer = home.reader();
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
    drop(signer);
    let records = Journal::open::<JournalRecord>(&journal).unwrap().records;
    assert!(records.len() < 20, "{records:?}");
    assert!(records.iter().any(|record| matches!(record, JournalRecord::Abstained(_))));
    assert_eq!(head(&home.try_open().unwrap()), home.ledger.state.head);
}

#[test]
fn a_signer_that_cannot_compact_its_journal_reports_that_and_continues() {
    let mut home = SignerHome::connected();
    let journal = home.directory().join("journal");
    let records = vec![JournalRecord::Verified(Head::EMPTY); 10_000];
    Journal::open::<JournalRecord>(&journal).unwrap().journal.append_durable(&records).unwrap();
    let signer = home.try_open().unwrap();
    std::fs::create_dir(journal.with_file_name(".journal.draft")).unwrap();
    home.ledger.grow(2);
    follow(&signer, &home.ledger);
    let status = send_request(&signer, &SignerRequest::Status);
    assert!(matches!(status, SignerResponse::Status { compaction_failed: true, .. }), "{status:?}");
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
}

#[test]
fn a_signer_without_the_abandoned_entries_needs_no_certificate() {
    let mut home = SignerHome::connected();
    home.ledger.grow(2);
    let signer = home.reader();
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
    let gone = Head { position: Position::LAST, leaf: Digest([4; 32]) };
    let certificate = home.ledger.rollback(home.ledger.size(), gone);
    home.ledger.run(Command::RollBackLog(certificate));
    follow(&signer, &home.ledger);
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
}

/// Here the signer learns of the first rollback only from the log, without applying a certificate.
#[test]
fn the_number_of_a_rollback_from_the_log_is_not_reused() {
    let mut home = SignerHome::connected();
    home.ledger.grow(2);
    drop(home.reader());
    let before = home.ledger.size() - 1;
    let end = home.ledger.size();
    let gone = Head { position: Position::LAST, leaf: Digest([4; 32]) };
    home.ledger.run(Command::RollBackLog(home.ledger.rollback(end, gone)));
    home.ledger.grow(1);
    let signer = home.reader();
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
    drop(signer);
    // The rolled-back log has no record of a rollback, so its next number would be 1. This signer
    // has already cosigned another history under that number.
    let again = home.ledger.numbered_rollback(1, before, home.ledger.state.head);
    let error = apply_certificate(&home, &again).unwrap_err();
    assert!(matches!(error, RollbackError::Number { number: 1, last: 1 }), "{error}");
    assert!(
        apply_certificate(&home, &home.ledger.numbered_rollback(2, before, home.ledger.state.head))
            .unwrap()
            > 0
    );
}
