//! Tests that resuming from a snapshot gives the same state as replaying the whole log.
//!
//! A snapshot is the JSON serialization of [`State`] or [`VerifiedState`]. Both are round-tripped
//! after every entry of the golden histories, which together contain every command and event type.

use crate::{golden::histories, ledger::WithoutContentCheck as _};
use std::collections::BTreeSet;
use strongroom_domain::{Digest, State, audit::VerifiedState, snapshot};

#[test]
#[ignore = "exhaustive"]
fn a_snapshot_gives_the_replayed_state_after_every_entry() {
    // Most histories share a prefix, so check each distinct entry only once.
    let mut tried = BTreeSet::new();
    for history in histories() {
        let mut replayed = State::default();
        for recorded in &history {
            replayed.evolve(recorded).unwrap();
            if !tried.insert((recorded.head.leaf, recorded.time)) {
                continue;
            }
            let written = snapshot::to_vec(&replayed).unwrap();
            let read: State = snapshot::read(&mut written.as_slice()).unwrap();
            assert!(read == replayed, "not the same after {recorded:?}");
            assert_eq!(read.digest().unwrap(), Digest::sha256(&written));
        }
    }
}

#[test]
#[ignore = "exhaustive"]
fn an_audit_continues_from_a_snapshot_after_every_entry() {
    let mut tried = BTreeSet::new();
    for history in histories() {
        let mut verified = VerifiedState::default();
        for recorded in &history {
            verified.extend(recorded).unwrap();
            if tried.insert((recorded.head.leaf, recorded.time)) {
                let written = snapshot::to_vec(&verified).unwrap();
                // Continue with the deserialized state, so that it verifies the following entries.
                let read: VerifiedState = snapshot::read(&mut written.as_slice()).unwrap();
                assert!(read == verified, "not the same after {recorded:?}");
                verified = read;
            }
        }
    }
}
