//! Tests the signer's on-disk copy of the event log, with real files and hash-chained entries.
//!
//! The copy must contain every entry up to the *acknowledged* head (the one recorded in the
//! signer's journal), because the signer may have acted on them. After a crash it may extend past
//! that head: complete entries there are kept, and an incomplete one is removed.

use std::{fs, path::Path};

use strongroom_eventlog::{Entry, EntryRef, Head, Payload, Position, Timestamp, leaf_hash};
use tempfile::tempdir;

use super::{
    CopyAccess, LogCopy, LogCopyError, OpenedLogCopy, VerifiedPrefix, archive_path, export,
};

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
    // Covers both sources of the segments' offsets: the scan when the file is opened, and later commits.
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

/// Returns the first `count` entries of a log in the export format.
fn exported(log: &Log, count: usize) -> Vec<u8> {
    let lines = log.pairs[..count].iter().flat_map(|(entry, payload)| [entry, payload]);
    lines.flat_map(|line| [line.as_slice(), b"\n"].concat()).collect()
}

fn assert_holds(path: &Path, log: &Log, count: usize) {
    let mut bytes = Vec::new();
    assert_eq!(export(path, log.heads[count - 1], &mut bytes).unwrap(), log.heads[count - 1]);
    assert!(bytes == exported(log, count));
    assert_eq!(open(path, log.heads[count - 1]).unwrap().1.len(), count);
}

/// Creates a copy with the first `count` entries of a log.
fn commit(path: &Path, log: &Log, count: usize) -> LogCopy {
    LogCopy::create(path).unwrap();
    let mut copy = open(path, Head::EMPTY).unwrap().0.copy;
    log.pairs[..count].chunks(300).for_each(|part| push(&mut copy, part));
    copy
}

#[test]
fn old_entries_move_to_the_archive_and_are_still_exported() {
    let log = log(1_030, "archived");
    for (count, in_tail) in [(512, 512), (513, 1), (1_024, 512), (1_030, 6)] {
        let home = tempdir().unwrap();
        let path = home.path().join("log.jsonl");
        drop(commit(&path, &log, count));
        assert_eq!(fs::read_to_string(&path).unwrap().lines().count(), 2 * in_tail);
        assert_holds(&path, &log, count);
    }
}

#[test]
fn the_export_of_a_damaged_copy_fails_but_has_the_valid_entries() {
    let (home, log) = (tempdir().unwrap(), log(520, "salvaged"));
    let path = home.path().join("log.jsonl");
    drop(commit(&path, &log, 520));
    let tail = fs::read_to_string(&path).unwrap();
    for (damaged, valid) in [(tail.replace(":520}", ":999}"), 519), (String::new(), 0)] {
        fs::write(&path, damaged).unwrap();
        let mut bytes = Vec::new();
        export(&path, log.heads[519], &mut bytes).unwrap_err();
        assert!(bytes == exported(&log, valid));
    }
}

/// The old tail is still in place, and the archive has any part of the new segment.
#[test]
fn a_crash_while_archiving_loses_nothing() {
    let (home, log) = (tempdir().unwrap(), log(1_030, "crash"));
    let path = home.path().join("log.jsonl");
    let index = commit(&path, &log, 1_025).index;
    let archive = fs::read(archive_path(&path)).unwrap();
    let old_tail = &exported(&log, 1_025)[exported(&log, 512).len()..];
    let first = usize::try_from(index.0[0]).unwrap();
    for written in [first, first + 2, first + 900, archive.len()] {
        fs::write(&path, old_tail).unwrap();
        fs::write(archive_path(&path), &archive[..written]).unwrap();
        assert_holds(&path, &log, 1_025);
        push(&mut open(&path, log.heads[1_024]).unwrap().0.copy, &log.pairs[1_025..]);
        assert_holds(&path, &log, 1_030);
        assert!(fs::read(archive_path(&path)).unwrap() == archive);
    }
}

/// Such damage must not pass for a torn write, even after the acknowledged head.
#[test]
fn a_copy_with_a_damaged_archive_does_not_open() {
    let (home, log) = (tempdir().unwrap(), log(520, "damaged"));
    let path = home.path().join("log.jsonl");
    drop(commit(&path, &log, 520));
    let archive = fs::read(archive_path(&path)).unwrap();
    let mut changed = archive.clone();
    changed[archive.len() / 2] ^= 1;
    for damaged in [&changed, &archive[..archive.len() - 1], &[]] {
        fs::write(archive_path(&path), damaged).unwrap();
        assert!(matches!(open(&path, Head::EMPTY), Err(LogCopyError::Archive { position: 1, .. })));
    }
    fs::write(archive_path(&path), archive).unwrap();
    assert_holds(&path, &log, 520);
}

#[test]
fn a_rollback_can_return_to_an_archived_entry() {
    let log = log(1_030, "rollback");
    for last in [1, 511, 512, 513, 1_024, 1_025] {
        let home = tempdir().unwrap();
        let path = home.path().join("log.jsonl");
        drop(commit(&path, &log, 1_030));
        let truncate =
            |continued| LogCopy::truncate(&path, log.heads[last - 1].position, continued);
        assert_eq!(truncate(&log.pairs[last].1).unwrap(), 0, "the log continues from there");
        let abandoned = exported(&log, 1_030).len() - exported(&log, last).len();
        assert_eq!(truncate(b"other").unwrap(), abandoned as u64);
        assert_eq!(truncate(b"other").unwrap(), 0);
        assert_holds(&path, &log, last);
        push(&mut open(&path, log.heads[last - 1]).unwrap().0.copy, &log.pairs[last..]);
        assert_holds(&path, &log, 1_030);
    }
}

#[test]
fn a_snapshot_stays_valid_when_its_last_entry_is_archived() {
    let (home, log) = (tempdir().unwrap(), log(1_600, "snapshot"));
    let path = home.path().join("log.jsonl");
    let mut copy = commit(&path, &log, 1_100);
    let index = copy.index().clone();
    push(&mut copy, &log.pairs[1_100..]);
    // The first segment isn't read.
    let mut archive = fs::read(archive_path(&path)).unwrap();
    archive[..100].fill(0);
    fs::write(archive_path(&path), archive).unwrap();

    let (last, head) = (log.heads[1_099], log.heads[1_599]);
    let prefix = VerifiedPrefix::find(&path, index, last, head).unwrap();
    let mut replayed = 0;
    let opened = LogCopy::open_after(&path, prefix, CopyAccess::Exclusive, head, |_, _, _| {
        replayed += 1;
        Ok(())
    });
    assert_eq!(opened.unwrap().copy.index().0, copy.index().0);
    assert_eq!(replayed, 500);
}
