//! Turns the `--node` options of `init` into `[[nodes]]` tables, with credentials and a birth
//! height.

use std::{collections::BTreeSet, fmt::Write as _, time::Duration};

use anyhow::{Context as _, Result, anyhow, ensure};
use hmac::{Hmac, Mac as _};
use sha2::Sha256;
use strongroom_domain::{Digest, Network, SignatureKind};
use strongroom_rpc::{NodeConfig, NodeConfigErrorKind};
use strongroom_secrets::read_secret;
use strongroom_setup::{ServiceFiles, quoted};
use strongroom_terminal::{CliOutput, wait_for};
use tokio::time::timeout;
use url::Url;

/// How long a node gets to report its height.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The RPC user for a node that requires one. It differs from the custody server's.
const DEFAULT_USER: &str = "observer";

/// One of an observer's nodes, as given to `init`.
pub struct NewNode {
    /// The network that it serves.
    pub network: Network,
    /// Its URL, without the user name.
    url: Url,
    /// The user of an existing login.
    user: Option<String>,
}

impl NewNode {
    /// Parses values of the form `NETWORK=URL`. This isn't left to clap, which would echo an invalid
    /// value that may contain a password.
    pub fn parse_all(arguments: &[String]) -> Result<Vec<Self>> {
        let nodes = arguments.iter().map(|text| Self::parse(text).context("invalid --node"));
        let nodes = nodes.collect::<Result<Vec<_>>>()?;
        let networks: BTreeSet<_> = nodes.iter().map(|node| node.network).collect();
        ensure!(networks.len() == nodes.len(), "--node names a network twice");
        Ok(nodes)
    }

    fn parse(text: &str) -> Result<Self> {
        let (network, url) = text.split_once('=').context("expected NETWORK=URL")?;
        let network: Network = network.parse()?;
        ensure!(!network.has_own_node(), "{network} can't be observed");
        let mut url = Url::parse(url)?;
        ensure!(
            url.password().is_none(),
            "arguments are visible to other users: put the password in a file, as --help describes"
        );
        let user = Some(url.username().to_owned()).filter(|user| !user.is_empty());
        url.set_username("").map_err(|()| anyhow!("expected http://HOST:PORT or https://HOST"))?;
        Ok(Self { network, url, user })
    }

    /// Creates the nodes' missing passwords, and returns their tables.
    pub fn configure_all(
        nodes: &[Self],
        files: &ServiceFiles,
        stdout: &CliOutput<'_>,
    ) -> Result<String> {
        nodes.iter().map(|node| node.configure(files, stdout)).collect()
    }

    fn configure(&self, files: &ServiceFiles, stdout: &CliOutput<'_>) -> Result<String> {
        let network = self.network;
        let mut table = format!("network = \"{network}\"\nurl = {}\n", quoted(&self.url));
        let extension = format!("{network}.password");
        // Nodes that are derived from Bitcoin Core always require a login.
        let needs_login = network.funds().has_utxos() && network.signs() != SignatureKind::Ed25519;
        if let Some(user) = self.user.as_deref().or(needs_login.then_some(DEFAULT_USER)) {
            let path = files.path(&extension);
            ensure!(
                self.user.is_none() || path.exists(),
                "put the password of {user} in {}, with mode 0600, and run this command again",
                path.display()
            );
            files.create_secret(&extension)?;
            if self.user.is_none() {
                let line = rpcauth(user, read_secret(&path)?.expose())?;
                stdout.hint(format_args!("Add this to the {network} node's configuration: {line}"));
            }
            let file = quoted(files.name(&extension));
            let _ = writeln!(table, "user = {}\npassword_file = {file}", quoted(user));
        }
        let mut config: NodeConfig = toml::from_str(&table)?;
        config.password_file = config.password_file.map(|_| files.path(&extension));
        let clients =
            NodeConfig::clients(&[config], |_| Err(NodeConfigErrorKind::GateUnsupported))?;
        let node = clients.get(&network).context("the node has no client")?;
        match wait_for(async { Ok(timeout(RESPONSE_TIMEOUT, node.active().tip()).await??.height) })
        {
            Ok(height) => {
                let _ = writeln!(table, "birth_height = {height}    # where the first scan begins");
            }
            // A new login can't work yet. Nothing is lost, unless the log already has deposits.
            Err(error) => stdout.hint(format_args!(
                "The {network} node didn't report its height ({error}), so the first scan will \
                 begin at the latest final block."
            )),
        }
        Ok(format!("\n[[nodes]]\n{table}"))
    }
}

/// Returns the setting with which Bitcoin Core accepts a login, as its `share/rpcauth/rpcauth.py`
/// does. It contains only a hash of the password.
fn rpcauth(user: &str, password: &[u8]) -> Result<String> {
    let salt = format!("{:032x}", rand::random::<u128>());
    let mac =
        Hmac::<Sha256>::new_from_slice(salt.as_bytes()).ok().context("HMAC refused its key")?;
    let hash = Digest(mac.chain_update(password).finalize().into_bytes().into());
    Ok(format!("rpcauth={user}:{salt}${hash}"))
}

#[cfg(test)]
mod tests {
    use super::NewNode;

    #[test]
    fn a_password_in_an_argument_is_refused_without_being_shown() {
        let error = NewNode::parse_all(&["bitcoin=http://rpc:hunter2@node".to_owned()]);
        let error = format!("{:#}", error.err().unwrap());
        assert!(error.contains("visible") && !error.contains("hunter2"), "{error}");
    }
}
