//! Tests the signer's on-disk copy of the event log, with real files and hash-chained entries.
//!
//! The copy must contain every entry up to the *acknowledged* head (the one recorded in the
//! signer's journal), because the signer may have acted on them. After a crash it may extend past
//! that head: complete entries there are kept, and an incomplete one is removed.

use std::{fs, path::Path};

use strongroom_eventlog::{Entry, EntryRef, Head, Payload, Position, Timestamp, leaf_hash};
use tempfile::tempdir;

use super::{LogCopy, LogCopyError, OpenedLogCopy};

/// A hash-chained log: `(entry, payload)` pairs, and the head after each.
struct Log {
    pairs: Vec<(Vec<u8>, Vec<u8>)>,
    heads: Vec<Head>,
}

/// Builds a log of `length` entries. Logs with different `flavor`s diverge from the first entry.
fn log(length: u64, flavor: &str) -> Log {
    let mut head = Head::EMPTY;
    let mut log = Log { pairs: Vec::new(), heads: Vec::new() };
    for number in 1..=length {
        let payload = format!("[{{\"{flavor}\":{number}}}]").into_bytes();
        let entry = Entry {
            position: head.position.next().unwrap(),
            time: Timestamp::EPOCH,
            actor: "tester".into(),
            payload_root: Payload::parse(&payload).unwrap().root(),
            prev: head.leaf,
        };
        let bytes = entry.encode().unwrap();
        head = Head { position: entry.position, leaf: leaf_hash(&bytes) };
        log.pairs.push((bytes, payload));
        log.heads.push(head);
    }
    log
}

/// Opens the copy, and also returns the positions of the entries that were replayed.
fn open(path: &Path, acknowledged: Head) -> Result<(OpenedLogCopy, Vec<u64>), LogCopyError> {
    let mut seen = Vec::new();
    let opened = LogCopy::open(path, acknowledged, |entry: &EntryRef<'_>, _, _| {
        seen.push(entry.position.get());
        Ok(())
    })?;
    Ok((opened, seen))
}

/// Verifies and commits these entries.
fn push(copy: &mut LogCopy, pairs: &[(Vec<u8>, Vec<u8>)]) {
    for (entry, payload) in pairs {
        copy.verify(entry, payload).unwrap();
    }
    copy.commit().unwrap();
}

/// Commits the first three entries of [`log`]`(5, "n")`. Returns the whole log and the file's
/// bytes.
fn commit_three(path: &Path) -> (Log, Vec<u8>) {
    let log = log(5, "n");
    LogCopy::create(path).unwrap();
    push(&mut open(path, Head::EMPTY).unwrap().0.copy, &log.pairs[..3]);
    let bytes = fs::read(path).unwrap();
    (log, bytes)
}

#[test]
fn committed_entries_are_replayed_and_extended() {
    let home = tempdir().unwrap();
    let path = home.path().join("log");
    let (log, bytes) = commit_three(&path);
    // Two lines for each entry, and nothing after the last line break.
    assert_eq!(bytes.split(|byte| *byte == b'\n').count(), 7);
    assert!(matches!(LogCopy::create(&path), Err(LogCopyError::Io { .. })));
    let (mut opened, seen) = open(&path, log.heads[2]).unwrap();
    assert_eq!((seen, opened.cut), (vec![1, 2, 3], 0));
    push(&mut opened.copy, &log.pairs[3..]);
    assert_eq!(opened.copy.head(), log.heads[4]);
    assert_eq!(open(&path, log.heads[4]).unwrap().1, [1, 2, 3, 4, 5]);
}

#[test]
fn staged_entries_are_on_disk_only_after_the_commit() {
    let home = tempdir().unwrap();
    let path = home.path().join("log");
    let (log, bytes) = commit_three(&path);
    let (mut opened, _) = open(&path, log.heads[2]).unwrap();
    opened.copy.verify(&log.pairs[3].0, &log.pairs[3].1).unwrap();
    assert_eq!(fs::read(&path).unwrap(), bytes);
    drop(opened);
    assert_eq!(open(&path, log.heads[2]).unwrap().1, [1, 2, 3]);
}

/// Tries a repeated entry, a gap, an entry of another log and a wrong payload. None of them changes
/// the copy.
#[test]
fn an_entry_that_does_not_extend_the_copy_is_refused() {
    let home = tempdir().unwrap();
    let path = home.path().join("log");
    let (log, _) = commit_three(&path);
    let other = super::tests::log(5, "m");
    let (mut opened, _) = open(&path, log.heads[2]).unwrap();
    let wrong = [&log.pairs[2], &log.pairs[4], &other.pairs[3]];
    for (entry, payload) in wrong {
        assert!(matches!(opened.copy.verify(entry, payload), Err(LogCopyError::Chain(_))));
    }
    let refusal = opened.copy.verify(&log.pairs[3].0, b"[{\"n\":9}]").err();
    assert!(matches!(refusal, Some(LogCopyError::Chain(_))));
    assert_eq!(opened.copy.head(), log.heads[2]);
    push(&mut opened.copy, &log.pairs[3..]);
}

#[test]
fn an_incomplete_entry_after_the_acknowledged_head_is_removed() {
    let home = tempdir().unwrap();
    let path = home.path().join("log");
    let (log, bytes) = commit_three(&path);
    let (entry, payload) = &log.pairs[3];
    let next = [entry.as_slice(), b"\n", payload, b"\n"].concat();
    for length in 0..next.len() {
        fs::write(&path, [bytes.as_slice(), &next[..length]].concat()).unwrap();
        let (opened, seen) = open(&path, log.heads[2]).unwrap();
        assert_eq!((seen, opened.cut), (vec![1, 2, 3], u64::try_from(length).unwrap()));
        assert_eq!(fs::read(&path).unwrap(), bytes);
    }
    fs::write(&path, [bytes.as_slice(), &next].concat()).unwrap();
    assert_eq!(open(&path, log.heads[2]).unwrap().1, [1, 2, 3, 4]);
}

#[test]
fn a_copy_without_the_acknowledged_entries_does_not_open() {
    let home = tempdir().unwrap();
    let path = home.path().join("log");
    let (log, bytes) = commit_three(&path);
    assert!(matches!(open(&path, log.heads[3]), Err(LogCopyError::Short { .. })));
    let forked = Head { leaf: log.heads[1].leaf, ..log.heads[2] };
    assert!(matches!(open(&path, forked), Err(LogCopyError::Forked { .. })));
    for place in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[place] ^= 1;
        fs::write(&path, &changed).unwrap();
        assert!(open(&path, log.heads[2]).is_err(), "byte {place}");
    }
    let position = Position::new(3).unwrap();
    assert_eq!(log.heads[2].position, position);
}

/// The callback stands in for the signer's validation of each replayed entry.
#[test]
fn a_copy_with_an_invalid_entry_does_not_open() {
    let home = tempdir().unwrap();
    let path = home.path().join("log");
    let (log, _) = commit_three(&path);
    let opened = LogCopy::open(&path, log.heads[2], |_, _, _| Err("no".into()));
    assert!(matches!(opened.err(), Some(LogCopyError::RefusedEntry { position: 1, .. })));
}

#[test]
fn pagination_returns_every_entry_once() {
    let directory = tempdir().unwrap();
    let path = directory.path().join("log.jsonl");
    let log = log(1100, "pages");
    LogCopy::create(&path).unwrap();
    // Covers both sources of entry offsets: the scan when the file is opened, and later commits.
    for part in log.pairs.chunks(600) {
        let mut copy = LogCopy::open(&path, Head::EMPTY, |_, _, _| Ok(())).unwrap().copy;
        for (entry, payload) in part {
            copy.verify(entry, payload).unwrap();
        }
        let end = usize::try_from(copy.commit().unwrap().position.get()).unwrap();
        let mut pairs = log.pairs[..7].to_vec();
        loop {
            let page = copy.page_after(pairs.len().try_into().unwrap()).unwrap();
            if page.is_empty() {
                break;
            }
            pairs.extend(page.into_iter().map(|pair| (pair.entry, pair.payload)));
        }
        assert_eq!(pairs, log.pairs[..end]);
        assert!(copy.page_after(u64::MAX).unwrap().is_empty());
    }
}
