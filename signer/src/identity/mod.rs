//! A signer's long-term identity: its ID and its own keys, as opposed to wallet keys.
//!
//! The *identity key* signs the signer's messages and TLS handshakes, and the *witness key* cosigns
//! checkpoints of the log. Neither decrypts anything (see [`crate::channel`]). The identity is
//! created during setup and unlocked at each start; all secrets are encrypted at rest. Its public
//! half is the [`Enrollment`], which users add to the governance configuration.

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

use crate::pinned::TrustAnchor;

/// The encrypted file that holds all of the identity's secrets.
pub(crate) const FILE: &str = "identity.sealed";
/// The encryption context of [`FILE`].
pub(crate) const CONTEXT: &str = "strongroom/signer-identity/v1";
/// The name of the file that holds the signer's [`Enrollment`].
pub const ENROLLMENT_FILE: &str = "enrollment.json";
/// The maximum length of a signer's name, in bytes.
const MAX_NAME: usize = 64;
/// BIP 39 seeds have 64 bytes.
const SEED_BYTES: usize = 64;
/// Follows the sealed seed of a signer whose air gap is simulated.
const SIMULATED_MARK: &[u8] = b"simulated";

/// The public part of a signer's identity, for the governance configuration and the server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Enrollment {
    /// The signer's ID: a UUIDv7 or, for an air-gapped signer, derived from its identity key.
    pub signer: Uuid,
    /// A human-readable name.
    pub name: String,
    /// Ed25519 public key in hexadecimal. Verifies the signer's messages and TLS handshakes.
    pub identity_key: String,
    /// The build that wrote the file. Excluded from the fingerprint, which therefore survives
    /// upgrades.
    pub running: Option<SignerBuild>,
    /// A public copy of [`Identity::has_simulated_air_gap`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub simulated_air_gap: bool,
    /// The additional key of a connected signer. `None` for an air-gapped one.
    #[serde(flatten)]
    pub link: Option<Link>,
}

impl Enrollment {
    /// Returns the fingerprint that `strongroom genesis show` prints for this signer.
    pub fn fingerprint(&self, halt_address: Option<&str>) -> Result<String, serde_json::Error> {
        let link = self.link.as_ref();
        let enrollment: governance::Enrollment = serde_json::from_value(serde_json::json!({
            "id": self.signer,
            "identity_key": self.identity_key,
            "witness_key": link.map(|link| &link.witness_key),
            "simulated_air_gap": self.simulated_air_gap,
        }))?;
        Ok(enrollment.fingerprint(halt_address))
    }
}

/// The part of an [`Enrollment`] that only a connected (not air-gapped) signer has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// Ed25519 public key in hexadecimal. Verifies cosignatures of checkpoints.
    pub witness_key: String,
}

/// Why an identity couldn't be created or opened.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Error)]
pub enum IdentityError {
    /// The name was rejected by [`check_name`].
    #[error("a signer's name must have 1 to {MAX_NAME} letters, digits, spaces, dots or dashes")]
    Name,
    /// The identity file couldn't be encrypted or decrypted.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// The enrollment file couldn't be written.
    #[error(transparent)]
    Write(#[from] DurableFileError),
    /// The enrollment couldn't be serialized, which indicates a bug.
    #[error("can't write the enrollment: {0}")]
    Json(#[from] serde_json::Error),
    /// The decrypted identity has an unknown format.
    #[error("{} doesn't contain a signer identity that this version can read", path.display())]
    Malformed { path: PathBuf },

    /// The signer's own executable couldn't be hashed.
    #[error(transparent)]
    Build(#[from] std::io::Error),
}

/// A signer's ID and secret keys. The keys are zeroized on drop.
#[expect(clippy::struct_field_names, reason = "the enrollment calls the key so")]
pub struct Identity {
    signer: Uuid,
    identity_key: SigningKey,
    witness: SigningKey,
    /// For an air-gapped signer, the BIP 39 seed from which all its keys are derived.
    seed: Option<Secret>,
    simulated_air_gap: bool,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Identity: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl Identity {
    /// Generates an identity and writes it and its enrollment file to `directory`, which is created
    /// with mode 0700 if missing.
    ///
    /// This isn't atomic: after a crash, remove the directory and start again.
    pub fn create(
        directory: &Path,
        name: &str,
        passphrase: &Secret,
    ) -> Result<Enrollment, IdentityError> {
        Self::create_under(directory, name, &KeySource::passphrase(passphrase))
    }

    /// Like [`Identity::create`], but with any source for the key-encryption key.
    pub fn create_under(
        directory: &Path,
        name: &str,
        source: &KeySource,
    ) -> Result<Enrollment, IdentityError> {
        check_name(name)?;
        let identity = Self {
            signer: Uuid::now_v7(),
            identity_key: SigningKey::generate(&mut OsRng),
            witness: SigningKey::generate(&mut OsRng),
            seed: None,
            simulated_air_gap: false,
        };
        let link = Link { witness_key: hex::encode(identity.witness_key()) };
        identity.store(directory, name, source, Some(link))
    }

    /// Like [`Identity::create`], but for an air-gapped signer. The same mnemonic always yields the
    /// same signer.
    pub fn create_offline(
        directory: &Path,
        name: &str,
        passphrase: &Secret,
        mnemonic: &SeedPhrase,
    ) -> Result<Enrollment, IdentityError> {
        check_name(name)?;
        // The BIP 39 passphrase is empty, so the mnemonic alone restores the keys.
        let identity = Self::from_seed(mnemonic.seed(&SecretText::new(String::new())), false);
        let identity =
            identity.ok_or_else(|| IdentityError::Malformed { path: directory.join(FILE) })?;
        identity.store(directory, name, &KeySource::passphrase(passphrase), None)
    }

    /// Like [`Identity::create_offline`], but the air gap is only simulated. The seed has no
    /// mnemonic, so it can't be restored as a real air-gapped signer or as an external cosigner.
    pub fn create_simulated(
        directory: &Path,
        name: &str,
        passphrase: &Secret,
    ) -> Result<Enrollment, IdentityError> {
        check_name(name)?;
        let identity = Self::from_seed(Secret::random(SEED_BYTES), true)
            .ok_or_else(|| IdentityError::Malformed { path: directory.join(FILE) })?;
        identity.store(directory, name, &KeySource::passphrase(passphrase), None)
    }

    /// Derives an air-gapped signer's keys from its seed (SLIP-10).
    fn from_seed(seed: Secret, simulated_air_gap: bool) -> Option<Self> {
        // These indices must never change: the same mnemonic must keep yielding the same keys.
        let key = |number: u32| ed25519_key(&seed, &[number]);
        let identity_key = SigningKey::from_bytes(key(0)?.expose().first_chunk::<32>()?);
        let public = Sha256::digest(identity_key.verifying_key().to_bytes());
        Some(Self {
            signer: Uuid::new_v8(*public.first_chunk::<16>()?),
            identity_key,
            witness: SigningKey::from_bytes(key(2)?.expose().first_chunk::<32>()?),
            seed: Some(seed),
            simulated_air_gap,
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
        // The HSM is left to the signer's first build report, because operators may add one after
        // setup.
        let running = Some(SignerBuild::new(strongroom_domain::Digest(own_build_hash()?)));
        let sealer = Sealer::create_under(directory, source)?;
        let path = directory.join(FILE);
        sealer.seal_file(&path, CONTEXT, self.to_secret().expose(), IfExists::Keep)?;
        let enrollment = Enrollment {
            signer: self.signer,
            name: name.to_owned(),
            identity_key: hex::encode(self.identity_key()),
            running,
            simulated_air_gap: self.simulated_air_gap,
            link,
        };
        let mut json = serde_json::to_vec_pretty(&enrollment)?;
        json.push(b'\n');
        write_durably(&directory.join(ENROLLMENT_FILE), &json, IfExists::Keep)?;
        Ok(enrollment)
    }

    /// Decrypts the identity in `directory`. Also returns the sealer for the directory's other
    /// encrypted files.
    pub fn open(directory: &Path, passphrase: &Secret) -> Result<(Self, Sealer), IdentityError> {
        Self::open_under(directory, &KeySource::passphrase(passphrase))
    }

    /// Like [`Identity::open`], but with any source for the key-encryption key.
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

    /// Returns the signer's ID.
    pub fn signer(&self) -> Uuid {
        self.signer
    }

    /// Returns the Ed25519 public key that verifies this signer's messages.
    pub fn identity_key(&self) -> [u8; 32] {
        self.identity_key.verifying_key().to_bytes()
    }

    /// Signs one of the signer's own messages, such as an abstention, with the identity key.
    ///
    /// The caller provides domain separation: each kind of message must begin with a distinct
    /// prefix. None may begin with a space, because the TLS handshake content that this key also
    /// signs does.
    pub fn sign_message(&self, message: &[u8]) -> [u8; 64] {
        self.identity_key.sign(message).to_bytes()
    }

    /// Like [`Self::sign_message`], but with the types that the log uses.
    pub fn sign_text(&self, message: &str) -> Bytes {
        Bytes(self.sign_message(message.as_bytes()).to_vec())
    }

    /// Returns the trust anchor for following the log with this genesis hash, including the keys
    /// that the log must list for this signer.
    pub fn pinned(&self, genesis: strongroom_domain::Digest) -> TrustAnchor {
        let signer = SignerId(self.signer);
        TrustAnchor {
            genesis,
            signer,
            identity_key: self.identity_key(),
            witness_key: self.witness_key(),
        }
    }

    /// Returns the Ed25519 public key that verifies this signer's cosignatures.
    pub fn witness_key(&self) -> [u8; 32] {
        self.witness.verifying_key().to_bytes()
    }

    /// Returns the key that cosigns checkpoints. `name` comes from the governance configuration.
    pub(crate) fn witness(&self, name: KeyName) -> Result<WitnessKey, KeyError> {
        WitnessKey::ed25519(name, &zeroize::Zeroizing::new(self.witness.to_bytes()))
    }

    /// Returns the seed from which an air-gapped signer derives its multisig keys. `None` for a
    /// connected signer.
    pub const fn seed(&self) -> Option<&Secret> {
        self.seed.as_ref()
    }

    /// Returns whether this signer holds offline sessions on a host that may have a network. This
    /// is sealed with its seed, and never changes.
    pub const fn has_simulated_air_gap(&self) -> bool {
        self.simulated_air_gap
    }

    /// Returns whether `enrollment` has this signer's ID, and is truthful about a simulated air gap.
    pub fn matches(&self, enrollment: &Enrollment) -> bool {
        self.signer == enrollment.signer && self.simulated_air_gap == enrollment.simulated_air_gap
    }

    /// Returns the signer's TLS configuration, in which the identity key signs the handshakes. A
    /// client can connect only if `is_pinned` accepts its key.
    ///
    /// # Errors
    ///
    /// Always fails for an air-gapped signer.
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

    /// Serializes the secrets: ID (16 bytes) ‖ identity key seed (32) ‖ witness
    /// key seed (32). For an air-gapped signer, its seed (64) and any [`SIMULATED_MARK`].
    fn to_secret(&self) -> Secret {
        if let Some(seed) = &self.seed {
            let mark: &[u8] = if self.simulated_air_gap { SIMULATED_MARK } else { &[] };
            return Secret::new([seed.expose(), mark].concat());
        }
        let parts: [&[u8]; 3] =
            [self.signer.as_bytes(), self.identity_key.as_bytes(), self.witness.as_bytes()];
        Secret::new(parts.concat())
    }

    /// Parses the output of [`Self::to_secret`], distinguishing the formats by length.
    fn from_secret(secret: &[u8]) -> Option<Self> {
        let (seed, mark) = secret.split_at_checked(SEED_BYTES)?;
        if mark.is_empty() || mark == SIMULATED_MARK {
            return Self::from_seed(Secret::new(seed.to_vec()), !mark.is_empty());
        }
        let (signer, rest) = secret.split_first_chunk::<16>()?;
        let (identity_key, rest) = rest.split_first_chunk::<32>()?;
        let witness = rest.try_into().ok()?;
        Some(Self {
            signer: Uuid::from_bytes(*signer),
            identity_key: SigningKey::from_bytes(identity_key),
            witness: SigningKey::from_bytes(witness),
            seed: None,
            simulated_air_gap: false,
        })
    }
}

/// Validates a signer's name: 1 to 64 bytes of letters, digits, spaces, dots and dashes. Other
/// names could mislead a reader or be unusable as file names.
pub fn check_name(name: &str) -> Result<(), IdentityError> {
    let is_allowed = |character: char| character.is_alphanumeric() || " .-".contains(character);
    if name.is_empty() || name.len() > MAX_NAME || !name.chars().all(is_allowed) {
        return Err(IdentityError::Name);
    }
    Ok(())
}

#[cfg(test)]
mod tests;
