//! Guards for a signer whose key share is being restored from backup shards.
//!
//! A restored share must not sign until a *share change* (a refresh or reshare) has given all
//! participants new shares. Along with its disk, the signer may have lost its *abstentions*: its
//! promises never to sign certain transfers.

use strongroom_domain::{SignerId, key::ActiveKey};
use strongroom_secrets::Secret;

use super::{Signer, SignerRequestError, unavailable};
use crate::shares::{ShareError, ShareName};

/// Returns whether the pending share change restores `signer`'s share from a backup, that is,
/// whether it joins without helpers. It is a participant once that change completes.
pub(super) fn is_restored_to(active: &ActiveKey, signer: SignerId) -> bool {
    active.change.as_ref().is_some_and(|change| {
        let joining = change.request.joining;
        change.request.helpers.is_empty() && joining.is_some_and(|joins| joins.signer == signer)
    })
}

/// Fails while an approved restore of `signer`'s share is pending. This applies even if the share
/// is still on disk, because the disk may be an older image.
pub(super) fn require_not_restoring(
    active: &ActiveKey,
    signer: SignerId,
) -> Result<(), SignerRequestError> {
    let approved = active.change.as_ref().is_some_and(|change| change.approved);
    if approved && is_restored_to(active, signer) {
        let reason = "this signer's share is being restored from a backup: it can sign after the \
                       change of shares";
        return Err(unavailable(reason));
    }
    Ok(())
}

impl Signer {
    /// Loads the restored scalar with which this signer joins the share change.
    pub(super) fn restored_scalar(&self, active: &ActiveKey) -> Result<Secret, SignerRequestError> {
        let name = self.share_name(active.plan.key, active.epoch);
        if !name.path(&self.directory).exists() {
            let reason = "restore this signer's share from its backup first (`strongroom-signer \
                           share restore`)";
            return Err(unavailable(reason));
        }
        Ok(name.load_scalar(&self.sealer, &self.directory, active.plan.protocol)?)
    }

    /// Converts a failure to load a share, with a specific message if the file holds only a
    /// restored scalar.
    pub(super) fn share_load_error(
        &self,
        name: ShareName,
        error: ShareError,
    ) -> SignerRequestError {
        if !name.is_restored(&self.sealer, &self.directory) {
            return error.into();
        }
        let reason = "this signer has restored its scalar from a backup: it can sign after the \
                       change of shares";
        unavailable(reason)
    }
}
