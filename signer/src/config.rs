//! Reads `signer.toml`. Secrets are never in it, only the paths of their files.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};

use crate::Failure;
use serde::Deserialize;
use strongroom_keystore::{HsmConfig, KeyStores, KeyStoresError, Sealing, VaultConfig};

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The server connects to this address.
    pub listen: SocketAddr,
    /// The directory with everything that the signer stores.
    pub data: PathBuf,
    /// The key that encrypts the signer's files.
    pub sealing: Sealing,
    pub hsm: Option<HsmConfig>,
    /// The only address that a signer connects to.
    pub vault: Option<VaultConfig>,
}

impl Config {
    /// Relative paths in the file are relative to the working directory.
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let name = path.display();
        let text =
            std::fs::read_to_string(path).map_err(|error| format!("can't read {name}: {error}"))?;
        Ok(Self::parse(&text).map_err(|error| format!("{name}: {error}"))?)
    }

    fn parse(text: &str) -> Result<Self, Failure> {
        let config: Self = toml::from_str(text)?;
        match config.sealing {
            Sealing::Hsm(_) if config.hsm.is_none() => {
                Err("[sealing] names a hsm_key: add [hsm]".into())
            }
            Sealing::Vault(_) if config.vault.is_none() => {
                Err("[sealing] names a vault_key: add [vault]".into())
            }
            Sealing::Passphrase(_) | Sealing::Hsm(_) | Sealing::Vault(_) => Ok(config),
        }
    }

    /// The token and the Vault that hold this signer's keys.
    pub fn key_stores(&self) -> Result<KeyStores, KeyStoresError> {
        KeyStores::open(&self.data, self.hsm.as_ref(), self.vault.as_ref())
    }
}

#[cfg(test)]
mod tests;
