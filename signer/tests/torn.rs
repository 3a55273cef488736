//! Tests a signer's recovery from torn writes to its two append-only files: its copy of the event
//! log, and the *journal*, in which it records what it has signed and verified. Both are truncated
//! as a crash might leave them: after every line, and at every byte of the last record.
//!
//! The files in `tests/life` come from a real signer that followed a log with every kind of event.
//! `tests/tests/e2e/hostile/restarts/life.rs` records them.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "clippy takes helpers of an integration test for product code"
)]

use std::path::{Path, PathBuf};

use strongroom_domain::{Command, Head, Position, Timestamp, snapshot};
use strongroom_eventlog::Payload;
use strongroom_signer::{
    follower::{FollowError, Follower, FollowerSnapshot, JournalState, TrustAnchor},
    journal::{Journal, JournalError},
    log_copy::LogCopyError,
    signing_history::SigningHistory,
};
use strongroom_testkit::repetitions;

/// The recorded log has at least this many entries.
const ENTRIES: usize = 180;

/// The recorded files, and a scratch directory in which to open truncated versions of them.
struct RecordedFiles {
    /// The log copy, with two lines per entry: the entry and its payload.
    copy: Vec<u8>,
    journal: Vec<u8>,
    /// For each entry, the byte offset at which its payload ends, and the head after it.
    ends: Vec<(usize, Head)>,
    home: tempfile::TempDir,
}

fn recorded(name: &str) -> Vec<u8> {
    std::fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/life").join(name)).unwrap()
}

impl RecordedFiles {
    fn load() -> Self {
        let copy = recorded("log.jsonl");
        let journal = recorded("journal");
        let mut ends = Vec::new();
        let mut at = 0;
        let mut lines = copy.split_inclusive(|byte| *byte == b'\n');
        while let (Some(entry), Some(payload)) = (lines.next(), lines.next()) {
            at += entry.len() + payload.len();
            let leaf = strongroom_eventlog::leaf_hash(&entry[..entry.len() - 1]);
            let position = Position::new(u64::try_from(ends.len()).unwrap() + 1).unwrap();
            ends.push((at, Head { position, leaf }));
        }
        assert_eq!(at, copy.len());
        assert!(ends.len() >= ENTRIES, "{} entries", ends.len());
        Self { copy, journal, ends, home: tempfile::tempdir().unwrap() }
    }

    /// Keeps only the first `entries` entries.
    fn first(mut self, entries: usize) -> Self {
        self.ends.truncate(entries);
        self.copy.truncate(self.ends[entries - 1].0);
        self
    }

    /// Writes a file in the scratch directory, and returns its path.
    fn file(&self, name: &str, bytes: &[u8]) -> PathBuf {
        let path = self.home.path().join(name);
        std::fs::write(&path, bytes).unwrap();
        path
    }

    /// The trust anchor of the first signer in the genesis entry's governance configuration.
    fn pinned(&self) -> TrustAnchor {
        let payload = self.copy.split(|byte| *byte == b'\n').nth(1).unwrap();
        let command = Payload::parse(payload).unwrap().elements()[0];
        let Command::Initialize(initialized) = serde_json::from_slice(command).unwrap() else {
            panic!()
        };
        let me = initialized.governance.signers[0].clone();
        TrustAnchor {
            genesis: self.ends[0].1.leaf,
            signer: me.id,
            identity_key: me.identity_key.array().unwrap(),
            witness_key: me.witness_key().unwrap().array().unwrap(),
        }
    }

    /// Opens a log copy with these bytes as a starting signer does, and returns its head.
    /// `acknowledged` is the last head recorded in the journal.
    fn follow(&self, bytes: &[u8], acknowledged: Head) -> Result<Head, FollowError> {
        self.follow_from(None, bytes, acknowledged).map(|follower| follower.head())
    }

    /// Like [`Self::follow`], but may start from a snapshot, and returns the follower.
    fn follow_from(
        &self,
        snapshot: Option<FollowerSnapshot>,
        bytes: &[u8],
        acknowledged: Head,
    ) -> Result<Follower, FollowError> {
        let path = self.file("log.jsonl", bytes);
        let journal = JournalState { acknowledged, ..JournalState::default() };
        let after_all_entries = Timestamp::from_micros(u64::MAX / 4);
        Follower::open(&path, journal, self.pinned(), after_all_entries, snapshot)
    }

    /// The start and end offsets of the last entry, and the head before it.
    fn last(&self) -> (usize, usize, Head) {
        let [.., (begin, head_before), (end, _)] = self.ends[..] else { panic!() };
        (begin, end, head_before)
    }
}

/// If this fails, `make regenerate FORMATS=1` records the files again.
#[test]
fn the_recorded_files_are_in_the_current_format() {
    let life = RecordedFiles::load();
    let head = life.ends.last().unwrap().1;
    assert_eq!(life.follow(&life.copy, head).unwrap(), head);
    assert_eq!(records(&life, &life.journal).unwrap().1, life.journal.len());
    SigningHistory::open(&life.file("journal", &life.journal)).unwrap();
}

/// A crash may leave any entry as the last one, so the startup code must accept every prefix of the
/// log.
#[test]
#[ignore = "exhaustive"]
fn a_signer_starts_with_a_log_copy_that_ends_after_any_entry() {
    let life = RecordedFiles::load();
    // Each start replays the log from the beginning, so quick runs sample the prefixes. The next
    // test covers all of them, using snapshots.
    for (end, head) in life.ends.iter().step_by(repetitions::part_or_all(9, 1)) {
        let opened = life.follow(&life.copy[..*end], *head).unwrap();
        assert_eq!(opened, *head);
    }
}

#[test]
#[ignore = "exhaustive"]
fn continuing_from_snapshots_equals_applying_every_entry() {
    let life = RecordedFiles::load();
    let written = |follower: &Follower| snapshot::to_vec(&follower.snapshot().unwrap()).unwrap();
    let mut snapshot: Option<Vec<u8>> = None;
    for (end, head) in &life.ends {
        let before = snapshot.as_deref().map(|mut json| snapshot::read(&mut json).unwrap());
        let follower = life.follow_from(before, &life.copy[..*end], *head).unwrap();
        assert_eq!(follower.head(), *head);
        assert_eq!(follower.entries_since_snapshot(), 1);
        snapshot = Some(written(&follower));
    }
    let (_, _, last) = life.last();
    let fully_replayed = life.follow_from(None, &life.copy, last).unwrap();
    assert_eq!(snapshot, Some(written(&fully_replayed)));
}

#[test]
#[ignore = "exhaustive"]
fn an_incomplete_last_record_of_the_log_copy_is_removed() {
    // Each of about a thousand truncations replays the log. Only the last record affects the
    // result, so a short log is enough.
    let life = RecordedFiles::load().first(30);
    let (before, end, head) = life.last();
    for cut in before..end {
        assert_eq!(life.follow(&life.copy[..cut], head).unwrap(), head, "cut at byte {cut}");
        let left = std::fs::read(life.home.path().join("log.jsonl")).unwrap();
        assert!(left == life.copy[..before], "cut at byte {cut}");
    }
    // If acknowledged entries are missing, the signer refuses to start and leaves the file
    // unchanged.
    let last_head = life.ends.last().unwrap().1;
    for cut in (before..end).step_by(37) {
        let refused = life.follow(&life.copy[..cut], last_head);
        assert!(matches!(
            refused,
            Err(FollowError::Copy(
                LogCopyError::Short { .. } | LogCopyError::Export(_) | LogCopyError::Chain(_)
            ))
        ));
        assert_eq!(std::fs::read(life.home.path().join("log.jsonl")).unwrap(), life.copy[..cut]);
    }
}

/// Opens a journal with these bytes. Returns the number of records, and the file's length after any
/// torn write has been removed.
fn records(life: &RecordedFiles, bytes: &[u8]) -> Result<(usize, usize), JournalError> {
    let path = life.file("journal", bytes);
    let opened = Journal::open::<serde_json::Value>(&path)?;
    let kept = std::fs::metadata(&path).unwrap().len();
    Ok((opened.records.len(), usize::try_from(kept).unwrap()))
}

#[test]
fn a_truncated_journal_keeps_its_complete_writes() {
    let life = RecordedFiles::load();
    let lines: Vec<&[u8]> = life.journal.split_inclusive(|byte| *byte == b'\n').collect();
    // The number of lines that follow this one in the same write.
    let remaining_in_write = |line: &[u8]| -> usize {
        let text = std::str::from_utf8(line).unwrap();
        text.split(' ').nth(3).unwrap().parse().unwrap()
    };
    let mut at = 0;
    // The number of records and of bytes up to the last complete write.
    let mut complete_writes = (0, 0);
    let mut number = 0;
    // The start offset, end offset and number of the first line from the 30th onward that ends a
    // write. It is truncated at every byte below. Only the last write matters for that, so a short
    // journal is enough.
    let mut line_to_cut = None;
    for line in &lines {
        at += line.len();
        number += 1;
        if remaining_in_write(line) == 0 {
            complete_writes = (number, at);
            if number >= 30 {
                line_to_cut.get_or_insert((at - line.len(), at, number));
            }
        }
        assert_eq!(records(&life, &life.journal[..at]).unwrap(), complete_writes, "line {number}");
        // The signer must be able to start from every prefix.
        SigningHistory::open(&life.file("journal", &life.journal[..at])).unwrap();
    }
    assert_eq!(complete_writes.1, life.journal.len());
    let (begin, end, complete) = line_to_cut.unwrap();
    for cut in begin..end {
        let (count, kept) = records(&life, &life.journal[..cut]).unwrap();
        assert!(count < complete && kept <= cut, "cut at byte {cut}");
        SigningHistory::open(&life.file("journal", &life.journal[..cut])).unwrap();
    }
    assert!(lines.len() > 200, "a journal of a whole life has {} records", lines.len());
}

/// A crash can't change a byte of an acknowledged record, so this is corruption and not a torn
/// write.
#[test]
fn a_journal_changed_before_its_last_write_does_not_open() {
    let life = RecordedFiles::load();
    let end = life.journal.len();
    for place in (0..end * 9 / 10).step_by(end / 97) {
        let mut bytes = life.journal.clone();
        bytes[place] ^= 1;
        let refused = records(&life, &bytes);
        assert!(matches!(refused, Err(JournalError::Corrupt { .. })), "byte {place}");
    }
}
