//! Tests the signer's append-only journal on real files: truncation and corruption at every byte,
//! crashes during compaction, locking, and concurrent appends.
//!
//! A *write* (or batch) is a group of records appended and synced together. A crash can tear only
//! the last write, which is discarded on open. Damage anywhere else must be reported as corruption.
//! The tests craft files with `line::write(records, first_sequence_number, batch_number)`.

use std::{fs, path::Path, sync::Barrier, thread};

use tempfile::tempdir;

use super::{DRAFT, Journal, JournalError, OpenedJournal, TornWrite, line};

fn open(path: &Path) -> Result<OpenedJournal<String>, JournalError> {
    Journal::open(path)
}

fn strings(records: &[&str]) -> Vec<String> {
    records.iter().map(|record| (*record).to_owned()).collect()
}

#[test]
fn appended_records_are_read_back() {
    let home = tempdir().unwrap();
    let path = home.path().join("journal");
    Journal::create(&path).unwrap();
    let opened = open(&path).unwrap();
    assert!(opened.records.is_empty());
    opened.journal.append_durable(&strings(&["one"])).unwrap();
    opened.journal.append_durable(&strings(&["two\nlines", "ü ž"])).unwrap();
    opened.journal.append_durable::<String>(&[]).unwrap();
    assert_eq!(opened.journal.durable(), 3);
    drop(opened);
    let again = open(&path).unwrap();
    assert_eq!(again.records, ["one", "two\nlines", "ü ž"]);
    assert_eq!(again.cut, None);
    again.journal.append_durable(&strings(&["four"])).unwrap();
    drop(again);
    assert_eq!(open(&path).unwrap().records.len(), 4);
}

#[test]
fn a_missing_journal_is_an_error_and_an_existing_one_is_kept() {
    let home = tempdir().unwrap();
    let path = home.path().join("journal");
    assert!(matches!(open(&path), Err(JournalError::Io { step: "open", .. })));
    Journal::create(&path).unwrap();
    assert!(matches!(Journal::create(&path), Err(JournalError::Io { step: "create", .. })));
}

#[test]
fn a_journal_is_opened_by_one_process_only() {
    let home = tempdir().unwrap();
    let path = home.path().join("journal");
    Journal::create(&path).unwrap();
    let first = open(&path).unwrap();
    assert!(matches!(open(&path), Err(JournalError::InUse { .. })));
    // Dropping the journal must release the lock even while a duplicate descriptor is open, as it
    // is in a child process between fork and exec.
    let _inherited = first.journal.lock().file.as_ref().unwrap().try_clone().unwrap();
    drop(first);
    assert!(open(&path).is_ok());
}

#[test]
fn a_crash_in_a_compaction_leaves_the_old_or_the_new_records() {
    let home = tempdir().unwrap();
    let path = home.path().join("journal");
    Journal::create(&path).unwrap();
    let OpenedJournal { mut journal, .. } = open(&path).unwrap();
    journal.append_durable(&strings(&["one", "two", "three", "four"])).unwrap();
    let old = fs::read(&path).unwrap();
    journal.replace(&strings(&["two", "four"])).unwrap();
    let new = fs::read(&path).unwrap();
    assert!(matches!(open(&path), Err(JournalError::InUse { .. })), "the new file is locked too");
    journal.append_durable(&strings(&["five"])).unwrap();
    drop(journal);
    assert_eq!(open(&path).unwrap().records, ["two", "four", "four", "five"]);
    // A crash before the rename leaves the old journal next to a partial draft of the new one.
    for written in (0..=new.len()).step_by(23) {
        fs::write(&path, &old).unwrap();
        fs::write(home.path().join(DRAFT), &new[..written]).unwrap();
        let OpenedJournal { mut journal, records, .. } = open(&path).unwrap();
        assert_eq!(records, ["one", "two", "three", "four"], "after {written} bytes");
        journal.replace(&strings(&["two", "four"])).unwrap();
        assert_eq!(fs::read(&path).unwrap(), new);
    }
}

/// A corrupt last write looks like a torn one and is discarded. Compaction therefore ends with a
/// write that only repeats the last record, so that discarding it loses nothing.
#[test]
fn corruption_in_a_compacted_journal_loses_no_record() {
    let home = tempdir().unwrap();
    let path = home.path().join("journal");
    Journal::create(&path).unwrap();
    open(&path).unwrap().journal.replace(&strings(&["one", "two"])).unwrap();
    let bytes = fs::read(&path).unwrap();
    let repeated = bytes.split_inclusive(|byte| *byte == b'\n').next_back().unwrap().len();
    for place in 0..bytes.len() {
        let mut corrupt = bytes.clone();
        corrupt[place] ^= 1;
        fs::write(&path, corrupt).unwrap();
        match open(&path) {
            Ok(opened) => {
                assert!(place >= bytes.len() - repeated, "byte {place}");
                assert_eq!(opened.records, ["one", "two"]);
            }
            Err(error) => assert!(matches!(error, JournalError::Corrupt { .. }), "{error}"),
        }
    }
}

#[test]
fn an_incomplete_write_is_removed_entirely() {
    let home = tempdir().unwrap();
    let path = home.path().join("journal");
    let before =
        [line::write(&strings(&["\"a\"", "\"b\""]), 1, 1), line::write(&strings(&["\"c\""]), 3, 2)]
            .concat();
    let last = line::write(&strings(&["\"d\"", "\"e\""]), 4, 3);
    for length in 0..last.len() {
        fs::write(&path, [before.as_slice(), &last[..length]].concat()).unwrap();
        let opened = open(&path).unwrap();
        assert_eq!(opened.records, ["a", "b", "c"]);
        // Truncating at a line boundary leaves valid lines, but the batch is still incomplete and
        // must be discarded as a whole.
        let cut = TornWrite { offset: before.len(), bytes: length };
        assert_eq!(opened.cut, (length > 0).then_some(cut));
        opened.journal.append_durable(&strings(&["d2"])).unwrap();
        drop(opened);
        assert_eq!(open(&path).unwrap().records, ["a", "b", "c", "d2"]);
    }
}

/// Pages can reach the disk out of order, so a torn write may have a hole followed by valid lines.
#[test]
fn a_last_write_with_a_missing_page_is_removed() {
    let home = tempdir().unwrap();
    let path = home.path().join("journal");
    let before = line::write(&strings(&["\"a\""]), 1, 1);
    let mut last = line::write(&strings(&["\"b\"", "\"c\"", "\"d\""]), 2, 2);
    last[10..40].fill(0);
    fs::write(&path, [before.as_slice(), &last].concat()).unwrap();
    assert_eq!(open(&path).unwrap().records, ["a"]);
}

#[test]
fn a_changed_byte_before_the_last_write_is_corrupt() {
    let home = tempdir().unwrap();
    let path = home.path().join("journal");
    let before =
        [line::write(&strings(&["\"a\"", "\"b\""]), 1, 1), line::write(&strings(&["\"c\""]), 3, 2)]
            .concat();
    let bytes = [before.clone(), line::write(&strings(&["\"d\""]), 4, 3)].concat();
    for place in 0..before.len() {
        let mut changed = bytes.clone();
        changed[place] ^= 1;
        fs::write(&path, &changed).unwrap();
        assert!(matches!(open(&path), Err(JournalError::Corrupt { .. })), "byte {place}");
    }
}

#[test]
fn missing_doubled_and_swapped_records_are_corrupt() {
    let home = tempdir().unwrap();
    let path = home.path().join("journal");
    let lines = [
        line::write(&strings(&["\"a\""]), 1, 1),
        line::write(&strings(&["\"b\""]), 2, 2),
        line::write(&strings(&["\"c\""]), 3, 3),
    ];
    for order in
        [vec![0, 2], vec![1, 2], vec![0, 0, 1, 2], vec![1, 0, 2], vec![0, 1, 2, 2], vec![2]]
    {
        let bytes: Vec<u8> = order.iter().flat_map(|index| lines[*index].clone()).collect();
        fs::write(&path, bytes).unwrap();
        assert!(matches!(open(&path), Err(JournalError::Corrupt { .. })), "{order:?}");
    }
}

#[test]
fn a_record_of_an_unknown_kind_is_corrupt_and_not_skipped() {
    let home = tempdir().unwrap();
    let path = home.path().join("journal");
    fs::write(&path, line::write(&strings(&["{\"new\":1}"]), 1, 1)).unwrap();
    assert!(matches!(open(&path), Err(JournalError::Corrupt { .. })));
}

/// Group commit: concurrent appends are combined into fewer writes, without interleaving or
/// reordering any caller's records.
#[test]
fn concurrent_callers_share_writes_and_keep_their_order() {
    let home = tempdir().unwrap();
    let path = home.path().join("journal");
    Journal::create(&path).unwrap();
    let opened = open(&path).unwrap();
    let threads = 16_u32;
    let rounds = 20_u32;
    let start = Barrier::new(16);
    thread::scope(|scope| {
        for thread in 0..threads {
            let journal = &opened.journal;
            let start = &start;
            scope.spawn(move || {
                start.wait();
                for round in 0..rounds {
                    let pair = [format!("{thread} {round} x"), format!("{thread} {round} y")];
                    journal.append_durable(&pair).unwrap();
                }
            });
        }
    });
    drop(opened);
    let records = open(&path).unwrap().records;
    assert_eq!(records.len(), 640);
    for pair in records.chunks(2) {
        assert_eq!(pair[0].replace('x', "y"), pair[1], "a caller's records stay together");
    }
    for thread in 0..threads {
        let prefix = format!("{thread} ");
        let own: Vec<_> = records.iter().filter(|record| record.starts_with(&prefix)).collect();
        let wanted: Vec<_> = (0..rounds)
            .flat_map(|round| [format!("{thread} {round} x"), format!("{thread} {round} y")])
            .collect();
        assert!(own.into_iter().eq(&wanted));
    }
    let bytes = fs::read_to_string(&path).unwrap();
    // The third field of a line is its batch number, so the last line gives the number of writes.
    let last = bytes.lines().last().unwrap().split(' ').nth(2).unwrap().parse::<u32>().unwrap();
    assert!(last < threads * rounds, "no two callers ever shared a write");
}
