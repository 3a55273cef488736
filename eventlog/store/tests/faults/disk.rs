//! A simulated disk with the faults of real ones. After a power failure, chance decides for each
//! sector that wasn't synced whether it is there.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Error, ErrorKind};

use crate::random::Random;

/// In bytes. A disk writes a sector completely or not at all.
const SECTOR: usize = 512;

/// What goes wrong between two starts. Numbers count calls since the start, from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// This sync fails. `forgotten` says whether the system drops what it couldn't write, like
    /// Linux. Then a later sync succeeds without it.
    SyncFails {
        at: u64,
        forgotten: bool,
    },
    /// From this sync on, syncs succeed but make nothing durable.
    SyncLies {
        from: u64,
    },
    /// All files together can't exceed this number of bytes.
    Full {
        bytes: usize,
    },
    /// This write fails after a part of it was made.
    WriteFails {
        at: u64,
    },
    ReadFails {
        at: u64,
    },
    /// This read returns only a part, so the caller must continue.
    ReadShort {
        at: u64,
    },
    /// The power fails in the middle of this changing call.
    PowerCut {
        at: u64,
    },
    /// The process is killed at this changing call. The system keeps what was written.
    Kill {
        at: u64,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    PowerCut,
    Kill,
}

/// A change of a file since its last sync.
enum Change {
    Write { offset: usize, bytes: Vec<u8> },
    Resize { len: usize },
}

#[derive(Default)]
struct File {
    /// What reads return.
    now: Vec<u8>,
    /// What is durable.
    durable: Vec<u8>,
    /// The changes that lead from `durable` to `now`, unless the system forgot some.
    changes: Vec<Change>,
    /// Whether the file's name is durable.
    named: bool,
    /// Whether the last sync reported success wrongly.
    owed: bool,
}

#[derive(Default)]
struct Calls {
    syncs: u64,
    writes: u64,
    reads: u64,
    changes: u64,
}

pub(crate) struct Disk {
    files: BTreeMap<String, File>,
    /// Removed files whose removal isn't durable yet.
    removed: BTreeMap<String, Vec<u8>>,
    random: Random,
    faults: Vec<Fault>,
    calls: Calls,
    /// The number of the current start. Handles from earlier ones are invalid.
    start: u64,
    down: Option<End>,
    fired: BTreeSet<&'static str>,
}

fn failed(what: &str) -> Error {
    Error::other(format!("injected: {what}"))
}

impl Disk {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            files: BTreeMap::new(),
            removed: BTreeMap::new(),
            random: Random::new(seed),
            faults: Vec::new(),
            calls: Calls::default(),
            start: 0,
            down: None,
            fired: BTreeSet::new(),
        }
    }

    pub(crate) fn start(&self) -> u64 {
        self.start
    }

    /// The faults that happened since the last start.
    pub(crate) fn fired(&self) -> &BTreeSet<&'static str> {
        &self.fired
    }

    /// Sets the faults that will happen from now on.
    pub(crate) fn arm(&mut self, faults: Vec<Fault>) {
        self.faults = faults;
        self.calls = Calls::default();
        self.fired = BTreeSet::new();
    }

    /// The size of all files in bytes.
    pub(crate) fn used(&self) -> usize {
        self.files.values().map(|file| file.now.len()).sum()
    }

    /// Whether the last sync of a file reported success wrongly.
    pub(crate) fn owes(&self) -> bool {
        self.files.values().any(|file| file.owed)
    }

    /// Ends the current run, if it hasn't ended, and starts the next one with other faults. Returns
    /// how it ended.
    pub(crate) fn restart(&mut self, end: End, faults: Vec<Fault>) -> End {
        let end = self.down.take().unwrap_or(end);
        if end == End::PowerCut {
            self.lose_what_was_not_synced();
        }
        self.start += 1;
        self.faults = faults;
        self.calls = Calls::default();
        self.fired = BTreeSet::new();
        end
    }

    fn lose_what_was_not_synced(&mut self) {
        for (name, durable) in std::mem::take(&mut self.removed) {
            if !self.files.contains_key(&name) && self.random.once_in(2) {
                let now = durable.clone();
                let restored = File { now, durable, changes: Vec::new(), named: true, owed: false };
                self.files.insert(name, restored);
            }
        }
        let random = &mut self.random;
        self.files.retain(|_, file| file.named || random.once_in(2));
        for file in self.files.values_mut() {
            file.settle(random);
        }
    }

    fn alive(&self, start: u64) -> Result<(), Error> {
        if self.down.is_some() || start != self.start {
            return Err(failed("this host is down"));
        }
        Ok(())
    }

    /// Counts a call that changes the disk. Returns `false` if the host goes down in its middle.
    fn begin_change(&mut self, start: u64) -> Result<bool, Error> {
        self.alive(start)?;
        self.calls.changes += 1;
        let now = self.calls.changes;
        for fault in &self.faults {
            let end = match fault {
                Fault::PowerCut { at } if *at == now => End::PowerCut,
                Fault::Kill { at } if *at == now => End::Kill,
                _ => continue,
            };
            self.down = Some(end);
            self.fired.insert(if end == End::Kill { "kill" } else { "power cut" });
        }
        Ok(self.down.is_none())
    }

    pub(crate) fn open(&mut self, name: &str, create: bool, start: u64) -> Result<(), Error> {
        self.alive(start)?;
        if !create && !self.files.contains_key(name) {
            return Err(ErrorKind::NotFound.into());
        }
        self.files.entry(name.to_owned()).or_default();
        Ok(())
    }

    pub(crate) fn exists(&self, name: &str) -> bool {
        self.files.contains_key(name)
    }

    pub(crate) fn remove(&mut self, name: &str) -> Result<(), Error> {
        let start = self.start;
        self.begin_change(start)?;
        let file = self.files.remove(name).ok_or(ErrorKind::NotFound)?;
        if file.named {
            self.removed.insert(name.to_owned(), file.durable);
        }
        Ok(())
    }

    pub(crate) fn len(&self, name: &str, start: u64) -> Result<usize, Error> {
        self.alive(start)?;
        Ok(self.files.get(name).map_or(0, |file| file.now.len()))
    }

    /// Reads all or a part, like a real system. 0 bytes mean the end of the file.
    pub(crate) fn read(
        &mut self,
        name: &str,
        offset: usize,
        out: &mut [u8],
        start: u64,
    ) -> Result<usize, Error> {
        self.alive(start)?;
        self.calls.reads += 1;
        let now = self.calls.reads;
        let mut available = self.files.get(name).map_or(0, |file| file.now.len());
        if self.faults.contains(&Fault::ReadFails { at: now }) {
            self.fired.insert("failing read");
            return Err(failed("a read failed"));
        }
        if self.faults.contains(&Fault::ReadShort { at: now }) {
            self.fired.insert("short read");
            available = available.min(offset + 1 + self.random.index(out.len()));
        }
        let file = self.files.get(name).ok_or(ErrorKind::NotFound)?;
        let from = offset.min(available);
        let got = &file.now[from..available.min(offset + out.len())];
        out[..got.len()].copy_from_slice(got);
        Ok(got.len())
    }

    pub(crate) fn write(
        &mut self,
        name: &str,
        offset: usize,
        bytes: &[u8],
        start: u64,
    ) -> Result<(), Error> {
        let runs = self.begin_change(start)?;
        self.calls.writes += 1;
        let now = self.calls.writes;
        let in_part = bytes.len() / 2;
        if !runs {
            self.apply(name, Change::Write { offset, bytes: bytes[..in_part].to_vec() });
            return Err(failed("this host went down in a write"));
        }
        for fault in self.faults.clone() {
            match fault {
                Fault::WriteFails { at } if at == now => {
                    self.apply(name, Change::Write { offset, bytes: bytes[..in_part].to_vec() });
                    self.fired.insert("failing write");
                    return Err(failed("a write failed"));
                }
                Fault::Full { bytes: most } if self.grown(name, offset + bytes.len()) > most => {
                    self.fired.insert("full disk");
                    // `sqlite-vfs` reports this kind to SQLite as a full disk.
                    return Err(ErrorKind::WriteZero.into());
                }
                _ => {}
            }
        }
        self.apply(name, Change::Write { offset, bytes: bytes.to_vec() });
        Ok(())
    }

    /// The size of all files after this one grows to `end`. 0 if it doesn't grow.
    fn grown(&self, name: &str, end: usize) -> usize {
        let size = self.files.get(name).map_or(0, |file| file.now.len());
        if end <= size {
            return 0;
        }
        self.used() + end - size
    }

    pub(crate) fn resize(&mut self, name: &str, len: usize, start: u64) -> Result<(), Error> {
        if !self.begin_change(start)? {
            return Err(failed("this host went down in a resize"));
        }
        let full = |fault: &Fault| matches!(fault, Fault::Full { bytes } if self.grown(name, len) > *bytes);
        if self.faults.iter().any(full) {
            self.fired.insert("full disk");
            return Err(failed("the disk is full"));
        }
        self.apply(name, Change::Resize { len });
        Ok(())
    }

    fn apply(&mut self, name: &str, change: Change) {
        if let Some(file) = self.files.get_mut(name) {
            change.apply(&mut file.now);
            file.changes.push(change);
        }
    }

    /// Writes each byte of a file again, and syncs it. Does nothing if the file doesn't exist.
    pub(crate) fn write_again(&mut self, name: &str) -> Result<(), Error> {
        let start = self.start;
        let Some(file) = self.files.get(name) else { return self.alive(start) };
        let bytes = file.now.clone();
        self.write(name, 0, &bytes, start)?;
        self.sync(name, start)
    }

    pub(crate) fn sync(&mut self, name: &str, start: u64) -> Result<(), Error> {
        if !self.begin_change(start)? {
            return Err(failed("this host went down in a sync"));
        }
        self.calls.syncs += 1;
        let now = self.calls.syncs;
        for fault in self.faults.clone() {
            match fault {
                Fault::SyncFails { at, forgotten } if at == now => {
                    self.fired.insert("failing sync");
                    if let Some(file) = self.files.get_mut(name).filter(|_| forgotten) {
                        file.changes.clear();
                    }
                    return Err(failed("a sync failed"));
                }
                Fault::SyncLies { from } if now >= from => {
                    self.fired.insert("lying sync");
                    if let Some(file) = self.files.get_mut(name) {
                        file.owed = true;
                    }
                    return Ok(());
                }
                _ => {}
            }
        }
        if let Some(file) = self.files.get_mut(name) {
            for change in std::mem::take(&mut file.changes) {
                change.apply(&mut file.durable);
            }
            file.owed = false;
            // SQLite syncs the directory with the first sync of a new file.
            if !file.named {
                file.named = true;
                self.removed.clear();
            }
        }
        Ok(())
    }
}

impl Change {
    fn apply(&self, to: &mut Vec<u8>) {
        match self {
            Self::Write { offset, bytes } => {
                let end = offset + bytes.len();
                if to.len() < end {
                    to.resize(end, 0);
                }
                to[*offset..end].copy_from_slice(bytes);
            }
            Self::Resize { len } => to.resize(*len, 0),
        }
    }
}

impl File {
    /// Decides which changes survive a power failure: none, all, the first ones, or any of them,
    /// with each sector separately.
    fn settle(&mut self, random: &mut Random) {
        let changes = std::mem::take(&mut self.changes);
        let first = random.index(changes.len() + 1);
        let way = random.below(4);
        for (at, change) in changes.iter().enumerate() {
            match way {
                1 => change.apply(&mut self.durable),
                2 if at < first => change.apply(&mut self.durable),
                2 if at == first => change.apply_torn(&mut self.durable, random),
                3 => change.apply_torn(&mut self.durable, random),
                _ => {}
            }
        }
        self.now.clone_from(&self.durable);
    }
}

impl Change {
    fn apply_torn(&self, to: &mut Vec<u8>, random: &mut Random) {
        match self {
            Self::Write { offset, bytes } => {
                let mut at = *offset;
                let end = offset + bytes.len();
                while at < end {
                    let next = ((at / SECTOR + 1) * SECTOR).min(end);
                    if random.once_in(2) {
                        let bytes = bytes[at - offset..next - offset].to_vec();
                        Self::Write { offset: at, bytes }.apply(to);
                    }
                    at = next;
                }
            }
            Self::Resize { .. } if random.once_in(2) => self.apply(to),
            Self::Resize { .. } => {}
        }
    }
}
