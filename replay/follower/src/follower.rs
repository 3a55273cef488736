//! Replicates an institution's event log from its untrusted server, and verifies each entry against
//! the hash chain and the custody rules before storing it.
//!
//! An institution can't retract entries that it has served. If the last copied entry later
//! disappears, the log was *rewound*. If a different entry takes its place, the log was *forked*. A
//! *checkpoint* (the log's signed size and Merkle root, cosigned by independent *witnesses*) that
//! contradicts the copy also proves a fork.

use crate::{Client, FollowerSnapshots, PAGE};
use std::{
    path::Path,
    sync::{Arc, PoisonError, RwLock},
    thread,
    time::{Duration, Instant},
};
use strongroom_domain::{Digest, Head, RecordedEntry, State, governance::ActiveGovernance};
use strongroom_eventlog::{
    Checkpoint, EntryRef, Note, NoteError, TreeHead, WitnessPolicy, WitnessedCheckpoint,
    export::RawEntry, leaf_hash,
};
use strongroom_replay::{
    AuditFinding, Expected, Fault, FindingKind, LogFinding, LogSource, Verifier,
};
use tokio::runtime::Runtime;

/// The number of entries that are stored at a time while reading an export.
const BATCH_SIZE: usize = 500;
/// The long-poll timeout, in seconds.
const MAX_WAIT_S: u64 = 15;
/// The minimum time between two steps. Each costs two requests, the verification of a checkpoint and
/// an fsync, however few entries it adds.
const STEP_INTERVAL: Duration = Duration::from_millis(100);
/// The bounds of the pause before an unavailable server is retried. Between them, it is a quarter of
/// the outage so far, so that a short failover stays short for the follower too.
const MIN_RETRY_PAUSE: Duration = Duration::from_millis(250);
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(10);

/// Storage for the copy of the log, such as a database. Its methods may block.
pub trait CopyStorage {
    /// Returns the next batch of stored entries after position `after`, in order. The batch is
    /// empty at the end.
    fn stored_entries(&mut self, after: u64) -> Result<Vec<RawEntry>, LogFinding>;
    /// Buffers a verified entry. [`Self::store`] makes it durable.
    fn add(&mut self, entry: Verified) -> Result<(), LogFinding>;
    /// Returns the number of buffered entries.
    fn unstored(&self) -> usize;
    /// Durably stores all buffered entries.
    fn store(&mut self) -> Result<(), LogFinding>;
    /// Discards the buffered entries. Called when they were read from the copy itself, and so are
    /// already stored.
    fn discard_unstored(&mut self);
    /// Returns the Merkle root over the first `size` entries, if they are stored.
    fn root(&mut self, size: u64) -> Result<Option<Digest>, LogFinding>;
    /// Stores a witnessed checkpoint, even one that contradicts the log, because two signed
    /// histories are proof of a fork.
    ///
    /// The default implementations of this and the following methods do nothing.
    fn witnessed(
        &mut self,
        _checkpoint: &WitnessedCheckpoint,
        _policy: &WitnessPolicy,
    ) -> Result<(), LogFinding> {
        Ok(())
    }
    /// Records that the copy was just confirmed to match the server's log and to be up to date.
    fn confirmed(&mut self) -> Result<(), LogFinding> {
        Ok(())
    }
    /// Records that an export was read without errors.
    fn clear_trouble(&mut self) -> Result<(), LogFinding> {
        Ok(())
    }
    /// Records why no new entries can be read.
    fn record_trouble(&mut self, _reason: &str) -> Result<(), LogFinding> {
        Ok(())
    }
}

/// A log entry that passed verification.
pub struct Verified {
    /// The decoded entry, with its command and events.
    pub recorded: RecordedEntry,
    /// Who issued the command.
    pub actor: String,
    /// The entry's JSON, exactly as it was hashed.
    pub entry: String,
    /// The payload's JSON, exactly as it was received.
    pub payload: String,
    /// The Merkle tree head up to and including this entry.
    pub tree: TreeHead,
    /// What an auditor's additional checks have found in this entry.
    pub findings: Vec<AuditFinding>,
}

/// A shared handle to the verified state, which other threads can read while the follower runs.
#[derive(Clone)]
pub struct VerifiedLog(Arc<RwLock<Verifier>>);

impl VerifiedLog {
    /// Calls `read` with the current state. `read` must not block, for example on a database or on
    /// this lock: no entry can be added meanwhile, and all other readers soon block too.
    pub fn read<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        self.verifier(|verifier| read(verifier.state()))
    }

    /// Returns the latest finding of a kind. Findings never stop the follower.
    pub fn latest_finding(&self, kind: FindingKind) -> Option<AuditFinding> {
        self.verifier(|verifier| verifier.findings().latest(kind).cloned())
    }

    fn verifier<T>(&self, read: impl FnOnce(&Verifier) -> T) -> T {
        read(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Follows an institution's log and maintains a verified copy of it in the storage `K`.
pub struct Follower<K> {
    log: VerifiedLog,
    copy: K,
    snapshots: Option<FollowerSnapshots>,
}

/// Why no new entries can be read.
enum Trouble {
    /// The server is temporarily unavailable, so the request is retried.
    Unavailable(String),
    /// The log is invalid or the copy can't be written. An operator must investigate.
    Wrong(LogFinding),
}

impl From<crate::AskError> for Trouble {
    fn from(error: crate::AskError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<LogFinding> for Trouble {
    fn from(finding: LogFinding) -> Self {
        Self::Wrong(finding)
    }
}

fn rewound(size: u64) -> LogFinding {
    let message = format!(
        "the log was rewound: it has no entry {size} any more, which the institution showed earlier"
    );
    LogFinding::at(Fault::Truncated, size, message)
}

fn forked(size: u64, earlier: Digest, now: Digest) -> LogFinding {
    let message = format!(
        "the log was forked: up to entry {size} the institution showed {earlier} earlier, and shows \
         {now} now"
    );
    LogFinding::at(Fault::Forked, size, message)
}

impl<K: CopyStorage> Follower<K> {
    /// Opens the copy and verifies it from the start. Its first entry must have the hash `genesis`.
    pub fn open(copy: K, genesis: Digest) -> Result<Self, LogFinding> {
        Self::open_with(copy, genesis, None)
    }

    /// Like [`Self::open`], but verifies only the entries after the snapshot, if the copy has its last
    /// one. While it follows a server, it writes new snapshots.
    pub fn open_with(
        mut copy: K,
        genesis: Digest,
        mut snapshots: Option<FollowerSnapshots>,
    ) -> Result<Self, LogFinding> {
        let is_in_copy = |verifier: &Verifier| {
            let Head { position, leaf } = verifier.head();
            let stored = copy.stored_entries(position.get().saturating_sub(1));
            stored.is_ok_and(|page| page.first().is_some_and(|it| leaf_hash(&it.entry) == leaf))
        };
        let resumed = snapshots.as_mut().and_then(|snapshots| snapshots.read(is_in_copy));
        let expected = Expected { genesis: Some(genesis), ..Expected::default() };
        let verifier = resumed.unwrap_or_else(|| Verifier::new(expected));
        let mut this = Self { log: VerifiedLog(Arc::new(RwLock::new(verifier))), copy, snapshots };
        loop {
            let stored_entries = this.copy.stored_entries(this.size())?;
            if stored_entries.is_empty() {
                return Ok(this);
            }
            for pair in stored_entries {
                this.add(pair).map_err(|finding| {
                    let message = format!("in the copy: {finding}");
                    LogFinding { message, ..finding }
                })?;
            }
            this.copy.discard_unstored();
        }
    }

    /// Stores the verified entries, and writes a snapshot if the follower has a directory for them.
    ///
    /// # Errors
    ///
    /// Fails if the copy can't be written.
    pub fn write_snapshot(&mut self) -> Result<(), LogFinding> {
        self.store()?;
        if let Some(snapshots) = &mut self.snapshots {
            self.log.verifier(|verifier| snapshots.write(verifier));
        }
        Ok(())
    }

    /// Returns a handle through which other threads can read the verified state.
    pub fn verified_log(&self) -> VerifiedLog {
        self.log.clone()
    }

    fn head(&self) -> Head {
        self.log.verifier(Verifier::head)
    }

    /// Returns the number of verified entries.
    pub fn size(&self) -> u64 {
        self.head().position.get()
    }

    /// Verifies the next entry.
    fn add(&mut self, RawEntry { entry, payload }: RawEntry) -> Result<(), LogFinding> {
        let malformed =
            |error: &dyn ToString| LogFinding::from_fault(Fault::Malformed, error.to_string());
        let head = self.head();
        let parsed = EntryRef::parse(&entry).map_err(|error| malformed(&error))?;
        // The verifier would report this entry as altered, but it belongs to a fork.
        if Some(parsed.position) == head.position.next() && parsed.prev != head.leaf {
            return Err(forked(head.position.get(), head.leaf, parsed.prev));
        }
        let (recorded, tree, findings) = {
            let mut verifier = self.log.0.write().unwrap_or_else(PoisonError::into_inner);
            let recorded = verifier.extend(&entry, &payload)?;
            let findings = verifier.findings().listed.iter();
            let findings = findings.filter(|finding| finding.position == parsed.position.get());
            (recorded, verifier.tree(), findings.cloned().collect())
        };
        let actor = parsed.actor.to_owned();
        // Both are JSON, so they are UTF-8.
        let text = |bytes| String::from_utf8(bytes).map_err(|error| malformed(&error));
        let entry = text(entry)?;
        let payload = text(payload)?;
        self.copy.add(Verified { recorded, actor, entry, payload, tree, findings })
    }

    fn store(&mut self) -> Result<(), LogFinding> {
        if self.copy.unstored() == 0 { Ok(()) } else { self.copy.store() }
    }

    /// Checks that the institution still serves the last verified entry, whose hash commits to all
    /// earlier ones.
    fn check_same(&self, shown: &RawEntry) -> Result<(), LogFinding> {
        let newest = self.head();
        let now = leaf_hash(&shown.entry);
        if now == newest.leaf {
            return Ok(());
        }
        Err(forked(newest.position.get(), newest.leaf, now))
    }

    /// Compares a witnessed checkpoint with the verified log.
    fn check_checkpoint(&mut self, text: &str) -> Result<(), LogFinding> {
        let bad = |error: &dyn ToString| {
            let message = format!("the checkpoint doesn't count: {}", error.to_string());
            LogFinding::from_fault(Fault::BadCheckpoint, message)
        };
        let note: Note = text.parse().map_err(|error: NoteError| bad(&error))?;
        let policy = self
            .log
            .read(|state| state.governance.in_force().and_then(ActiveGovernance::witness_policy));
        let policy = policy.map_err(|error| bad(&error))?;
        let checkpoint = policy.witnessed_checkpoint(&note).map_err(|error| bad(&error))?;
        // Stored before it is compared, because one that contradicts the log is evidence.
        self.copy.witnessed(&checkpoint, &policy)?;
        let seen = checkpoint.head();
        let size = self.size();
        if seen.size > size {
            let message = format!(
                "witnesses have seen {} entries, and the institution shows only {size}",
                seen.size
            );
            return Err(LogFinding::at(Fault::Truncated, size, message));
        }
        match self.copy.root(seen.size)? {
            Some(root) if root != seen.root => Err(forked(seen.size, root, seen.root)),
            // If these entries aren't stored yet, the next checkpoint covers them.
            Some(_) | None => Ok(()),
        }
    }

    /// Imports the entries of `export` that follow the last verified one, and returns their number.
    /// If `checkpoint` names a file, the log is then checked against it.
    pub fn read(
        &mut self,
        export: LogSource,
        checkpoint: Option<&Path>,
    ) -> Result<u64, LogFinding> {
        let size_before = self.size();
        if let Err(finding) = self.read_all(export, checkpoint) {
            // Reporting the finding matters more than a failure to record it.
            drop(self.copy.record_trouble(&finding.message));
            return Err(finding);
        }
        self.copy.clear_trouble()?;
        Ok(self.size().saturating_sub(size_before))
    }

    fn read_all(
        &mut self,
        mut export: LogSource,
        checkpoint: Option<&Path>,
    ) -> Result<(), LogFinding> {
        let size_before = self.size();
        let mut position = 0_u64;
        while let Some(raw) = export.read()? {
            position = position.saturating_add(1);
            if position > size_before {
                self.add(raw.pair)?;
            } else if position == size_before {
                self.check_same(&raw.pair)?;
            }
            if self.copy.unstored() >= BATCH_SIZE {
                self.store()?;
            }
        }
        if position < size_before {
            return Err(rewound(size_before));
        }
        self.store()?;
        let Some(path) = checkpoint else { return Ok(()) };
        let text = std::fs::read_to_string(path);
        let text = text.map_err(|error| LogFinding::io(path, error))?;
        self.check_checkpoint(&text)
    }

    /// Follows `server` until a fault is found or the copy can't be written, and returns the
    /// finding. Calls `note` with the reason whenever the server is unavailable.
    ///
    /// This blocks and starts its own Tokio runtime, so it must run on a thread that has none.
    pub fn follow(&mut self, server: &Client, mut note: impl FnMut(&str)) -> LogFinding {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = match runtime {
            Ok(runtime) => runtime,
            Err(error) => return LogFinding::unreadable(error),
        };
        // The first request doesn't long-poll, nor does one after a failure, so that the copy is
        // promptly confirmed as complete.
        let mut wait_s = 0;
        let mut outage_start = None;
        loop {
            let started = Instant::now();
            let result = match self.catch_up(server, &runtime, wait_s) {
                Ok(()) => {
                    (wait_s, outage_start) = (MAX_WAIT_S, None);
                    self.copy.confirmed()
                }
                Err(Trouble::Unavailable(reason)) => {
                    wait_s = 0;
                    note(&reason);
                    let recorded = self.copy.record_trouble(&reason);
                    let outage = outage_start.get_or_insert_with(Instant::now).elapsed();
                    thread::sleep((outage / 4).clamp(MIN_RETRY_PAUSE, MAX_RETRY_PAUSE));
                    recorded
                }
                Err(Trouble::Wrong(finding)) => {
                    drop(self.copy.record_trouble(&finding.message));
                    Err(finding)
                }
            };
            if let Err(finding) = result {
                return finding;
            }
            thread::sleep(STEP_INTERVAL.saturating_sub(started.elapsed()));
        }
    }

    /// Adds all entries that the server currently has, waiting up to `wait_s` seconds if there are
    /// none.
    fn catch_up(
        &mut self,
        server: &Client,
        runtime: &Runtime,
        mut wait_s: u64,
    ) -> Result<(), Trouble> {
        // Fetching the checkpoint first obliges the server to serve every entry that it covers.
        // A failure is reported last, so that a flood of that public route doesn't block entries.
        let checkpoint = runtime.block_on(server.checkpoint());
        let note = checkpoint.iter().flatten().find_map(|text| text.parse::<Note>().ok());
        let claimed = note.and_then(|note| note.text().parse::<Checkpoint>().ok());
        let promised = claimed.map_or(0, |claimed| claimed.head().size);
        loop {
            let page = runtime.block_on(server.entries(self.size(), wait_s))?;
            let count = page.len();
            // New entries prove continuity through their `prev` hash. If there are none, compare
            // the last entry explicitly.
            if count == 0 {
                self.check_newest(server, runtime)?;
            }
            for pair in page {
                self.add(pair)?;
            }
            self.store()?;
            if self.snapshots.as_ref().is_some_and(|snapshots| snapshots.is_due(self.size())) {
                self.write_snapshot()?;
            }
            // A page of large entries can be short before the end of the log.
            if count == 0 || (count < PAGE && self.size() >= promised) {
                break;
            }
            wait_s = 0;
        }
        match checkpoint?.map_or(Ok(()), |text| self.check_checkpoint(&text)) {
            // The witnesses may have changed since this checkpoint was signed, so retry with the
            // next one.
            Err(finding) if finding.fault == Fault::BadCheckpoint => {
                Err(Trouble::Unavailable(finding.message))
            }
            compared => Ok(compared?),
        }
    }

    /// Checks that the server still serves the last verified entry.
    fn check_newest(&self, server: &Client, runtime: &Runtime) -> Result<(), Trouble> {
        let Some(before) = self.size().checked_sub(1) else { return Ok(()) };
        match runtime.block_on(server.entries(before, 0))?.first() {
            Some(shown) => Ok(self.check_same(shown)?),
            None => Err(rewound(self.size()).into()),
        }
    }
}
