//! Key-encryption keys (KEKs) that are held externally: AES-256 keys in an HSM, or keys in Vault's
//! transit engine. They wrap the keys that encrypt a service's files.
//!
//! [`HsmKek`] and [`VaultKek`] never create a missing KEK, because a new one couldn't decrypt the
//! existing files. [`HsmKeys`] and [`VaultKeys`] do create and destroy KEKs, which the compliance
//! server uses to make old backups unreadable (crypto-shredding).

use std::sync::{Arc, OnceLock};

use sha2::{Digest, Sha256};
use strongroom_secrets::{DisposableKeys, KekKind, KeyEncryption, Secret, WrapError};
use strongroom_vault::{Vault, VaultError};

use crate::pkcs11::{HsmError, TimedHsm, WrappingKey};

/// A key-encryption key in an HSM. It is looked up by its label on first use.
pub struct HsmKek {
    hsm: TimedHsm,
    label: String,
    wrapping_key: OnceLock<WrappingKey>,
}

impl HsmKek {
    /// Refers to the key with this label, without contacting the HSM, which may be unavailable.
    pub fn new(hsm: TimedHsm, label: String) -> Self {
        Self { hsm, label, wrapping_key: OnceLock::new() }
    }

    fn key(&self) -> Result<WrappingKey, HsmError> {
        if let Some(key) = self.wrapping_key.get() {
            return Ok(key.clone());
        }
        let label = self.label.clone();
        let key = self.hsm.run(move |hsm| hsm.wrapping_key(&label))?;
        Ok(self.wrapping_key.get_or_init(|| key).clone())
    }
}

impl KeyEncryption for HsmKek {
    fn kind(&self) -> KekKind {
        KekKind::Hsm
    }

    fn id(&self) -> [u8; 8] {
        name_id(&[b"strongroom/kek/token", self.label.as_bytes()])
    }

    fn describe(&self) -> String {
        format!("the AES key \"{}\" in the HSM \"{}\"", self.label, self.hsm.label())
    }

    fn wrap(&self, purpose: &[u8], key: &Secret) -> Result<Vec<u8>, WrapError> {
        let kek = self.key()?;
        let purpose = purpose.to_vec();
        let secret = Secret::new(key.expose().to_vec());
        Ok(self.hsm.run(move |hsm| hsm.seal(&kek, &purpose, &secret))?)
    }

    fn unwrap_key(&self, purpose: &[u8], wrapped: &[u8]) -> Result<Secret, WrapError> {
        let kek = self.key()?;
        let purpose = purpose.to_vec();
        let wrapped = wrapped.to_vec();
        Ok(self.hsm.run(move |hsm| hsm.unseal(&kek, &purpose, &wrapped))?)
    }
}

/// A key-encryption key in Vault's transit engine.
pub struct VaultKek {
    vault: Arc<Vault>,
    name: String,
    /// Set once Vault has confirmed that the key is not exportable.
    checked: OnceLock<()>,
}

impl VaultKek {
    /// Refers to the key with this name, without contacting Vault, which may be unavailable.
    pub fn new(vault: Arc<Vault>, name: String) -> Self {
        Self { vault, name, checked: OnceLock::new() }
    }

    /// Checks that the key is not exportable. Success is cached.
    fn check(&self) -> Result<(), VaultError> {
        if self.checked.get().is_none() {
            self.vault.check_wrapping_key(&self.name)?;
            let _ = self.checked.set(());
        }
        Ok(())
    }
}

impl KeyEncryption for VaultKek {
    fn kind(&self) -> KekKind {
        KekKind::Vault
    }

    fn id(&self) -> [u8; 8] {
        let mount = self.vault.mount().as_bytes();
        name_id(&[b"strongroom/kek/vault", mount, self.name.as_bytes()])
    }

    fn describe(&self) -> String {
        format!("the key \"{}\" of Vault at {}", self.name, self.vault.address())
    }

    fn wrap(&self, purpose: &[u8], key: &Secret) -> Result<Vec<u8>, WrapError> {
        self.check().map_err(|error| from_vault(&error))?;
        let wrapped =
            self.vault.encrypt(&self.name, purpose, key).map_err(|error| from_vault(&error))?;
        Ok(wrapped.into_bytes())
    }

    fn unwrap_key(&self, purpose: &[u8], wrapped: &[u8]) -> Result<Secret, WrapError> {
        let text = std::str::from_utf8(wrapped)
            .map_err(|_any| WrapError::Refused("the wrapped key isn't from Vault".to_owned()))?;
        self.check().map_err(|error| from_vault(&error))?;
        self.vault.decrypt(&self.name, purpose, text).map_err(|error| from_vault(&error))
    }
}

/// Disposable KEKs in an HSM, labeled `<prefix>-<name>`.
pub(crate) struct HsmKeys {
    pub(crate) hsm: TimedHsm,
    pub(crate) prefix: String,
}

impl DisposableKeys for HsmKeys {
    fn key(&self, name: &str) -> Arc<dyn KeyEncryption> {
        Arc::new(HsmKek::new(self.hsm.clone(), full_name(&self.prefix, name)))
    }

    fn create(&self, name: &str) -> Result<(), WrapError> {
        let label = full_name(&self.prefix, name);
        match self.hsm.run(move |hsm| hsm.create_wrapping_key(&label)) {
            Ok(_) | Err(HsmError::WrappingKeyExists { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    fn destroy(&self, name: &str) -> Result<(), WrapError> {
        let label = full_name(&self.prefix, name);
        Ok(self.hsm.run(move |hsm| hsm.destroy_wrapping_key(&label))?)
    }

    fn can_destroy(&self) -> bool {
        true
    }
}

/// Disposable KEKs in Vault, named `<prefix>-<name>`.
pub(crate) struct VaultKeys {
    pub(crate) vault: Arc<Vault>,
    pub(crate) prefix: String,
}

impl DisposableKeys for VaultKeys {
    fn key(&self, name: &str) -> Arc<dyn KeyEncryption> {
        Arc::new(VaultKek::new(Arc::clone(&self.vault), full_name(&self.prefix, name)))
    }

    fn create(&self, name: &str) -> Result<(), WrapError> {
        let created = self.vault.create_wrapping_key(&full_name(&self.prefix, name));
        created.map_err(|error| from_vault(&error))
    }

    fn destroy(&self, name: &str) -> Result<(), WrapError> {
        let destroyed = self.vault.destroy_key(&full_name(&self.prefix, name));
        destroyed.map_err(|error| from_vault(&error))
    }

    fn can_destroy(&self) -> bool {
        true
    }
}

fn full_name(prefix: &str, name: &str) -> String {
    format!("{prefix}-{name}")
}

/// Derives a short, non-secret identifier for a KEK from the parts of its name.
fn name_id(parts: &[&[u8]]) -> [u8; 8] {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update(part);
        hash.update([0]);
    }
    let digest: [u8; 32] = hash.finalize().into();
    digest.first_chunk::<8>().copied().unwrap_or_default()
}

impl From<HsmError> for WrapError {
    fn from(error: HsmError) -> Self {
        use HsmError::{
            DecryptionFailed, KeyUnfit, NeedsWaivers, SealedWithOtherKey, Unsupported,
            WrappingKeyIdInvalid,
        };
        if matches!(
            error,
            DecryptionFailed { .. }
                | SealedWithOtherKey { .. }
                | KeyUnfit { .. }
                | WrappingKeyIdInvalid { .. }
                | NeedsWaivers { .. }
                | Unsupported { .. }
        ) {
            return Self::Refused(error.to_string());
        }
        // Anything else is retryable, because an operator can repair the HSM while the service
        // runs.
        Self::Unavailable(error.to_string())
    }
}

fn from_vault(error: &VaultError) -> WrapError {
    if matches!(error, VaultError::Refused { .. } | VaultError::Unsuitable { .. }) {
        return WrapError::Refused(error.to_string());
    }
    WrapError::Unavailable(error.to_string())
}
