//! Snapshots of a follower's verified state, so that a start verifies only the newest entries.

use std::{
    io::Write,
    path::{Path, PathBuf},
    time::Instant,
};
use strongroom_domain::Digest;
use strongroom_replay::Verifier;
use strongroom_secrets::{SealError, Sealer, Secret};

/// A snapshot is due once the last one is this many entries behind.
const MAX_MISSING_ENTRIES: u64 = 100_000;
/// No entry is verified during a write, so the next one waits this many times as long as it took.
const PAUSE_FACTOR: u32 = 100;

/// The directory with a [`Follower`](crate::Follower)'s snapshots. They are authenticated, and only the
/// build that wrote one uses it. Failures are only logged, because the copy of the log has everything.
pub struct FollowerSnapshots {
    directory: PathBuf,
    sealer: Sealer,
    context: String,
    /// The number of entries in the last snapshot.
    size: u64,
    not_before: Instant,
}

impl FollowerSnapshots {
    /// Opens or creates the directory, for the log whose first entry has the hash `genesis`.
    ///
    /// # Errors
    ///
    /// Fails if it can't be created, or was created with another passphrase.
    pub fn open(directory: &Path, passphrase: &Secret, genesis: Digest) -> Result<Self, SealError> {
        Ok(Self {
            directory: directory.into(),
            sealer: Sealer::open_or_create(directory, passphrase)?,
            context: format!("follower/log:{genesis}"),
            size: 0,
            not_before: Instant::now(),
        })
    }

    /// Returns the snapshot, if there is one that `is_usable`.
    pub(crate) fn read(&mut self, is_usable: impl FnOnce(&Verifier) -> bool) -> Option<Verifier> {
        let read = self.sealer.read_snapshot(&self.directory, &self.context, |mut content| {
            Verifier::read_snapshot(&mut content)
        });
        let read = read.inspect_err(|error| tracing::warn!(%error, "ignoring the snapshot"));
        let verifier = read.ok()?.filter(is_usable)?;
        self.size = verifier.head().position.get();
        Some(verifier)
    }

    pub(crate) fn is_due(&self, size: u64) -> bool {
        size.saturating_sub(self.size) >= MAX_MISSING_ENTRIES && self.not_before <= Instant::now()
    }

    /// Writes a snapshot. The copy must have stored all of its entries.
    pub(crate) fn write(&mut self, verifier: &Verifier) {
        let started = Instant::now();
        let write = |out: &mut dyn Write| verifier.write_snapshot(out);
        if let Err(error) = self.sealer.write_snapshot(&self.directory, &self.context, write) {
            tracing::warn!(%error, "can't write a snapshot; the next start will be slower");
        }
        let pause = started.elapsed().saturating_mul(PAUSE_FACTOR);
        self.size = verifier.head().position.get();
        self.not_before = started.checked_add(pause).unwrap_or(started);
    }
}
