//! `strongroom-server rescan`: makes the server rescan past blocks for deposits. The server can
//! keep running.

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use serde_json::json;
use strongroom_api::scan_cursors::ScanCursors;
use strongroom_domain::Network;
use strongroom_terminal::{CliOutput, wait_for};

use crate::admin::{ServerConfigFile, log};

#[derive(Args)]
pub(crate) struct Rescan {
    /// The network, such as bitcoin.
    network: Network,
    /// The first block to rescan.
    ///
    /// New deposits are delayed until the scan reaches the tip, so start as late as you can. A
    /// pruned node must still have this block.
    #[arg(long, value_name = "HEIGHT")]
    from: u64,
    #[command(flatten)]
    config: ServerConfigFile,
}

impl Rescan {
    pub(crate) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let config = self.config.read()?;
        let network = self.network;
        let node = config.nodes.iter().find(|node| node.network == network);
        let node =
            node.with_context(|| format!("{network} has no node: add one under [[nodes]]"))?;
        let birth_height = node.birth_height;
        let from = self.from;
        ensure!(
            from >= birth_height,
            "the server reads no block below `birth_height` ({birth_height}): lower it to {from}, and \
             restart the server"
        );
        wait_for(async {
            let cursors = ScanCursors(log::server_state(&config).await?);
            cursors.request_rescan(network, from).await?;
            stdout.json(&json!({ "network": network, "rescan_from": from }))
        })
    }
}
