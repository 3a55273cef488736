//! Turns the `--node` options of `init` into `[[nodes]]` tables, with credentials and a birth
//! height.

use std::{collections::BTreeSet, fmt::Write as _, time::Duration};

use anyhow::{Context as _, Result, ensure};
use strongroom_domain::Network;
use strongroom_rpc::{NodeConfig, NodeConfigErrorKind};
use strongroom_secrets::read_secret;
use strongroom_setup::{NodeArgument, RequestedSettings, ServiceFiles, quoted, rpcauth};
use strongroom_terminal::{CliOutput, wait_for};
use tokio::time::timeout;

/// How long a node gets to report its height.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The RPC user for a node that requires one. It differs from the custody server's.
const DEFAULT_USER: &str = "observer";

/// One of an observer's nodes, as given to `init`.
pub struct NewNode(NodeArgument);

impl NewNode {
    /// Returns the network that it serves.
    pub const fn network(&self) -> Network {
        self.0.network
    }

    /// Parses values of the form `NETWORK=URL`.
    pub fn parse_all(arguments: &[String]) -> Result<Vec<Self>> {
        let nodes = arguments.iter().map(|text| NodeArgument::parse(text).map(Self));
        let nodes = nodes.collect::<Result<Vec<_>>>()?;
        let networks: BTreeSet<_> = nodes.iter().map(Self::network).collect();
        ensure!(networks.len() == nodes.len(), "--node names a network twice");
        Ok(nodes)
    }

    /// Returns the settings that these arguments determine.
    pub fn requested_settings(nodes: &[Self]) -> RequestedSettings {
        RequestedSettings::default()
            .with("nodes.network", nodes.iter().map(Self::network))
            .with("nodes.url", nodes.iter().map(|node| &node.0.url))
            .with("nodes.user", nodes.iter().filter_map(|node| node.0.user_or(DEFAULT_USER)))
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
        let network = self.network();
        let mut table = format!("network = \"{network}\"\nurl = {}\n", quoted(&self.0.url));
        let extension = format!("{network}.password");
        if let Some(user) = self.0.user_or(DEFAULT_USER) {
            let path = files.path(&extension);
            ensure!(
                self.0.user.is_none() || path.exists(),
                "put the password of {user} in {}, with mode 0600, and run this command again",
                path.display()
            );
            files.create_secret(&extension)?;
            if self.0.user.is_none() {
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
