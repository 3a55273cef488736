//! Addresses of every network, from text or from a key.

use crate::{family, payee::explain};
use strongroom_domain::{Address, Amount, Asset, Network, PaymentRequest, TokenId};

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "not a public key of the network: expected a compressed point of secp256k1 (SEC 1, 2.3.3: 33 \
     bytes), or on networks with Ed25519 a point of that curve (RFC 8032: 32 bytes)"
)]
pub struct KeyError;

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AddressError {
    #[error("not an address of {network}")]
    NotAnAddress { network: Network },
    /// Very likely a typing error.
    #[error("the checksum is wrong: a character is mistyped or missing; ask for the address again")]
    Checksum,
    #[error("an address of another network ({actual}); {network} addresses look like {expected}")]
    WrongNetwork {
        actual: String,
        network: Network,
        /// How the network's addresses begin.
        expected: String,
    },
    /// Another network still uses this spelling.
    #[error(
        "an old spelling, which other networks use too: if the payee means {network}, write {right}"
    )]
    LegacySpelling { network: Network, right: Address },
    /// The payee also takes CashTokens.
    #[error(
        "an address for CashTokens, which Strongroom never sends: the same payee's address for plain payments is {right}"
    )]
    ForTokens { right: Address },
    #[error("the address mixes upper and lower case: expected one of them only (BIP 173)")]
    MixedCase,
    #[error("segwit version 0 needs a bech32 checksum; this is bech32m (BIP 350)")]
    Bech32Expected,
    #[error("segwit version 1 needs a bech32m checksum; this is bech32 (BIP 350)")]
    Bech32mExpected,
    #[error(
        "segwit version {version} has no rules yet, so anyone could take the money: expected 0 or 1"
    )]
    WitnessVersion { version: u8 },
    #[error("the segwit program has a wrong length or padding (BIP 141, BIP 173)")]
    Program,
    #[error("a taproot address whose key is not a point of the curve: nobody could spend from it")]
    NotAPoint,
    #[error("a token's contract, where payments are lost: ask the payee for their own address")]
    TokenContract,
    #[error("tokens of the standard `{actual}` can't be held on {network}: expected {expected}")]
    TokenStandard {
        network: Network,
        actual: String,
        /// The standards that the network has, or `none`.
        expected: String,
    },
    /// Something else that payees pass on.
    #[error("this is {description}: {right}")]
    NoAddress {
        description: String,
        /// What to do instead.
        right: String,
    },
    /// Says what is wrong with an invoice, and what would be right.
    #[error("{reason}")]
    Invoice { reason: String },
    #[error(transparent)]
    Text(#[from] strongroom_domain::AddressError),
}

impl AddressError {
    pub(crate) fn token_standard(network: Network, id: &TokenId, expected: &str) -> Self {
        let actual = id.standard().to_owned();
        Self::TokenStandard { network, actual, expected: expected.to_owned() }
    }
}

/// What a payee passes on to be paid.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Payable {
    pub to: Address,
    /// What the payee has signed, and the amount in it. `None` for an address.
    pub asks: Option<(PaymentRequest, Amount)>,
}

/// Reads what a payee passes on: an address, or on networks with payment requests one of these.
pub fn payable(network: Network, text: &str) -> Result<Payable, AddressError> {
    let family = family(network).map_err(|_| AddressError::NotAnAddress { network })?;
    let parsed = family.payable(network, text);
    parsed.map_err(|error| explain(text, &family.payable_form(network), error))
}

/// Reads an address from outside, in any spelling that its standard allows. Returns the canonical
/// spelling, which the log contains, so that code can compare addresses as text.
pub fn parse_address(network: Network, text: &str) -> Result<Address, AddressError> {
    let family = family(network).map_err(|_| AddressError::NotAnAddress { network })?;
    let parsed = family.parse_address(network, text);
    parsed.map_err(|error| explain(text, &format!("an address on {network}"), error))
}

/// Like [`parse_address`], for an address on the allowlist, which can also be `any`.
pub fn parse_listed_address(network: Network, text: &str) -> Result<Address, AddressError> {
    let any = text.parse::<Address>().ok().filter(Address::is_any);
    any.map_or_else(|| parse_address(network, text), Ok)
}

/// Checks that wallets on this network can hold the token. Returns the canonical spelling of its
/// contract.
pub fn parse_token(network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
    let family = family(network).map_err(|_| AddressError::NotAnAddress { network })?;
    family.parse_token(network, id)
}

/// The smallest payment of this asset to this address that nodes relay, in base units. 0 if the
/// network has no such rule.
pub fn min_payment(
    network: Network,
    asset: Asset,
    address: &Address,
) -> Result<Amount, AddressError> {
    let family = family(network).map_err(|_| AddressError::NotAnAddress { network })?;
    family.min_payment(asset, address)
}

/// The address that a public key can spend from: P2TR key path (BIP 86) on Bitcoin, P2PKH on Bitcoin
/// Cash, the account on networks with accounts.
pub fn address_of(network: Network, key: &[u8]) -> Result<Address, KeyError> {
    family(network).map_err(|_| KeyError)?.address_of(network, key)
}
