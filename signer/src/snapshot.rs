//! Snapshots of the state derived from the log, which spare the signer a full replay at startup.
//!
//! The signer writes a snapshot at startup or shutdown when one is due, and ignores any that it
//! didn't write itself. The log copy must contain the snapshot's last entry, and only the later ones
//! are read ([`Follower::open`]). [`prepare`] writes a snapshot while the signer runs.

use std::{io, path::Path};

use strongroom_domain::{Head, Timestamp, snapshot};
use strongroom_secrets::Sealer;

use crate::{
    BoxError,
    follower::{Follower, FollowerSnapshot, JournalState, TrustAnchor},
    log_copy::CopyAccess,
    signing_history::SigningHistory,
};

/// The subdirectory of the data directory that holds the snapshots.
pub const DIRECTORY: &str = "snapshots";
/// A new snapshot is due once the last one is this many entries behind. Replaying fewer takes only
/// seconds.
const MAX_MISSING_ENTRIES: u64 = 100_000;

/// Returns the context that binds a snapshot to this signer and its log.
fn context(pinned: &TrustAnchor) -> String {
    format!("signer:{}/log:{}", pinned.signer, pinned.genesis)
}

/// Reads the snapshot. Returns `None` unless there is one that this build of this signer wrote.
pub fn read(directory: &Path, sealer: &Sealer, pinned: &TrustAnchor) -> Option<FollowerSnapshot> {
    let snapshot =
        sealer.read_snapshot(&directory.join(DIRECTORY), &context(pinned), |mut content| {
            snapshot::read(&mut content).map_err(io::Error::from)
        });
    snapshot.unwrap_or_else(|error| {
        tracing::warn!(%error, "ignoring the snapshot and replaying the whole log");
        None
    })
}

/// Writes a snapshot of the follower's state. Fails if the follower has halted.
pub fn write(directory: &Path, sealer: &Sealer, follower: &Follower) -> Result<(), BoxError> {
    let snapshot = follower.snapshot()?;
    let context = context(follower.pinned());
    sealer.write_snapshot(&directory.join(DIRECTORY), &context, |out| {
        snapshot::write(out, &snapshot).map_err(io::Error::from)
    })?;
    Ok(())
}

/// The outcome of [`prepare`].
#[derive(Clone, Copy, Debug)]
pub struct PreparedSnapshot {
    /// The snapshot's last entry.
    pub head: Head,
    /// The number of entries that were verified and applied.
    pub replayed: u64,
}

/// Replays the log copy from `earlier`, or else from its first entry, and writes a snapshot at the
/// last entry that the journal acknowledges. Takes no lock and changes no other file, so the signer
/// can keep running.
///
/// # Errors
///
/// Fails if the journal or the entries that are read are corrupt, or the snapshot can't be written.
pub fn prepare(
    directory: &Path,
    sealer: &Sealer,
    pinned: TrustAnchor,
    earlier: Option<FollowerSnapshot>,
    clock: fn() -> Timestamp,
) -> Result<PreparedSnapshot, BoxError> {
    let journal = SigningHistory::open_read_only(&directory.join("journal"));
    let journal = JournalState::take_from(&mut journal?);
    // Time locks count from when an entry reached this signer. The journal may not have that time
    // for the last entries yet, which then count as arriving now. So read the clock after the
    // journal: an earlier reading could predate their true arrival, and shorten a time lock.
    let now = clock();
    let copy = directory.join("log.jsonl");
    let follower = Follower::open_with(CopyAccess::ReadOnly, &copy, journal, pinned, now, earlier)?;
    write(directory, sealer, &follower)?;
    Ok(PreparedSnapshot { head: follower.head(), replayed: follower.entries_since_snapshot() })
}

/// Writes a snapshot if the next startup would otherwise be slow. The log copy must be committed
/// first. A failure is only logged.
pub(crate) fn write_if_due(directory: &Path, sealer: &Sealer, follower: &mut Follower) {
    if follower.entries_since_snapshot() < MAX_MISSING_ENTRIES {
        return;
    }
    match write(directory, sealer, follower) {
        Ok(()) => follower.snapshot_written(),
        Err(error) => {
            tracing::warn!(%error, "can't write a snapshot; the next start will be slower");
        }
    }
}
