//! Starknet addresses: parsing, checksums, and derivation from a secp256k1 public key.
//!
//! An address is written as 64 hex digits. Mixed case is a checksum, in the format that wallets and
//! starknet.js use. Every Starknet account is a contract, so our addresses depend on the account's
//! contract class as well as on the key, and the class depends on the network.

use super::hash::{Word, ZERO, halves, keccak, pedersen, word};
use crate::{AddressError, KeyError, TransactionError, ethereum::with_checksum, family::bad};
use k256::{PublicKey, elliptic_curve::sec1::ToEncodedPoint};
use starknet_types_core::felt::Felt;
use strongroom_domain::{Address, Network};

/// The salt in the address derivation. It is fixed, so each key has exactly one address.
pub(super) const SALT: Word = ZERO;

/// The minimum number of hex digits accepted. Below 64, because some software drops leading zeros.
const MIN_DIGITS: usize = 60;

/// The account contract that one key controls. Its address can receive funds before the contract is
/// deployed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Account {
    pub(super) chain: Chain,
    /// The compressed secp256k1 public key.
    pub(super) key: [u8; 33],
    pub(super) address: Word,
    /// The constructor's calldata: the key's X and Y coordinates, each as two 128-bit halves.
    pub(super) constructor: Vec<Word>,
}

impl Account {
    /// Derives the account of a compressed secp256k1 public key.
    pub(super) fn from_public_key(network: Network, key: &[u8]) -> Result<Self, KeyError> {
        let chain = Chain::for_network(network).map_err(|_| KeyError)?;
        let key: [u8; 33] = key.try_into().map_err(|_length| KeyError)?;
        let point = PublicKey::from_sec1_bytes(&key).map_err(|_| KeyError)?.to_encoded_point(false);
        let (coordinates, _) = point.as_bytes().get(1..).ok_or(KeyError)?.as_chunks::<32>();
        let constructor: Vec<Word> = coordinates.iter().flat_map(halves).collect();
        // The standard contract address formula. The deployer is 0, because the account deploys
        // itself.
        let parts =
            [word(b"STARKNET_CONTRACT_ADDRESS"), ZERO, SALT, chain.class, pedersen(&constructor)];
        let address = pedersen(&parts);
        // Starknet reduces a hash that is out of range. Only one key in 2^55 has such a hash, so we
        // reject the key instead.
        if is_address(&address) {
            Ok(Self { chain, key, address, constructor })
        } else {
            Err(KeyError)
        }
    }
}

/// Returns whether `word` is a valid contract address: nonzero and below 2^251.
pub(super) fn is_address(word: &Word) -> bool {
    *word != ZERO && word.first().is_some_and(|first| *first < 8)
}

/// Returns whether the address is too small to be a contract's hash, like `0xdead` or a zero-padded
/// EVM address.
pub(super) fn is_burn_address(network: Network, address: &Address) -> bool {
    parse(network, address.as_str()).is_ok_and(|word| word.starts_with(&[0; 12]))
}

/// Parses an address, and verifies its checksum if it is in mixed case.
pub fn parse(network: Network, text: &str) -> Result<Word, AddressError> {
    let refuse = || AddressError::NotAnAddress { network };
    let digits = text.strip_prefix("0x").ok_or_else(refuse)?;
    if !(MIN_DIGITS..=64).contains(&digits.len()) {
        return Err(refuse());
    }
    let padded = format!("{digits:0>64}");
    let mut address = ZERO;
    hex::decode_to_slice(&padded, &mut address).map_err(|_| refuse())?;
    if !is_address(&address) {
        return Err(refuse());
    }
    let is_lower = !digits.bytes().any(|byte| byte.is_ascii_uppercase());
    let is_upper = !digits.bytes().any(|byte| byte.is_ascii_lowercase());
    if is_lower || is_upper || encode(&address)?.as_str().ends_with(&padded) {
        Ok(address)
    } else {
        Err(AddressError::Checksum)
    }
}

/// Formats an address with its checksum: a letter is uppercase if the hex digit at the same
/// position in the address's hash is 8 or more.
pub fn encode(address: &Word) -> Result<Address, AddressError> {
    let significant: Vec<u8> = address.iter().copied().skip_while(|byte| *byte == 0).collect();
    with_checksum(address, &keccak(&significant))
}

/// The class hash of `EthAccountUpgradeable` from OpenZeppelin Contracts for Cairo 3.0.0, an
/// account that verifies secp256k1 signatures.
const ACCOUNT_CLASS: Felt =
    Felt::from_hex_unwrap("0x000b5bcc16b8b0d86c24996e22206f6071bb8d7307837a02720f0ce2fa1b3d7c");

/// The class hash of `tests/harness/src/simulators/starknet-account.cairo`, a test account with
/// the same interface.
const TEST_ACCOUNT_CLASS: Felt =
    Felt::from_hex_unwrap("0x067d50d9767505b4e1c62d25d36c66af27f3aa7955d2734f3473c5b439d0a094");

/// Returns the class hash of our account contracts on a Starknet network.
pub fn account_class(network: Network) -> Word {
    let class = if network == Network::STARKNET_DEV { TEST_ACCOUNT_CLASS } else { ACCOUNT_CLASS };
    class.to_bytes_be()
}

/// The parameters of one Starknet network.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Chain {
    /// The chain ID, which every signature covers.
    pub(super) id: Word,
    /// The class hash of the account contract. Changing it changes every address.
    pub(super) class: Word,
}

impl Chain {
    /// Returns the parameters of `network`, or an error if it is not a Starknet network.
    pub(super) fn for_network(network: Network) -> Result<Self, TransactionError> {
        if network.namespace() != "starknet" {
            return Err(bad(format!("{network} is not a Starknet network")));
        }
        Ok(Self { id: word(network.reference().as_bytes()), class: account_class(network) })
    }
}
