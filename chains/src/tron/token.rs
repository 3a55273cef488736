//! Maps between Strongroom's assets and TRC-20 contracts, which have the same interface as ERC-20.
//!
//! The policy lists the admitted tokens by IDs of the form `trc20:<contract>`.

use super::{
    Account, address,
    transaction::{Call, Transaction},
};
use crate::AddressError;
use strongroom_domain::{Amount, Asset, Network, Token, TokenId, Tokens};

const STANDARD: &str = "trc20";

/// Checks that `id` is a TRC-20 token with a valid contract address.
pub(super) fn parse_token(network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
    if id.standard() != STANDARD {
        return Err(AddressError::token_standard(network, id, STANDARD));
    }
    address::parse(network, id.contract().as_str())?;
    Ok(id.clone())
}

/// Returns a token's contract, or `None` if it is not a TRC-20 token.
pub fn contract(network: Network, token: &Token) -> Option<Account> {
    let contract = address::parse(network, token.id.contract().as_str()).ok()?;
    (token.id.standard() == STANDARD).then_some(contract)
}

/// Returns the asset of a token contract, or `None` if the policy doesn't list it.
pub fn asset_of(tokens: &Tokens, network: Network, contract: &Account) -> Option<Asset> {
    let mut admitted = tokens.on(network);
    admitted
        .find(|(_, token)| self::contract(network, token) == Some(*contract))
        .map(|(asset, _)| asset)
}

/// A transfer of a TRC-20 token between two accounts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TokenMovement {
    /// The token's contract.
    pub contract: Account,
    /// The sender.
    pub from: Account,
    /// The recipient.
    pub to: Account,
    /// The amount, in the token's base units.
    pub amount: Amount,
}

/// Returns the token transfer that one of our unsigned transactions makes if it succeeds, or `None`
/// if it pays TRX or doesn't parse.
pub fn moves(unsigned: &[u8]) -> Option<TokenMovement> {
    let Transaction { from, to, amount, token, .. } = Transaction::parse(unsigned).ok()?;
    token.map(|Call { contract, .. }| TokenMovement { contract, from, to, amount })
}
