//! Key shares on disk, encrypted, the same for all threshold protocols. A share's file is never replaced, and opens only
//! for the key, signer, epoch and protocol that it was written for.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use strongroom_domain::key::Protocol;
use strongroom_secrets::{Existing, SealError, Sealer};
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
    /// Not a wrong passphrase: damage or a bug.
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
        Ok(sealer.seal_file(&path, &context, bytes.expose(), Existing::Keep)?)
    }

    /// Reads what [`ShareName::store`] wrote.
    pub fn load(
        &self,
        sealer: &Sealer,
        directory: &Path,
        protocol: Protocol,
    ) -> Result<Arc<dyn KeyShare>, ShareError> {
        let path = self.path(directory);
        let Some(implementation) = threshold::protocol(protocol) else {
            return Err(ShareError::Unsupported(protocol));
        };
        let bytes = sealer.open_file(&path, &self.context(protocol))?;
        implementation.load_share(&bytes).map_err(|_any| ShareError::Malformed { path })
    }
}
