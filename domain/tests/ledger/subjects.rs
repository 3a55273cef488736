//! What the log says about personal data: that some was erased or must be kept by law, and from
//! when on backups can still be opened. So whoever restores one knows what to erase again. Each day
//! the log also gets a hash of the journal of who read the data. It never has the data itself.

use crate::{
    book::*,
    clearances::{SERVER, book_with_compliance_server},
    golden::same_text,
    institution::no_signature,
    names::*,
};
use strongroom_domain::{
    Command, Digest, Rule, SubjectId, Timestamp,
    charter::Signed,
    statement,
    subjects::{
        self, BackupKeyDestroyed, Erased, ErasureDeferred, ErasureReason, JournalSealed, Purpose,
    },
};

fn by_server(at: Timestamp) -> Signed {
    Signed { machine: SERVER, at, signature: no_signature() }
}

fn signed(done: subjects::Command) -> Command {
    let signature = sign(&key_of(SERVER.0), &statement::personal_data(LOG, &done));
    let signed = Signed { signature, ..done.signed().clone() };
    Command::RecordSubject(done.with(signed))
}

fn erased(at: Timestamp, purposes: &[Purpose]) -> subjects::Command {
    subjects::Command::Erase(Erased {
        subject: SubjectId::from(CLIENT),
        purposes: purposes.iter().copied().collect(),
        reason: ErasureReason::Requested,
        final_by: Some(at.plus_seconds(30 * 86_400)),
        signed: by_server(at),
    })
}

fn destroyed(at: Timestamp, oldest_backup: Timestamp) -> subjects::Command {
    subjects::Command::DestroyKey(BackupKeyDestroyed { oldest_backup, signed: by_server(at) })
}

fn sealed(at: Timestamp, until: Timestamp) -> Command {
    signed(subjects::Command::Seal(JournalSealed {
        until,
        root: Digest([5; 32]),
        signed: by_server(at),
    }))
}

/// A log with every event about personal data.
pub(crate) fn everything() -> Book {
    let mut book = book_with_compliance_server();
    book.wait(1);
    book.put(signed(erased(book.now, &[Purpose::Contact]))).unwrap();
    let deferred = ErasureDeferred {
        subject: SubjectId::from(CLIENT),
        until: None,
        law: label("AMLR 77"),
        signed: by_server(book.now),
    };
    book.put(signed(subjects::Command::DeferErasure(deferred))).unwrap();
    book.wait(60);
    book.put(signed(destroyed(book.now, book.now))).unwrap();
    book.put(sealed(book.now, book.now)).unwrap();
    book
}

#[test]
fn a_day_of_the_journal_is_sealed_once_and_when_it_is_over() {
    let mut book = everything();
    let first = book.now;
    let head = book.state.head;
    book.put(sealed(book.now, book.now)).unwrap();
    assert_eq!(book.state.head, head, "a repetition has no effect");
    book.refused(sealed(book.now, book.now.plus_seconds(1)), Rule::SubjectInvalid);
    book.wait(60);
    book.put(sealed(book.now, book.now)).unwrap();
    assert_eq!(book.state.subjects.sealed(), Some((first, book.now, Digest([5; 32]))));
}

#[test]
fn the_log_says_what_must_be_erased_again_after_a_restore() {
    let book = everything();
    let erased: Vec<_> =
        book.state.subjects.erased().map(|(subject, purpose, _)| (subject, purpose)).collect();
    assert_eq!(erased, [(SubjectId::from(CLIENT), Purpose::Contact)]);
    assert_eq!(book.state.subjects.oldest_backup(), book.now);
}

#[test]
fn the_compliance_server_signs_a_whole_text_about_personal_data() {
    let book = everything();
    let text = statement::personal_data(LOG, &erased(book.now, &[Purpose::Contact]));
    same_text("personal-data.v1.txt", &text);
}

/// Otherwise the log would tell everybody that somebody was under suspicion.
#[test]
fn an_erased_case_is_never_in_the_log() {
    let mut book = book_with_compliance_server();
    book.refused(
        signed(erased(book.now, &[Purpose::Contact, Purpose::Case])),
        Rule::SubjectInvalid,
    );
}

/// An erasure is recorded once.
#[test]
fn only_the_compliance_server_has_an_erasure_recorded() {
    let mut book = book_with_compliance_server();
    book.wait(60);
    let first = book.now;
    let earlier = book.now.plus_seconds(1);
    book.wait(60);
    let newest = signed(erased(book.now, &[Purpose::Identity]));
    let count = book.put(newest.clone()).unwrap().len();
    assert_eq!((count, book.put(newest)), (1, Ok(Vec::new())), "it is repeated");
    for at in [first, earlier] {
        book.refused(signed(erased(at, &[Purpose::Identity])), Rule::SubjectInvalid);
    }
    book.refused(signed(erased(book.now, &[])), Rule::SubjectInvalid);
    let unsigned = Command::RecordSubject(erased(book.now, &[Purpose::Contact]));
    book.refused(unsigned, Rule::ClearanceInvalid);
    let later = book.now.plus_seconds(3_600);
    book.refused(signed(destroyed(book.now, later)), Rule::SubjectInvalid);
}
