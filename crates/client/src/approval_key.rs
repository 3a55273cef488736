//! A person's approval key (Ed25519) in a directory, encrypted with the person's passphrase.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use ed25519_dalek::{Signer as _, SigningKey};
use rand::rngs::OsRng;
use serde::{Deserialize, Serialize};
use strongroom_domain::Bytes;
use strongroom_secrets::{DurableFileError, Existing, SealError, Sealer, Secret, write_durably};

const KEY: &str = "approval-key.sealed";
/// What the sealed file is for, so that no other file can take its place.
const CONTEXT: &str = "strongroom/approval-key/v1";
const PUBLIC: &str = "public.json";

/// The memory is wiped when it is dropped.
pub struct ApprovalKey(SigningKey);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PublicKey {
    /// Ed25519 (RFC 8032), in hex. The charter contains it.
    pub public_key: Bytes,
}

#[derive(Debug, thiserror::Error)]
pub enum ApprovalKeyError {
    #[error("can't use the key directory {}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Seal(#[from] SealError),
    #[error(transparent)]
    Write(#[from] DurableFileError),
    #[error("{} isn't an approval key: create one with `strongroom key new`", path.display())]
    Malformed { path: PathBuf },
}

impl ApprovalKey {
    /// Creates the directory with mode 0700. Fails if it has a key, which is never replaced. After a crash here, delete
    /// the directory and start again: nobody knows the key yet.
    pub fn create(directory: &Path, passphrase: &Secret) -> Result<PublicKey, ApprovalKeyError> {
        let sealer = Sealer::create(directory, passphrase)?;
        let key = SigningKey::generate(&mut OsRng);
        let seed = Secret::new(key.to_bytes().to_vec());
        sealer.seal_file(&directory.join(KEY), CONTEXT, seed.expose(), Existing::Keep)?;
        let public = PublicKey { public_key: Bytes(key.verifying_key().to_bytes().to_vec()) };
        let json = serde_json::to_vec(&public)
            .map_err(|_| ApprovalKeyError::Malformed { path: directory.to_owned() })?;
        write_durably(&directory.join(PUBLIC), &json, Existing::Keep)?;
        Ok(public)
    }

    /// Slow, so that the passphrase is hard to guess.
    pub fn open(directory: &Path, passphrase: &Secret) -> Result<Self, ApprovalKeyError> {
        let sealer = Sealer::open(directory, passphrase)?;
        let secret = sealer.open_file(&directory.join(KEY), CONTEXT)?;
        let seed = secret.expose().try_into();
        let seed: &[u8; 32] =
            seed.map_err(|_| ApprovalKeyError::Malformed { path: directory.to_owned() })?;
        Ok(Self(SigningKey::from_bytes(seed)))
    }

    pub fn public(directory: &Path) -> Result<PublicKey, ApprovalKeyError> {
        let io = |source| ApprovalKeyError::Io { path: directory.to_owned(), source };
        let bytes = fs::read(directory.join(PUBLIC)).map_err(io)?;
        serde_json::from_slice(&bytes)
            .map_err(|_| ApprovalKeyError::Malformed { path: directory.to_owned() })
    }

    pub fn public_key(&self) -> Bytes {
        Bytes(self.0.verifying_key().to_bytes().to_vec())
    }

    pub fn sign(&self, statement: &str) -> Bytes {
        Bytes(self.0.sign(statement.as_bytes()).to_bytes().to_vec())
    }
}
