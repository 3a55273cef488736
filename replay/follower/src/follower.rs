//! Copies the log. Each entry is verified as signers do it, and only then kept.
//!
//! An institution can't take back what it has shown. If the newest copied entry is missing later, the log was
//! *rewound*. If there is another entry in its place, or witnesses signed another tree, it was *forked*.

use crate::{Client, PAGE};
use std::{
    path::Path,
    sync::{Arc, PoisonError, RwLock},
    thread,
    time::Duration,
};
use strongroom_domain::{Digest, Head, RecordedEntry, State, governance::ActiveGovernance};
use strongroom_eventlog::{
    EntryRef, Note, NoteError, TreeHead, WitnessPolicy, WitnessedCheckpoint, export::RawEntry,
    leaf_hash,
};
use strongroom_replay::{Expected, Fault, LogFinding, LogSource, Verifier};
use tokio::runtime::Runtime;

/// The copy stores so many entries at once.
const BATCH_SIZE: usize = 500;
/// The server responds after so many seconds if there is no new entry.
const MAX_WAIT_S: u64 = 20;
/// The pause before a server that can't respond is asked again.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// A place for the copy, such as a database. Its functions may block.
pub trait CopyStorage {
    /// Returns some of the entries after a position, in their order. Empty at the end.
    fn stored_entries(&mut self, after: u64) -> Result<Vec<RawEntry>, LogFinding>;
    /// Takes an entry that was verified. [`Self::store`] makes it durable.
    fn add(&mut self, entry: Verified) -> Result<(), LogFinding>;
    /// How many entries aren't stored yet.
    fn unstored(&self) -> usize;
    /// Stores all entries that were added.
    fn store(&mut self) -> Result<(), LogFinding>;
    /// Drops the entries that were added: they came from the copy itself, so they are stored already.
    fn discard_unstored(&mut self);
    /// The root of the tree over the first `size` entries, if they are stored.
    fn root(&mut self, size: u64) -> Result<Option<Digest>, LogFinding>;
    /// Stores a witnessed checkpoint, even if it contradicts the log: with two logs under its signature, an institution
    /// is convicted. By default, this function and the next ones store nothing.
    fn witnessed(
        &mut self,
        _checkpoint: &WitnessedCheckpoint,
        _policy: &WitnessPolicy,
    ) -> Result<(), LogFinding> {
        Ok(())
    }
    /// Notes that the server has just shown the same log, and no entry after it.
    fn confirmed(&mut self) -> Result<(), LogFinding> {
        Ok(())
    }
    /// Notes that an export was read and has no error.
    fn clear_trouble(&mut self) -> Result<(), LogFinding> {
        Ok(())
    }
    /// Notes the reason why nothing new can be read.
    fn record_trouble(&mut self, _reason: &str) -> Result<(), LogFinding> {
        Ok(())
    }
}

/// An entry that obeys every rule.
pub struct Verified {
    pub recorded: RecordedEntry,
    pub actor: String,
    /// The entry's exact text.
    pub entry: String,
    pub payload: String,
    /// The tree up to this entry.
    pub tree: TreeHead,
}

/// The log as far as it was verified. Others can read its state meanwhile.
#[derive(Clone)]
pub struct VerifiedLog(Arc<RwLock<Verifier>>);

impl VerifiedLog {
    /// Reads the state. `read` must not wait for anything, such as a database or this lock: no new entry can be added
    /// meanwhile, and soon all other readers block too.
    pub fn read<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        self.verifier(|verifier| read(verifier.state()))
    }

    fn verifier<T>(&self, read: impl FnOnce(&Verifier) -> T) -> T {
        read(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }
}

/// The log of an institution, and the copy of it.
pub struct Follower<K> {
    log: VerifiedLog,
    copy: K,
}

/// Why nothing new can be read.
enum Trouble {
    /// The server can't respond now. It is asked again.
    Unavailable(String),
    /// The log is wrong, or the copy can't be written. A human must look at it.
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
    /// Verifies the whole copy. The hash of its first entry must be `genesis`.
    pub fn open(copy: K, genesis: Digest) -> Result<Self, LogFinding> {
        let expected = Expected { genesis: Some(genesis), ..Expected::default() };
        let log = VerifiedLog(Arc::new(RwLock::new(Verifier::new(expected))));
        let mut this = Self { log, copy };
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

    pub fn verified_log(&self) -> VerifiedLog {
        self.log.clone()
    }

    fn head(&self) -> Head {
        self.log.verifier(Verifier::head)
    }

    /// How many entries were verified.
    pub fn size(&self) -> u64 {
        self.head().position.get()
    }

    /// Verifies the next entry.
    fn add(&mut self, RawEntry { entry, payload }: RawEntry) -> Result<(), LogFinding> {
        let malformed =
            |error: &dyn ToString| LogFinding::from_fault(Fault::Malformed, error.to_string());
        let head = self.head();
        let leaf = leaf_hash(&entry);
        let parsed = EntryRef::parse(&entry).map_err(|error| malformed(&error))?;
        // The verifier would say that this entry was altered, but it belongs to another log.
        if Some(parsed.position) == head.position.next() && parsed.prev != head.leaf {
            return Err(forked(head.position.get(), head.leaf, parsed.prev));
        }
        let tree = {
            let mut verifier = self.log.0.write().unwrap_or_else(PoisonError::into_inner);
            verifier.extend(&entry, &payload)?;
            verifier.tree()
        };
        let recorded = RecordedEntry::read(&parsed, leaf, &payload)?;
        let actor = parsed.actor.to_owned();
        // Both are JSON, so they are UTF-8.
        let text = |bytes| String::from_utf8(bytes).map_err(|error| malformed(&error));
        let entry = text(entry)?;
        let payload = text(payload)?;
        self.copy.add(Verified { recorded, actor, entry, payload, tree })
    }

    fn store(&mut self) -> Result<(), LogFinding> {
        if self.copy.unstored() == 0 { Ok(()) } else { self.copy.store() }
    }

    /// Checks that the institution still shows the newest verified entry. Its hash covers all entries before it.
    fn check_same(&self, shown: &RawEntry) -> Result<(), LogFinding> {
        let newest = self.head();
        let now = leaf_hash(&shown.entry);
        if now == newest.leaf {
            return Ok(());
        }
        Err(forked(newest.position.get(), newest.leaf, now))
    }

    /// Compares a checkpoint that witnesses have signed with the verified log.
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
        let seen = checkpoint.head();
        let size = self.size();
        if seen.size > size {
            let message = format!(
                "witnesses have seen {} entries, and the institution shows only {size}",
                seen.size
            );
            return Err(LogFinding::at(Fault::Truncated, size, message));
        }
        self.copy.witnessed(&checkpoint, &policy)?;
        match self.copy.root(seen.size)? {
            Some(root) if root != seen.root => Err(forked(seen.size, root, seen.root)),
            // If these entries aren't stored yet, the next checkpoint covers them.
            Some(_) | None => Ok(()),
        }
    }

    /// Adds what an export has after the newest entry. Returns how many entries are new.
    pub fn read(
        &mut self,
        export: LogSource,
        checkpoint: Option<&Path>,
    ) -> Result<u64, LogFinding> {
        let size_before = self.size();
        if let Err(finding) = self.read_all(export, checkpoint) {
            // The finding matters more than whether it can be stored.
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

    /// Follows a server until the log is wrong. Gives `note` the reason whenever the server can't respond. Blocks, so
    /// it needs a thread without a runtime.
    pub fn follow(&mut self, server: &Client, mut note: impl FnMut(&str)) -> LogFinding {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = match runtime {
            Ok(runtime) => runtime,
            Err(error) => return LogFinding::unreadable(error),
        };
        // The first time, the server responds at once, so that the copy is soon known to be complete.
        let mut wait_s = 0;
        loop {
            let result = match self.catch_up(server, &runtime, wait_s) {
                Ok(()) => {
                    wait_s = MAX_WAIT_S;
                    self.copy.confirmed()
                }
                Err(Trouble::Unavailable(reason)) => {
                    note(&reason);
                    let recorded = self.copy.record_trouble(&reason);
                    thread::sleep(RETRY_PAUSE);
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
        }
    }

    /// Adds all that the server has now, or waits for the next entry for so many seconds.
    fn catch_up(
        &mut self,
        server: &Client,
        runtime: &Runtime,
        mut wait_s: u64,
    ) -> Result<(), Trouble> {
        // The checkpoint is read first, so that the server must then show all entries that it covers.
        let checkpoint = runtime.block_on(server.checkpoint())?;
        loop {
            let page = runtime.block_on(server.entries(self.size(), wait_s))?;
            let count = page.len();
            // New entries contain the hash of the one before them. Without any, that one is compared here.
            if count == 0 {
                self.check_newest(server, runtime)?;
            }
            for pair in page {
                self.add(pair)?;
            }
            self.store()?;
            if count < PAGE {
                break;
            }
            wait_s = 0;
        }
        match checkpoint.map_or(Ok(()), |text| self.check_checkpoint(&text)) {
            // The policy may have changed its witnesses after this checkpoint. The next one is compared again.
            Err(finding) if finding.fault == Fault::BadCheckpoint => {
                Err(Trouble::Unavailable(finding.message))
            }
            compared => Ok(compared?),
        }
    }

    /// Checks that the server still shows the newest entry that was verified.
    fn check_newest(&self, server: &Client, runtime: &Runtime) -> Result<(), Trouble> {
        let Some(before) = self.size().checked_sub(1) else { return Ok(()) };
        match runtime.block_on(server.entries(before, 0))?.first() {
            Some(shown) => Ok(self.check_same(shown)?),
            None => Err(rewound(self.size()).into()),
        }
    }
}
