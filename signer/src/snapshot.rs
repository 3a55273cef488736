//! The signer's snapshot of what follows from its log, so that it starts without applying every entry
//! again. The signer writes it itself, and ignores one that it can't have written. It still verifies
//! the whole log copy, which must contain the snapshot's last entry ([`Follower::open`]).

use std::{io, path::Path};

use strongroom_secrets::Sealer;

use crate::{
    Failure,
    follower::{Follower, ReplayedState, TrustAnchor},
};

const FILE: &str = "snapshot";
/// A new snapshot is written once this many entries are not in the last one. Applying fewer
/// takes only seconds, so the next start can do it.
const MAX_MISSING_ENTRIES: u64 = 100_000;

/// Binds a snapshot to the signer and to the log that it follows.
fn context(pinned: &TrustAnchor) -> String {
    format!("signer:{}/log:{}", pinned.signer, pinned.genesis)
}

/// `None` if there is no snapshot that this build of this signer wrote.
pub fn read(directory: &Path, sealer: &Sealer, pinned: &TrustAnchor) -> Option<ReplayedState> {
    let snapshot = sealer.read_snapshot(&directory.join(FILE), &context(pinned), |content| {
        serde_json::from_reader(content).map_err(io::Error::from)
    });
    snapshot.unwrap_or_else(|error| {
        tracing::warn!(%error, "ignored the snapshot, so this signer applies its whole log again");
        None
    })
}

pub fn write(directory: &Path, sealer: &Sealer, follower: &Follower) -> Result<(), Failure> {
    let replayed = follower.replayed()?;
    let context = context(follower.pinned());
    sealer.write_snapshot(&directory.join(FILE), &context, |out| {
        serde_json::to_writer(out, replayed).map_err(io::Error::from)
    })?;
    Ok(())
}

/// Writes a snapshot if the next start would otherwise take long. The log copy must be on disk.
pub(crate) fn write_if_due(directory: &Path, sealer: &Sealer, follower: &mut Follower) {
    if follower.applied() < MAX_MISSING_ENTRIES {
        return;
    }
    match write(directory, sealer, follower) {
        Ok(()) => follower.saved(),
        Err(error) => tracing::warn!(%error, "no snapshot, so the next start takes longer"),
    }
}
