//! Reads `signer.toml`. Secrets are never in it, only the paths of their files.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};

use serde::Deserialize;
use strongroom_keystore::{KeyStores, KeyStoresError, Sealing, TokenConfig, VaultConfig};

#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "ConfigFile")]
pub struct Config {
    /// The server connects to this address.
    pub listen: SocketAddr,
    /// The folder with everything that the signer stores.
    pub data: PathBuf,
    /// The key that encrypts the signer's files.
    pub sealing: Sealing,
    pub token: Option<TokenConfig>,
    /// The only address that a signer connects to.
    pub vault: Option<VaultConfig>,
}

/// The contents of `signer.toml`, before they are checked.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ConfigFile {
    listen: SocketAddr,
    data: PathBuf,
    /// Short for `[sealing] passphrase_file`.
    passphrase_file: Option<PathBuf>,
    sealing: Option<Sealing>,
    token: Option<TokenConfig>,
    vault: Option<VaultConfig>,
}

impl TryFrom<ConfigFile> for Config {
    type Error = &'static str;

    fn try_from(file: ConfigFile) -> Result<Self, Self::Error> {
        let ConfigFile { listen, data, passphrase_file, sealing, token, vault } = file;
        let sealing = match (passphrase_file, sealing) {
            (Some(path), None) => Sealing::Passphrase(path),
            (None, Some(sealing)) => sealing,
            (Some(_), Some(_)) => {
                return Err("passphrase_file and [sealing] both name a key: keep only one");
            }
            (None, None) => {
                return Err("no key is named for the signer's files: add [sealing] with \
                            passphrase_file, token_key or vault_key");
            }
        };
        match &sealing {
            Sealing::Token(_) if token.is_none() => Err("[sealing] names a token_key: add [token]"),
            Sealing::Vault(_) if vault.is_none() => Err("[sealing] names a vault_key: add [vault]"),
            Sealing::Passphrase(_) | Sealing::Token(_) | Sealing::Vault(_) => {
                Ok(Self { listen, data, sealing, token, vault })
            }
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("can't read {}: {source}", path.display())]
    Io { path: PathBuf, source: std::io::Error },
    #[error("{}: {error}", path.display())]
    Toml { path: PathBuf, error: toml::de::Error },
}

impl Config {
    /// Relative paths in the file are relative to the working directory.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let io_error = |source| ConfigError::Io { path: path.to_owned(), source };
        let text = std::fs::read_to_string(path).map_err(io_error)?;
        toml::from_str(&text).map_err(|error| ConfigError::Toml { path: path.to_owned(), error })
    }

    /// The token and the Vault that hold this signer's keys.
    pub fn key_stores(&self) -> Result<KeyStores, KeyStoresError> {
        KeyStores::open(&self.data, self.token.as_ref(), self.vault.as_ref())
    }
}

#[cfg(test)]
mod tests;
