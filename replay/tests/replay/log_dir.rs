//! A log on disk, as auditors receive it.

use crate::{
    entries::{head, read},
    run,
};
use std::path::{Path, PathBuf};
use strongroom_chains_testkit::scenario;
use strongroom_domain_testkit::TestLedger;
use strongroom_eventlog::{export::RawEntry, leaf_hash};
use strongroom_store::{SqliteAudit, SqliteLog};
use strongroom_store_testkit::{BlockingAudit as _, append_missing, export_bytes};

/// A temporary directory with a closed SQLite log. Tests put their other files beside it.
pub(crate) struct LogDir {
    directory: tempfile::TempDir,
    pub(crate) log: PathBuf,
}

impl LogDir {
    pub(crate) async fn new(ledger: &TestLedger) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let dir = Self { log: directory.path().join("log.db"), directory };
        dir.update(ledger).await;
        dir
    }

    /// The log of [`scenario::sample`].
    pub(crate) async fn sample() -> Self {
        Self::new(&scenario::sample()).await
    }

    /// Appends the ledger's new entries. The log stays open for writing until the result is
    /// dropped.
    pub(crate) async fn update(&self, ledger: &TestLedger) -> SqliteLog {
        let log = SqliteLog::open(&self.log).unwrap();
        append_missing(&log, &ledger.entries).await;
        log
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn pairs(&self) -> Vec<RawEntry> {
        let mut bytes = Vec::new();
        SqliteAudit::open_read_only(&self.log).unwrap().export(&mut bytes).unwrap();
        read(&bytes)
    }

    /// Runs the binary to verify an export of these entries, with the correct genesis and head
    /// pinned.
    pub(crate) fn verify_pinned(&self, pairs: &[RawEntry]) -> (i32, String) {
        let file = self.file("tampered.jsonl");
        std::fs::write(&file, export_bytes(pairs)).unwrap();
        let right = self.pairs();
        let genesis = leaf_hash(&right[0].entry).to_string();
        let head = head(&right);
        let head = format!("{}:{}", head.position, head.leaf);
        let file = file.to_str().unwrap();
        run(&["verify", file, "--genesis", &genesis, "--expect-head", &head])
    }

    /// Like [`Self::verify_pinned`], but pins nothing.
    pub(crate) fn verify_unpinned(&self, pairs: &[RawEntry]) -> (i32, String) {
        let file = self.file("tampered.jsonl");
        std::fs::write(&file, export_bytes(pairs)).unwrap();
        run(&["verify", file.to_str().unwrap()])
    }
}
