//! Encrypted storage of MPC key shares, common to all threshold protocols.
//!
//! Ceremonies write shares and signing sessions read them. There is one file per key and *epoch*
//! (generation of shares). A file is never replaced, and decrypts only for the key, signer,
//! epoch and protocol that it was written for.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use strongroom_domain::{KeyId, key::Protocol};
use strongroom_secrets::{IfExists, SealError, Sealer, Secret};
use thiserror::Error;
use uuid::Uuid;

use crate::{
    channel::Channels,
    threshold::{self, KeyShare},
};

/// The content of a share file: everything that a participant needs to sign in one epoch.
pub struct StoredShare {
    /// The share of the key.
    pub share: Arc<dyn KeyShare>,
    /// The keys for private messages in signing sessions. They decrypt no ceremony's messages.
    pub channels: Channels,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    StoredShare: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// Returns the key and epoch of the share in a file with this name. See [`ShareName::path`].
pub(crate) fn parse_file_name(name: &str) -> Option<(KeyId, u32)> {
    let (key, epoch) = name.strip_prefix("share-")?.strip_suffix(".sealed")?.rsplit_once('-')?;
    Some((key.parse().ok()?, epoch.parse().ok()?))
}

/// Identifies a stored share, and determines its file name and encryption context.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ShareName {
    /// The ID of the key.
    pub key: Uuid,
    /// The signer that holds the share.
    pub signer: Uuid,
    /// The generation of the key's shares. Starts at 1 and increases with each refresh or reshare.
    pub epoch: u32,
}

/// Why a share couldn't be stored or loaded.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Error)]
pub enum ShareError {
    /// The file couldn't be accessed, encrypted or decrypted.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// The share couldn't be encoded or decoded. This indicates corruption or a bug, not a wrong
    /// passphrase.
    #[error("the share file {} opens but holds no key share", path.display())]
    Malformed { path: PathBuf },
    /// This signer was built without the key's protocol.
    #[error("this signer doesn't support the threshold protocol {}", .0.name())]
    Unsupported(Protocol),
}

impl ShareName {
    /// Returns the path of the share's file in `directory`.
    pub fn path(&self, directory: &Path) -> PathBuf {
        directory.join(format!("share-{}-{}.sealed", self.key, self.epoch))
    }

    /// Returns the encryption context, which binds the file to this name and protocol.
    fn context(&self, protocol: Protocol) -> String {
        let Self { key, signer, epoch } = self;
        let protocol = protocol.name();
        format!("strongroom/share/v1 protocol:{protocol} key:{key} signer:{signer} epoch:{epoch}")
    }

    /// Encrypts and durably writes a share. Never overwrites an existing file.
    pub fn store(
        &self,
        sealer: &Sealer,
        directory: &Path,
        protocol: Protocol,
        stored: &StoredShare,
    ) -> Result<(), ShareError> {
        let path = self.path(directory);
        let share =
            stored.share.to_bytes().map_err(|_any| ShareError::Malformed { path: path.clone() })?;
        let bytes = Secret::new([stored.channels.encode().expose(), share.expose()].concat());
        let context = self.context(protocol);
        Ok(sealer.seal_file(&path, &context, bytes.expose(), IfExists::Keep)?)
    }

    /// Writes a secret scalar that was restored from backup shards. The file takes the lost share's
    /// name but a different encryption context, so it can't be mistaken for a share.
    ///
    /// The scalar is never used to sign, because a signer that lost its files may also have lost
    /// its promises not to sign certain transfers. It only lets the signer join a reshare that
    /// gives all participants new shares. That also prevents a copy of the old share from being
    /// combined with current ones.
    pub fn store_restored(
        &self,
        sealer: &Sealer,
        directory: &Path,
        scalar: &Secret,
    ) -> Result<(), SealError> {
        let context = self.restored_context();
        sealer.seal_file(&self.path(directory), &context, scalar.expose(), IfExists::Keep)
    }

    /// Returns whether the file holds a restored scalar rather than a full share.
    pub fn is_restored(&self, sealer: &Sealer, directory: &Path) -> bool {
        sealer.open_file(&self.path(directory), &self.restored_context()).is_ok()
    }

    /// Loads the restored scalar or, if the share was never lost, extracts the scalar from it.
    pub fn load_scalar(
        &self,
        sealer: &Sealer,
        directory: &Path,
        protocol: Protocol,
    ) -> Result<Secret, ShareError> {
        match sealer.open_file(&self.path(directory), &self.restored_context()) {
            Ok(scalar) => Ok(scalar),
            Err(error) if error.is_unavailable() => Err(error.into()),
            Err(_other) => Ok(self.load(sealer, directory, protocol)?.share.signing_share()),
        }
    }

    fn restored_context(&self) -> String {
        let Self { key, signer, epoch } = self;
        format!("strongroom/restored-share/v1 key:{key} signer:{signer} epoch:{epoch}")
    }

    /// Decrypts and decodes the share that [`ShareName::store`] wrote.
    pub fn load(
        &self,
        sealer: &Sealer,
        directory: &Path,
        protocol: Protocol,
    ) -> Result<StoredShare, ShareError> {
        let path = self.path(directory);
        let implementation =
            threshold::protocol(protocol).ok_or(ShareError::Unsupported(protocol))?;
        let bytes = sealer.open_file(&path, &self.context(protocol))?;
        let malformed = || ShareError::Malformed { path: path.clone() };
        let (channels, share) = Channels::decode(bytes.expose()).ok_or_else(malformed)?;
        let share = implementation.load_share(&Secret::new(share.to_vec()));
        Ok(StoredShare { share: share.map_err(|_any| malformed())?, channels })
    }
}
