//! Opens the token and the Vault that a program's configuration names.

use std::{path::Path, sync::Arc, time::Duration};

use strongroom_secrets::{
    DisposableKeys, KeySource, SecretFileError, WrappingPassphrase, read_secret,
};
use strongroom_vault::{Vault, VaultConfig, VaultError};
use thiserror::Error;

use crate::{
    HsmConfig, HsmKek, Sealing, VaultKek,
    kek::{TokenKeys, VaultKeys},
    pkcs11::{HsmError, HsmToken, TimedHsm},
};

#[derive(Debug, Error)]
pub enum KeyStoresError {
    #[error(transparent)]
    Passphrase(#[from] SecretFileError),
    #[error(transparent)]
    Token(#[from] HsmError),
    #[error(transparent)]
    Vault(#[from] VaultError),
    #[error("[sealing] names a key in {0}, but the configuration doesn't say where that is")]
    Nowhere(&'static str),
}

/// The token and the Vault that hold keys for this program.
#[derive(Clone, Default)]
pub struct KeyStores {
    pub token: Option<TimedHsm>,
    pub vault: Option<Arc<Vault>>,
}

impl KeyStores {
    /// `data` is the program's directory. An unavailable token or Vault is not an error here, because
    /// each use tries again.
    pub fn open(
        data: &Path,
        token: Option<&HsmConfig>,
        vault: Option<&VaultConfig>,
    ) -> Result<Self, KeyStoresError> {
        let token = token.map(|token| open_token(data, token)).transpose()?;
        let vault = vault.cloned().map(Vault::new).transpose()?.map(Arc::new);
        Ok(Self { token, vault })
    }

    /// The key that encrypts this program's files.
    pub fn source(&self, sealing: &Sealing) -> Result<KeySource, KeyStoresError> {
        Ok(match sealing {
            Sealing::Passphrase(file) => KeySource::Passphrase(Arc::new(read_secret(file)?)),
            Sealing::Token(label) => {
                let token = self.token.clone().ok_or(KeyStoresError::Nowhere("a token"))?;
                KeySource::External(Arc::new(HsmKek::new(token, label.clone())))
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
            Sealing::Token(label) => {
                let token = self.token.clone().ok_or(KeyStoresError::Nowhere("a token"))?;
                Arc::new(TokenKeys { token, prefix: label.clone() })
            }
            Sealing::Vault(name) => {
                let vault = self.vault.clone().ok_or(KeyStoresError::Nowhere("a Vault"))?;
                Arc::new(VaultKeys { vault, prefix: name.clone() })
            }
        })
    }
}

fn open_token(data: &Path, config: &HsmConfig) -> Result<TimedHsm, KeyStoresError> {
    let token = Arc::new(HsmToken::without_login(config.clone(), data.join("refused-pin"))?);
    let timeout = Duration::from_secs(config.timeout_s.get());
    let keep_alive = Duration::from_secs(config.keep_alive_s.get());
    let token = TimedHsm::new(token, timeout, keep_alive);
    // Only logged: a signer whose token's library hangs can still be a witness.
    if let Err(problem) = token.run(HsmToken::probe) {
        tracing::error!(%problem, "the token can't be used yet");
    }
    Ok(token)
}
