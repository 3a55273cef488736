//! `strongroom-server rescan`: makes the server rescan past blocks for deposits. The server can
//! keep running.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use clap::Args;
use serde_json::json;
use strongroom_api::scan_cursors::ScanCursors;
use strongroom_commands::deposits::CursorStore as _;
use strongroom_domain::Network;
use strongroom_terminal::{CliOutput, Failure, FailureKind, Lines, ProgressMeter, wait_for};
use tokio::time::{sleep, timeout};

use crate::admin::{ServerConfigFile, log};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A running server looks for requests every five seconds.
const START_TIMEOUT: Duration = Duration::from_secs(30);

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
    /// Return as soon as the rescan is requested.
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    config: ServerConfigFile,
}

impl Rescan {
    pub(crate) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let config = self.config.read()?;
        let network = self.network;
        ensure!(
            !network.has_own_node(),
            "{network} needs no rescan, because the log records its gate's events in sequence"
        );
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
            let last = scanned_height(&cursors, network).await?.unwrap_or(from).max(from);
            cursors.request_rescan(network, from).await?;
            let text = if self.no_wait {
                format!("The server will rescan {network} from block {from}.")
            } else {
                follow(&cursors, network, from, last).await?;
                format!("The server has rescanned {network} from block {from} to {last}.")
            };
            stdout.report(&json!({ "network": network, "rescan_from": from }), Lines::split(text))
        })
    }
}

/// Returns the last block that the server has scanned, according to its saved cursor.
async fn scanned_height(cursors: &ScanCursors, network: Network) -> Result<Option<u64>> {
    let cursor = cursors.load(network).await.map_err(|error| anyhow!("{error}"))?;
    Ok(cursor.and_then(|cursor| Some(cursor.blocks.last()?.height)))
}

/// Waits until the server has taken the request, and is back at the block `last`.
async fn follow(cursors: &ScanCursors, network: Network, from: u64, last: u64) -> Result<()> {
    let started = timeout(START_TIMEOUT, async {
        // The server saves the rewound cursor before it removes the request.
        while cursors.requested_rescan(network).await.map_err(|error| anyhow!("{error}"))?.is_some()
        {
            sleep(POLL_INTERVAL).await;
        }
        anyhow::Ok(())
    });
    started.await.map_err(|_| {
        let message =
            "the server hasn't started the rescan. It will once it runs and reaches its node";
        Failure::error(FailureKind::Unreachable, message)
    })??;
    let progress = ProgressMeter::start("Rescanning", "blocks", Some(last.saturating_sub(from)));
    loop {
        let scanned = scanned_height(cursors, network).await?;
        if scanned.is_some_and(|height| height >= last) {
            return Ok(());
        }
        progress.set_position(scanned.unwrap_or(0).saturating_sub(from));
        sleep(POLL_INTERVAL).await;
    }
}
