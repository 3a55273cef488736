//! Key-encryption keys outside of a program's files: AES-256 keys in a token, or keys of Vault's
//! transit engine. [`HsmKek`] and [`VaultKek`] never create one, because old files don't open with
//! a new key. [`HsmKeys`] and [`VaultKeys`] create and destroy them, for the compliance server, which
//! makes old backups unreadable in this way.

use std::sync::{Arc, OnceLock};

use sha2::{Digest, Sha256};
use strongroom_secrets::{DisposableKeys, KekKind, KeyEncryption, Secret, WrapError};
use strongroom_vault::{Vault, VaultError};

use crate::pkcs11::{HsmError, TimedHsm, WrappingKey};

/// A wrapping key in the token. It is searched by its label at the first use.
pub struct HsmKek {
    hsm: TimedHsm,
    label: String,
    wrapping_key: OnceLock<WrappingKey>,
}

impl HsmKek {
    /// Doesn't use the token yet, because it may be unavailable.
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
        format!("the AES key \"{}\" in the token \"{}\"", self.label, self.hsm.label())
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

pub struct VaultKek {
    vault: Arc<Vault>,
    name: String,
    /// Set once Vault has said that it never exports the key.
    checked: OnceLock<()>,
}

impl VaultKek {
    /// Doesn't use Vault yet, because it may be unavailable.
    pub fn new(vault: Arc<Vault>, name: String) -> Self {
        Self { vault, name, checked: OnceLock::new() }
    }

    /// Checks once that Vault never exports the key.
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

/// Keys in the token whose labels begin with `prefix`.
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

/// Keys in Vault whose names begin with `prefix`.
pub(crate) struct VaultKeys {
    pub(crate) vault: Arc<Vault>,
    pub(crate) prefix: String,
}

impl DisposableKeys for VaultKeys {
    fn key(&self, name: &str) -> Arc<dyn KeyEncryption> {
        Arc::new(VaultKek::new(Arc::clone(&self.vault), full_name(&self.prefix, name)))
    }

    fn create(&self, name: &str) -> Result<(), WrapError> {
        let created = self.vault.make_wrapping_key(&full_name(&self.prefix, name));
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

/// Eight bytes that distinguish keys by their names.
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
        use HsmError::{KeyUnfit, SealedByOther, Unopened};
        if matches!(error, Unopened { .. } | SealedByOther { .. } | KeyUnfit { .. }) {
            return Self::Refused(error.to_string());
        }
        // An operator can repair the token while the program runs.
        Self::Unavailable(error.to_string())
    }
}

fn from_vault(error: &VaultError) -> WrapError {
    if matches!(error, VaultError::Refused { .. } | VaultError::Unsuitable { .. }) {
        return WrapError::Refused(error.to_string());
    }
    WrapError::Unavailable(error.to_string())
}
