//! The server's snapshot of what follows from its log, so that it starts without reading every entry.

use std::{io, path::PathBuf, sync::Arc};

use strongroom_commands::{Bus, bus::Snapshot};
use strongroom_secrets::{Sealer, SnapshotError};
use tokio::task::{JoinError, spawn_blocking};

/// Says what the encrypted file is for, so that no other one is read as a snapshot.
const CONTEXT: &str = "server/state";
/// A new snapshot is written once this many entries are not in the last one. Reading fewer takes only seconds, so it
/// isn't worth a snapshot.
const MIN_NEW_ENTRIES: u64 = 100_000;

/// Why a snapshot could not be read or written. The server continues without one.
#[derive(Debug, thiserror::Error)]
enum SnapshotTaskError {
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Panicked(#[from] JoinError),
}

#[derive(Clone)]
pub(super) struct Snapshots {
    path: PathBuf,
    sealer: Arc<Sealer>,
}

impl Snapshots {
    pub(super) const fn new(path: PathBuf, sealer: Arc<Sealer>) -> Self {
        Self { path, sealer }
    }

    /// `None` if there is no snapshot that this build of this server wrote.
    pub(super) async fn read(&self) -> Option<Snapshot> {
        let Self { path, sealer } = self.clone();
        let read = run_blocking(move || {
            sealer.read_snapshot(&path, CONTEXT, |content| {
                serde_json::from_reader(content).map_err(io::Error::from)
            })
        });
        read.await.unwrap_or_else(|reason| {
            tracing::warn!(%reason, "ignored the snapshot: reading the whole log");
            None
        })
    }

    /// Writes a snapshot if the next start would otherwise take long. The bus must not be used
    /// meanwhile.
    pub(super) async fn write_if_due(&self, bus: &Bus) {
        if bus.applied() >= MIN_NEW_ENTRIES
            && let Err(reason) = self.write(bus.clone()).await
        {
            tracing::warn!(%reason, "no snapshot, so the next start takes longer");
        }
    }

    async fn write(&self, bus: Bus) -> Result<(), SnapshotTaskError> {
        let Self { path, sealer } = self.clone();
        let write = move || sealer.write_snapshot(&path, CONTEXT, |out| bus.write_snapshot(out));
        run_blocking(write).await
    }
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, SnapshotError> + Send + 'static,
) -> Result<T, SnapshotTaskError> {
    Ok(spawn_blocking(work).await??)
}

#[cfg(test)]
mod tests {
    use strongroom_secrets::Secret;
    use strongroom_store_testkit::MemoryLog;

    use super::*;

    #[tokio::test]
    async fn a_server_reads_only_a_snapshot_that_it_wrote() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("snapshot");
        let sealer = Sealer::create(home.path(), &Secret::new(b"p".to_vec())).unwrap();
        let snapshots = Snapshots::new(path.clone(), Arc::new(sealer));
        assert!(snapshots.read().await.is_none());
        let bus = Bus::open(Arc::new(MemoryLog::default()), strongroom_service::clock::now)
            .await
            .unwrap();
        snapshots.write(bus).await.unwrap();
        assert!(snapshots.read().await.is_some());
        let mut changed = std::fs::read(&path).unwrap();
        changed[10] ^= 1;
        std::fs::write(&path, changed).unwrap();
        assert!(snapshots.read().await.is_none());
    }
}
