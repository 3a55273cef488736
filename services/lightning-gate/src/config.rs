//! The configuration file, `gate.toml`. It never contains secrets, only the paths of their files.
//!
//! The gate is the service in front of the institution's Lightning node, lnd. It executes only
//! *orders*: instructions that the wallet's key has signed.

use reqwest::Url;
use serde::Deserialize;
use std::{
    io,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
};
use strongroom_chains::{ChainFamily as _, lightning::Lightning};
use strongroom_domain::{Address, Network, governance::TlsPublicKey};

/// The Lightning gate's configuration, `gate.toml`. Relative paths are resolved against the file's
/// directory.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The IP address and port on which the gate accepts the custody server's connections.
    pub listen: SocketAddr,
    /// The Lightning network: `lightning` or `lightning-regtest`.
    pub network: Network,
    /// The wallet's omnibus address, which is the hex-encoded public key with which the gate
    /// verifies orders.
    pub wallet: Address,
    /// The directory for the gate's journal, and its key for TLS and for signing events.
    pub data: PathBuf,
    /// The TLS public keys with which the custody server may connect. All other clients are
    /// rejected.
    pub server_keys: Vec<TlsPublicKey>,
    /// The connection to the lnd node.
    pub lnd: LndConfig,
}

/// The `[lnd]` section: the connection to the lnd node.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LndConfig {
    /// The URL of lnd's REST API, such as `https://127.0.0.1:8080`. It must use HTTPS and point to
    /// this host.
    pub url: String,
    /// The file with lnd's TLS certificate, in PEM format. No other certificate is accepted.
    pub certificate_file: PathBuf,
    /// The file with the gate's macaroon, as saved by `lncli bakemacaroon`. Its mode must be 0600.
    pub macaroon_file: PathBuf,
}

/// A configuration file that the gate can't use.
#[derive(Debug, thiserror::Error)]
#[error("{path}: {kind}")]
pub struct ConfigError {
    path: PathBuf,
    kind: ConfigErrorKind,
}

#[derive(Debug, thiserror::Error)]
enum ConfigErrorKind {
    #[error(transparent)]
    Read(io::Error),
    #[error(transparent)]
    Syntax(Box<toml::de::Error>),
    #[error("{0} is not a Lightning network")]
    NotLightning(Network),
    #[error(
        "lnd must be on this host, because its macaroon can spend all of the node's funds: use \
         https://127.0.0.1:PORT instead of {url}"
    )]
    RemoteLnd { url: String },
}

impl Config {
    /// Reads and validates the file, and resolves relative paths against its directory.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let refuse = |kind| ConfigError { path: path.to_owned(), kind };
        let text =
            std::fs::read_to_string(path).map_err(|error| refuse(ConfigErrorKind::Read(error)))?;
        let mut config = parse(&text).map_err(refuse)?;
        let directory = path.parent().unwrap_or(Path::new(""));
        let lnd = &mut config.lnd;
        for file in [&mut config.data, &mut lnd.certificate_file, &mut lnd.macaroon_file] {
            *file = directory.join(&*file);
        }
        Ok(config)
    }
}

fn parse(text: &str) -> Result<Config, ConfigErrorKind> {
    let config: Config =
        toml::from_str(text).map_err(|error| ConfigErrorKind::Syntax(Box::new(error)))?;
    if config.network.namespace() != Lightning.namespace() {
        return Err(ConfigErrorKind::NotLightning(config.network));
    }
    if !is_on_this_host(&config.lnd.url) {
        return Err(ConfigErrorKind::RemoteLnd { url: config.lnd.url });
    }
    Ok(config)
}

fn is_on_this_host(url: &str) -> bool {
    let Ok(url) = Url::parse(url) else { return false };
    let host = url.host_str().unwrap_or_default();
    let address: Result<IpAddr, _> = host.trim_matches(['[', ']']).parse();
    url.scheme() == "https"
        && (host == "localhost" || address.is_ok_and(|address| address.is_loopback()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(url: &str, network: &str) -> Result<Config, ConfigErrorKind> {
        parse(&format!(
            "listen = '127.0.0.1:8510'\nnetwork = '{network}'\nwallet = '{}'\ndata = 'gate'\n\
             server_keys = []\n[lnd]\nurl = '{url}'\n\
             certificate_file = 'tls.cert'\nmacaroon_file = 'gate.macaroon'\n",
            "0".repeat(64)
        ))
    }

    #[test]
    fn lnd_must_be_on_this_host() {
        for here in ["https://127.0.0.1:8080", "https://localhost:8080", "https://[::1]:8080"] {
            assert!(with(here, "lightning-regtest").is_ok(), "{here}");
        }
        for elsewhere in [
            "http://127.0.0.1:8080",
            "https://10.0.0.1:8080",
            "https://localhost.example:8080",
            "https://127.0.0.1@lnd.example:8080",
            "127.0.0.1:8080",
        ] {
            let refusal = with(elsewhere, "lightning").unwrap_err();
            assert!(matches!(refusal, ConfigErrorKind::RemoteLnd { .. }), "{elsewhere}: {refusal}");
        }
        let result = with("https://127.0.0.1:8080", "bitcoin");
        assert!(matches!(result, Err(ConfigErrorKind::NotLightning(_))));
    }
}
