//! Fuzz harnesses for event log entries and for a signer's state snapshots.
//!
//! An entry and its payload must decode only from their canonical encoding. The entry's command is
//! then run through [`admit`] against a state from a recorded log, which must not panic.

use std::sync::LazyLock;

use strongroom_chains::admit;
use strongroom_domain::{RecordedEntry, SignerId, State, snapshot};
use strongroom_eventlog::{EntryRef, HashChain, leaf_hash};
use strongroom_signer::follower::{Follower, FollowerSnapshot, JournalState, TrustAnchor};

/// The recorded log from which the `entry` target's seeds were taken.
const LOG: &str = include_str!("../../../../signer/tests/life/log.jsonl");

/// The state before each entry of [`LOG`], and after the last one.
static STATES: LazyLock<Vec<State>> = LazyLock::new(|| {
    let mut states = vec![State::default()];
    for recorded in recorded_log() {
        let mut state = states.last().unwrap().clone();
        state.evolve(&recorded).unwrap();
        states.push(state);
    }
    states
});

fn recorded_log() -> Vec<RecordedEntry> {
    let lines: Vec<_> = LOG.lines().map(str::as_bytes).collect();
    let read = |pair: &[&[u8]]| {
        RecordedEntry::read(&EntryRef::parse(pair[0]).unwrap(), leaf_hash(pair[0]), pair[1])
            .unwrap()
    };
    lines.chunks(2).map(read).collect()
}

/// The input is two lines: an entry and its payload.
pub(super) fn read(bytes: &[u8]) -> bool {
    let mut lines = bytes.splitn(2, |byte| *byte == b'\n');
    let (Some(line), Some(payload)) = (lines.next(), lines.next()) else { return false };
    let _ = HashChain::start().extend(line, payload);
    let Ok(entry) = EntryRef::parse(line) else { return false };
    assert_eq!(entry.encode().unwrap(), line);
    let Ok(read) = RecordedEntry::read(&entry, leaf_hash(line), payload) else { return false };
    assert_eq!(RecordedEntry::payload(&read.command, &read.events).unwrap(), payload);
    // Signers re-run the rules on every command, so no command may make them panic. Use a realistic
    // state, because an empty one would refuse nearly every command at the first check.
    let index = usize::try_from(entry.position.get() - 1).unwrap() % STATES.len();
    let _ = admit(&STATES[index], &read.command, read.time);
    true
}

/// A signer parses its snapshot before checking the hash, so the parser must tolerate any input.
pub(super) fn snapshot(bytes: &[u8]) -> bool {
    snapshot::read::<FollowerSnapshot>(&mut &*bytes).is_ok()
}

/// Returns a seed: the snapshot of a signer that has replayed the recorded log.
pub fn snapshot_seed() -> Vec<u8> {
    let log = recorded_log();
    let copy = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(copy.path(), LOG).unwrap();
    let pinned = TrustAnchor {
        genesis: log[0].head.leaf,
        signer: SignerId(uuid::Uuid::from_u128(1)),
        identity_key: [1; 32],
        witness_key: [2; 32],
    };
    let now = log.last().unwrap().time;
    let follower = Follower::open(copy.path(), JournalState::default(), pinned, now, None).unwrap();
    snapshot::to_vec(&follower.snapshot().unwrap()).unwrap()
}
