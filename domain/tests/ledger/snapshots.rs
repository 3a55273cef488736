//! Tests that whoever continues from a snapshot has the same state as whoever read the whole log.

use crate::{golden::histories, ledger::WithoutContentCheck as _};
use std::collections::BTreeSet;
use strongroom_domain::{Digest, State, audit::VerifiedState};

#[test]
fn a_snapshot_gives_the_replayed_state_after_every_entry() {
    // Most logs begin with the same entries.
    let mut tried = BTreeSet::new();
    for history in histories() {
        let mut replayed = State::default();
        for recorded in &history {
            replayed.evolve(recorded).unwrap();
            if !tried.insert((recorded.head.leaf, recorded.time)) {
                continue;
            }
            let written = serde_json::to_vec(&replayed).unwrap();
            let read: State = serde_json::from_slice(&written).unwrap();
            assert!(read == replayed, "not the same after {recorded:?}");
            assert_eq!(read.digest().unwrap(), Digest::sha256(&written));
        }
    }
}

#[test]
fn an_audit_continues_from_a_snapshot_after_every_entry() {
    let mut tried = BTreeSet::new();
    for history in histories() {
        let mut audited = VerifiedState::default();
        for recorded in &history {
            audited.extend(recorded).unwrap();
            if tried.insert((recorded.head.leaf, recorded.time)) {
                let written = serde_json::to_vec(&audited).unwrap();
                // The next entries are judged by what was read.
                let read: VerifiedState = serde_json::from_slice(&written).unwrap();
                assert!(read == audited, "not the same after {recorded:?}");
                audited = read;
            }
        }
    }
}
