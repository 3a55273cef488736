//! The `[[nodes]]` section that the custody server and observers share.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use rustls::ClientConfig;
use serde::Deserialize;
use strongroom_domain::{Network, governance::TlsPublicKey};

use crate::{ChainNode, Credentials, Endpoint, connect};

/// How to reach the node of one network.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    pub network: Network,
    /// The URL of the RPC interface, without a password.
    pub url: String,
    /// Bitcoin Core's file `.cookie`.
    pub cookie_file: Option<PathBuf>,
    /// The key that `strongroom-lightning-gate init` printed. The server shows the gate the same key as signers.
    pub gate_key: Option<TlsPublicKey>,
    /// Instead of `cookie_file`, with `password_file`.
    pub user: Option<String>,
    pub password_file: Option<PathBuf>,
    /// Deposits are searched from this height on. It must not be higher than the tip when the network's
    /// first wallet is created. Default: 0, which is slow.
    #[serde(default)]
    pub birth_height: u64,
    /// On networks with UTXOs, approved payments of a wallet wait this long for others, and then share one transaction.
    /// If it is missing, each has its own.
    pub batch_ms: Option<u64>,
}

/// A `[[nodes]]` entry from which no client can be created.
#[derive(Debug, thiserror::Error)]
#[error("[[nodes]] {network}: {reason}")]
pub struct NodeConfigError {
    pub network: Network,
    pub reason: String,
}

impl NodeConfig {
    /// Makes relative paths begin at `base`.
    pub fn below(&mut self, base: &Path) {
        let paths = [&mut self.cookie_file, &mut self.password_file];
        for path in paths.into_iter().flatten() {
            *path = base.join(&*path);
        }
    }

    /// Creates the clients of these nodes, without connecting yet. `pin` turns a `gate_key` into the settings for
    /// TLS.
    pub fn clients(
        configured: &[Self],
        pin: impl Fn(TlsPublicKey) -> Result<Arc<ClientConfig>, String>,
    ) -> Result<BTreeMap<Network, Arc<dyn ChainNode>>, NodeConfigError> {
        let mut clients = BTreeMap::new();
        for node in configured {
            let network = node.network;
            let refuse = |reason: String| NodeConfigError { network, reason };
            let endpoint = Endpoint::new(&node.url, node.credentials().map_err(refuse)?);
            let mut endpoint = endpoint.map_err(|error| refuse(error.to_string()))?;
            if let Some(gate_key) = node.gate_key {
                // Without TLS, nothing would compare the key, and anybody could respond for the gate.
                if !node.url.starts_with("https://") {
                    return Err(refuse("with a gate_key, url must begin with https://".to_owned()));
                }
                endpoint = endpoint.with_tls(pin(gate_key).map_err(refuse)?);
            }
            let client = connect(network, endpoint).map_err(|error| refuse(error.to_string()))?;
            if clients.insert(network, client).is_some() {
                let reason = "it is configured twice: configure one node for each network";
                return Err(refuse(reason.to_owned()));
            }
        }
        Ok(clients)
    }

    fn credentials(&self) -> Result<Credentials, String> {
        match (&self.cookie_file, &self.user, &self.password_file) {
            (None, None, None) => Ok(Credentials::None),
            (Some(cookie), None, None) => Ok(Credentials::CookieFile(cookie.clone())),
            (None, Some(user), Some(file)) => {
                Ok(Credentials::PasswordFile { user: user.clone(), file: file.clone() })
            }
            _ => Err("set either cookie_file, or both user and password_file, or none of them"
                .to_owned()),
        }
    }
}
