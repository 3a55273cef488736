//! Destroys the shares of earlier epochs, because enough shares of the same epoch could still sign.
//! The server's word is not enough for this: witnesses must have cosigned the entry by which they
//! are no longer needed.

use std::{collections::BTreeSet, fs, io::Write as _, path::Path};

use strongroom_domain::{
    KeyId,
    key::{ActiveKey, PossessionStatus},
};

use super::{Signer, restoring::is_restored_to};
use crate::follower::Follower;

/// The epochs of shares that this signer should not have any more.
fn unneeded_epochs(active: &ActiveKey, is_participant: bool, is_proven: bool) -> BTreeSet<u32> {
    let next = active.change.as_ref().map(|change| change.epoch);
    let epochs = (1..=active.epochs_asked).filter(|epoch| Some(*epoch) != next);
    // Previous shares stay until the new ones have proven that they can sign. They are not used,
    // but a quorum may want to return to them.
    let is_replaced =
        |epoch: &u32| *epoch != active.epoch && (is_proven || !active.former.contains_key(epoch));
    epochs.filter(|epoch| !is_participant || is_replaced(epoch)).collect()
}

impl Signer {
    /// Destroys this signer's old shares of all keys. If it fails, the next checkpoint tries again.
    pub(super) fn destroy_old_shares(&self, follower: &Follower) {
        let Ok(audited) = follower.audited() else { return };
        for (key, logged_key) in &audited.state().keys {
            let Ok(active) = logged_key.existing() else { continue };
            // Nobody has asked for a change yet, so there are only the first shares.
            if active.epochs_asked < 2 {
                continue;
            }
            let evidence = follower.evidence();
            let overlap = audited.state().overlap(*key);
            let is_cosigned = |position| follower.require_cosigned(position, overlap).is_ok();
            // If witnesses cosigned the last change, they cosigned all earlier ones too.
            if !evidence.last_share_change(*key).is_some_and(is_cosigned) {
                continue;
            }
            let is_participant =
                active.index_of(self.id).is_some() || is_restored_to(active, self.id);
            let is_proven = matches!(active.proof, PossessionStatus::Given { epoch } if epoch == active.epoch)
                && evidence.last_proof_of_possession(*key).is_some_and(is_cosigned);
            for epoch in unneeded_epochs(active, is_participant, is_proven) {
                self.destroy_share(*key, epoch);
            }
        }
    }

    fn destroy_share(&self, key: KeyId, epoch: u32) {
        self.sessions().forget_share(key, epoch);
        match destroy(&self.share_name(key, epoch).path(&self.directory)) {
            Ok(false) => {}
            Ok(true) => tracing::info!(%key, epoch, "destroyed an old share"),
            Err(error) => tracing::error!(%key, epoch, %error, "can't destroy an old share"),
        }
    }
}

/// Overwrites and removes a file. A disk may keep the old blocks, but they are encrypted.
/// Returns `false` if there is no such file.
fn destroy(path: &Path) -> std::io::Result<bool> {
    let length = match fs::metadata(path) {
        Ok(metadata) => metadata.len(),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(error),
    };
    let mut file = fs::OpenOptions::new().write(true).open(path)?;
    file.write_all(&vec![0; usize::try_from(length).unwrap_or_default()])?;
    file.sync_all()?;
    drop(file);
    fs::remove_file(path)?;
    if let Some(directory) = path.parent() {
        fs::File::open(directory)?.sync_all()?;
    }
    Ok(true)
}
