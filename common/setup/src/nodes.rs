//! The `--node` option of `init`, and the login that some nodes require.

use anyhow::{Context as _, Result, anyhow, ensure};
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;
use strongroom_domain::{Digest, Network, SignatureKind};
use url::Url;

/// A value of `--node`.
pub struct NodeArgument {
    /// The network that the node serves.
    pub network: Network,
    /// Its URL, without the user name.
    pub url: Url,
    /// The user of an existing login.
    pub user: Option<String>,
}

impl NodeArgument {
    /// Parses `NETWORK=URL`. This isn't left to clap, which would echo an invalid value that may
    /// contain a password.
    pub fn parse(text: &str) -> Result<Self> {
        Self::read(text).map_err(|error| anyhow!("--node: {error}"))
    }

    fn read(text: &str) -> Result<Self> {
        let (network, url) = text.split_once('=').context("expected NETWORK=URL")?;
        let network: Network = network.parse()?;
        ensure!(
            !network.has_own_node(),
            "{network} needs a gate and a wallet on a chain first, and can't be observed: add it to \
             the server later"
        );
        let mut url = Url::parse(url)?;
        ensure!(
            url.password().is_none(),
            "arguments are visible to other users: put the password in a file, as --help describes"
        );
        let user = Some(url.username().to_owned()).filter(|user| !user.is_empty());
        url.set_username("").map_err(|()| anyhow!("expected http://HOST:PORT or https://HOST"))?;
        Ok(Self { network, url, user })
    }

    /// Returns the user as whom the service logs in: the given one, or `default` if the node
    /// requires a login.
    pub fn user_or<'a>(&'a self, default: &'a str) -> Option<&'a str> {
        self.user.as_deref().or(has_rpcauth(self.network).then_some(default))
    }
}

/// Returns `true` if the network's node is derived from Bitcoin Core, and so requires a login.
pub fn has_rpcauth(network: Network) -> bool {
    network.funds().has_utxos() && network.signs() != SignatureKind::Ed25519
}

/// Returns the setting with which Bitcoin Core accepts a login, as its `share/rpcauth/rpcauth.py`
/// does. It contains only a hash of the password.
pub fn rpcauth(user: &str, password: &[u8]) -> Result<String> {
    let salt = format!("{:032x}", rand::random::<u128>());
    let mac =
        Hmac::<Sha256>::new_from_slice(salt.as_bytes()).ok().context("HMAC refused its key")?;
    let hash = Digest(mac.chain_update(password).finalize().into_bytes().into());
    Ok(format!("rpcauth={user}:{salt}${hash}"))
}

#[cfg(test)]
mod tests {
    use super::NodeArgument;

    #[test]
    fn a_password_in_an_argument_is_refused_without_being_shown() {
        let error = NodeArgument::parse("bitcoin=http://rpc:hunter2@node").err().unwrap();
        let error = format!("{error:#}");
        assert!(error.contains("visible") && !error.contains("hunter2"), "{error}");
    }
}
