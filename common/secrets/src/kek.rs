//! Key-encryption keys (KEKs), which wrap the data keys of files. There is no fallback if a KEK is
//! unavailable.
//!
//! A [`KeySource`] provides the KEK of a data directory. [`DisposableKeys`] support
//! crypto-shredding: once a key is destroyed, no copy of its data can be read.

use std::{
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use argon2::{Algorithm, Argon2, Params, Version};
use hmac::{Hmac, KeyInit as _, Mac as _};
use rand::{RngCore, rngs::OsRng};
use sha2::Sha256;
use thiserror::Error;

use crate::{DataKey, SealError, Secret, sealed::Salt};

/// The Argon2id parameters that RFC 9106, section 4, recommends for memory-constrained hosts: 64
/// MiB, three passes and four lanes.
const MEMORY_KIB: u32 = 64 * 1024;
const PASSES: u32 = 3;
const LANES: u32 = 4;

/// Marks a passphrase whose remainder is a random 256-bit key in hex.
const RANDOM_KEY_PREFIX: &[u8] = b"random-key:";

/// The length of a data key, in bytes.
pub const DATA_KEY: usize = 32;

/// The kind of a key-encryption key. The discriminants are stored in files, so they must never be
/// reassigned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KekKind {
    /// A key derived from a passphrase, with Argon2id unless that is itself a random key.
    Passphrase = 1,
    /// A key in an HSM or another PKCS#11 device.
    Hsm = 2,
    /// A key held by HashiCorp Vault.
    Vault = 3,
    /// A key held by AWS KMS.
    AwsKms = 4,
}

impl KekKind {
    pub(crate) fn from_code(code: u8) -> Option<Self> {
        [Self::Passphrase, Self::Hsm, Self::Vault, Self::AwsKms]
            .into_iter()
            .find(|kind| *kind as u8 == code)
    }

    /// Returns a description for error messages, such as "a passphrase".
    pub const fn name(self) -> &'static str {
        match self {
            Self::Passphrase => "a passphrase",
            Self::Hsm => "a PKCS#11 token's key",
            Self::Vault => "a Vault key",
            Self::AwsKms => "an AWS KMS key",
        }
    }
}

/// Why a data key couldn't be wrapped or unwrapped.
#[derive(Debug, Error)]
pub enum WrapError {
    /// The HSM or Vault is unreachable. A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// The operation was rejected, typically because a different key wrapped the data key or the
    /// ciphertext was modified.
    #[error("{0}")]
    Refused(String),
}

/// A key-encryption key, which wraps and unwraps data keys. Calls may block on a network request.
pub trait KeyEncryption: Send + Sync {
    /// Returns the kind of key, which sealed files record along with [`Self::id`].
    fn kind(&self) -> KekKind;
    /// Returns an ID that is unique among keys of this kind. Sealed files store it in plaintext.
    fn id(&self) -> [u8; 8];
    /// Describes the key for error messages, without revealing any secret.
    fn describe(&self) -> String;
    /// Encrypts a data key of [`DATA_KEY`] bytes. `purpose` is associated data, if the key supports
    /// it.
    fn wrap(&self, purpose: &[u8], key: &Secret) -> Result<Vec<u8>, WrapError>;
    /// Decrypts what [`KeyEncryption::wrap`] returned for the same purpose.
    fn unwrap_key(&self, purpose: &[u8], wrapped: &[u8]) -> Result<Secret, WrapError>;
}

/// Key-encryption keys that a service creates and destroys itself. Once a key is destroyed, nothing
/// that it encrypted can be decrypted, not even from a backup.
pub trait DisposableKeys: Send + Sync {
    /// Returns a handle to the key named `name`, without checking that it exists.
    fn key(&self, name: &str) -> Arc<dyn KeyEncryption>;
    /// Creates a key. Succeeds if it already exists.
    fn create(&self, name: &str) -> Result<(), WrapError>;
    /// Destroys a key. Succeeds if it doesn't exist.
    fn destroy(&self, name: &str) -> Result<(), WrapError>;
    /// Returns whether this backend can actually destroy keys.
    fn can_destroy(&self) -> bool;
}

/// The source of a data directory's key-encryption key.
#[derive(Clone)]
pub enum KeySource {
    /// The key is derived from the passphrase and the directory's salt.
    Passphrase(Arc<Secret>),
    /// The key is held by an HSM, Vault or AWS KMS.
    External(Arc<dyn KeyEncryption>),
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    KeySource: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl KeySource {
    /// Creates a source from a copy of `passphrase`.
    pub fn passphrase(passphrase: &Secret) -> Self {
        Self::Passphrase(Arc::new(Secret::new(passphrase.expose().to_vec())))
    }

    /// Returns the key-encryption key. This is slow for a passphrase (Argon2id, 64 MiB).
    pub(crate) fn key(&self, salt: &Salt) -> Result<Arc<dyn KeyEncryption>, SealError> {
        match self {
            Self::Passphrase(passphrase) => Ok(Arc::new(PassphraseKey::derive(passphrase, salt)?)),
            Self::External(key) => Ok(Arc::clone(key)),
        }
    }

    /// Describes the key for error messages.
    pub fn describe(&self) -> String {
        match self {
            Self::Passphrase(_) => KekKind::Passphrase.name().to_owned(),
            Self::External(key) => key.describe(),
        }
    }
}

/// A key that was derived from a passphrase.
pub(crate) struct PassphraseKey(DataKey);

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    PassphraseKey: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// Derives [`DATA_KEY`] bytes with Argon2id.
pub(crate) fn derive(passphrase: &Secret, salt: &Salt) -> Result<Secret, SealError> {
    let params =
        Params::new(MEMORY_KIB, PASSES, LANES, Some(DATA_KEY)).map_err(SealError::Derivation)?;
    let mut key = Secret::zeroed(DATA_KEY);
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
        .hash_password_into(passphrase.expose(), salt, key.expose_mut())
        .map_err(SealError::Derivation)?;
    Ok(key)
}

/// Returns whether a passphrase is a random key, which can't be guessed and so needs no stretching.
/// This depends only on the secret, so a modified file can't select the faster derivation.
pub fn is_random_key(passphrase: &Secret) -> bool {
    let digits = passphrase.expose().strip_prefix(RANDOM_KEY_PREFIX).unwrap_or_default();
    digits.len() == 2 * DATA_KEY && digits.iter().all(u8::is_ascii_hexdigit)
}

/// Encodes [`DATA_KEY`] bytes as a passphrase that isn't stretched, so they must be unguessable.
pub fn encode_random_key(key: &Secret) -> Secret {
    let digits = Secret::new(hex::encode(key.expose()).into_bytes());
    Secret::new([RANDOM_KEY_PREFIX, digits.expose()].concat())
}

/// Derives [`DATA_KEY`] bytes from a random key with HKDF-Extract (RFC 5869, section 2.2).
fn extract(key: &Secret, salt: &Salt) -> Option<Secret> {
    let mac = Hmac::<Sha256>::new_from_slice(salt).ok()?.chain_update(key.expose());
    Some(Secret::new(mac.finalize().into_bytes().to_vec()))
}

impl PassphraseKey {
    fn derive(passphrase: &Secret, salt: &Salt) -> Result<Self, SealError> {
        let key = if is_random_key(passphrase) {
            extract(passphrase, salt)
        } else {
            Some(derive(passphrase, salt)?)
        };
        key.and_then(DataKey::new).map(Self).ok_or(SealError::Encryption(DATA_KEY))
    }
}

impl KeyEncryption for PassphraseKey {
    fn kind(&self) -> KekKind {
        KekKind::Passphrase
    }

    fn id(&self) -> [u8; 8] {
        // There is only one passphrase, and a fingerprint would help an attacker guess it.
        [0; 8]
    }

    fn describe(&self) -> String {
        KekKind::Passphrase.name().to_owned()
    }

    /// Nonce (24) ‖ ciphertext with tag.
    fn wrap(&self, purpose: &[u8], key: &Secret) -> Result<Vec<u8>, WrapError> {
        let wrapped = self.0.encrypt(purpose, key.expose());
        wrapped.ok_or_else(|| WrapError::Refused("the cipher refused a data key".to_owned()))
    }

    fn unwrap_key(&self, purpose: &[u8], wrapped: &[u8]) -> Result<Secret, WrapError> {
        let opened = self.0.decrypt(purpose, wrapped);
        opened.ok_or_else(|| WrapError::Refused("the passphrase is wrong".to_owned()))
    }
}

/// A passphrase-derived key, with the salt needed to derive it again.
#[derive(Clone)]
struct DerivedKey {
    salt: Salt,
    key: Arc<PassphraseKey>,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    DerivedKey: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// A passphrase that stands in for the [`DisposableKeys`] of an HSM or Vault. Users know it, so it
/// can't be destroyed.
#[derive(Clone)]
pub struct WrappingPassphrase {
    passphrase: Arc<Secret>,
    /// Caches the most recently used key, because derivation is slow (Argon2id, 64 MiB).
    last_key: Arc<Mutex<Option<DerivedKey>>>,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    WrappingPassphrase: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl WrappingPassphrase {
    /// Takes ownership of the passphrase. Keys are derived on first use.
    pub fn new(passphrase: Secret) -> Self {
        Self { passphrase: Arc::new(passphrase), last_key: Arc::default() }
    }

    fn derive(&self, salt: Salt) -> Result<DerivedKey, WrapError> {
        let key = PassphraseKey::derive(&self.passphrase, &salt);
        let key = key.map_err(|error| WrapError::Refused(error.to_string()))?;
        Ok(DerivedKey { salt, key: Arc::new(key) })
    }

    fn last_key(&self) -> MutexGuard<'_, Option<DerivedKey>> {
        self.last_key.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl KeyEncryption for WrappingPassphrase {
    fn kind(&self) -> KekKind {
        KekKind::Passphrase
    }

    fn id(&self) -> [u8; 8] {
        [0; 8]
    }

    fn describe(&self) -> String {
        KekKind::Passphrase.name().to_owned()
    }

    /// Salt (16) ‖ nonce (24) ‖ ciphertext with tag.
    fn wrap(&self, purpose: &[u8], key: &Secret) -> Result<Vec<u8>, WrapError> {
        let last_key = self.last_key().clone();
        let derived = if let Some(derived) = last_key {
            derived
        } else {
            let mut salt = Salt::default();
            OsRng.fill_bytes(&mut salt);
            self.derive(salt)?
        };
        let wrapped = derived.key.wrap(purpose, key)?;
        let wrapped = [derived.salt.as_slice(), &wrapped].concat();
        *self.last_key() = Some(derived);
        Ok(wrapped)
    }

    fn unwrap_key(&self, purpose: &[u8], wrapped: &[u8]) -> Result<Secret, WrapError> {
        let (salt, wrapped) = wrapped
            .split_first_chunk::<16>()
            .ok_or_else(|| WrapError::Refused("the encrypted key is truncated".to_owned()))?;
        let last_key = self.last_key().clone().filter(|derived| derived.salt == *salt);
        let derived = last_key.map_or_else(|| self.derive(*salt), Ok)?;
        let opened = derived.key.unwrap_key(purpose, wrapped)?;
        // The cached salt is reused to wrap new keys, so cache it only now that decryption has
        // proved that an attacker didn't choose it.
        *self.last_key() = Some(derived);
        Ok(opened)
    }
}

impl DisposableKeys for WrappingPassphrase {
    fn key(&self, _name: &str) -> Arc<dyn KeyEncryption> {
        Arc::new(self.clone())
    }

    fn create(&self, _name: &str) -> Result<(), WrapError> {
        Ok(())
    }

    fn destroy(&self, _name: &str) -> Result<(), WrapError> {
        Ok(())
    }

    fn can_destroy(&self) -> bool {
        false
    }
}

/// Adds the file and its context to the error.
pub(crate) fn seal_error(path: &Path, context: &str, error: WrapError) -> SealError {
    let path = path.to_owned();
    match error {
        WrapError::Unavailable(reason) => SealError::Unavailable { path, reason },
        WrapError::Refused(reason) => {
            SealError::Refused { path, context: context.to_owned(), reason }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{PassphraseKey, Secret, is_random_key};

    #[test]
    fn a_random_key_is_derived_as_documented() {
        let key = Secret::new(format!("random-key:{}", "ab".repeat(32)).into_bytes());
        let PassphraseKey(derived) = PassphraseKey::derive(&key, &[7; 16]).unwrap();
        // Computed with Python's `hmac` module.
        let expected = "beddfd3e87466a62cf225dc4e7247cbe8165f2900a6cd78487961b5a16eac733";
        assert_eq!(hex::encode(derived.secret().expose()), expected);
    }

    #[test]
    fn anything_but_a_marked_256_bit_key_is_stretched() {
        for text in [
            "a".repeat(64),
            "random-key:".to_owned(),
            format!("random-key:{}", "a".repeat(63)),
            format!("random-key:{}", "a".repeat(65)),
            format!("random-key:{}", "z".repeat(64)),
        ] {
            assert!(!is_random_key(&Secret::new(text.as_bytes().to_vec())), "{text}");
        }
    }
}
