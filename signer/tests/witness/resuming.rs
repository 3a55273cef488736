//! Tests how a signer resumes an earlier state of the log with a quorum's certificate. A signer
//! that has read entries which the server lost would take the log's new entries for a fork. The
//! certificate makes it give up the lost ones. Each resumption has a number, which becomes a part
//! of the log's name, so that cosignatures of the abandoned history don't count any more.

use std::fs;

use strongroom_domain::{
    Command, Digest, Head, Position, Rule, TransferId,
    charter::LogResumed,
    protocol::{Order, Reply},
};
use strongroom_signer::{
    consumption::{Consumptions, Record},
    journal::Journal,
    resumption::{ResumeError, resume},
};
use uuid::Uuid;

use crate::world::*;

/// A signer has read and cosigned the whole log, and stopped. Then the server was restored from a
/// backup that lacks the last three entries. Returns the restored log, and the certificate to
/// resume it.
fn restored() -> (World, Log, LogResumed) {
    let mut world = World::founded();
    world.log.grow(2);
    let from = world.log.size();
    let old = world.log.clone();
    world.log.grow(3);
    let signer = world.reader();
    cosigned(ask(&signer, &world.log.cosign(0)));
    signer.close().unwrap();
    let certificate = world.log.certificate(from, world.log.state.head);
    (world, old, certificate)
}

fn resumed(world: &World, certificate: &LogResumed) -> Result<u64, ResumeError> {
    resume(world.directory(), world.genesis(), certificate)
}

#[test]
fn a_rolled_back_log_is_followed_only_with_a_certificate() {
    let (world, mut log, certificate) = restored();
    log.grow(2);
    let signer = world.try_open().unwrap();
    let fork =
        Order::Extend { entries: log.entries[log.entries.len() - 2..].to_vec(), signed_head: None };
    refused(&ask(&signer, &fork), Rule::SignerLogFork);
    assert_eq!(ask(&signer, &log.cosign(0)), Reply::WitnessConflict { size: world.log.size() });
    // The certificate can't be applied while the signer runs.
    assert!(matches!(resumed(&world, &certificate), Err(ResumeError::Journal(_))));
}

#[test]
fn a_log_resumes_where_its_quorum_decided() {
    let (world, mut log, certificate) = restored();
    assert!(resumed(&world, &certificate).unwrap() > 0);
    assert_eq!(
        resumed(&world, &certificate).unwrap(),
        0,
        "the same certificate again changes nothing"
    );
    let signer = world.try_open().unwrap();
    assert_eq!(head(&signer), log.state.head);
    // The resumption itself must be the next entry.
    refused(&push(&signer, &world.log), Rule::LogResumption);
    let mut other = log.clone();
    other.grow(1);
    refused(&push(&signer, &other), Rule::LogResumption);
    refused(&ask(&signer, &log.cosign(0)), Rule::SignerLogBehind);
    log.run(Command::ResumeLog(certificate));
    let key = log.request_key(world.me);
    follow(&signer, &log);
    cosigned(ask(&signer, &log.cosign(0)));
    // Cosignatures of the abandoned history don't count, because the log's name has changed.
    let given_up = world.log.witnessed(2);
    refused(&ask(&signer, &Order::Checkpoint { checkpoint: given_up }), Rule::SignerCheckpoint);
    refused(&ask(&signer, &Order::BeginCeremony { key }), Rule::SignerNotCovered);
    let covered = ask(&signer, &Order::Checkpoint { checkpoint: log.witnessed(2) });
    assert_eq!(covered, Reply::Covered { size: log.size() });
    drop(signer);
    let signer = world.reader_of(&log);
    let size = log.size();
    assert_eq!(ask(&signer, &log.cosign(0)), Reply::WitnessConflict { size });
}

#[test]
fn a_second_resumption_follows_the_first() {
    let (world, mut log, certificate) = restored();
    resumed(&world, &certificate).unwrap();
    log.run(Command::ResumeLog(certificate.clone()));
    log.grow(1);
    let from = log.size();
    let mut given_up = log.clone();
    given_up.grow(2);
    let signer = world.reader_of(&given_up);
    cosigned(ask(&signer, &given_up.cosign(0)));
    signer.close().unwrap();
    drop(signer);
    assert!(
        matches!(resumed(&world, &certificate), Ok(0)),
        "the first resumption is already recorded"
    );
    let second = given_up.certificate(from, given_up.state.head);
    assert!(resumed(&world, &second).unwrap() > 0);
    let mut log = given_up.rewound(from);
    let signer = world.try_open().unwrap();
    assert_eq!(head(&signer), log.state.head);
    log.run(Command::ResumeLog(second));
    follow(&signer, &log);
    cosigned(ask(&signer, &log.cosign(0)));
    let origin = log.state.charter.in_force().unwrap().origin();
    assert!(origin.ends_with("/2"), "{origin}");
}

#[test]
fn the_number_of_an_abandoned_resumption_is_not_reused() {
    let (world, log, certificate) = restored();
    resumed(&world, &certificate).unwrap();
    let mut second = log.clone();
    second.run(Command::ResumeLog(certificate));
    second.grow(1);
    drop(world.reader_of(&second));
    // Resumes before the first resumption, so the log there has no record of one.
    let from = log.size() - 1;
    let again = log.certificate(from, second.state.head);
    assert!(matches!(resumed(&world, &again), Err(ResumeError::Number { number: 1, last: 1 })));
    let next = log.numbered(2, from, second.state.head);
    assert!(resumed(&world, &next).unwrap() > 0);
    let mut log = log.rewound(from);
    log.run(Command::ResumeLog(next));
    let signer = world.reader_of(&log);
    cosigned(ask(&signer, &log.cosign(0)));
}

#[test]
fn a_forged_certificate_changes_nothing() {
    let (world, log, certificate) = restored();
    let before = fs::read(world.copy()).unwrap();
    let check_refused = |change: &dyn Fn(&mut LogResumed)| {
        let mut forged = certificate.clone();
        change(&mut forged);
        assert!(resumed(&world, &forged).is_err(), "{forged:?}");
    };
    check_refused(&|c| drop(c.signatures.pop()));
    check_refused(&|c| c.signatures[1] = c.signatures[0].clone());
    check_refused(&|c| c.resumption.number = 2);
    check_refused(&|c| c.resumption.abandoned.position = Position::LAST);
    check_refused(&|c| c.resumption.from.leaf = Digest([1; 32]));
    let end = world.log.state.head;
    let ahead = Head { position: Position::LAST, leaf: Digest([3; 32]) };
    let cases = [
        // The signer has more entries than the quorum knew of.
        world.log.certificate(log.size(), world.log.heads[world.log.heads.len() - 2]),
        // The signer has another entry at that position.
        world.log.certificate(log.size(), Head { leaf: Digest([3; 32]), ..end }),
    ];
    for signed in cases {
        let error = resumed(&world, &signed).unwrap_err();
        assert!(matches!(error, ResumeError::Further(_)), "{error}");
    }
    let mut other = log.clone();
    other.grow(1);
    let stranger = other.certificate(other.size(), ahead);
    assert!(matches!(resumed(&world, &stranger), Err(ResumeError::Unknown(_))));
    let elsewhere = resume(world.directory(), Digest([1; 32]), &certificate);
    assert!(matches!(elsewhere, Err(ResumeError::Genesis { .. })));
    assert_eq!(fs::read(world.copy()).unwrap(), before);
    assert_eq!(head(&world.try_open().unwrap()), end);
}

#[test]
fn a_resumption_that_crashed_is_completed_at_the_start() {
    let (world, mut log, certificate) = restored();
    let whole = fs::read(world.copy()).unwrap();
    resumed(&world, &certificate).unwrap();
    let cut = fs::read(world.copy()).unwrap();
    assert!(whole.starts_with(&cut) && whole.len() > cut.len());
    // The journal has the certificate, but the copy of the log was not cut yet.
    fs::write(world.copy(), &whole).unwrap();
    let signer = world.try_open().unwrap();
    assert_eq!(head(&signer), log.state.head);
    assert_eq!(fs::read(world.copy()).unwrap(), cut);
    // The process was killed after it stored the resumption's entry, and before the journal
    // recorded the new head.
    log.run(Command::ResumeLog(certificate.clone()));
    follow(&signer, &log);
    drop(signer);
    let last = log.entries.last().unwrap();
    let mut further = cut.clone();
    further.extend_from_slice(format!("{}\n{}\n", last.entry, last.payload).as_bytes());
    fs::write(world.copy(), &further).unwrap();
    let signer = world.try_open().unwrap();
    assert_eq!(head(&signer), log.state.head);
    assert_eq!(fs::read(world.copy()).unwrap(), further);
}

#[test]
fn abstentions_survive_a_resumption() {
    let (world, _, certificate) = restored();
    let journal = world.directory().join("journal");
    let transfer = TransferId(Uuid::from_u128(7));
    let consumptions = Consumptions::open(&journal).unwrap();
    consumptions.abstain(transfer).unwrap();
    drop(consumptions);
    resumed(&world, &certificate).unwrap();
    world.try_open().unwrap();
    Consumptions::open(&journal).unwrap().abstain(transfer).unwrap();
    let records = Journal::open::<Record>(&journal).unwrap().records;
    let is_abstention =
        |record: &&Record| matches!(record, Record::Abstained(id) if *id == transfer);
    assert_eq!(
        records.iter().filter(is_abstention).count(),
        2,
        "the journal still has both abstentions"
    );
}

#[test]
fn a_signer_without_the_abandoned_entries_needs_no_certificate() {
    let mut world = World::founded();
    world.log.grow(2);
    let signer = world.reader();
    cosigned(ask(&signer, &world.log.cosign(0)));
    let gone = Head { position: Position::LAST, leaf: Digest([4; 32]) };
    let certificate = world.log.certificate(world.log.size(), gone);
    world.log.run(Command::ResumeLog(certificate));
    follow(&signer, &world.log);
    cosigned(ask(&signer, &world.log.cosign(0)));
}

#[test]
fn the_number_of_a_resumption_from_the_log_is_not_reused() {
    let mut world = World::founded();
    world.log.grow(2);
    drop(world.reader());
    let before = world.log.size() - 1;
    let end = world.log.size();
    let gone = Head { position: Position::LAST, leaf: Digest([4; 32]) };
    world.log.run(Command::ResumeLog(world.log.certificate(end, gone)));
    world.log.grow(1);
    let signer = world.reader();
    cosigned(ask(&signer, &world.log.cosign(0)));
    drop(signer);
    // The resumed log has no record of a resumption. Its next number would be 1, under which this
    // signer has already cosigned another history.
    let again = world.log.numbered(1, before, world.log.state.head);
    let error = resumed(&world, &again).unwrap_err();
    assert!(matches!(error, ResumeError::Number { number: 1, last: 1 }), "{error}");
    assert!(resumed(&world, &world.log.numbered(2, before, world.log.state.head)).unwrap() > 0);
}
