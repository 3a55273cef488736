//! Sets each node's `birth_height`, where the deposit scan starts if it has no cursor.
//!
//! `genesis draft` does this rather than `init`, because a node accepts the password that `init`
//! generates only once its operator has added it. No address exists before genesis, so no block
//! that is final by then can have a deposit.

use std::{collections::BTreeMap, path::Path};

use anyhow::Result;
use serde::Deserialize;
use strongroom_api::config::Config;
use strongroom_cli::enrollment_file::write_public;
use strongroom_domain::Network;
use strongroom_secrets::IfExists;
use strongroom_terminal::{CliOutput, read_text, wait_for};
use toml::Spanned;

use crate::admin::{backup::PIN, check::node_height, config_file::replace_values};

/// How far below the tip the scan starts at least, because a reorg can replace the newest blocks.
const MIN_MARGIN: u32 = 100;

/// The part of `strongroom.toml` to edit.
#[derive(Deserialize)]
struct Settings {
    #[serde(default)]
    nodes: Vec<NodeSettings>,
}

#[derive(Deserialize)]
struct NodeSettings {
    network: Network,
    birth_height: Option<Spanned<u64>>,
}

/// Replaces each `birth_height = 0` in the configuration `file` with a height just below its node's
/// tip. A node that doesn't respond keeps 0, which is safe, and may still be syncing for days.
pub(super) fn record(file: &Path, config: &Config, stdout: &CliOutput<'_>) -> Result<()> {
    // After genesis, raising the height could skip deposits.
    if config.data.join(PIN).try_exists()? {
        return Ok(());
    }
    let text = read_text(file)?;
    let mut unset = BTreeMap::new();
    for NodeSettings { network, birth_height } in toml::from_str::<Settings>(&text)?.nodes {
        let span = birth_height.filter(|height| *height.get_ref() == 0).map(|zero| zero.span());
        unset.extend(span.map(|span| (network, span)));
    }
    let mut heights = Vec::new();
    for node in &config.nodes {
        let network = node.network;
        let Some(span) = unset.remove(&network) else { continue };
        match wait_for(node_height(node, 0)) {
            Ok(tip) => {
                let height = birth_height(network, tip);
                stdout
                    .hint(format_args!("The deposit scan of {network} starts at block {height}."));
                heights.push((span, height.to_string()));
            }
            Err(error) => stdout.hint(format_args!(
                "`birth_height` of {network} stays 0, because its node isn't ready: {error:#}. Set \
                 it to the node's height before you create a wallet."
            )),
        }
    }
    if heights.is_empty() {
        return Ok(());
    }
    write_public(file, replace_values(text, heights).as_bytes(), IfExists::Replace)
}

fn birth_height(network: Network, tip: u64) -> u64 {
    tip.saturating_sub(network.default_confirmations().max(MIN_MARGIN).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scan_starts_below_any_block_that_a_reorg_could_replace() {
        assert_eq!(birth_height(Network::BITCOIN, 900_000), 899_900);
        assert_eq!(birth_height(Network::ARBITRUM, 900_000), 896_400);
        assert_eq!(birth_height(Network::BITCOIN, 7), 0);
    }
}
