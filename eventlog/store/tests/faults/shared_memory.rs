//! Simulates SQLite's WAL index, the shared memory that all connections on a host use to coordinate
//! access to the write-ahead log. It is discarded when the last connection closes, and SQLite then
//! rebuilds it.

use std::collections::BTreeMap;
use std::io::Error;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use sqlite_vfs::wip::{WalIndex, WalIndexLock};

use crate::gate::Gate;

/// Size of one WAL index region in bytes.
const REGION: usize = 32768;
/// Granularity of write-back in bytes. SQLite writes aligned words that are never longer than this.
const PIECE: usize = 32;

/// The WAL index of one database.
#[derive(Default)]
pub(crate) struct Shared {
    /// Each region's version, incremented on every change, and its contents.
    regions: BTreeMap<u32, (u64, Box<[u8]>)>,
    /// For each lock slot, the connections that hold it and in which mode.
    held: BTreeMap<u8, Vec<(u64, WalIndexLock)>>,
    /// The number of open connections.
    connections: u64,
    /// The number of connections ever opened, used to assign IDs.
    made: u64,
}

/// One connection's view of the index. `sqlite-vfs` always copies the index wholesale, so only the
/// pieces that this connection changed are written back.
pub(crate) struct Index {
    id: u64,
    shared: Arc<Mutex<Shared>>,
    gate: Gate,
    /// Each region's version and contents as this connection last saw them.
    seen: BTreeMap<u32, (u64, Box<[u8]>)>,
}

impl Index {
    pub(crate) fn new(shared: Arc<Mutex<Shared>>, gate: Gate) -> Self {
        let id = {
            let mut shared = shared.lock().unwrap();
            shared.connections += 1;
            shared.made += 1;
            shared.made
        };
        Self { id, shared, gate, seen: BTreeMap::new() }
    }
}

impl Drop for Index {
    fn drop(&mut self) {
        let mut shared = self.shared.lock().unwrap();
        for holders in shared.held.values_mut() {
            holders.retain(|(id, _)| *id != self.id);
        }
        shared.connections -= 1;
        if shared.connections == 0 {
            shared.regions.clear();
        }
    }
}

impl WalIndex for Index {
    fn map(&mut self, region: u32) -> Result<[u8; REGION], Error> {
        let mut shared = self.shared.lock().unwrap();
        let fresh = || (0, vec![0; REGION].into_boxed_slice());
        let (version, bytes) = shared.regions.entry(region).or_insert_with(fresh);
        self.seen.insert(region, (*version, bytes.clone()));
        let mut out = [0; REGION];
        out.copy_from_slice(bytes);
        Ok(out)
    }

    fn lock(&mut self, slots: Range<u8>, lock: WalIndexLock) -> Result<bool, Error> {
        // SQLite takes a shared lock before it reads, so this is where tests pause the log's writer
        // thread.
        if lock == WalIndexLock::Shared {
            self.gate.pass();
        }
        let mut shared = self.shared.lock().unwrap();
        let others = |slot: &u8| {
            shared.held.get(slot).into_iter().flatten().filter(|(id, _)| *id != self.id)
        };
        let free = slots.clone().all(|slot| match lock {
            WalIndexLock::None => true,
            WalIndexLock::Shared => others(&slot).all(|(_, how)| *how == WalIndexLock::Shared),
            WalIndexLock::Exclusive => others(&slot).next().is_none(),
        });
        if free {
            for slot in slots {
                let holders = shared.held.entry(slot).or_default();
                holders.retain(|(id, _)| *id != self.id);
                if lock != WalIndexLock::None {
                    holders.push((self.id, lock));
                }
            }
        }
        Ok(free)
    }

    fn delete(self) -> Result<(), Error> {
        Ok(())
    }

    fn pull(&mut self, region: u32, data: &mut [u8; REGION]) -> Result<(), Error> {
        let shared = self.shared.lock().unwrap();
        if let Some((version, bytes)) = shared.regions.get(&region) {
            let (seen, copy) = self.seen.entry(region).or_insert_with(|| (0, bytes.clone()));
            // Copy only a newer version, so that changes made without a lock survive until they are
            // pushed.
            if seen != version {
                data.copy_from_slice(bytes);
                copy.copy_from_slice(bytes);
                *seen = *version;
            }
        }
        Ok(())
    }

    fn push(&mut self, region: u32, data: &[u8; REGION]) -> Result<(), Error> {
        let mut shared = self.shared.lock().unwrap();
        let Some((version, bytes)) = shared.regions.get_mut(&region) else { return Ok(()) };
        let Some((seen, copy)) = self.seen.get_mut(&region) else { return Ok(()) };
        if copy[..] == data[..] {
            return Ok(());
        }
        let pieces = data.chunks(PIECE).zip(copy.chunks_mut(PIECE)).zip(bytes.chunks_mut(PIECE));
        for ((mine, before), theirs) in pieces {
            if mine != before {
                theirs.copy_from_slice(mine);
                before.copy_from_slice(mine);
            }
        }
        let current = *seen == *version;
        *version += 1;
        if current {
            *seen = *version;
        }
        Ok(())
    }
}
