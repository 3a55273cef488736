//! The simulated disks as a file system for SQLite. Only the lock file beside a log is a real file.

use std::collections::BTreeMap;
use std::io::{Error, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use sqlite_vfs::{DatabaseHandle, LockKind, OpenAccess, OpenOptions, Vfs};

use strongroom_store::{OpenError, SqliteLog, StoreOptions};

use crate::disk::{Disk, End, Fault};
use crate::gate::Gate;
use crate::shared_memory::{Index, Shared};

/// A disk, and the memory that its processes share.
pub(crate) struct Host {
    directory: String,
    disk: Mutex<Disk>,
    memory: Mutex<Memory>,
    pub(crate) gate: Gate,
}

/// Lost when the host restarts.
#[derive(Default)]
struct Memory {
    locks: BTreeMap<String, Vec<(u64, LockKind)>>,
    indexes: BTreeMap<String, Arc<Mutex<Shared>>>,
    handles: u64,
}

type Hosts = Mutex<BTreeMap<String, Arc<Host>>>;

fn hosts() -> &'static Hosts {
    static HOSTS: OnceLock<Hosts> = OnceLock::new();
    HOSTS.get_or_init(|| {
        // The default of this process, so that the product opens its log as usual.
        sqlite_vfs::register("strongroom-faults", Machinery, true).unwrap();
        Mutex::default()
    })
}

impl Host {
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

    /// See [`Disk::restart`]. The shared memory is lost too.
    pub(crate) fn restart(&self, end: End, faults: Vec<Fault>) -> End {
        *self.memory.lock().unwrap() = Memory::default();
        self.disk().restart(end, faults)
    }

    /// Opens the log of this host.
    ///
    /// The product rewrites an existing WAL without SQLite before it opens the log (`rewrite_wal`
    /// in `eventlog/store/src/sqlite/schema.rs`). This step is simulated here.
    pub(crate) fn open(&self, options: &StoreOptions) -> Result<SqliteLog, OpenError> {
        let path = format!("{}/log.db", self.directory);
        let written = self.disk().write_again(&format!("{path}-wal"));
        written.map_err(|error| OpenError::Unavailable(error.to_string()))?;
        SqliteLog::open_with(path, options)
    }

    /// Opens the log like a second process, while it is open.
    pub(crate) fn open_second(&self, options: &StoreOptions) -> Result<SqliteLog, OpenError> {
        SqliteLog::open_with(format!("{}/log.db", self.directory), options)
    }

    pub(crate) fn scrap(&self) {
        hosts().lock().unwrap().remove(&self.directory);
    }
}

fn host_of(path: &str) -> Result<Arc<Host>, Error> {
    let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
    let host = hosts().lock().unwrap().get(directory).map(Arc::clone);
    host.ok_or_else(|| Error::other(format!("no host has {path}")))
}

struct Machinery;

pub(crate) struct Handle {
    host: Arc<Host>,
    name: String,
    id: u64,
    start: u64,
    writable: bool,
    lock: LockKind,
}

impl Vfs for Machinery {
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
        // A log needs no temporary files, because its statements sort only what fits into memory.
        "nowhere/temporary".to_owned()
    }

    /// Always the same, because only the seed may decide what happens.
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

    fn take(&mut self, lock: LockKind) -> bool {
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
            self.take(LockKind::None);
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
        // Reads on until nothing comes, like SQLite's own code for Unix.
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
        Ok(self.is_current() && self.take(lock))
    }

    fn unlock(&mut self, lock: LockKind) -> Result<bool, Error> {
        if self.is_current() {
            self.take(lock);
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
