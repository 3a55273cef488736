//! A read-only command bus that follows another server's event log instead of deciding commands. A
//! *mirror*, Strongroom's read replica, uses it.

use std::sync::Arc;

use strongroom_chains::InvalidEntry;
use strongroom_eventlog::export::RawEntry;
use strongroom_store::{Append, AppendLog, Position};
use tokio::task::spawn_blocking;

use super::{Bus, LoadError, Snapshot};
use crate::LogClock;

/// The write half of a read replica. Its [`Bus`] serves reads, and fails every command.
pub struct Replica(Bus);

/// Why [`Replica::extend`] failed.
#[derive(Debug, thiserror::Error)]
pub enum ReplicationError {
    /// An entry doesn't extend the log, or breaks a rule. Those before it were appended.
    #[error(transparent)]
    Invalid(#[from] InvalidEntry),
    /// The local log can't be written, for this reason. The bus has stopped.
    #[error("{0}")]
    Stopped(String),
}

impl Replica {
    /// Opens a replica, like [`Bus::open_with_clock`]. The stored entries aren't verified again.
    pub async fn open(
        log: Arc<dyn AppendLog>,
        clock: LogClock,
        snapshot: Option<Snapshot>,
        report_progress: &(dyn Fn(Position) + Sync),
    ) -> Result<Self, LoadError> {
        let bus = Bus::open_with_clock(log, clock, snapshot, report_progress).await?;
        bus.lock().is_replica = true;
        Ok(Self(bus))
    }

    /// Returns the bus, for reading.
    pub const fn bus(&self) -> &Bus {
        &self.0
    }

    /// Verifies each entry by deciding its command again, as a signer does, and appends the entries
    /// byte for byte. Readers see them at once, so the caller must already have checked that enough
    /// independent witnesses have cosigned a Merkle root that includes them.
    ///
    /// Takes at most [`strongroom_store::ENTRIES_LIMIT`] entries, and returns once they are durable.
    pub async fn extend(&mut self, mut entries: Vec<RawEntry>) -> Result<(), ReplicationError> {
        let bus = self.0.clone();
        let applying = spawn_blocking(move || {
            let mut valid = 0_usize;
            // The lock is released after each entry, so that reads don't wait for a whole batch.
            let verified = entries.iter().try_for_each(|entry| {
                let mut core = bus.lock();
                let recorded = strongroom_chains::verify_next(&core.state, entry)?;
                core.apply_verified(&recorded).map_err(ReplicationError::Stopped)?;
                valid = valid.saturating_add(1);
                Ok(())
            });
            entries.truncate(valid);
            // Queued here, so that the log gets what the state has even if the caller is canceled.
            let append = (valid > 0).then_some(Append { entries, idempotency: None });
            (verified, append.map(|append| bus.0.log.append(append)))
        });
        let stop =
            |reason: String| ReplicationError::Stopped(self.0.lock().stop(reason).to_string());
        let (verified, appending) =
            applying.await.map_err(|panic| stop(format!("verification panicked: {panic}")))?;
        if let Some(appending) = appending {
            appending.await.map_err(|error| stop(format!("an append failed: {error}")))?;
        }
        verified
    }
}
