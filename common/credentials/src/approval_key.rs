//! A user's approval key (Ed25519) in a directory, encrypted with the user's passphrase.

use std::path::Path;

use anyhow::{Result, anyhow};
use ed25519_dalek::{Signer as _, SigningKey};
use rand::rngs::OsRng;
use serde::{Deserialize, Serialize};
use strongroom_domain::Bytes;
use strongroom_secrets::{IfExists, Sealer, Secret, write_durably};

const KEY: &str = "approval-key.sealed";
/// The sealing context, which prevents another sealed file from being substituted for the key.
const CONTEXT: &str = "strongroom/approval-key/v1";
const PUBLIC: &str = "public.json";

/// A decrypted Ed25519 key with which a user signs approval messages. It is zeroized on drop.
pub struct ApprovalKey(SigningKey);

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    ApprovalKey: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// The public half of an approval key, stored unencrypted in `public.json` in the key's directory.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PublicKey {
    /// The Ed25519 public key (RFC 8032) in hex, as listed in the governance configuration.
    pub public_key: Bytes,
}

impl ApprovalKey {
    /// Generates a key in `directory`, which is created with mode 0700. Fails if the directory
    /// already holds a key, because keys are never overwritten.
    ///
    /// If this crashes, delete the directory and start again: the key hasn't been shared yet.
    pub fn create(directory: &Path, passphrase: &Secret) -> Result<PublicKey> {
        let sealer = Sealer::create(directory, passphrase)?;
        let key = SigningKey::generate(&mut OsRng);
        let seed = Secret::new(key.to_bytes().to_vec());
        sealer.seal_file(&directory.join(KEY), CONTEXT, seed.expose(), IfExists::Keep)?;
        let public = PublicKey { public_key: Bytes(key.verifying_key().to_bytes().to_vec()) };
        write_durably(&directory.join(PUBLIC), &serde_json::to_vec(&public)?, IfExists::Keep)?;
        Ok(public)
    }

    /// Decrypts the key in `directory`. Key derivation is deliberately slow (Argon2id), to make the
    /// passphrase hard to brute-force.
    pub fn open(directory: &Path, passphrase: &Secret) -> Result<Self> {
        let sealer = Sealer::open(directory, passphrase)?;
        let secret = sealer.open_file(&directory.join(KEY), CONTEXT)?;
        let seed = secret.expose().try_into().map_err(|_| {
            anyhow!(
                "{} isn't an approval key: create one with `strongroom approval-key create`",
                directory.display()
            )
        })?;
        Ok(Self(SigningKey::from_bytes(seed)))
    }

    /// Reads the public key from `directory`, which requires no passphrase.
    pub fn public(directory: &Path) -> Result<PublicKey> {
        let path = directory.join(PUBLIC);
        let read = || anyhow::Ok(serde_json::from_slice(&std::fs::read(&path)?)?);
        read().map_err(|error| anyhow!("can't read {}: {error}", path.display()))
    }

    /// Returns the 32-byte Ed25519 public key.
    pub fn public_key(&self) -> Bytes {
        Bytes(self.0.verifying_key().to_bytes().to_vec())
    }

    /// Signs the UTF-8 bytes of an approval message, and returns the 64-byte signature.
    pub fn sign(&self, approval_message: &str) -> Bytes {
        Bytes(self.0.sign(approval_message.as_bytes()).to_bytes().to_vec())
    }
}
