//! Destroys key shares that a refresh or reshare has superseded.
//!
//! Each generation of a key's shares is an *epoch*, and a threshold of shares from an old epoch
//! could still sign. The cleanup runs whenever the signer accepts a checkpoint. It doesn't trust
//! the server alone: witnesses must have cosigned the entry that makes the shares obsolete.

use std::{collections::BTreeSet, fs, io::Write as _, path::Path};

use strongroom_domain::{
    KeyId,
    key::{ActiveKey, PossessionStatus},
};

use super::{Signer, restoring::is_restored_to};
use crate::{follower::Follower, shares::parse_file_name};

/// Returns whether this signer should no longer hold a share of `epoch`.
fn is_unneeded(active: &ActiveKey, epoch: u32, is_participant: bool, is_proven: bool) -> bool {
    let is_next = active.change.as_ref().is_some_and(|change| change.epoch == epoch);
    // Previous shares are kept until the new ones have a proof of possession. They aren't used, but
    // if the new ones can't sign, a rollback of the log needs them.
    let is_replaced = epoch != active.epoch && (is_proven || !active.former.contains_key(&epoch));
    epoch <= active.last_epoch_allocated && !is_next && (!is_participant || is_replaced)
}

impl Signer {
    /// Destroys this signer's obsolete shares of all keys. Failures are retried at the next
    /// checkpoint.
    pub(super) fn destroy_old_shares(&self, follower: &Follower) {
        let Ok(verified) = follower.verified() else { return };
        let mut stored = None;
        for (key, logged_key) in &verified.state().keys {
            let Ok(active) = logged_key.existing() else { continue };
            // No share change was ever requested, so only the initial shares exist.
            if active.last_epoch_allocated < 2 {
                continue;
            }
            let required_positions = follower.required_positions();
            let overlap = verified.state().required_witness_overlap(*key);
            let is_cosigned = |position| follower.require_cosigned(position, overlap).is_ok();
            // A cosignature that covers the last change covers all earlier ones too.
            if !required_positions.last_share_change(*key).is_some_and(is_cosigned) {
                continue;
            }
            let is_participant =
                active.index_of(self.id).is_some() || is_restored_to(active, self.id);
            let is_proven = matches!(active.proof, PossessionStatus::Given { epoch } if epoch == active.epoch)
                && required_positions.last_proof_of_possession(*key).is_some_and(is_cosigned);
            // The server can allocate any number of epochs, so don't try each.
            let stored = stored.get_or_insert_with(|| self.stored_shares());
            for &(_, epoch) in stored.range((*key, 0)..=(*key, u32::MAX)) {
                if is_unneeded(active, epoch, is_participant, is_proven) {
                    self.destroy_share(*key, epoch);
                }
            }
        }
    }

    /// Returns the key and epoch of each share in the data directory.
    fn stored_shares(&self) -> BTreeSet<(KeyId, u32)> {
        let entries = fs::read_dir(&self.directory)
            .inspect_err(|error| tracing::error!(%error, "can't look for old shares"));
        let names = entries.into_iter().flatten().flatten().map(|entry| entry.file_name());
        names.filter_map(|name| parse_file_name(name.to_str()?)).collect()
    }

    fn destroy_share(&self, key: KeyId, epoch: u32) {
        self.sessions().evict_share(key, epoch);
        match destroy(&self.share_name(key, epoch).path(&self.directory)) {
            Ok(false) => {}
            Ok(true) => tracing::info!(%key, epoch, "destroyed an old share"),
            Err(error) => tracing::error!(%key, epoch, %error, "can't destroy an old share"),
        }
    }
}

/// Overwrites and removes a file, returning `false` if it doesn't exist. The disk may retain the
/// old blocks, but they are encrypted.
fn destroy(path: &Path) -> std::io::Result<bool> {
    let length = match fs::metadata(path) {
        Ok(metadata) => metadata.len(),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(error),
    };
    let mut file = fs::OpenOptions::new().write(true).open(path)?;
    file.write_all(&vec![0; usize::try_from(length).map_err(std::io::Error::other)?])?;
    file.sync_all()?;
    drop(file);
    // A crash while restoring or re-encrypting the share can leave a temporary copy of it.
    strongroom_secrets::remove_drafts(path)?;
    fs::remove_file(path)?;
    if let Some(directory) = path.parent() {
        fs::File::open(directory)?.sync_all()?;
    }
    Ok(true)
}
