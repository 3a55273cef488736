//! Tests that a signer acts on a log entry only after enough witnesses have recently cosigned a
//! checkpoint that includes it. This stops a compromised server from showing the signer a private
//! fork, or hiding new entries.
//!
//! The fixture has three witnesses: the signer itself and two external ones. The tests probe with a
//! request to begin a key ceremony, which depends on the entry that approved the key.
//!
//! `request_key` approves a 1-of-1 key, and `request_multisig` a 2-of-3 key. `witnessed_by(n)` is a
//! checkpoint of the log's head with `n` external cosignatures. `reader` starts the signer and
//! sends it the whole log.

use std::time::SystemTime;

use strongroom_domain::{
    Bytes, ErrorCode, Timestamp,
    protocol::{SessionPurpose, SignerRequest, SignerResponse},
};
use strongroom_signer_testkit::LedgerExt as _;

use crate::{home::*, steps::Steps as _};

/// Asserts that a request passed the log and witness checks. It then fails as unavailable, because
/// these tests have no HSM for the key.
#[track_caller]
fn assert_witness_checks_pass(response: &SignerResponse) {
    assert!(matches!(response, SignerResponse::Unavailable { .. }), "{response:?}");
}

#[test]
fn a_request_waits_for_a_checkpoint_that_covers_its_entry() {
    let mut home = SignerHome::connected();
    let early = home.ledger.witnessed_by(2);
    let initialized = home.ledger.size();
    let key = home.ledger.request_key(home.me);
    let signer = home.reader();
    let request = SignerRequest::BeginCeremony { key };
    refused(&send_request(&signer, &request), ErrorCode::SignerNotWitnessed);
    let covered = send_request(&signer, &SignerRequest::Checkpoint { checkpoint: early.clone() });
    assert_eq!(covered, SignerResponse::Witnessed { size: initialized });
    refused(&send_request(&signer, &request), ErrorCode::SignerNotWitnessed);
    let checkpoint = home.ledger.witnessed_by(2);
    let size = home.ledger.size();
    assert_eq!(
        send_request(&signer, &SignerRequest::Checkpoint { checkpoint }),
        SignerResponse::Witnessed { size }
    );
    assert_witness_checks_pass(&send_request(&signer, &request));
    // An older checkpoint doesn't reduce the witnessed size.
    assert_eq!(
        send_request(&signer, &SignerRequest::Checkpoint { checkpoint: early }),
        SignerResponse::Witnessed { size }
    );
    // A later entry needs another checkpoint.
    let later = home.ledger.request_key(home.me);
    follow(&signer, &home.ledger);
    refused(
        &send_request(&signer, &SignerRequest::BeginCeremony { key: later }),
        ErrorCode::SignerNotWitnessed,
    );
    assert_witness_checks_pass(&send_request(&signer, &request));
}

/// Two of the three witnesses are enough for a single-signer key, but not for a key with a
/// threshold of two.
///
/// Forking the log must be as hard as stealing the key, so any two checkpoints must share
/// `threshold` witnesses. That takes `(witnesses + threshold) / 2` cosignatures, rounded up.
#[test]
fn a_higher_threshold_needs_more_witnesses() {
    let mut home = SignerHome::connected();
    let alone = home.ledger.request_key(home.me);
    let shared = home.ledger.request_multisig(home.me);
    let signer = home.reader();
    send_request(&signer, &SignerRequest::Checkpoint { checkpoint: home.ledger.witnessed_by(2) });
    assert_witness_checks_pass(&send_request(
        &signer,
        &SignerRequest::BeginCeremony { key: alone },
    ));
    let request = SignerRequest::Step {
        work: SessionPurpose::Ceremony { key: shared },
        session: Bytes::default(),
        round: 1,
        broadcasts: Vec::new(),
        private_messages: Vec::new(),
    };
    refused(&send_request(&signer, &request), ErrorCode::SignerNotWitnessed);
    // Cosignatures accumulate: the third, the signer's own, arrives with another checkpoint.
    let own = match send_request(&signer, &home.ledger.cosign(0)) {
        SignerResponse::Cosigned { signature } => signature,
        other => panic!("{other:?}"),
    };
    let checkpoint = format!("{}{own}", home.ledger.witnessed_by(1));
    send_request(&signer, &SignerRequest::Checkpoint { checkpoint });
    let response = send_request(&signer, &request);
    assert!(matches!(response, SignerResponse::CeremonyStepped { .. }), "{response:?}");
}

/// With an old checkpoint, a compromised server could hide later entries such as a freeze. The
/// cosignatures must therefore be recent, although the approvals may be older.
#[test]
fn a_key_is_used_with_recent_cosignatures_only() {
    let mut home = SignerHome::connected();
    let key = home.ledger.request_key(home.me);
    let signer = home.reader();
    let request = SignerRequest::BeginCeremony { key };
    let now = Timestamp::from(SystemTime::now()).micros() / 1_000_000;
    let cover = |times: [u64; 2]| {
        let checkpoint = home.ledger.witnessed_at(&times.map(seconds));
        let response = send_request(&signer, &SignerRequest::Checkpoint { checkpoint });
        assert!(matches!(response, SignerResponse::Witnessed { .. }), "{response:?}");
    };
    // The governance configuration accepts cosignatures for 600 seconds. One from a witness whose
    // clock is ahead doesn't count as recent either.
    let stale = now - 700;
    let recent = now - 300;
    let ahead = now + 3_600;
    for times in [[stale, stale], [stale, ahead], [recent, ahead]] {
        cover(times);
        refused(&send_request(&signer, &request), ErrorCode::SignerCheckpointStale);
    }
    cover([recent, recent]);
    assert_witness_checks_pass(&send_request(&signer, &request));
}

#[test]
fn a_restarted_signer_needs_the_checkpoint_again() {
    let mut home = SignerHome::connected();
    let key = home.ledger.request_key(home.me);
    let request = SignerRequest::BeginCeremony { key };
    let checkpoint = home.ledger.witnessed_by(2);
    let signer = home.reader();
    let cover = SignerRequest::Checkpoint { checkpoint };
    send_request(&signer, &cover);
    assert_witness_checks_pass(&send_request(&signer, &request));
    drop(signer);
    let signer = home.reader();
    refused(&send_request(&signer, &request), ErrorCode::SignerNotWitnessed);
    send_request(&signer, &cover);
    assert_witness_checks_pass(&send_request(&signer, &request));
}

#[test]
fn a_checkpoint_needs_enough_different_witnesses() {
    let mut home = SignerHome::connected();
    let key = home.ledger.request_key(home.me);
    let signer = home.reader();
    for witnesses in [0, 1] {
        let checkpoint = home.ledger.witnessed_by(witnesses);
        refused(
            &send_request(&signer, &SignerRequest::Checkpoint { checkpoint }),
            ErrorCode::SignerCheckpoint,
        );
    }
    // The signer's own cosignature counts, but two from the same witness count only once.
    let own = match send_request(&signer, &home.ledger.cosign(0)) {
        SignerResponse::Cosigned { signature } => signature,
        other => panic!("{other:?}"),
    };
    let again = match send_request(&signer, &home.ledger.cosign(home.ledger.size())) {
        SignerResponse::Cosigned { signature } => signature,
        other => panic!("{other:?}"),
    };
    let bare = home.ledger.checkpoint().to_string();
    let twice = SignerRequest::Checkpoint { checkpoint: format!("{bare}{own}{again}") };
    refused(&send_request(&signer, &twice), ErrorCode::SignerCheckpoint);
    refused(
        &send_request(&signer, &SignerRequest::BeginCeremony { key }),
        ErrorCode::SignerNotWitnessed,
    );
    let enough =
        SignerRequest::Checkpoint { checkpoint: format!("{}{own}", home.ledger.witnessed_by(1)) };
    assert_eq!(
        send_request(&signer, &enough),
        SignerResponse::Witnessed { size: home.ledger.size() }
    );
}

#[test]
fn a_checkpoint_ahead_of_the_log_copy_witnesses_nothing() {
    let mut home = SignerHome::connected();
    let key = home.ledger.request_key(home.me);
    let signer = home.reader();
    home.ledger.grow(2);
    let checkpoint = home.ledger.witnessed_by(2);
    refused(
        &send_request(&signer, &SignerRequest::Checkpoint { checkpoint }),
        ErrorCode::SignerLogBehind,
    );
    refused(
        &send_request(&signer, &SignerRequest::BeginCeremony { key }),
        ErrorCode::SignerNotWitnessed,
    );
}

/// A witnessed checkpoint of another history proves that the log has forked, so the signer fails
/// closed on later requests too.
#[test]
fn a_signer_stops_when_the_witnesses_saw_another_history() {
    let mut home = SignerHome::connected();
    let mut other = home.ledger.clone();
    home.ledger.grow(2);
    other.grow(2);
    let signer = home.reader();
    let checkpoint = other.witnessed_by(2);
    corrupt(&send_request(&signer, &SignerRequest::Checkpoint { checkpoint }), "signer_log_forked");
    corrupt(&send_request(&signer, &home.ledger.cosign(0)), "signer_log_forked");
    home.ledger.grow(1);
    corrupt(&push(&signer, &home.ledger), "signer_log_forked");
}
