//! Tests which checkpoints (signed sizes and Merkle roots of the log) a signer cosigns as a
//! witness: only those that match its own copy of the log and extend the last one it cosigned.
//!
//! A request states the size of that last checkpoint (the argument of `ledger.cosign`), with a
//! consistency proof from there. If the size is wrong, the signer returns the right one in a
//! `WitnessConflict`.
//!
//! `home.ledger` is the honest log, and `grow` appends entries to it. `home.reader` starts the
//! signer and sends it that log, and `follow` sends it the entries appended since.

use strongroom_domain::{
    ErrorCode, Reason,
    protocol::{SignerRequest, SignerResponse},
};
use strongroom_domain_testkit::{
    TestLedger,
    checkpoints::{consistency_proof, log_keys, tree_head},
    names::LOG,
};
use strongroom_eventlog::{KeyAlgorithm, KeyName, Note, VerifierKey};
use strongroom_signer::{
    follower::FollowError,
    handlers::StartError,
    journal::Journal,
    log_copy::LogCopyError,
    signing_history::{CosignedTree, JournalRecord, SigningHistory},
};
use strongroom_signer_testkit::LedgerExt as _;

use crate::{home::*, steps::Steps as _};

/// A request to cosign any `checkpoint` text, with `ledger`'s consistency proof from size `old`.
fn request(old: u64, ledger: &TestLedger, checkpoint: String) -> SignerRequest {
    SignerRequest::Cosign { old, proof: consistency_proof(&ledger.entries, old), checkpoint }
}

#[test]
fn a_signer_cosigns_the_growing_log() {
    let mut home = SignerHome::connected();
    let signer = home.reader();
    let first = cosigned(send_request(&signer, &home.ledger.cosign(0)));
    let governance = home.ledger.state.governance.in_force().unwrap();
    let name = KeyName::new(&governance.witness_name(home.me)).unwrap();
    let key = governance.signers[&home.me].witness_key().unwrap().clone();
    let key = VerifierKey::new(name, KeyAlgorithm::Ed25519Cosignature, key.as_slice()).unwrap();
    let text = home.ledger.checkpoint().text().to_owned();
    assert!(key.verify(&text, &first[0]).unwrap() > 0);
    let before = home.ledger.size();
    home.ledger.grow(5);
    follow(&signer, &home.ledger);
    let second = cosigned(send_request(&signer, &home.ledger.cosign(before)));
    let text = home.ledger.checkpoint().text().to_owned();
    assert!(key.verify(&text, &second[0]).is_ok());
    // As after a lost response: the server's retry conflicts, and then succeeds with the size that
    // the signer returned.
    let size = home.ledger.size();
    assert_eq!(
        send_request(&signer, &home.ledger.cosign(before)),
        SignerResponse::WitnessConflict { size }
    );
    cosigned(send_request(&signer, &home.ledger.cosign(size)));
}

#[test]
fn a_checkpoint_ahead_of_the_log_copy_is_not_cosigned() {
    let mut home = SignerHome::connected();
    let signer = home.reader();
    home.ledger.grow(3);
    refused(&send_request(&signer, &home.ledger.cosign(0)), ErrorCode::SignerLogBehind);
    follow(&signer, &home.ledger);
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
}

#[test]
fn an_older_checkpoint_is_not_cosigned_again() {
    let mut home = SignerHome::connected();
    let old = home.ledger.clone();
    home.ledger.grow(3);
    let signer = home.reader();
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
    let size = home.ledger.size();
    assert_eq!(send_request(&signer, &old.cosign(0)), SignerResponse::WitnessConflict { size });
    let older = SignerRequest::Cosign {
        old: size,
        proof: Vec::new(),
        checkpoint: old.checkpoint().to_string(),
    };
    refused(&send_request(&signer, &older), ErrorCode::SignerCheckpoint);
}

#[test]
fn a_fork_is_not_cosigned() {
    let mut home = SignerHome::connected();
    let mut fork = home.ledger.clone();
    home.ledger.grow(3);
    fork.grow(3);
    let signer = home.reader();
    // Nothing has been cosigned yet, so only the signer's own copy of the log reveals the fork.
    refused(&send_request(&signer, &fork.cosign(0)), ErrorCode::SignerLogFork);
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
    let size = home.ledger.size();
    refused(
        &send_request(&signer, &request(size, &fork, fork.checkpoint().to_string())),
        ErrorCode::SignerLogFork,
    );
    home.ledger.grow(1);
    cosigned({
        follow(&signer, &home.ledger);
        send_request(&signer, &home.ledger.cosign(size))
    });
}

#[test]
fn a_checkpoint_with_a_wrong_proof_is_not_cosigned() {
    let mut home = SignerHome::connected();
    let signer = home.reader();
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
    let old = home.ledger.size();
    home.ledger.grow(4);
    follow(&signer, &home.ledger);
    let checkpoint = home.ledger.checkpoint().to_string();
    let mut wrong = consistency_proof(&home.ledger.entries, old);
    wrong.pop();
    let cut = SignerRequest::Cosign { old, proof: wrong.clone(), checkpoint: checkpoint.clone() };
    refused(&send_request(&signer, &cut), ErrorCode::SignerCheckpoint);
    wrong.push(strongroom_domain::Digest([1; 32]));
    let other = SignerRequest::Cosign { old, proof: wrong, checkpoint };
    refused(&send_request(&signer, &other), ErrorCode::SignerCheckpoint);
    cosigned(send_request(&signer, &home.ledger.cosign(old)));
}

#[test]
fn a_checkpoint_needs_signatures_of_both_log_keys() {
    let home = SignerHome::connected();
    let signer = home.reader();
    let whole = home.ledger.checkpoint().to_string();
    let note: Note = whole.parse().unwrap();
    for kept in note.signatures() {
        let checkpoint = format!("{}\n{kept}", note.text());
        refused(
            &send_request(&signer, &request(0, &home.ledger, checkpoint)),
            ErrorCode::SignerCheckpoint,
        );
    }
    // Signed by the wrong keys, malformed, and empty.
    let others = log_keys(LOG, 1).sign(tree_head(&home.ledger.entries), seconds(9)).unwrap();
    let another = others.note().to_string();
    for checkpoint in [another, whole.replace("\n\n", "\n"), String::new()] {
        refused(
            &send_request(&signer, &request(0, &home.ledger, checkpoint)),
            ErrorCode::SignerCheckpoint,
        );
    }
    // Corrupt one of the two signatures.
    let mut lines: Vec<_> = whole.lines().map(str::to_owned).collect();
    let last = lines.last_mut().unwrap();
    let at = last.len() - 9;
    let other = if &last[at..=at] == "A" { "B" } else { "A" };
    last.replace_range(at..=at, other);
    let altered = format!("{}\n", lines.join("\n"));
    refused(
        &send_request(&signer, &request(0, &home.ledger, altered)),
        ErrorCode::SignerCheckpoint,
    );
}

#[test]
fn a_restarted_signer_remembers_what_it_cosigned() {
    let mut home = SignerHome::connected();
    let signer = home.reader();
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
    // Dropping without `close` simulates a kill.
    drop(signer);
    let size = home.ledger.size();
    home.ledger.grow(2);
    let signer = home.reader();
    assert_eq!(
        send_request(&signer, &home.ledger.cosign(0)),
        SignerResponse::WitnessConflict { size }
    );
    cosigned(send_request(&signer, &home.ledger.cosign(size)));
}

#[test]
fn a_cosignature_is_remembered_even_if_the_response_was_lost() {
    let home = SignerHome::connected();
    let signer = home.reader();
    signer.close().unwrap();
    drop(signer);
    // Write the journal record that remains if the process dies just before it responds.
    let size = home.ledger.size();
    let head = home.ledger.state.head;
    let root = tree_head(&home.ledger.entries).root;
    let origin = home.ledger.state.governance.in_force().unwrap().origin();
    let signing_history = SigningHistory::open(&home.directory().join("journal")).unwrap();
    let lost = CosignedTree { origin, size, root };
    signing_history.cosign(&mut signing_history.cosigned(), lost, head).unwrap();
    drop(signing_history);
    let signer = home.reader();
    assert_eq!(
        send_request(&signer, &home.ledger.cosign(0)),
        SignerResponse::WitnessConflict { size }
    );
    cosigned(send_request(&signer, &home.ledger.cosign(size)));
}

#[test]
fn a_repeated_cosignature_is_not_written_again() {
    let home = SignerHome::connected();
    let signer = home.reader();
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
    let journal = home.directory().join("journal");
    let before = std::fs::metadata(&journal).unwrap().len();
    for _ in 0..3 {
        cosigned(send_request(&signer, &home.ledger.cosign(home.ledger.size())));
    }
    assert_eq!(std::fs::metadata(&journal).unwrap().len(), before);
}

#[test]
fn a_signer_starts_only_with_the_history_that_it_cosigned() {
    let mut home = SignerHome::connected();
    let base = home.ledger.clone();
    home.ledger.grow(2);
    let signer = home.reader();
    cosigned(send_request(&signer, &home.ledger.cosign(0)));
    drop(signer);
    // Craft a journal with the cosignature but no verified head, and replace the log copy with a
    // fork. Only the cosigned root can reveal the mismatch.
    let mut fork = base.clone();
    fork.grow(2);
    let entries = fork.wire_entries();
    let lines = entries.iter().flat_map(|line| [line.entry.as_str(), line.payload.as_str()]);
    let text: Vec<_> = lines.chain([""]).collect();
    std::fs::write(home.copy(), text.join("\n")).unwrap();
    let journal = home.directory().join("journal");
    std::fs::remove_file(&journal).unwrap();
    Journal::create(&journal).unwrap();
    let opened = Journal::open::<JournalRecord>(&journal).unwrap().journal;
    let size = home.ledger.size();
    let root = tree_head(&home.ledger.entries).root;
    let origin = home.ledger.state.governance.in_force().unwrap().origin();
    let cosigned = JournalRecord::Cosigned(CosignedTree { origin, size, root });
    opened.append_durable(&[cosigned]).unwrap();
    drop(opened);
    let error = home.try_open().err().unwrap();
    let StartError::Follow(FollowError::Copy(LogCopyError::RefusedEntry { source, .. })) = &error
    else {
        panic!("{error}")
    };
    assert_eq!(source.downcast_ref::<Reason>().map(Reason::code), Some("signer_log_forked"));
    // A log copy without the cosigned entries is refused too.
    std::fs::write(home.copy(), "").unwrap();
    let error = home.try_open().err().unwrap();
    assert!(matches!(error, StartError::Follow(FollowError::Shorter { .. })), "{error}");
}
