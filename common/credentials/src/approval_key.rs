//! A user's approval key (Ed25519) in a directory, encrypted with the user's passphrase.

use std::path::Path;

use anyhow::{Result, anyhow};
use ed25519_dalek::{Signer as _, SigningKey};
use rand::rngs::OsRng;
use serde::{Deserialize, Serialize};
use strongroom_domain::Bytes;
use strongroom_secrets::{IfExists, Sealer, Secret, write_durably};

const KEY: &str = "approval-key.sealed";
/// What the sealed file is for, so that no other file can take its place.
const CONTEXT: &str = "strongroom/approval-key/v1";
const PUBLIC: &str = "public.json";

/// The memory is wiped when it is dropped.
pub struct ApprovalKey(SigningKey);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PublicKey {
    /// Ed25519 (RFC 8032), in hex. The governance configuration contains it.
    pub public_key: Bytes,
}

impl ApprovalKey {
    /// Creates the directory with mode 0700. Fails if it has a key, which is never replaced. After a crash here, delete
    /// the directory and start again: the key hasn't been shared yet.
    pub fn create(directory: &Path, passphrase: &Secret) -> Result<PublicKey> {
        let sealer = Sealer::create(directory, passphrase)?;
        let key = SigningKey::generate(&mut OsRng);
        let seed = Secret::new(key.to_bytes().to_vec());
        sealer.seal_file(&directory.join(KEY), CONTEXT, seed.expose(), IfExists::Keep)?;
        let public = PublicKey { public_key: Bytes(key.verifying_key().to_bytes().to_vec()) };
        write_durably(&directory.join(PUBLIC), &serde_json::to_vec(&public)?, IfExists::Keep)?;
        Ok(public)
    }

    /// Slow, so that the passphrase is hard to guess.
    pub fn open(directory: &Path, passphrase: &Secret) -> Result<Self> {
        let sealer = Sealer::open(directory, passphrase)?;
        let secret = sealer.open_file(&directory.join(KEY), CONTEXT)?;
        let seed = secret.expose().try_into().map_err(|_| {
            anyhow!(
                "{} isn't an approval key: create one with `strongroom key new`",
                directory.display()
            )
        })?;
        Ok(Self(SigningKey::from_bytes(seed)))
    }

    pub fn public(directory: &Path) -> Result<PublicKey> {
        let path = directory.join(PUBLIC);
        let read = || anyhow::Ok(serde_json::from_slice(&std::fs::read(&path)?)?);
        read().map_err(|error| anyhow!("can't read {}: {error}", path.display()))
    }

    pub fn public_key(&self) -> Bytes {
        Bytes(self.0.verifying_key().to_bytes().to_vec())
    }

    pub fn sign(&self, approval_message: &str) -> Bytes {
        Bytes(self.0.sign(approval_message.as_bytes()).to_bytes().to_vec())
    }
}
