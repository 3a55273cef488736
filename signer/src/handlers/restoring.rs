//! Restoring a share from officers' shards. Until a change has given all participants new shares, this
//! signer doesn't sign with it, because it may have forgotten its abstentions with its disk.

use strongroom_domain::{SignerId, key::ActiveKey};
use strongroom_secrets::Secret;

use super::{Signer, SignerRequestError, unavailable};
use crate::shares::{ShareError, ShareName};

/// Whether a quorum has decided to restore the current share to this signer. It holds the key after
/// that change.
pub(super) fn is_restored_to(active: &ActiveKey, signer: SignerId) -> bool {
    active.change.as_ref().is_some_and(|change| {
        let joining = change.request.joining;
        change.request.helpers.is_empty() && joining.is_some_and(|joins| joins.signer == signer)
    })
}

/// Refuses even if the share is still there, because the disk may be an older image.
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
    /// The restored scalar with which this signer joins the change.
    pub(super) fn restored_scalar(&self, active: &ActiveKey) -> Result<Secret, SignerRequestError> {
        let name = self.share_name(active.plan.key, active.epoch);
        if !name.path(&self.directory).exists() {
            let reason = "restore this signer's share from its backup first (`strongroom-signer \
                           restore`)";
            return Err(unavailable(reason));
        }
        Ok(name.load_scalar(&self.sealer, &self.directory, active.plan.protocol)?)
    }

    /// Explains why a share can't be opened. The file may contain only a restored scalar.
    pub(super) fn explain_unopened(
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
