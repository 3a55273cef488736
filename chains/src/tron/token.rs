//! Tokens of Tron: `trc20:<contract>`. Their contracts have the functions of ERC-20.

use super::{
    Account, address,
    transaction::{Call, Transaction},
};
use crate::AddressError;
use strongroom_domain::{Amount, Asset, Network, Token, TokenId, Tokens};

const STANDARD: &str = "trc20";

/// Checks that wallets can hold such a token.
pub(super) fn parse_token(network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
    if id.standard() != STANDARD {
        return Err(AddressError::token_standard(network, id, STANDARD));
    }
    address::parse(network, id.contract().as_str())?;
    Ok(id.clone())
}

/// The contract of a token. `None` if it isn't a token of Tron.
pub fn contract(network: Network, token: &Token) -> Option<Account> {
    let contract = address::parse(network, token.id.contract().as_str()).ok()?;
    (token.id.standard() == STANDARD).then_some(contract)
}

/// The asset that the policy has for a contract.
pub fn asset_of(tokens: &Tokens, network: Network, contract: &Account) -> Option<Asset> {
    let mut admitted = tokens.on(network);
    admitted
        .find(|(_, token)| self::contract(network, token) == Some(*contract))
        .map(|(asset, _)| asset)
}

/// An amount of a token that moves from one account to another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TokenMovement {
    pub contract: Account,
    pub from: Account,
    pub to: Account,
    /// In base units.
    pub amount: Amount,
}

/// The movement that an unsigned transaction of ours causes if it succeeds. `None` if it pays TRX.
pub fn moves(unsigned: &[u8]) -> Option<TokenMovement> {
    let Transaction { from, to, amount, token, .. } = Transaction::parse(unsigned).ok()?;
    token.map(|Call { contract, .. }| TokenMovement { contract, from, to, amount })
}
