//! A simulated disk with injectable faults, which `vfs.rs` exposes to SQLite.
//!
//! Each file has cached contents, which reads return, and durable contents, which a sync updates.
//! After a power cut, a seeded generator decides which unsynced sectors survive.
//!
//! A *run* lasts from one start of the host to a power cut or kill. I/O methods take the `start`
//! number under which the file was opened, and fail if the host has restarted since.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Error, ErrorKind};
use strongroom_testkit::random::Random;

/// Sector size in bytes. A sector is written atomically.
const SECTOR: usize = 512;

/// A fault to inject. `at` and `from` count calls of the relevant kind, from 1, since the fault was
/// armed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// This sync fails. With `drops_dirty`, the OS also discards the pending writes, as Linux does,
    /// so a later sync succeeds without persisting them.
    SyncFails { at: u64, drops_dirty: bool },
    /// From this sync on, syncs report success but persist nothing.
    SyncLies { from: u64 },
    /// Growing the files beyond this total size fails.
    Full { bytes: usize },
    /// This write fails after writing half of its bytes.
    WriteFails { at: u64 },
    /// This read fails.
    ReadFails { at: u64 },
    /// This read may return fewer bytes than requested, so the caller must read again.
    ReadShort { at: u64 },
    /// The power fails during this mutating call (write, resize, sync or removal).
    PowerCut { at: u64 },
    /// The process is killed during this mutating call. The OS cache survives.
    Kill { at: u64 },
}

/// How a run ends. A power cut can lose unsynced writes, whereas a kill cannot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    PowerCut,
    Kill,
}

/// A modification of a file since its last sync.
enum DiskChange {
    Write { offset: usize, bytes: Vec<u8> },
    Resize { len: usize },
}

#[derive(Default)]
struct File {
    /// The cached contents, which reads return.
    now: Vec<u8>,
    /// The contents that are certain to survive a power cut.
    durable: Vec<u8>,
    /// The unsynced changes from `durable` to `now`, except any that a failed sync dropped.
    changes: Vec<DiskChange>,
    /// Whether the file's directory entry is durable.
    named: bool,
    /// Whether the last sync falsely reported success.
    sync_lied: bool,
}

/// Call counters that trigger the armed faults.
#[derive(Default)]
struct Calls {
    syncs: u64,
    writes: u64,
    reads: u64,
    /// All mutating calls.
    changes: u64,
}

/// The files of one simulated host, and the faults armed for its current run.
pub(crate) struct Disk {
    files: BTreeMap<String, File>,
    /// Removed files whose removal isn't durable yet.
    removed: BTreeMap<String, Vec<u8>>,
    random: Random,
    faults: Vec<Fault>,
    calls: Calls,
    /// Incremented on each restart, which invalidates older handles.
    start: u64,
    /// Set once a fault has ended the current run.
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

    /// The current run's number, which handles pass to the I/O methods.
    pub(crate) fn start(&self) -> u64 {
        self.start
    }

    /// The names of the faults that have fired since the last [`Self::arm`] or restart.
    pub(crate) fn fired(&self) -> &BTreeSet<&'static str> {
        &self.fired
    }

    /// Replaces the armed faults and resets the call counters.
    pub(crate) fn arm(&mut self, faults: Vec<Fault>) {
        self.faults = faults;
        self.calls = Calls::default();
        self.fired = BTreeSet::new();
    }

    /// The total size of all files in bytes.
    pub(crate) fn used(&self) -> usize {
        self.files.values().map(|file| file.now.len()).sum()
    }

    /// Whether any file's last sync falsely reported success.
    pub(crate) fn has_lying_sync(&self) -> bool {
        self.files.values().any(|file| file.sync_lied)
    }

    /// Ends the current run with `end`, unless a fault already ended it, and starts the next with
    /// `faults` armed. Returns how the run actually ended.
    pub(crate) fn restart(&mut self, end: End, faults: Vec<Fault>) -> End {
        let end = self.down.take().unwrap_or(end);
        if end == End::PowerCut {
            self.drop_unsynced_writes();
        }
        self.start += 1;
        self.faults = faults;
        self.calls = Calls::default();
        self.fired = BTreeSet::new();
        end
    }

    /// Simulates a power cut: unsynced removals, creations and writes each may or may not survive.
    fn drop_unsynced_writes(&mut self) {
        for (name, durable) in std::mem::take(&mut self.removed) {
            if !self.files.contains_key(&name) && self.random.once_in(2) {
                let now = durable.clone();
                let restored =
                    File { now, durable, changes: Vec::new(), named: true, sync_lied: false };
                self.files.insert(name, restored);
            }
        }
        let random = &mut self.random;
        self.files.retain(|_, file| file.named || random.once_in(2));
        for file in self.files.values_mut() {
            file.apply_power_cut(random);
        }
    }

    /// Fails if the host is down or has restarted since `start`.
    fn alive(&self, start: u64) -> Result<(), Error> {
        if self.down.is_some() || start != self.start {
            return Err(failed("this host is down"));
        }
        Ok(())
    }

    /// Counts a mutating call. Returns `false` if the host goes down during it.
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

    /// Reads like `pread`: the result may be short, and 0 means end of file.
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
            self.apply(name, DiskChange::Write { offset, bytes: bytes[..in_part].to_vec() });
            return Err(failed("this host went down in a write"));
        }
        for fault in self.faults.clone() {
            match fault {
                Fault::WriteFails { at } if at == now => {
                    self.apply(
                        name,
                        DiskChange::Write { offset, bytes: bytes[..in_part].to_vec() },
                    );
                    self.fired.insert("failing write");
                    return Err(failed("a write failed"));
                }
                Fault::Full { bytes: max } if self.grown(name, offset + bytes.len()) > max => {
                    self.fired.insert("full disk");
                    // `sqlite-vfs` reports this error kind to SQLite as a full disk.
                    return Err(ErrorKind::WriteZero.into());
                }
                _ => {}
            }
        }
        self.apply(name, DiskChange::Write { offset, bytes: bytes.to_vec() });
        Ok(())
    }

    /// The total size of all files if `name` grew to `end` bytes, or 0 if it is already that large.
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
        self.apply(name, DiskChange::Resize { len });
        Ok(())
    }

    fn apply(&mut self, name: &str, change: DiskChange) {
        if let Some(file) = self.files.get_mut(name) {
            change.apply(&mut file.now);
            file.changes.push(change);
        }
    }

    /// Rewrites a whole file and syncs it, making its cached contents durable. Does nothing if the
    /// file doesn't exist.
    pub(crate) fn rewrite_and_sync(&mut self, name: &str) -> Result<(), Error> {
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
                Fault::SyncFails { at, drops_dirty } if at == now => {
                    self.fired.insert("failing sync");
                    if let Some(file) = self.files.get_mut(name).filter(|_| drops_dirty) {
                        file.changes.clear();
                    }
                    return Err(failed("a sync failed"));
                }
                Fault::SyncLies { from } if now >= from => {
                    self.fired.insert("lying sync");
                    if let Some(file) = self.files.get_mut(name) {
                        file.sync_lied = true;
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
            file.sync_lied = false;
            // SQLite syncs the directory with the first sync of a new file.
            if !file.named {
                file.named = true;
                self.removed.clear();
            }
        }
        Ok(())
    }
}

impl DiskChange {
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
    /// Picks which unsynced changes survive a power cut: none, all, a prefix that ends in a torn
    /// write, or a random subset of sectors.
    fn apply_power_cut(&mut self, random: &mut Random) {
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

impl DiskChange {
    /// Applies each sector of a write, or a whole resize, with probability 1/2.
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
