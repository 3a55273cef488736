//! Tests the log's records about data subjects' personal data. The log never contains the data
//! itself.
//!
//! The compliance server records erasures, erasures deferred by law, and the date of the oldest
//! backup that can still be decrypted, so that an operator who restores a backup knows what to
//! erase again. Each day it also *seals* the access log (who read which data) by recording its
//! hash.

use crate::{
    compliance::{SERVER, ledger_with_compliance_server},
    golden::same_text,
    institution::no_signature,
    ledger::*,
    names::*,
};
use strongroom_domain::{
    Command, Digest, ErrorCode, SubjectId, Timestamp, approval_message,
    data_subjects::{
        self, AccessLogSealed, BackupKeyDestroyed, Erased, ErasureDeferred, ErasureReason, Purpose,
    },
    governance::ServiceAccountSignature,
};

/// Returns the compliance server's signature block with a placeholder signature, which [`signed`]
/// replaces.
fn by_server(at: Timestamp) -> ServiceAccountSignature {
    ServiceAccountSignature { service_account: SERVER, at, signature: no_signature() }
}

/// Signs `done` as the compliance server, and wraps it in a ledger command.
fn signed(done: data_subjects::Command) -> Command {
    let signature = sign(&key_of(SERVER.0), &approval_message::personal_data(LOG, &done));
    let signed = ServiceAccountSignature { signature, ..done.signed().clone() };
    Command::RecordSubject(done.with(signed))
}

/// Builds an unsigned record that the client's data for `purposes` was erased on request.
fn erased(at: Timestamp, purposes: &[Purpose]) -> data_subjects::Command {
    data_subjects::Command::Erase(Erased {
        subject: SubjectId::from(CLIENT),
        purposes: purposes.iter().copied().collect(),
        reason: ErasureReason::Requested,
        final_by: Some(at.plus_seconds(30 * 86_400)),
        signed: by_server(at),
    })
}

/// Builds an unsigned record that backups from before `oldest_backup` can no longer be decrypted.
fn destroyed(at: Timestamp, oldest_backup: Timestamp) -> data_subjects::Command {
    data_subjects::Command::DestroyKey(BackupKeyDestroyed { oldest_backup, signed: by_server(at) })
}

/// Builds the signed command that seals the access log up to `until`.
fn sealed(at: Timestamp, until: Timestamp) -> Command {
    signed(data_subjects::Command::Seal(AccessLogSealed {
        until,
        root: Digest([5; 32]),
        signed: by_server(at),
    }))
}

/// Returns a ledger with every event about personal data.
pub(crate) fn everything() -> TestLedger {
    let mut ledger = ledger_with_compliance_server();
    ledger.wait(1);
    ledger.execute(signed(erased(ledger.now, &[Purpose::Contact]))).unwrap();
    let deferred = ErasureDeferred {
        subject: SubjectId::from(CLIENT),
        until: None,
        law: label("AMLR 77"),
        signed: by_server(ledger.now),
    };
    ledger.execute(signed(data_subjects::Command::DeferErasure(deferred))).unwrap();
    ledger.wait(60);
    ledger.execute(signed(destroyed(ledger.now, ledger.now))).unwrap();
    ledger.execute(sealed(ledger.now, ledger.now)).unwrap();
    ledger
}

#[test]
fn a_day_of_the_access_log_is_sealed_once_and_when_it_is_over() {
    let mut ledger = everything();
    let first = ledger.now;
    let head = ledger.state.head;
    ledger.execute(sealed(ledger.now, ledger.now)).unwrap();
    assert_eq!(ledger.state.head, head, "a repetition has no effect");
    ledger.refused(sealed(ledger.now, ledger.now.plus_seconds(1)), ErrorCode::SubjectInvalid);
    ledger.wait(60);
    ledger.execute(sealed(ledger.now, ledger.now)).unwrap();
    assert_eq!(ledger.state.subjects.sealed(), Some((first, ledger.now, Digest([5; 32]))));
}

#[test]
fn the_log_lists_what_must_be_erased_again_after_a_restore() {
    let ledger = everything();
    let erased: Vec<_> =
        ledger.state.subjects.erased().map(|(subject, purpose, _)| (subject, purpose)).collect();
    assert_eq!(erased, [(SubjectId::from(CLIENT), Purpose::Contact)]);
    assert_eq!(ledger.state.subjects.oldest_backup(), ledger.now);
}

#[test]
fn golden_personal_data_message_matches_the_golden_file() {
    let ledger = everything();
    let text = approval_message::personal_data(LOG, &erased(ledger.now, &[Purpose::Contact]));
    same_text("personal-data.v1.txt", &text);
}

/// Otherwise the log would reveal to every reader that the data subject was under investigation.
#[test]
fn an_erased_case_is_never_in_the_log() {
    let mut ledger = ledger_with_compliance_server();
    ledger.refused(
        signed(erased(ledger.now, &[Purpose::Contact, Purpose::Case])),
        ErrorCode::SubjectInvalid,
    );
}

/// Repeating the newest erasure has no effect. Older, empty and unsigned records are refused.
#[test]
fn only_the_compliance_server_can_record_an_erasure() {
    let mut ledger = ledger_with_compliance_server();
    ledger.wait(60);
    let first = ledger.now;
    let earlier = ledger.now.plus_seconds(1);
    ledger.wait(60);
    let newest = signed(erased(ledger.now, &[Purpose::Identity]));
    let count = ledger.execute(newest.clone()).unwrap().len();
    assert_eq!((count, ledger.execute(newest)), (1, Ok(Vec::new())), "the command is idempotent");
    for at in [first, earlier] {
        ledger.refused(signed(erased(at, &[Purpose::Identity])), ErrorCode::SubjectInvalid);
    }
    ledger.refused(signed(erased(ledger.now, &[])), ErrorCode::SubjectInvalid);
    let unsigned = Command::RecordSubject(erased(ledger.now, &[Purpose::Contact]));
    ledger.refused(unsigned, ErrorCode::ScreeningInvalid);
    let later = ledger.now.plus_seconds(3_600);
    ledger.refused(signed(destroyed(ledger.now, later)), ErrorCode::SubjectInvalid);
}
