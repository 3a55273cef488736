//! The configuration file, `observer.toml`. An observer is an independent service that checks what
//! the custody server's log says about blockchains against its own nodes.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};

use anyhow::{Result, anyhow};
use serde::Deserialize;
use strongroom_domain::{Digest, UserId};
use strongroom_rpc::NodeConfig;
use strongroom_service::Logging;
use strongroom_webhooks::WebhookConfig;

use crate::ObserverSettings;

/// The observer's configuration, `observer.toml`. Relative paths are resolved against the file's
/// directory. `compliance.toml` accepts all of these keys too.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ObserverConfig {
    /// The directory for the observer's copy of the log and its open alerts. It is created if it
    /// doesn't exist.
    pub data: PathBuf,
    /// The custody server's origin, such as `https://custody.example`.
    pub server: String,
    /// The file with the certificate (PEM) of the private CA that issued the custody server's TLS
    /// certificate. It is trusted for nothing else. Default: none.
    pub ca_certificate: Option<PathBuf>,
    /// The genesis hash: the hash of the log's first entry, in hex. No other log is accepted.
    pub genesis: Digest,
    /// The ID of this observer's service account.
    pub service_account: UserId,
    /// The directory with the service account's key, as created by `init`.
    pub key: PathBuf,
    /// The file with the key's passphrase. Its mode must be 0600.
    pub passphrase_file: PathBuf,
    /// The IP address and port for `/healthz`, `/readyz` and `/metrics`, which require no
    /// authentication. Default: none.
    pub monitor: Option<SocketAddr>,
    /// The observer's own chain nodes. Networks without one are not observed, and
    /// `strongroom-observer` requires at least one. Default: `[]`.
    #[serde(default)]
    pub nodes: Vec<NodeConfig>,
    /// Polling intervals and alert delays.
    #[serde(default)]
    pub observer: ObserverSettings,
    /// The endpoints that receive the observer's alerts. They don't receive log events. Default:
    /// `[]`.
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
        let own = [&mut config.data, &mut config.key, &mut config.passphrase_file];
        for path in own.into_iter().chain(&mut config.ca_certificate) {
            *path = directory.join(&*path);
        }
        for node in &mut config.nodes {
            node.resolve_paths(directory);
        }
        for webhook in &mut config.webhooks {
            webhook.resolve_paths(directory);
        }
        Ok(config)
    }
}
