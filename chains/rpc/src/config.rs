//! The `[[nodes]]` configuration section, shared by the custody server and observers, and the
//! construction of node clients from it.
//!
//! The *gate* is `strongroom-lightning-gate`, the service in front of our Lightning node. It is
//! configured here like any other node.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use rustls::ClientConfig;
use serde::Deserialize;
use strongroom_domain::{Network, governance::TlsPublicKey};

use crate::{ChainNode, ConnectError, Credentials, Endpoint, EndpointError, connect};

/// The connection and scanning settings for one network's node.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// The network that the node serves. Each network can have only one entry.
    pub network: Network,
    /// The URL of the RPC interface. Must not contain credentials.
    pub url: String,
    /// The path of Bitcoin Core's `.cookie` file.
    pub cookie_file: Option<PathBuf>,
    /// For Lightning: the gate's TLS public key, as printed by `strongroom-lightning-gate init`.
    /// The server authenticates to the gate with the same key as to signers.
    pub gate_key: Option<TlsPublicKey>,
    /// The RPC user name, used with `password_file` instead of `cookie_file`. For REST APIs, the
    /// name of the header that carries the API key.
    pub user: Option<String>,
    /// The path of a file whose first line is the password for `user`.
    pub password_file: Option<PathBuf>,
    /// The height at which deposit scanning starts. It must not exceed the tip at the time the
    /// network's first wallet is created. Defaults to 0, which is slow.
    #[serde(default)]
    pub birth_height: u64,
    /// On UTXO networks, how many milliseconds a wallet's approved withdrawals wait to be batched
    /// into one transaction. If unset, each gets its own transaction.
    pub batch_ms: Option<u64>,
    /// On EVM networks and Tron, whether the node provides call traces, which reveal the native
    /// asset that contracts send. Without them, such payments are credited later, as balance
    /// deposits. Defaults to `true`.
    pub traces: Option<bool>,
}

/// An invalid `[[nodes]]` entry.
#[derive(Debug, thiserror::Error)]
#[error("[[nodes]] {network}: {kind}")]
pub struct NodeConfigError {
    /// The entry's network.
    pub network: Network,
    /// What is wrong with the entry.
    pub kind: NodeConfigErrorKind,
}

/// The cause of a [`NodeConfigError`].
#[derive(Debug, thiserror::Error)]
pub enum NodeConfigErrorKind {
    /// The URL is invalid.
    #[error(transparent)]
    Endpoint(#[from] EndpointError),
    /// The credential settings are incomplete or contradictory.
    #[error("set either cookie_file, or both user and password_file, or none of them")]
    Credentials,
    /// The password file is missing or unreadable.
    #[error("can't read the password file {file}: {error}")]
    PasswordFile {
        /// The configured path.
        file: PathBuf,
        /// The error from opening it.
        error: io::Error,
    },
    /// The entry has a `gate_key`, but no TLS with which to verify it.
    #[error("with a gate_key, url must begin with https://")]
    GateWithoutTls,
    /// The entry has a `gate_key`, but the caller lacks the server's TLS key.
    #[error("this process can't use a gate_key: only the custody server connects to a gate")]
    GateUnsupported,
    /// The TLS configuration for the gate could not be built.
    #[error(transparent)]
    Tls(#[from] rustls::Error),
    /// The client could not be created.
    #[error(transparent)]
    Connect(Box<ConnectError>),
    /// An earlier entry has the same network.
    #[error("it is configured twice: configure one node for each network")]
    Duplicate,
}

impl NodeConfig {
    /// Resolves the relative paths of the credential files against `base`.
    pub fn below(&mut self, base: &Path) {
        let paths = [&mut self.cookie_file, &mut self.password_file];
        for path in paths.into_iter().flatten() {
            *path = base.join(&*path);
        }
    }

    /// Creates a client for each entry, without connecting. `pin` builds the TLS configuration that
    /// pins a `gate_key`.
    ///
    /// # Errors
    ///
    /// Fails if an entry has an invalid URL or combination of credentials, has a `gate_key` without
    /// HTTPS, or repeats a network.
    pub fn clients(
        configured: &[Self],
        pin: impl Fn(TlsPublicKey) -> Result<Arc<ClientConfig>, NodeConfigErrorKind>,
    ) -> Result<BTreeMap<Network, Arc<dyn ChainNode>>, NodeConfigError> {
        let mut clients = BTreeMap::new();
        for node in configured {
            let network = node.network;
            let refuse = |kind: NodeConfigErrorKind| NodeConfigError { network, kind };
            let endpoint = Endpoint::new(&node.url, node.credentials().map_err(refuse)?);
            let mut endpoint = endpoint.map_err(|error| refuse(error.into()))?;
            if let Some(gate_key) = node.gate_key {
                // Without TLS the key would never be verified, and an attacker could impersonate
                // the gate.
                if !node.url.starts_with("https://") {
                    return Err(refuse(NodeConfigErrorKind::GateWithoutTls));
                }
                endpoint = endpoint.with_tls(pin(gate_key).map_err(refuse)?);
            }
            let client = connect(network, endpoint.with_traces(node.traces.unwrap_or(true)))
                .map_err(|error| refuse(NodeConfigErrorKind::Connect(Box::new(error))))?;
            if clients.insert(network, client).is_some() {
                return Err(refuse(NodeConfigErrorKind::Duplicate));
            }
        }
        Ok(clients)
    }

    fn credentials(&self) -> Result<Credentials, NodeConfigErrorKind> {
        match (&self.cookie_file, &self.user, &self.password_file) {
            (None, None, None) => Ok(Credentials::None),
            (Some(cookie), None, None) => Ok(Credentials::CookieFile(cookie.clone())),
            (None, Some(user), Some(file)) => {
                Ok(Credentials::PasswordFile { user: user.clone(), file: file.clone() })
            }
            _ => Err(NodeConfigErrorKind::Credentials),
        }
    }
}
