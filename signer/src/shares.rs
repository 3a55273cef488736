//! Key shares on disk, encrypted, the same for all threshold protocols. A share's file is never replaced, and opens only
//! for the key, signer, epoch and protocol that it was written for.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use strongroom_domain::key::Protocol;
use strongroom_secrets::{IfExists, SealError, Sealer, Secret};
use thiserror::Error;
use uuid::Uuid;

use crate::threshold::{self, KeyShare};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ShareName {
    pub key: Uuid,
    /// The signer that holds the share.
    pub signer: Uuid,
    /// Starts at 1. Each change of the key's shares has a higher one.
    pub epoch: u32,
}

/// Why a share was not stored or read.
#[derive(Debug, Error)]
pub enum ShareError {
    #[error(transparent)]
    Seal(#[from] SealError),
    /// Not a wrong passphrase: corruption or a bug.
    #[error("the share file {} opens but holds no key share", path.display())]
    Malformed { path: PathBuf },
    #[error("this signer has no threshold protocol {}", .0.name())]
    Unsupported(Protocol),
}

impl ShareName {
    pub fn path(&self, directory: &Path) -> PathBuf {
        directory.join(format!("share-{}-{}.sealed", self.key, self.epoch))
    }

    fn context(&self, protocol: Protocol) -> String {
        let Self { key, signer, epoch } = self;
        let protocol = protocol.name();
        format!("strongroom/share/v1 protocol:{protocol} key:{key} signer:{signer} epoch:{epoch}")
    }

    /// Writes a share. Durable when it returns.
    pub fn store(
        &self,
        sealer: &Sealer,
        directory: &Path,
        protocol: Protocol,
        share: &dyn KeyShare,
    ) -> Result<(), ShareError> {
        let path = self.path(directory);
        let bytes =
            share.to_bytes().map_err(|_any| ShareError::Malformed { path: path.clone() })?;
        let context = self.context(protocol);
        Ok(sealer.seal_file(&path, &context, bytes.expose(), IfExists::Keep)?)
    }

    /// Writes a scalar that was restored from officers' shards. Its file has the name of the lost share, but
    /// another context, so that it isn't mistaken for a share.
    ///
    /// It never signs, because a signer that lost its files may have forgotten which payments it promised
    /// not to sign. It only lets the signer join a change that gives all participants new shares. This also
    /// keeps a copy of the old share from combining with current ones.
    pub fn store_restored(
        &self,
        sealer: &Sealer,
        directory: &Path,
        scalar: &Secret,
    ) -> Result<(), SealError> {
        let context = self.restored_context();
        sealer.seal_file(&self.path(directory), &context, scalar.expose(), IfExists::Keep)
    }

    /// Whether the file contains only a restored scalar.
    pub fn is_restored(&self, sealer: &Sealer, directory: &Path) -> bool {
        sealer.open_file(&self.path(directory), &self.restored_context()).is_ok()
    }

    /// Opens a restored scalar, or takes the one of a share that was never lost.
    pub fn load_scalar(
        &self,
        sealer: &Sealer,
        directory: &Path,
        protocol: Protocol,
    ) -> Result<Secret, ShareError> {
        match sealer.open_file(&self.path(directory), &self.restored_context()) {
            Ok(scalar) => Ok(scalar),
            Err(error) if error.is_unavailable() => Err(error.into()),
            Err(_other) => Ok(self.load(sealer, directory, protocol)?.signing_share()),
        }
    }

    fn restored_context(&self) -> String {
        let Self { key, signer, epoch } = self;
        format!("strongroom/restored-share/v1 key:{key} signer:{signer} epoch:{epoch}")
    }

    /// Reads what [`ShareName::store`] wrote.
    pub fn load(
        &self,
        sealer: &Sealer,
        directory: &Path,
        protocol: Protocol,
    ) -> Result<Arc<dyn KeyShare>, ShareError> {
        let path = self.path(directory);
        let implementation =
            threshold::protocol(protocol).ok_or(ShareError::Unsupported(protocol))?;
        let bytes = sealer.open_file(&path, &self.context(protocol))?;
        implementation.load_share(&bytes).map_err(|_any| ShareError::Malformed { path })
    }
}
