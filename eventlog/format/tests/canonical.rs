//! Tests that a log entry has exactly one valid encoding, because two encodings of the same entry
//! would have different hashes. The tests feed mutated and non-canonical bytes directly to the
//! parser.
//!
//! The last tests cover extending a [`HashChain`] and the line-based export format.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::expect_used,
    reason = "helpers of tests fail as tests do"
)]

use proptest::prelude::*;
use strongroom_eventlog::export::{ExportError, ExportReader, ExportWriter, RawEntry};
use strongroom_eventlog::{
    Digest, ENTRY_LIMIT, Entry, EntryError, HashChain, Head, MAX_INTEGER, PAYLOAD_LIMIT, Position,
    Timestamp, leaf_hash,
};

prop_compose! {
    fn entries()(
        position in 1..=MAX_INTEGER,
        time in 0..=Timestamp::MAX.micros(),
        actor in "[a-z0-9:._-]{1,128}",
        (payload_root, prev) in any::<([u8; 32], [u8; 32])>(),
    ) -> Entry {
        Entry {
            position: Position::new(position).unwrap(),
            time: Timestamp::from_micros(time),
            actor,
            payload_root: Digest(payload_root),
            prev: Digest(prev),
        }
    }
}

proptest! {
    #[test]
    fn encoded_entries_can_be_parsed(entry in entries()) {
        let bytes = entry.encode().unwrap();
        prop_assert!(bytes.len() <= ENTRY_LIMIT / 2);
        prop_assert_eq!(Entry::parse(&bytes), Ok(entry));
    }

    #[test]
    fn a_changed_byte_is_refused_or_gives_another_entry(
        entry in entries(), at in any::<prop::sample::Index>(), change in 1..=u8::MAX,
    ) {
        let mut bytes = entry.encode().unwrap();
        let at = at.index(bytes.len());
        bytes[at] ^= change;
        if let Ok(other) = Entry::parse(&bytes) {
            prop_assert_ne!(&other, &entry);
            prop_assert_eq!(other.encode().unwrap(), bytes);
        }
    }

    #[test]
    fn an_added_or_removed_byte_is_refused_or_gives_another_entry(
        entry in entries(), at in any::<prop::sample::Index>(), byte: Option<u8>,
    ) {
        let mut bytes = entry.encode().unwrap();
        let at = at.index(bytes.len());
        match byte {
            Some(byte) => bytes.insert(at, byte),
            None => drop(bytes.remove(at)),
        }
        if let Ok(other) = Entry::parse(&bytes) {
            prop_assert_eq!(other.encode().unwrap(), bytes);
        }
    }

    #[test]
    fn accepted_bytes_are_their_own_encoding(
        bytes in prop::collection::vec(any::<u8>(), 0..ENTRY_LIMIT),
    ) {
        if let Ok(entry) = Entry::parse(&bytes) {
            prop_assert_eq!(entry.encode().unwrap(), bytes);
        }
    }

    #[test]
    fn digests_and_timestamps_have_a_canonical_string_form(hash: [u8; 32], micros in 0..=Timestamp::MAX.micros()) {
        let (hash, time) = (Digest(hash), Timestamp::from_micros(micros));
        prop_assert_eq!(hash.to_string().parse(), Ok(hash));
        prop_assert_eq!(time.to_string().parse(), Ok(time));
        prop_assert!(hash.to_string().to_uppercase().parse::<Digest>().is_err() || !hash.to_string().contains(|c: char| c.is_alphabetic()));
    }
}

/// Returns the first entry of a log, with the payload `[1]`. The Merkle root of a single element is
/// its leaf hash.
fn sample() -> Entry {
    Entry {
        position: Position::FIRST,
        time: Timestamp::from_micros(1_795_367_880_000_000),
        actor: "user:a".to_owned(),
        payload_root: leaf_hash(b"1"),
        prev: Digest::ZERO,
    }
}

#[test]
fn non_canonical_encodings_are_refused() {
    let good = String::from_utf8(sample().encode().unwrap()).unwrap();
    assert_eq!(Entry::parse(good.as_bytes()), Ok(sample()));
    let spellings = [
        ("{\"position\":1,", "{ \"position\":1,"),
        ("\"position\":1,", "\"position\":01,"),
        ("\"position\":1,", "\"position\":+1,"),
        ("\"position\":1,", "\"position\":-1,"),
        ("\"position\":1,", "\"position\":1.0,"),
        ("\"position\":1,", "\"position\":1e0,"),
        ("\"position\":1,", "\"position\":0,"),
        ("\"position\":1,", "\"position\":,"),
        ("\"position\":1,", "\"position\":\"1\","),
        ("\"position\":1,", "\"position\":9007199254740992,"),
        ("\"position\":1,", "\"position\":99999999999999999999999999,"),
        ("\"position\":1,", "\"position\":1,\"position\":1,"),
        ("\"user:a\"", "\"user:\\u0061\""),
        ("\"user:a\"", "\"User:a\""),
        ("\"user:a\"", "\"\""),
        ("\"user:a\"", "\"zürich\""),
        ("\"user:a\"", "\"user/a\""),
        ("\"user:a\"", "null"),
        ("\"actor\":\"user:a\",", ""),
        ("\"prev\":\"0", "\"prev\":\""),
        ("\"prev\":\"0", "\"prev\":\"00"),
        ("\"prev\":\"0", "\"prev\":\"A"),
        ("\"prev\":\"0", "\"prev\": \"0"),
        (".000000Z", "Z"),
        (".000000Z", ".000000+00:00"),
        ("\"}", "\"}\n"),
        ("\"}", "\"} "),
        ("\"}", "\",\"extra\":1}"),
        ("\"}", "\""),
    ];
    for (from, to) in spellings {
        assert!(good.contains(from), "{from}");
        let other = good.replacen(from, to, 1);
        assert!(Entry::parse(other.as_bytes()).is_err(), "{other}");
    }
    assert_eq!(
        Entry::parse(&[b' '; ENTRY_LIMIT + 1]),
        Err(EntryError::TooLong { actual: ENTRY_LIMIT + 1 })
    );
    let swapped = good.replacen(
        "\"position\":1,\"time\":\"2026-11-22T17:18:00.000000Z\"",
        "\"time\":\"2026-11-22T17:18:00.000000Z\",\"position\":1",
        1,
    );
    assert_ne!(swapped, good);
    assert!(Entry::parse(swapped.as_bytes()).is_err());
}

#[test]
fn invalid_entries_are_not_encoded() {
    let changes: [fn(&mut Entry); 4] = [
        |entry| entry.position = Position::START,
        |entry| entry.actor = "a\"b".to_owned(),
        |entry| entry.actor = "a".repeat(129),
        |entry| entry.actor = String::new(),
    ];
    for change in changes {
        let mut entry = sample();
        change(&mut entry);
        assert!(matches!(entry.encode(), Err(EntryError::Field { .. })), "{entry:?}");
    }
}

#[test]
fn errors_name_the_byte_that_is_wrong() {
    let bytes = sample().encode().unwrap();
    let error = Entry::parse(&bytes[..20]).unwrap_err();
    assert_eq!(error.to_string(), "byte 13 of the entry: expected ,\"time\":\"");
}

#[test]
fn a_chain_resumes_from_a_head() {
    let head = Head { position: Position::FIRST, leaf: leaf_hash(&sample().encode().unwrap()) };
    let second = Entry { position: Position::new(2).unwrap(), prev: head.leaf, ..sample() };
    let entry = second.encode().unwrap();
    let mut chain = HashChain::resume(head);
    assert!(chain.extend(&entry, b"[2]").is_err());
    assert!(chain.extend(&entry, b"[1]").is_ok());
    assert_eq!(chain.head(), Head { position: second.position, leaf: leaf_hash(&entry) });
}

#[test]
fn a_refused_entry_changes_nothing() {
    let mut chain = HashChain::start();
    let first = sample().encode().unwrap();
    assert!(chain.extend(&first, b"wrong").is_err());
    assert!(chain.extend(&first, b"[2]").is_err());
    assert_eq!(chain.head(), Head::EMPTY);
    chain.extend(&first, b"[1]").unwrap();
}

#[test]
fn an_export_is_read_back_and_bounded() {
    let pair = RawEntry { entry: sample().encode().unwrap(), payload: vec![b'x'; PAYLOAD_LIMIT] };
    let mut writer = ExportWriter::new(Vec::new());
    writer.write(&pair.entry, &pair.payload).unwrap();
    assert!(matches!(writer.write(b"e", b"two\nlines"), Err(ExportError::Newline { line: 4 })));
    let long = vec![b'x'; PAYLOAD_LIMIT + 1];
    assert!(matches!(writer.write(b"e", &long), Err(ExportError::TooLong { line: 6, .. })));

    let mut writer = ExportWriter::new(Vec::new());
    writer.write(&pair.entry, &pair.payload).unwrap();
    let bytes = writer.finish().unwrap();
    assert_eq!(ExportReader::new(&*bytes).collect::<Result<Vec<_>, _>>().unwrap(), [pair]);
    let read = |bytes: &[u8]| ExportReader::new(bytes).next().unwrap().unwrap_err();
    assert!(matches!(read(&bytes[..bytes.len() - 1]), ExportError::Truncated { line: 2 }));
    assert!(matches!(read(b"e\n"), ExportError::Truncated { line: 2 }));
    assert!(matches!(read(b"e"), ExportError::Truncated { line: 1 }));
    assert!(matches!(read(&long), ExportError::TooLong { line: 1, limit: ENTRY_LIMIT }));
    assert!(matches!(read(&[b"e\n", &*long].concat()), ExportError::TooLong { line: 2, .. }));
}
