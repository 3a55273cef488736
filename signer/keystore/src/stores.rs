//! Opens the token and the Vault that a program's configuration names.

use std::{path::Path, sync::Arc, time::Duration};

use strongroom_secrets::{
    DisposableKeys, KeySource, SecretFileError, WrappingPassphrase, read_secret,
};
use strongroom_vault::{Vault, VaultConfig, VaultError};
use thiserror::Error;

use crate::{
    HsmConfig, HsmKek, Sealing, VaultKek,
    kek::{HsmKeys, VaultKeys},
    pkcs11::{HsmError, HsmToken, TimedHsm},
};

#[derive(Debug, Error)]
pub enum KeyStoresError {
    #[error(transparent)]
    Passphrase(#[from] SecretFileError),
    #[error(transparent)]
    Hsm(#[from] HsmError),
    #[error(transparent)]
    Vault(#[from] VaultError),
    #[error("[sealing] names a key in {0}, but the configuration doesn't say where that is")]
    Nowhere(&'static str),
}

/// The token and the Vault that hold keys for this program.
#[derive(Clone, Default)]
pub struct KeyStores {
    pub hsm: Option<TimedHsm>,
    pub vault: Option<Arc<Vault>>,
}

impl KeyStores {
    /// `data` is the program's directory. An unavailable token or Vault is not an error here, because
    /// each use tries again.
    pub fn open(
        data: &Path,
        hsm: Option<&HsmConfig>,
        vault: Option<&VaultConfig>,
    ) -> Result<Self, KeyStoresError> {
        let hsm = hsm.map(|hsm| open_hsm(data, hsm)).transpose()?;
        let vault = vault.cloned().map(Vault::new).transpose()?.map(Arc::new);
        Ok(Self { hsm, vault })
    }

    /// The key that encrypts this program's files.
    pub fn source(&self, sealing: &Sealing) -> Result<KeySource, KeyStoresError> {
        Ok(match sealing {
            Sealing::Passphrase(file) => KeySource::Passphrase(Arc::new(read_secret(file)?)),
            Sealing::Hsm(label) => {
                let hsm = self.hsm.clone().ok_or(KeyStoresError::Nowhere("a token"))?;
                KeySource::External(Arc::new(HsmKek::new(hsm, label.clone())))
            }
            Sealing::Vault(name) => {
                let vault = self.vault.clone().ok_or(KeyStoresError::Nowhere("a Vault"))?;
                KeySource::External(Arc::new(VaultKek::new(vault, name.clone())))
            }
        })
    }

    /// Keys that the program creates itself, and destroys to make what they encrypted unreadable.
    /// With a passphrase nothing can be destroyed. The name in `sealing` begins their names.
    pub fn disposable(&self, sealing: &Sealing) -> Result<Arc<dyn DisposableKeys>, KeyStoresError> {
        Ok(match sealing {
            Sealing::Passphrase(file) => Arc::new(WrappingPassphrase::new(read_secret(file)?)),
            Sealing::Hsm(label) => {
                let hsm = self.hsm.clone().ok_or(KeyStoresError::Nowhere("a token"))?;
                Arc::new(HsmKeys { hsm, prefix: label.clone() })
            }
            Sealing::Vault(name) => {
                let vault = self.vault.clone().ok_or(KeyStoresError::Nowhere("a Vault"))?;
                Arc::new(VaultKeys { vault, prefix: name.clone() })
            }
        })
    }
}

fn open_hsm(data: &Path, config: &HsmConfig) -> Result<TimedHsm, KeyStoresError> {
    let hsm = Arc::new(HsmToken::without_login(config.clone(), data.join("refused-pin"))?);
    let timeout = Duration::from_secs(config.timeout_s.get());
    let keep_alive = Duration::from_secs(config.keep_alive_s.get());
    let hsm = TimedHsm::new(hsm, timeout, keep_alive);
    // Only logged: a signer whose token's library hangs can still be a witness.
    if let Err(problem) = hsm.run(HsmToken::probe) {
        tracing::error!(%problem, "the token can't be used yet");
    }
    Ok(hsm)
}
