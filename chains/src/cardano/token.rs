//! Native tokens: `native:` followed by the id of the minting policy and the token's name, in hexadecimal
//! digits, as explorers write them.

use crate::{AddressError, TransactionError, family::bad};
use strongroom_domain::{Asset, Network, Token, TokenId, Tokens};

const STANDARD: &str = "native";
const POLICY_BYTES: usize = 28;
const MAX_NAME_BYTES: usize = 32;

/// A token as transactions name it. In the order of canonical CBOR: shorter names first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Unit {
    /// The id of the minting policy, which says who can create the token.
    pub(super) policy: [u8; POLICY_BYTES],
    /// The name's length, which comes before the name because of the order.
    length: usize,
    pub(super) name: Vec<u8>,
}

impl Unit {
    pub(super) fn new(policy: [u8; POLICY_BYTES], name: &[u8]) -> Self {
        Self { policy, length: name.len(), name: name.to_vec() }
    }

    fn parse(text: &str) -> Option<Self> {
        let bytes = hex::decode(text).ok()?;
        let (policy, name) = bytes.split_first_chunk()?;
        (name.len() <= MAX_NAME_BYTES).then(|| Self::new(*policy, name))
    }

    fn from_token(token: &Token) -> Option<Self> {
        let is_native = token.id.standard() == STANDARD;
        Self::parse(token.id.contract().as_str()).filter(|_| is_native)
    }
}

/// Checks that wallets can hold such a token. Returns its name in lower case.
pub(super) fn parse_token(network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
    if id.standard() != STANDARD {
        return Err(AddressError::token_standard(network, id, STANDARD));
    }
    let text = id.contract().as_str();
    Unit::parse(text).ok_or(AddressError::NotAnAddress { network })?;
    Ok(id.clone().with_contract(text.to_ascii_lowercase().parse()?))
}

/// The token that the institution's policy has for an asset.
pub(super) fn unit_of(tokens: &Tokens, asset: Asset) -> Result<Unit, TransactionError> {
    let unit = tokens.get(asset).and_then(Unit::from_token);
    unit.ok_or_else(|| TransactionError(format!("the policy has no token {asset} of Cardano")))
}

/// The asset that the institution's policy has for a token.
pub(super) fn asset_of(
    tokens: &Tokens,
    network: Network,
    unit: &Unit,
) -> Result<Asset, TransactionError> {
    let entry =
        tokens.on(network).find(|(_, token)| Unit::from_token(token).as_ref() == Some(unit));
    entry.map(|(asset, _)| asset).ok_or_else(|| bad("the policy admits no such token"))
}

/// The asset that the institution's policy has for a token, which is written as nodes do.
pub fn asset_named(tokens: &Tokens, network: Network, text: &str) -> Option<Asset> {
    asset_of(tokens, network, &Unit::parse(text)?).ok()
}
