//! Tokens of Solana: SPL tokens (`token:<mint>`) and those of Token-2022 (`token22:<mint>`).

use super::{
    Key, address,
    program::{TOKEN, TOKEN_2022},
    transaction::Mint,
};
use crate::AddressError;
use strongroom_domain::{Address, Asset, Network, Token, TokenId, Tokens};

/// The token standards of the policy, with the programs that have their tokens.
const STANDARDS: [(&str, Key); 2] = [("token", TOKEN), ("token22", TOKEN_2022)];

/// Checks that wallets can hold such a token.
pub(super) fn parse_token(network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
    if program_of(id).is_none() {
        return Err(AddressError::token_standard(network, id, "token or token22"));
    }
    address::parse(network, id.contract().as_str())?;
    Ok(id.clone())
}

fn program_of(id: &TokenId) -> Option<Key> {
    let entry = STANDARDS.into_iter().find(|(standard, _)| *standard == id.standard());
    entry.map(|(_, program)| program)
}

/// The program and the mint of a token. `None` if the token isn't one of Solana.
pub fn mint_of(network: Network, token: &Token) -> Option<(Key, Key)> {
    let mint = address::parse(network, token.id.contract().as_str()).ok()?;
    Some((program_of(&token.id)?, mint))
}

pub(super) fn mint(network: Network, token: &Token) -> Option<Mint> {
    let (program, address) = mint_of(network, token)?;
    Some(Mint { program, address, decimals: token.decimals })
}

/// The asset that the policy has for a mint.
pub fn asset_of(tokens: &Tokens, network: Network, mint: &Address) -> Option<Asset> {
    let mut admitted = tokens.on(network);
    // Unlike hexadecimal addresses, these have one spelling.
    admitted.find(|(_, token)| token.id.contract() == mint).map(|(asset, _)| asset)
}
