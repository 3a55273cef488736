//! Tokens of Starknet: `erc20:<contract>`. STRK has a contract too, and needs no row in the policy.

use super::{address, hash::Word, transaction::Pays};
use crate::{AddressError, Payment, TransactionError, family::bad};
use starknet_types_core::felt::Felt;
use strongroom_domain::{Asset, Network, Token, TokenId, Tokens};

const STANDARD: &str = "erc20";

/// The contract of STRK, on every network.
const STRK: Felt =
    Felt::from_hex_unwrap("0x04718f5a0fc34cc1af16a1cdee98ffb20c31f5cd61d6ab07201858f4287c938d");

/// Checks that wallets can hold such a token, and spells its contract as the log does.
pub(super) fn parse_token(network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
    let refuse = |actual: String, expected: &str| {
        Err(AddressError::TokenStandard { network, actual, expected: expected.to_owned() })
    };
    if id.standard() != STANDARD {
        return refuse(id.standard().to_owned(), STANDARD);
    }
    let contract = address::parse(network, id.contract().as_str())?;
    if contract == STRK.to_bytes_be() {
        return refuse(id.to_string(), "another contract, because wallets have STRK without a row");
    }
    Ok(id.clone().with_contract(address::encode(&contract)?))
}

/// The contract of an asset. `None` if the policy doesn't have it as a token of Starknet.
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

/// The asset that a contract moves, if it is STRK or the policy has it.
pub fn asset_of(tokens: &Tokens, network: Network, contract: &Word) -> Option<Asset> {
    if *contract == STRK.to_bytes_be() {
        return Some(network.native_asset());
    }
    let mut admitted = tokens.on(network);
    admitted
        .find(|(_, token)| contract_of(network, token) == Some(*contract))
        .map(|(asset, _)| asset)
}

/// The call of a token's contract that makes a payment.
pub(super) fn pays(payment: &Payment, tokens: &Tokens) -> Result<Pays, TransactionError> {
    let unknown = || bad(format!("the policy has no token {}", payment.asset));
    let token = contract(payment.asset, tokens).ok_or_else(unknown)?;
    let to = address::parse(payment.asset.network(), payment.to.as_str());
    Ok(Pays { token, to: to.map_err(bad)?, amount: payment.amount })
}
