//! A SQLite VFS (virtual file system) backed by simulated disks. Each [`Host`] owns one directory,
//! and files are routed to hosts by path, so tests can run in parallel. Only the lock file next to
//! a log is a real file.

use std::collections::BTreeMap;
use std::io::{Error, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use sqlite_vfs::{DatabaseHandle, LockKind, OpenAccess, OpenOptions, Vfs};

use strongroom_store::{OpenError, SqliteLog, StoreOptions};

use crate::disk::{Disk, End, Fault};
use crate::gate::Gate;
use crate::shared_memory::{Index, Shared};

/// A simulated host: a disk and the memory that its processes share.
pub(crate) struct Host {
    directory: String,
    disk: Mutex<Disk>,
    memory: Mutex<Memory>,
    pub(crate) gate: Gate,
}

/// File locks and WAL indexes, which are lost when the host restarts.
#[derive(Default)]
struct Memory {
    locks: BTreeMap<String, Vec<(u64, LockKind)>>,
    indexes: BTreeMap<String, Arc<Mutex<Shared>>>,
    handles: u64,
}

type Hosts = Mutex<BTreeMap<String, Arc<Host>>>;

/// Returns the hosts by directory. Registers the VFS on first use.
fn hosts() -> &'static Hosts {
    static HOSTS: OnceLock<Hosts> = OnceLock::new();
    HOSTS.get_or_init(|| {
        // Make it the process's default VFS, so that production code opens the log unmodified.
        sqlite_vfs::register("strongroom-faults", SimulatedVfs, true).unwrap();
        Mutex::default()
    })
}

impl Host {
    /// Creates a host that serves all files in `directory`, until [`Self::unregister`] is called.
    pub(crate) fn new(directory: &str, seed: u64) -> Arc<Self> {
        let host = Arc::new(Self {
            directory: directory.to_owned(),
            disk: Mutex::new(Disk::new(seed)),
            memory: Mutex::default(),
            gate: Gate::default(),
        });
        hosts().lock().unwrap().insert(directory.to_owned(), Arc::clone(&host));
        host
    }

    pub(crate) fn disk(&self) -> MutexGuard<'_, Disk> {
        self.disk.lock().unwrap()
    }

    /// Calls [`Disk::restart`] and clears the shared memory.
    pub(crate) fn restart(&self, end: End, faults: Vec<Fault>) -> End {
        *self.memory.lock().unwrap() = Memory::default();
        self.disk().restart(end, faults)
    }

    /// Opens this host's log.
    ///
    /// Production code first rewrites any existing WAL directly, bypassing SQLite and therefore
    /// this VFS (`rewrite_wal` in `eventlog/store/src/sqlite/schema.rs`). That step is simulated
    /// here.
    pub(crate) fn open(&self, options: &StoreOptions) -> Result<SqliteLog, OpenError> {
        let path = format!("{}/log.db", self.directory);
        let written = self.disk().rewrite_and_sync(&format!("{path}-wal"));
        written.map_err(|error| OpenError::Unavailable(error.to_string()))?;
        SqliteLog::open_with(path, options)
    }

    /// Tries to open the log while it is already open, as a second process would.
    pub(crate) fn open_second(&self, options: &StoreOptions) -> Result<SqliteLog, OpenError> {
        SqliteLog::open_with(format!("{}/log.db", self.directory), options)
    }

    /// Removes the host from the registry, so that its memory can be freed.
    pub(crate) fn unregister(&self) {
        hosts().lock().unwrap().remove(&self.directory);
    }
}

fn host_of(path: &str) -> Result<Arc<Host>, Error> {
    let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
    let host = hosts().lock().unwrap().get(directory).map(Arc::clone);
    host.ok_or_else(|| Error::other(format!("no host has {path}")))
}

struct SimulatedVfs;

/// An open file on a simulated host.
pub(crate) struct Handle {
    host: Arc<Host>,
    name: String,
    id: u64,
    /// The value of [`Disk::start`] when the file was opened.
    start: u64,
    writable: bool,
    lock: LockKind,
}

impl Vfs for SimulatedVfs {
    type Handle = Handle;

    fn open(&self, name: &str, options: OpenOptions) -> Result<Handle, Error> {
        let host = host_of(name)?;
        let create = matches!(options.access, OpenAccess::Create | OpenAccess::CreateNew);
        let start = host.disk().start();
        host.disk().open(name, create, start)?;
        let id = {
            let mut memory = host.memory.lock().unwrap();
            memory.handles += 1;
            memory.handles
        };
        let writable = options.access != OpenAccess::Read;
        Ok(Handle { host, name: name.to_owned(), id, start, writable, lock: LockKind::None })
    }

    fn delete(&self, name: &str) -> Result<(), Error> {
        host_of(name)?.disk().remove(name)
    }

    fn exists(&self, name: &str) -> Result<bool, Error> {
        Ok(host_of(name)?.disk().exists(name))
    }

    fn temporary_name(&self) -> String {
        // The log needs no temporary files, because its statements sort only data that fits in
        // memory.
        "nowhere/temporary".to_owned()
    }

    /// Returns constant bytes, so that behavior depends only on the seed.
    fn random(&self, buffer: &mut [i8]) {
        buffer.fill(7);
    }

    fn sleep(&self, duration: Duration) -> Duration {
        std::thread::sleep(duration);
        duration
    }
}

impl Handle {
    /// Whether the host hasn't restarted since the file was opened.
    fn is_current(&self) -> bool {
        self.start == self.host.disk().start()
    }

    /// Moves this handle to the level `lock`. Returns `false` if SQLite's locking rules forbid
    /// that.
    fn set_lock(&mut self, lock: LockKind) -> bool {
        let mut memory = self.host.memory.lock().unwrap();
        let holders = memory.locks.entry(self.name.clone()).or_default();
        let others = || holders.iter().filter(|(id, _)| *id != self.id);
        let free = match lock {
            LockKind::None => true,
            LockKind::Shared => others().all(|(_, held)| *held < LockKind::Pending),
            LockKind::Reserved => {
                self.writable && others().all(|(_, held)| *held < LockKind::Reserved)
            }
            LockKind::Pending | LockKind::Exclusive => {
                self.writable && others().all(|(_, held)| *held == LockKind::None)
            }
        };
        if free {
            holders.retain(|(id, _)| *id != self.id);
            holders.push((self.id, lock));
            self.lock = lock;
        }
        free
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        if self.is_current() {
            self.set_lock(LockKind::None);
        }
    }
}

impl DatabaseHandle for Handle {
    type WalIndex = Index;

    fn size(&self) -> Result<u64, Error> {
        let len = self.host.disk().len(&self.name, self.start)?;
        Ok(u64::try_from(len).unwrap())
    }

    fn read_exact_at(&mut self, out: &mut [u8], offset: u64) -> Result<(), Error> {
        let offset = usize::try_from(offset).unwrap();
        let mut got = 0;
        // Retry short reads until end of file, as SQLite's Unix VFS does.
        while got < out.len() {
            match self.host.disk().read(&self.name, offset + got, &mut out[got..], self.start)? {
                0 => {
                    out[got..].fill(0);
                    return Err(ErrorKind::UnexpectedEof.into());
                }
                more => got += more,
            }
        }
        Ok(())
    }

    fn write_all_at(&mut self, bytes: &[u8], offset: u64) -> Result<(), Error> {
        let offset = usize::try_from(offset).unwrap();
        self.host.disk().write(&self.name, offset, bytes, self.start)
    }

    fn sync(&mut self, _data_only: bool) -> Result<(), Error> {
        self.host.disk().sync(&self.name, self.start)
    }

    fn set_len(&mut self, size: u64) -> Result<(), Error> {
        let size = usize::try_from(size).unwrap();
        self.host.disk().resize(&self.name, size, self.start)
    }

    fn lock(&mut self, lock: LockKind) -> Result<bool, Error> {
        Ok(self.is_current() && self.set_lock(lock))
    }

    fn unlock(&mut self, lock: LockKind) -> Result<bool, Error> {
        if self.is_current() {
            self.set_lock(lock);
        }
        Ok(true)
    }

    fn reserved(&mut self) -> Result<bool, Error> {
        let memory = self.host.memory.lock().unwrap();
        let holders = memory.locks.get(&self.name).into_iter().flatten();
        Ok(holders.into_iter().any(|(_, held)| *held >= LockKind::Reserved))
    }

    fn current_lock(&self) -> Result<LockKind, Error> {
        Ok(self.lock)
    }

    fn wal_index(&self, _readonly: bool) -> Result<Index, Error> {
        let mut memory = self.host.memory.lock().unwrap();
        let shared = memory.indexes.entry(self.name.clone()).or_default();
        Ok(Index::new(Arc::clone(shared), self.host.gate.clone()))
    }
}
