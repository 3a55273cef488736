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
pub(crate) struct Machine {
    directory: String,
    disk: Mutex<Disk>,
    memory: Mutex<Memory>,
    pub(crate) gate: Gate,
}

/// Lost when the machine restarts.
#[derive(Default)]
struct Memory {
    locks: BTreeMap<String, Vec<(u64, LockKind)>>,
    indexes: BTreeMap<String, Arc<Mutex<Shared>>>,
    handles: u64,
}

type Machines = Mutex<BTreeMap<String, Arc<Machine>>>;

fn machines() -> &'static Machines {
    static MACHINES: OnceLock<Machines> = OnceLock::new();
    MACHINES.get_or_init(|| {
        // The default of this process, so that the product opens its log as usual.
        sqlite_vfs::register("strongroom-faults", Machinery, true).unwrap();
        Mutex::default()
    })
}

impl Machine {
    pub(crate) fn new(directory: &str, seed: u64) -> Arc<Self> {
        let machine = Arc::new(Self {
            directory: directory.to_owned(),
            disk: Mutex::new(Disk::new(seed)),
            memory: Mutex::default(),
            gate: Gate::default(),
        });
        machines().lock().unwrap().insert(directory.to_owned(), Arc::clone(&machine));
        machine
    }

    pub(crate) fn disk(&self) -> MutexGuard<'_, Disk> {
        self.disk.lock().unwrap()
    }

    /// See [`Disk::restart`]. The shared memory is lost too.
    pub(crate) fn restart(&self, end: End, faults: Vec<Fault>) -> End {
        *self.memory.lock().unwrap() = Memory::default();
        self.disk().restart(end, faults)
    }

    /// Opens the log of this machine.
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
        machines().lock().unwrap().remove(&self.directory);
    }
}

fn machine_of(path: &str) -> Result<Arc<Machine>, Error> {
    let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
    let machine = machines().lock().unwrap().get(directory).map(Arc::clone);
    machine.ok_or_else(|| Error::other(format!("no machine has {path}")))
}

struct Machinery;

pub(crate) struct Handle {
    machine: Arc<Machine>,
    name: String,
    id: u64,
    start: u64,
    writable: bool,
    lock: LockKind,
}

impl Vfs for Machinery {
    type Handle = Handle;

    fn open(&self, name: &str, options: OpenOptions) -> Result<Handle, Error> {
        let machine = machine_of(name)?;
        let create = matches!(options.access, OpenAccess::Create | OpenAccess::CreateNew);
        let start = machine.disk().start();
        machine.disk().open(name, create, start)?;
        let id = {
            let mut memory = machine.memory.lock().unwrap();
            memory.handles += 1;
            memory.handles
        };
        let writable = options.access != OpenAccess::Read;
        Ok(Handle { machine, name: name.to_owned(), id, start, writable, lock: LockKind::None })
    }

    fn delete(&self, name: &str) -> Result<(), Error> {
        machine_of(name)?.disk().remove(name)
    }

    fn exists(&self, name: &str) -> Result<bool, Error> {
        Ok(machine_of(name)?.disk().exists(name))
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
    /// Whether the machine hasn't restarted since the file was opened.
    fn is_current(&self) -> bool {
        self.start == self.machine.disk().start()
    }

    fn take(&mut self, lock: LockKind) -> bool {
        let mut memory = self.machine.memory.lock().unwrap();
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
        let len = self.machine.disk().len(&self.name, self.start)?;
        Ok(u64::try_from(len).unwrap())
    }

    fn read_exact_at(&mut self, out: &mut [u8], offset: u64) -> Result<(), Error> {
        let offset = usize::try_from(offset).unwrap();
        let mut got = 0;
        // Reads on until nothing comes, like SQLite's own code for Unix.
        while got < out.len() {
            match self.machine.disk().read(&self.name, offset + got, &mut out[got..], self.start)? {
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
        self.machine.disk().write(&self.name, offset, bytes, self.start)
    }

    fn sync(&mut self, _data_only: bool) -> Result<(), Error> {
        self.machine.disk().sync(&self.name, self.start)
    }

    fn set_len(&mut self, size: u64) -> Result<(), Error> {
        let size = usize::try_from(size).unwrap();
        self.machine.disk().resize(&self.name, size, self.start)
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
        let memory = self.machine.memory.lock().unwrap();
        let holders = memory.locks.get(&self.name).into_iter().flatten();
        Ok(holders.into_iter().any(|(_, held)| *held >= LockKind::Reserved))
    }

    fn current_lock(&self) -> Result<LockKind, Error> {
        Ok(self.lock)
    }

    fn wal_index(&self, _readonly: bool) -> Result<Index, Error> {
        let mut memory = self.machine.memory.lock().unwrap();
        let shared = memory.indexes.entry(self.name.clone()).or_default();
        Ok(Index::new(Arc::clone(shared), self.machine.gate.clone()))
    }
}
