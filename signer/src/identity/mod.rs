//! A signer's identity: its keys for signing messages and TLS handshakes, encrypting messages,
//! and cosigning checkpoints. All secrets are stored encrypted.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use ed25519_dalek::{Signer, SigningKey};
use rand::rngs::OsRng;
use rustls::ServerConfig;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use strongroom_domain::{
    Bytes, SignerId,
    governance::{self, TlsPublicKey},
    signer::SignerBuild,
};
use strongroom_eventlog::{KeyError, KeyName, WitnessKey};
use strongroom_secrets::{
    DurableFileError, IfExists, KeySource, SealError, Sealer, Secret, SecretText,
    hd::{SeedPhrase, ed25519_key},
    own_build_hash, write_durably,
};
use strongroom_transport::{TlsKey, listening};
use thiserror::Error;
use uuid::Uuid;

use crate::{pinned::TrustAnchor, sealing::SealingKey};

/// The encrypted file with all secrets of the identity.
pub(crate) const FILE: &str = "identity.sealed";
pub(crate) const CONTEXT: &str = "strongroom/signer-identity/v1";
/// The file with the signer's public data, which users add to the governance configuration.
pub const ENROLLMENT_FILE: &str = "enrollment.json";
const MAX_NAME: usize = 64;
/// BIP 39 seeds have 64 bytes.
const SEED_BYTES: usize = 64;

/// The public part of a signer's identity, for the governance configuration and the server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Enrollment {
    /// A UUIDv7. An offline signer's is derived from its key.
    pub signer: Uuid,
    /// A name for humans.
    pub name: String,
    /// Ed25519 public key in hexadecimal. Verifies the signer's messages and TLS handshakes.
    pub identity_key: String,
    /// X25519 public key in hexadecimal. Other signers encrypt messages to it.
    pub sealing_key: String,
    /// The build that wrote this. The enrollment file's fingerprint doesn't cover it, so it stays the same after an update.
    pub running: Option<SignerBuild>,
    /// What a signer with a network has. `None` for an offline one.
    #[serde(flatten)]
    pub link: Option<Link>,
}

impl Enrollment {
    /// The fingerprint that `strongroom genesis show` prints for this signer.
    pub fn fingerprint(&self) -> Result<String, serde_json::Error> {
        let link = self.link.as_ref();
        let enrollment: governance::Enrollment = serde_json::from_value(serde_json::json!({
            "id": self.signer,
            "identity_key": self.identity_key,
            "sealing_key": self.sealing_key,
            "witness_key": link.map(|link| &link.witness_key),
        }))?;
        Ok(enrollment.fingerprint())
    }
}

/// The key that only a signer with a network has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// Ed25519 public key in hexadecimal. Verifies cosignatures of checkpoints.
    pub witness_key: String,
}

#[derive(Debug, Error)]
pub enum IdentityError {
    #[error("a signer's name must have 1 to {MAX_NAME} letters, digits, spaces, dots or dashes")]
    Name,
    #[error(transparent)]
    Seal(#[from] SealError),
    #[error(transparent)]
    Write(#[from] DurableFileError),
    /// A bug.
    #[error("can't write the enrollment: {0}")]
    Json(#[from] serde_json::Error),
    #[error("{} contains no signer's identity of this version", path.display())]
    Malformed { path: PathBuf },

    #[error(transparent)]
    Build(#[from] std::io::Error),
}

/// A signer's keys. They are wiped from memory when it is dropped.
#[expect(clippy::struct_field_names, reason = "the enrollment calls the key so")]
pub struct Identity {
    signer: Uuid,
    identity_key: SigningKey,
    sealing: SealingKey,
    witness: SigningKey,
    /// The BIP 39 seed of an offline signer, from which all its keys are derived.
    seed: Option<Secret>,
}

impl Identity {
    /// Creates an identity in `directory`, which is created with mode 0700 if missing, and writes
    /// the public enrollment there. After a crash, remove the directory and start again.
    pub fn create(
        directory: &Path,
        name: &str,
        passphrase: &Secret,
    ) -> Result<Enrollment, IdentityError> {
        Self::create_under(directory, name, &KeySource::passphrase(passphrase))
    }

    /// Like [`Identity::create`], with any key-encryption key.
    pub fn create_under(
        directory: &Path,
        name: &str,
        source: &KeySource,
    ) -> Result<Enrollment, IdentityError> {
        check_name(name)?;
        let identity = Self {
            signer: Uuid::now_v7(),
            identity_key: SigningKey::generate(&mut OsRng),
            sealing: SealingKey::generate(),
            witness: SigningKey::generate(&mut OsRng),
            seed: None,
        };
        let link = Link { witness_key: hex::encode(identity.witness_key()) };
        identity.store(directory, name, source, Some(link))
    }

    /// Like [`Identity::create`], for an air-gapped signer. The same seed words give the same
    /// signer again.
    pub fn create_offline(
        directory: &Path,
        name: &str,
        passphrase: &Secret,
        mnemonic: &SeedPhrase,
    ) -> Result<Enrollment, IdentityError> {
        check_name(name)?;
        // The BIP 39 passphrase is empty, so the words are enough to restore the keys.
        let identity = Self::from_seed(mnemonic.seed(&SecretText::new(String::new())));
        let identity =
            identity.ok_or_else(|| IdentityError::Malformed { path: directory.join(FILE) })?;
        identity.store(directory, name, &KeySource::passphrase(passphrase), None)
    }

    /// Derives the keys of an offline signer (SLIP-10).
    fn from_seed(seed: Secret) -> Option<Self> {
        // The numbers can't change, because the same words must give the same keys again.
        let key = |number: u32| ed25519_key(&seed, &[number]);
        let identity_key = SigningKey::from_bytes(key(0)?.expose().first_chunk::<32>()?);
        let public = Sha256::digest(identity_key.verifying_key().to_bytes());
        Some(Self {
            signer: Uuid::new_v8(*public.first_chunk::<16>()?),
            identity_key,
            sealing: SealingKey::from_bytes(key(1)?.expose()).ok()?,
            witness: SigningKey::from_bytes(key(2)?.expose().first_chunk::<32>()?),
            seed: Some(seed),
        })
    }

    /// Writes the identity and its enrollment to `directory`.
    fn store(
        &self,
        directory: &Path,
        name: &str,
        source: &KeySource,
        link: Option<Link>,
    ) -> Result<Enrollment, IdentityError> {
        // The signer names its HSM in its first report, because operators may add one after the setup.
        let running =
            Some(SignerBuild { build: strongroom_domain::Digest(own_build_hash()?), hsm: None });
        let sealer = Sealer::create_under(directory, source)?;
        let path = directory.join(FILE);
        sealer.seal_file(&path, CONTEXT, self.to_secret().expose(), IfExists::Keep)?;
        let enrollment = Enrollment {
            signer: self.signer,
            name: name.to_owned(),
            identity_key: hex::encode(self.identity_key()),
            sealing_key: hex::encode(self.sealing.public().to_bytes()),
            running,
            link,
        };
        let mut json = serde_json::to_vec_pretty(&enrollment)?;
        json.push(b'\n');
        write_durably(&directory.join(ENROLLMENT_FILE), &json, IfExists::Keep)?;
        Ok(enrollment)
    }

    /// Opens an identity, and returns the sealer for the directory's other files.
    pub fn open(directory: &Path, passphrase: &Secret) -> Result<(Self, Sealer), IdentityError> {
        Self::open_under(directory, &KeySource::passphrase(passphrase))
    }

    /// Like [`Identity::open`], with any key-encryption key.
    pub fn open_under(
        directory: &Path,
        source: &KeySource,
    ) -> Result<(Self, Sealer), IdentityError> {
        let sealer = Sealer::open_under(directory, source)?;
        let path = directory.join(FILE);
        let secret = sealer.open_file(&path, CONTEXT)?;
        let identity =
            Self::from_secret(secret.expose()).ok_or(IdentityError::Malformed { path })?;
        Ok((identity, sealer))
    }

    pub fn signer(&self) -> Uuid {
        self.signer
    }

    /// The key that decrypts messages to this signer.
    pub fn sealing(&self) -> &SealingKey {
        &self.sealing
    }

    /// The Ed25519 public key for this signer's messages.
    pub fn identity_key(&self) -> [u8; 32] {
        self.identity_key.verifying_key().to_bytes()
    }

    /// Signs one of the signer's own messages, such as an abstention. Each kind of message must
    /// begin with a different text, because the key signs several kinds. None may begin with a
    /// space, as the TLS handshakes do that it also signs.
    pub fn sign_message(&self, message: &[u8]) -> [u8; 64] {
        self.identity_key.sign(message).to_bytes()
    }

    /// Like [`Self::sign_message`], in the form that the log has.
    pub fn sign_text(&self, message: &str) -> Bytes {
        Bytes(self.sign_message(message.as_bytes()).to_vec())
    }

    /// The keys that the log with this first entry must list for this signer.
    pub fn pinned(&self, genesis: strongroom_domain::Digest) -> TrustAnchor {
        let signer = SignerId(self.signer);
        TrustAnchor {
            genesis,
            signer,
            identity_key: self.identity_key(),
            witness_key: self.witness_key(),
        }
    }

    /// The Ed25519 public key for this signer's cosignatures.
    pub fn witness_key(&self) -> [u8; 32] {
        self.witness.verifying_key().to_bytes()
    }

    /// The key that cosigns checkpoints. The governance configuration determines its name.
    pub(crate) fn witness(&self, name: KeyName) -> Result<WitnessKey, KeyError> {
        WitnessKey::ed25519(name, &zeroize::Zeroizing::new(self.witness.to_bytes()))
    }

    /// The seed of an offline signer's keys for multisig wallets.
    pub const fn seed(&self) -> Option<&Secret> {
        self.seed.as_ref()
    }

    /// The signer's TLS configuration. The identity key signs its handshakes. A client can connect
    /// only if `is_pinned` holds for its key.
    pub fn tls_config(
        &self,
        is_pinned: impl Fn(TlsPublicKey) -> bool + Send + Sync + 'static,
    ) -> Result<Arc<ServerConfig>, rustls::Error> {
        if self.seed.is_some() {
            return Err(rustls::Error::General("an offline signer accepts no connection".into()));
        }
        let key = TlsKey::from_seed(self.identity_key.as_bytes());
        listening(&key, move |shown| is_pinned(TlsPublicKey(shown)))
    }

    /// Id (16 bytes) ‖ Ed25519 seed (32) ‖ X25519 key (32) ‖ seed of the witness key (32). Of an
    /// offline signer, only the seed.
    fn to_secret(&self) -> Secret {
        if let Some(seed) = &self.seed {
            return Secret::new(seed.expose().to_vec());
        }
        let sealing = self.sealing.to_secret();
        let parts: [&[u8]; 4] = [
            self.signer.as_bytes(),
            self.identity_key.as_bytes(),
            sealing.expose(),
            self.witness.as_bytes(),
        ];
        Secret::new(parts.concat())
    }

    fn from_secret(secret: &[u8]) -> Option<Self> {
        if secret.len() == SEED_BYTES {
            return Self::from_seed(Secret::new(secret.to_vec()));
        }
        let (signer, rest) = secret.split_first_chunk::<16>()?;
        let (identity_key, rest) = rest.split_first_chunk::<32>()?;
        let (sealing, rest) = rest.split_first_chunk::<32>()?;
        let witness = rest.try_into().ok()?;
        Some(Self {
            signer: Uuid::from_bytes(*signer),
            identity_key: SigningKey::from_bytes(identity_key),
            sealing: SealingKey::from_bytes(sealing).ok()?,
            witness: SigningKey::from_bytes(witness),
            seed: None,
        })
    }
}

/// Refuses a name that could mislead a reader, or that isn't a file's name.
pub fn check_name(name: &str) -> Result<(), IdentityError> {
    let is_allowed = |character: char| character.is_alphanumeric() || " .-".contains(character);
    if name.is_empty() || name.len() > MAX_NAME || !name.chars().all(is_allowed) {
        return Err(IdentityError::Name);
    }
    Ok(())
}

#[cfg(test)]
mod tests;
