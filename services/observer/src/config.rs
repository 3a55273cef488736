//! `observer.toml`.

use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow};
use serde::Deserialize;
use strongroom_domain::{Digest, UserId};
use strongroom_rpc::NodeConfig;
use strongroom_service::Logging;
use strongroom_webhooks::WebhookConfig;

use crate::ObserverSettings;

/// The observer's configuration. `compliance.toml` has the same keys, among others.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ObserverConfig {
    /// The directory for the copy of the log and the open alerts. It is created if it is missing.
    pub data: PathBuf,
    /// The custody server's origin.
    pub server: String,
    /// The hash of the log's first entry.
    pub genesis: Digest,
    /// The ID of this observer's service account.
    pub service_account: UserId,
    /// The directory of its key, which `strongroom key new` created.
    pub key: PathBuf,
    /// The file with the key's passphrase. Its mode must be 0600.
    pub passphrase_file: PathBuf,
    /// The observer's own node for each network.
    #[serde(default)]
    pub nodes: Vec<NodeConfig>,
    /// Poll intervals and alert delays.
    #[serde(default)]
    pub observer: ObserverSettings,
    /// The receivers of alerts. They get no events of the log.
    #[serde(default)]
    pub webhooks: Vec<WebhookConfig>,
    /// Diagnostic logging.
    #[serde(default)]
    pub log: Logging,
}

impl ObserverConfig {
    /// Reads the file, and resolves relative paths against its directory.
    pub fn read(path: &Path) -> Result<Self> {
        let parse = || anyhow::Ok(toml::from_slice::<Self>(&std::fs::read(path)?)?);
        let mut config =
            parse().map_err(|error| anyhow!("can't read {}: {error}", path.display()))?;
        let directory = path.parent().unwrap_or(Path::new(""));
        for path in [&mut config.data, &mut config.key, &mut config.passphrase_file] {
            *path = directory.join(&*path);
        }
        for node in &mut config.nodes {
            node.below(directory);
        }
        for webhook in &mut config.webhooks {
            webhook.below(directory);
        }
        Ok(config)
    }
}
