//! Tests which snapshots of its replayed state a signer trusts at startup. A snapshot saves it from
//! replaying its whole copy of the event log.
//!
//! `home.follower()` loads the signer's files as at startup. Its `entries_since_snapshot()` is the
//! number of entries that it had to replay: those after the snapshot, or all of them if it ignored
//! the snapshot. `home.prepare` builds a new snapshot, from the first entry if its flag is `true`.

use std::{fs, path::PathBuf};

use strongroom_domain::Command;
use strongroom_domain_testkit::{TestLedger, names::clock};
use strongroom_signer::{
    follower::FollowError, handlers::StartError, journal::Journal, log_copy::LogCopyError,
    rollback::roll_back, signing_history::SigningHistory, snapshot,
};
use strongroom_signer_testkit::LedgerExt as _;

use crate::{home::*, steps::Steps as _};

fn snapshot_path(home: &SignerHome) -> PathBuf {
    strongroom_secrets::snapshot_path(&home.directory().join(snapshot::DIRECTORY)).unwrap()
}

/// Has the signer read all of `ledger` and stop, then writes its snapshot.
fn stop(home: &SignerHome, ledger: &TestLedger) {
    home.reader_of(ledger).close().unwrap();
    snapshot::write(home.directory(), &home.sealer(), &home.follower()).unwrap();
}

/// A stopped signer whose snapshot covers its whole log.
fn stopped() -> SignerHome {
    let mut home = SignerHome::connected();
    home.ledger.grow(3);
    stop(&home, &home.ledger);
    home
}

#[test]
fn a_signer_applies_only_the_entries_after_its_snapshot() {
    let mut home = stopped();
    assert_eq!(home.follower().entries_since_snapshot(), 0);
    home.ledger.grow(2);
    let signer = home.reader();
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
    signer.close().unwrap();
    drop(signer);
    assert_eq!(home.follower().entries_since_snapshot(), 2);
}

#[test]
fn a_snapshot_that_the_signer_did_not_write_is_ignored() {
    let home = stopped();
    let own = fs::read(snapshot_path(&home)).unwrap();
    let mut changed = own.clone();
    changed[own.len() / 3] ^= 1;
    let foreign = fs::read(snapshot_path(&stopped())).unwrap();
    let cut = own[..own.len() - 1].to_vec();
    for (what, bytes) in [("changed", changed), ("foreign", foreign), ("cut", cut)] {
        fs::write(snapshot_path(&home), bytes).unwrap();
        assert_eq!(home.follower().entries_since_snapshot(), home.ledger.size(), "{what}");
    }
    // Correctly encrypted for this signer and log, but in a format that this build can't parse.
    let context = format!("signer:{}/log:{}", home.me, home.genesis());
    let older = |out: &mut dyn std::io::Write| out.write_all(br#"{"state":{}}"#);
    home.sealer()
        .write_snapshot(&home.directory().join(snapshot::DIRECTORY), &context, older)
        .unwrap();
    assert_eq!(home.follower().entries_since_snapshot(), home.ledger.size(), "in an older format");
    fs::write(snapshot_path(&home), own).unwrap();
    assert_eq!(home.follower().entries_since_snapshot(), 0);
}

#[test]
fn a_snapshot_of_rolled_back_entries_is_ignored() {
    let mut home = SignerHome::connected();
    home.ledger.grow(2);
    let mut ledger = home.ledger.clone();
    home.ledger.grow(3);
    stop(&home, &home.ledger);
    let certificate = home.ledger.rollback(ledger.size(), home.ledger.state.head);
    roll_back(home.directory(), home.genesis(), &certificate).unwrap();
    assert_eq!(
        home.follower().entries_since_snapshot(),
        ledger.size(),
        "the snapshot is ahead of the log copy"
    );
    // The log grows past the snapshot's position again, with different entries.
    ledger.run(Command::RollBackLog(certificate));
    ledger.grow(4);
    let signer = home.reader_of(&ledger);
    cosigned(send_request(&signer, &ledger.cosign(0)));
    signer.close().unwrap();
    drop(signer);
    assert_eq!(
        home.follower().entries_since_snapshot(),
        ledger.size(),
        "the copy has other entries there"
    );
}

#[test]
fn a_snapshot_is_ignored_if_the_journal_acknowledges_another_history() {
    let mut home = SignerHome::connected();
    let mut fork = home.ledger.clone();
    home.ledger.grow(3);
    stop(&home, &home.ledger);
    fork.wait(1);
    fork.grow(1);
    let journal = home.directory().join("journal");
    fs::remove_file(&journal).unwrap();
    Journal::create(&journal).unwrap();
    SigningHistory::open(&journal).unwrap().acknowledge(fork.state.head).unwrap();
    let opened = home.try_open();
    assert!(matches!(
        opened,
        Err(StartError::Follow(FollowError::Copy(LogCopyError::Forked { .. })))
    ));
}

#[test]
fn a_snapshot_is_prepared_beside_the_running_signer_up_to_its_acknowledged_entry() {
    let mut home = SignerHome::connected();
    home.ledger.grow(3);
    let signer = home.reader();
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
    // The signer is in the middle of a write.
    let whole = fs::read(home.copy()).unwrap();
    let torn = [&whole, &b"{\"pos"[..]].concat();
    fs::write(home.copy(), &torn).unwrap();
    let prepared = home.prepare(false, clock).unwrap();
    assert_eq!((prepared.head, prepared.replayed), (home.ledger.state.head, home.ledger.size()));
    assert_eq!(fs::read(home.copy()).unwrap(), torn);
    assert_eq!(home.prepare(false, clock).unwrap().replayed, 0);
    drop(signer);
    assert_eq!(home.follower().entries_since_snapshot(), 0);
    // The restarted signer can still cosign, with the Merkle roots and file offsets that it took
    // from the snapshot.
    let cosigned_size = home.ledger.size();
    home.ledger.grow(2);
    cosigned(send_request(&home.reader(), &home.ledger.cosign(cosigned_size)));
    assert_eq!(home.prepare(true, clock).unwrap().head, home.ledger.state.head);
}

/// Corrupts an entry that the snapshot covers. Only a replay from the first entry notices.
#[test]
fn only_prepare_all_reads_the_entries_before_the_snapshot() {
    let home = stopped();
    let copy = fs::read_to_string(home.copy()).unwrap();
    fs::write(home.copy(), copy.replacen("test-house", "test-mouse", 1)).unwrap();
    assert_eq!(home.follower().entries_since_snapshot(), 0);
    home.prepare(false, clock).unwrap();
    home.prepare(true, clock).unwrap_err();
}
