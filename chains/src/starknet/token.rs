//! Maps between Strongroom's assets and ERC-20 contracts on Starknet.
//!
//! The policy lists the admitted tokens by IDs of the form `erc20:<contract>`. STRK is an ERC-20
//! contract too, but as the native asset it is built in and has no policy entry.

use super::{address, hash::Word, transaction::TokenTransfer};
use crate::{AddressError, Payment, TransactionError, family::bad};
use starknet_types_core::felt::Felt;
use strongroom_domain::{Asset, Network, Token, TokenId, Tokens, reasons};

const STANDARD: &str = "erc20";

/// The address of the STRK contract, which is the same on every network.
const STRK: Felt =
    Felt::from_hex_unwrap("0x04718f5a0fc34cc1af16a1cdee98ffb20c31f5cd61d6ab07201858f4287c938d");

/// Checks that `id` is an ERC-20 token other than STRK, and returns it with the contract address in
/// canonical form.
pub(super) fn parse_token(network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
    let refuse = |actual: String, expected: &str| {
        Err(AddressError::TokenStandard { network, actual, expected: expected.to_owned() })
    };
    if id.standard() != STANDARD {
        return refuse(id.standard().to_owned(), STANDARD);
    }
    let contract = address::parse(network, id.contract().as_str())?;
    if contract == STRK.to_bytes_be() {
        return refuse(
            id.to_string(),
            "another contract, because STRK needs no entry in the policy",
        );
    }
    Ok(id.clone().with_contract(address::encode(&contract)?))
}

/// Returns the contract of `asset`, or `None` if it is neither STRK nor a Starknet token in the
/// policy.
pub fn contract(asset: Asset, tokens: &Tokens) -> Option<Word> {
    if asset.is_native() {
        return Some(STRK.to_bytes_be());
    }
    contract_of(asset.network(), tokens.get(asset)?)
}

fn contract_of(network: Network, token: &Token) -> Option<Word> {
    let contract = address::parse(network, token.id.contract().as_str()).ok()?;
    (token.id.standard() == STANDARD).then_some(contract)
}

/// Returns the asset of a token contract, or `None` if it is neither STRK nor in the policy.
pub fn asset_of(tokens: &Tokens, network: Network, contract: &Word) -> Option<Asset> {
    if *contract == STRK.to_bytes_be() {
        return Some(network.native_asset());
    }
    let mut admitted = tokens.on(network);
    admitted
        .find(|(_, token)| contract_of(network, token) == Some(*contract))
        .map(|(asset, _)| asset)
}

/// Converts a payment to the `transfer` call that makes it.
pub(super) fn pays(payment: &Payment, tokens: &Tokens) -> Result<TokenTransfer, TransactionError> {
    let unknown = || reasons::token_not_in_policy(payment.asset);
    let token = contract(payment.asset, tokens).ok_or_else(unknown)?;
    let to = address::parse(payment.asset.network(), payment.to.as_str());
    Ok(TokenTransfer { token, to: to.map_err(bad)?, amount: payment.amount })
}
