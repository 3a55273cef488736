//! Addresses: 64 hexadecimal digits. Mixed case in their letters is a checksum, as wallets and starknet.js write it.
//!
//! An address is that of an account contract, whose class depends on the network.

use super::hash::{Word, ZERO, halves, keccak, pedersen, word};
use crate::{AddressError, KeyError, TransactionError, ethereum::with_checksum};
use k256::{PublicKey, elliptic_curve::sec1::ToEncodedPoint};
use starknet_types_core::felt::Felt;
use strongroom_domain::{Address, Network};

/// A part of every address, by which one key could have several. Each of our keys has one.
pub(super) const SALT: Word = ZERO;

/// The fewest digits that an address is read with, because some software leaves out zeros at the beginning.
const MIN_DIGITS: usize = 60;

/// The account contract that one key controls. Its address can be paid before the contract is there.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Account {
    pub(super) chain: Chain,
    /// Compressed.
    pub(super) key: [u8; 33],
    pub(super) address: Word,
    /// The key, as the contract's constructor takes it.
    pub(super) constructor: Vec<Word>,
}

impl Account {
    pub(super) fn from_public_key(network: Network, key: &[u8]) -> Result<Self, KeyError> {
        let chain = Chain::for_network(network).map_err(|_| KeyError)?;
        let key: [u8; 33] = key.try_into().map_err(|_length| KeyError)?;
        let point = PublicKey::from_sec1_bytes(&key).map_err(|_| KeyError)?.to_encoded_point(false);
        let (coordinates, _) = point.as_bytes().get(1..).ok_or(KeyError)?.as_chunks::<32>();
        let constructor: Vec<Word> = coordinates.iter().flat_map(halves).collect();
        // The address of a contract that no other contract deploys.
        let parts =
            [word(b"STARKNET_CONTRACT_ADDRESS"), ZERO, SALT, chain.class, pedersen(&constructor)];
        let address = pedersen(&parts);
        // Starknet reduces larger hashes. Only one of 2^55 keys has one, so such a key is refused.
        if is_address(&address) {
            Ok(Self { chain, key, address, constructor })
        } else {
            Err(KeyError)
        }
    }
}

/// Whether contracts can have this address: it is below 2^251.
pub(super) fn is_address(word: &Word) -> bool {
    *word != ZERO && word.first().is_some_and(|first| *first < 8)
}

/// Reads an address, and verifies its checksum if it has one.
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

/// Writes an address with its checksum: a letter is in upper case if the same digit of the address's hash is 8 or more.
pub fn encode(address: &Word) -> Result<Address, AddressError> {
    let significant: Vec<u8> = address.iter().copied().skip_while(|byte| *byte == 0).collect();
    with_checksum(address, &keccak(&significant))
}

/// The hash of `EthAccountUpgradeable` of OpenZeppelin's Contracts for Cairo 3.0.0. It verifies signatures of secp256k1.
const ACCOUNT_CLASS: Felt =
    Felt::from_hex_unwrap("0x000b5bcc16b8b0d86c24996e22206f6071bb8d7307837a02720f0ce2fa1b3d7c");

/// The hash of `sandbox/src/regtest/starknet-account.cairo`, which has the same interface.
const TEST_ACCOUNT_CLASS: Felt =
    Felt::from_hex_unwrap("0x067d50d9767505b4e1c62d25d36c66af27f3aa7955d2734f3473c5b439d0a094");

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Chain {
    /// Part of every signed message.
    pub(super) id: Word,
    /// The hash of the account contract's class. An address is bound to it.
    pub(super) class: Word,
}

impl Chain {
    /// Fails if `network` is not a Starknet network.
    pub(super) fn for_network(network: Network) -> Result<Self, TransactionError> {
        if network.namespace() != "starknet" {
            return Err(TransactionError(format!("{network} is not a Starknet network")));
        }
        let is_dev = network == Network::STARKNET_DEV;
        let class = if is_dev { TEST_ACCOUNT_CLASS } else { ACCOUNT_CLASS };
        Ok(Self { id: word(network.reference().as_bytes()), class: class.to_bytes_be() })
    }
}
