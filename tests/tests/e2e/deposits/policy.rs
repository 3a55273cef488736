//! The policy of the deposit tests, and the tokens that it lists.

use super::CONFIRMATIONS;
use strongroom_domain::{Amount, Asset, Network, Token, Tokens, policy::Policy};
use strongroom_domain_testkit::genesis::policy_for;

/// The address of the first contract that a new anvil's first account creates.
pub(super) const COIN_CONTRACT: &str = "0x5FbDB2315678afecb367f032d93F642f64180aa3";

/// The only token of the policy.
pub(super) fn coin() -> Asset {
    "ethereum-dev/test".parse().unwrap()
}

/// The collections that the policy admits, with their contracts: the second and third that a new
/// anvil's first account creates.
const COLLECTIONS: [(&str, &str); 2] = [
    ("ethereum-dev/apes", "erc721:0xe7f1725E7734CE288F8367e1Bb143E90bb3F0512"),
    ("ethereum-dev/swords", "erc1155:0x9fE46736679d2D9a65F0992F2272dE9f3c7fa6e0"),
];

/// Requires [`CONFIRMATIONS`] on every test chain.
pub(super) fn with_tokens() -> Policy {
    let token = |id: &str, decimals| {
        let id = id.parse().unwrap();
        let min_sweep = Amount::new(1);
        Token { id, decimals, min_sweep, closed: false }
    };
    let collections = COLLECTIONS.map(|(asset, id)| (asset.parse().unwrap(), token(id, 0)));
    let coin = (coin(), token(&format!("erc20:{COIN_CONTRACT}"), 6));
    let chains = Network::ALL
        .into_iter()
        .filter(|network| !network.has_own_node() && !network.may_have_real_funds());
    Policy {
        confirmations: chains.map(|network| (network, CONFIRMATIONS)).collect(),
        tokens: Tokens(collections.into_iter().chain([coin]).collect()),
        ..policy_for(Vec::new(), [])
    }
}
