//! An encrypted snapshot of the state, which lets a server or a read replica start without
//! replaying the whole log. A `Sealer` encrypts and authenticates the server's files.

use std::{io, path::PathBuf, sync::Arc};

use strongroom_domain::snapshot;
use strongroom_secrets::{Sealer, SnapshotError};
use tokio::task::{JoinError, spawn_blocking};

use super::{Bus, Snapshot};

/// The encryption context, which prevents another sealed file from being read as a snapshot.
const CONTEXT: &str = "server/state";

/// Why a snapshot could not be read or written. The server continues without one.
#[derive(Debug, thiserror::Error)]
enum SnapshotTaskError {
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Panicked(#[from] JoinError),
}

/// The file that holds a [`Snapshot`].
#[derive(Clone)]
pub struct SnapshotFile {
    directory: PathBuf,
    sealer: Arc<Sealer>,
}

impl SnapshotFile {
    /// Names the directory of all builds' snapshots, which need not exist, and the sealer that
    /// authenticates them.
    pub const fn new(directory: PathBuf, sealer: Arc<Sealer>) -> Self {
        Self { directory, sealer }
    }

    /// Reads the snapshot. Returns `None` unless it was written by this build of this server.
    pub async fn read(&self) -> Option<Snapshot> {
        let Self { directory, sealer } = self.clone();
        let read = run_blocking(move || {
            sealer.read_snapshot(&directory, CONTEXT, |mut content| {
                Ok(Snapshot(snapshot::read_state(&mut content)?))
            })
        });
        read.await.unwrap_or_else(|reason| {
            tracing::warn!(%reason, "ignored the snapshot: reading the whole log");
            None
        })
    }

    /// Writes a snapshot if at least `min_new_entries` follow the last one. The bus must not be used
    /// concurrently. A failure is only logged.
    pub async fn write_if_due(&self, bus: &Bus, min_new_entries: u64) {
        if bus.applied() >= min_new_entries
            && let Err(reason) = self.write(bus.clone()).await
        {
            tracing::warn!(%reason, "can't write a snapshot, so the next start will take longer");
        }
    }

    /// Writes a snapshot that no bus holds, and hands it back. A failure is only logged.
    pub async fn save(&self, snapshot: Snapshot) -> Snapshot {
        let file = self.clone();
        let saving = spawn_blocking(move || {
            if let Err(reason) = file.save_blocking(&snapshot) {
                tracing::warn!(%reason, "can't write a snapshot, so the next start will take longer");
            }
            snapshot
        });
        saving.await.unwrap_or_default()
    }

    /// Writes a snapshot that no bus holds, on the calling thread.
    pub fn save_blocking(&self, snapshot: &Snapshot) -> Result<(), SnapshotError> {
        let write = |out: &mut dyn io::Write| Ok(snapshot::write(out, snapshot)?);
        self.sealer.write_snapshot(&self.directory, CONTEXT, write)
    }

    async fn write(&self, bus: Bus) -> Result<(), SnapshotTaskError> {
        let Self { directory, sealer } = self.clone();
        let write =
            move || sealer.write_snapshot(&directory, CONTEXT, |out| bus.write_snapshot(out));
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
        let directory = home.path().join("snapshots");
        let path = strongroom_secrets::snapshot_path(&directory).unwrap();
        let sealer = Sealer::create(home.path(), &Secret::new(b"p".to_vec())).unwrap();
        let snapshots = SnapshotFile::new(directory, Arc::new(sealer));
        assert!(snapshots.read().await.is_none());
        let bus = Bus::open(Arc::new(MemoryLog::default()), || strongroom_domain::Timestamp::EPOCH)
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
