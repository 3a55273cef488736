//! Messages for users (see `reasons/mod.rs`) that say how the chain contradicts a token's
//! definition, or why it can't support a wallet.

use strongroom_domain::{Address, Asset, Network};

strongroom_domain::define_reasons! {
    token_not_on_chain(asset: Asset, contract: &Address) =
        "{asset} is defined as {contract}, but its network has no such token",
        next "Copy the issuer's address for this network, and check that the node is synchronized";
    token_standard_differs(asset: Asset, contract: &Address, standard: &str) =
        "{asset} is defined as {contract}, which doesn't implement the standard `{standard}`",
        next "Correct the standard or the address in its `id`";
    token_decimals_differ(asset: Asset, decimals: u8, actual: u64) =
        "{asset} has {decimals} decimals in the policy, but {actual} on chain",
        next "Correct its `decimals`, and check the amounts in its rules";
    token_not_admissible(asset: Asset) =
        "the token {asset} can't be admitted";
    account_class_undeclared(network: Network, class: &str) =
        "the account class {class} isn't declared on {network}, so a wallet there could receive \
         funds but not spend them",
        next "Declare the class (docs/operate/testnet.md)";
    chain_check_unavailable(network: Network) =
        "this must be checked against {network}, but its node failed",
        next "Try again once the node works";
}
