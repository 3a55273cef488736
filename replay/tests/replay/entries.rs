//! Test helpers that search and forge the encoded entries of an event log. A *pair* is an entry and
//! its payload (the command and its events).

use strongroom_domain_testkit::ledger::decode_entry;
use strongroom_eventlog::{
    Digest, Entry, Head, Payload, Position,
    export::{ExportReader, RawEntry},
    leaf_hash,
};

pub(crate) fn read(bytes: &[u8]) -> Vec<RawEntry> {
    ExportReader::new(bytes).map(Result::unwrap).collect()
}

pub(crate) fn head(pairs: &[RawEntry]) -> Head {
    let position = Position::new(u64::try_from(pairs.len()).unwrap()).unwrap();
    Head { position, leaf: leaf_hash(&pairs.last().unwrap().entry) }
}

/// Forges a log by rewriting all hashes, positions and times to be consistent.
pub(crate) fn rechained(pairs: &[RawEntry]) -> Vec<RawEntry> {
    let mut prev = Digest::ZERO;
    let mut position = Position::START;
    let mut time = None;
    let again = |pair: &RawEntry| {
        let mut entry = Entry::parse(&pair.entry).unwrap();
        position = position.next().unwrap();
        (entry.position, entry.prev) = (position, prev);
        entry.time = time.map_or(entry.time, |before| entry.time.max(before));
        time = Some(entry.time);
        entry.payload_root = Payload::parse(&pair.payload).unwrap().root();
        let bytes = entry.encode().unwrap();
        prev = leaf_hash(&bytes);
        RawEntry { entry: bytes, payload: pair.payload.clone() }
    };
    pairs.iter().map(again).collect()
}

/// Returns the index of the first entry with an event of type `kind`.
pub(crate) fn find(pairs: &[RawEntry], kind: &str) -> usize {
    let has_event = |pair| decode_entry(pair).events.iter().any(|(_, event)| event.kind() == kind);
    pairs.iter().position(has_event).unwrap()
}

/// Returns the entry with `from` replaced by `to` in its payload, and a matching payload root.
pub(crate) fn reworded(pair: &RawEntry, from: &str, to: &str) -> RawEntry {
    let before = str::from_utf8(&pair.payload).unwrap();
    assert!(before.contains(from), "{before}");
    let payload = before.replace(from, to).into_bytes();
    let mut entry = Entry::parse(&pair.entry).unwrap();
    entry.payload_root = Payload::parse(&payload).unwrap().root();
    RawEntry { entry: entry.encode().unwrap(), payload }
}
