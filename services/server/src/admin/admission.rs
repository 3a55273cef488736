//! Compares a policy's tokens with their chains, for `genesis` and `check`.

use anyhow::Result;
use strongroom_api::config::Config;
use strongroom_commands::{
    ChainNodes,
    admission::{TokenMatch, check_new_tokens, check_token},
};
use strongroom_domain::{Asset, Token, Tokens};
use strongroom_rpc::{NodeConfig, NodeConfigErrorKind};

/// Refuses the tokens of a genesis policy that the API would refuse in a later one.
pub(super) async fn check_genesis_tokens(config: &Config, tokens: &Tokens) -> Result<()> {
    let nodes = connect(config, |node| tokens.on(node.network).next().is_some())?;
    Ok(check_new_tokens(&nodes, &Tokens::default(), tokens).await?)
}

/// Checks an admitted token, and describes the result.
pub(super) async fn describe_token(config: &Config, asset: Asset, token: &Token) -> Result<String> {
    let nodes = connect(config, |node| node.network == asset.network())?;
    let description = match check_token(&nodes, asset, token).await? {
        TokenMatch::Complete => "matches the chain",
        TokenMatch::WithoutDecimals => "exists, but publishes no decimals to compare with",
    };
    Ok(description.to_owned())
}

/// Creates clients only for the nodes that are needed, because the others may not be set up yet.
fn connect(config: &Config, is_needed: impl Fn(&NodeConfig) -> bool) -> Result<ChainNodes> {
    let mut nodes = ChainNodes::new();
    for node in config.nodes.iter().filter(|node| is_needed(node)) {
        let no_gate = |_| Err(NodeConfigErrorKind::GateUnsupported);
        for (network, pool) in NodeConfig::clients(std::slice::from_ref(node), no_gate)? {
            nodes.add_pool(network, pool);
        }
    }
    Ok(nodes)
}
