//! Maps between Solana mints and the tokens listed in the institution's policy.
//!
//! A token ID is `token:<mint>` for an SPL token, or `token22:<mint>` for Token-2022.

use super::{
    Key, address,
    program::{TOKEN, TOKEN_2022},
    transaction::Mint,
};
use crate::AddressError;
use strongroom_domain::{Address, Asset, Network, Token, TokenId, Tokens};

/// The token standards that a policy can name, each with its token program.
const STANDARDS: [(&str, Key); 2] = [("token", TOKEN), ("token22", TOKEN_2022)];

/// The mints of wrapped SOL in both programs. Its balance is the token account's lamports, which
/// would be mistaken for rent that a transfer paid.
const NATIVE_MINTS: [&str; 2] =
    ["So11111111111111111111111111111111111111112", "9pan9bMn5HatX4EJdBwg9VgCa7Uz5HL8N1m5D3NdXejP"];

/// Verifies that `id` has a supported standard and a valid mint address, other than wrapped SOL's.
pub(super) fn parse_token(network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
    if program_of(id).is_none() {
        return Err(AddressError::token_standard(network, id, "token or token22"));
    }
    address::parse(network, id.contract().as_str())?;
    if NATIVE_MINTS.contains(&id.contract().as_str()) {
        let expected = "another mint, because wrapped SOL is not supported".to_owned();
        return Err(AddressError::TokenStandard { network, actual: id.to_string(), expected });
    }
    Ok(id.clone())
}

fn program_of(id: &TokenId) -> Option<Key> {
    let entry = STANDARDS.into_iter().find(|(standard, _)| *standard == id.standard());
    entry.map(|(_, program)| program)
}

/// Returns a token's program ID and mint address, or `None` if it is not a supported Solana token.
pub fn mint_of(network: Network, token: &Token) -> Option<(Key, Key)> {
    // Validate the token again, because signers call this too, and can't trust the server to have
    // validated the policy's tokens.
    parse_token(network, &token.id).ok()?;
    let mint = address::parse(network, token.id.contract().as_str()).ok()?;
    Some((program_of(&token.id)?, mint))
}

pub(super) fn mint(network: Network, token: &Token) -> Option<Mint> {
    let (program, address) = mint_of(network, token)?;
    Some(Mint { program, address, decimals: token.decimals })
}

/// Looks up the asset for a mint. Returns `None` if the policy doesn't list it.
pub fn asset_of(tokens: &Tokens, network: Network, mint: &Address) -> Option<Asset> {
    let mut admitted = tokens.on(network);
    // Unlike hex addresses, base58 addresses have a single encoding, so compare them directly.
    admitted.find(|(_, token)| token.id.contract() == mint).map(|(asset, _)| asset)
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_domain::Amount;

    #[test]
    fn wrapped_sol_cannot_be_admitted() {
        for ((standard, _), mint) in STANDARDS.into_iter().zip(NATIVE_MINTS) {
            let id = format!("{standard}:{mint}").parse().unwrap();
            let error = parse_token(Network::SOLANA, &id).unwrap_err();
            assert!(matches!(error, AddressError::TokenStandard { .. }), "{error}");
            let token = Token { id, decimals: 9, min_sweep: Amount::new(1), closed: false };
            assert_eq!(mint_of(Network::SOLANA, &token), None);
        }
    }
}
