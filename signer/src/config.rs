//! Parses `signer.toml`, the configuration of a networked signer and its operator commands.
//!
//! The file never contains secrets, only the paths of files that do. Air-gapped signers don't use
//! it.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use crate::{
    BoxError,
    spending_limits::{NetworkLimitsConfig, SpendingLimits},
};
use serde::Deserialize;
use strongroom_domain::Network;
use strongroom_keystore::{HsmConfig, KeyStores, KeyStoresError, KmsConfig, Sealing, VaultConfig};

/// The contents of `signer.toml`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The address on which the signer accepts connections from the server.
    pub listen: SocketAddr,
    /// The address on which the signer accepts emergency halts from security officers.
    pub halt_listen: SocketAddr,
    /// The data directory, which holds everything that the signer stores.
    pub data: PathBuf,
    /// The key that encrypts the signer's files at rest.
    pub sealing: Sealing,
    /// The HSM that holds signing keys or the sealing key. Default: none.
    pub hsm: Option<HsmConfig>,
    /// The Vault that holds signing keys or the sealing key. Default: none.
    pub vault: Option<VaultConfig>,
    /// The AWS KMS region that holds signing keys or the sealing key. Default: none.
    pub kms: Option<KmsConfig>,
    /// The most that the signer signs away in any 24 hours, by network. With any limit, it refuses
    /// every asset that has none. Default: none.
    #[serde(default)]
    pub spending_limits: BTreeMap<Network, NetworkLimitsConfig>,
}

impl Config {
    /// Reads and validates the file. Relative paths in it are resolved against its directory.
    pub fn read(path: &Path) -> Result<Self, BoxError> {
        let name = path.display();
        let text =
            std::fs::read_to_string(path).map_err(|error| format!("can't read {name}: {error}"))?;
        let mut config = Self::parse(&text).map_err(|error| format!("{name}: {error}"))?;
        let directory = path.parent().unwrap_or(Path::new(""));
        config.data = directory.join(&config.data);
        config.sealing.resolve_paths(directory);
        config.hsm.iter_mut().for_each(|hsm| hsm.resolve_paths(directory));
        config.vault.iter_mut().for_each(|vault| vault.resolve_paths(directory));
        config.kms.iter_mut().for_each(|kms| kms.resolve_paths(directory));
        Ok(config)
    }

    fn parse(text: &str) -> Result<Self, BoxError> {
        let config: Self = toml::from_str(text)?;
        SpendingLimits::new(&config.spending_limits)?;
        match config.sealing {
            Sealing::Hsm(_) if config.hsm.is_none() => {
                Err("[sealing] names a hsm_key: add [hsm]".into())
            }
            Sealing::Vault(_) if config.vault.is_none() => {
                Err("[sealing] names a vault_key: add [vault]".into())
            }
            Sealing::Kms(_) if config.kms.is_none() => {
                Err("[sealing] names a kms_key: add [kms]".into())
            }
            Sealing::Passphrase(_) | Sealing::Hsm(_) | Sealing::Vault(_) | Sealing::Kms(_) => {
                Ok(config)
            }
        }
    }

    /// Opens the configured HSM, Vault and AWS KMS.
    pub fn key_stores(&self) -> Result<KeyStores, KeyStoresError> {
        KeyStores::open(&self.data, self.hsm.as_ref(), self.vault.as_ref())?
            .with_kms(self.kms.as_ref())
    }
}

#[cfg(test)]
mod tests;
