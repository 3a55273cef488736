//! Parsing and formatting of Tron addresses.
//!
//! An address is the Base58Check encoding of the byte 0x41 followed by an [`Account`]. Transactions
//! contain the same 21 bytes in binary.

use crate::{AddressError, burn::is_mostly_zero};
use bitcoin::base58;
use strongroom_domain::{Address, Network};

/// A Tron account: the last 20 bytes of the public key's Keccak-256 hash, as on Ethereum.
pub type Account = [u8; 20];

/// The first byte of every address, on mainnet and testnets. It makes addresses start with `T`.
pub(super) const PREFIX: u8 = 0x41;

/// The length of every address. Checked before decoding, because Base58 decoding takes quadratic
/// time.
const CHARACTERS: usize = 34;

/// Parses a Base58Check address and verifies its checksum. `network` is used only in errors.
pub fn parse(network: Network, text: &str) -> Result<Account, AddressError> {
    let refuse = || AddressError::NotAnAddress { network };
    if text.len() != CHARACTERS {
        return Err(refuse());
    }
    let bytes = match base58::decode_check(text) {
        Ok(bytes) => bytes,
        Err(base58::Error::IncorrectChecksum(_)) => return Err(AddressError::Checksum),
        Err(_) => return Err(refuse()),
    };
    read(&bytes).ok_or_else(refuse)
}

/// Returns whether this is the zero address, a precompile, or mainnet's black hole account.
pub(super) fn is_burn_address(network: Network, address: &Address) -> bool {
    address.as_str() == "TLsV52sRDL79HXGGm9yzwKibb6BeruhUzy"
        || parse(network, address.as_str()).is_ok_and(|account| is_mostly_zero(&account))
}

/// Parses the 21-byte binary form of an address.
pub(super) fn read(bytes: &[u8]) -> Option<Account> {
    bytes.strip_prefix(&[PREFIX])?.try_into().ok()
}

/// Returns the 21-byte binary form of an address.
pub(super) fn write(account: &Account) -> Vec<u8> {
    [&[PREFIX][..], account].concat()
}

/// Formats an account as a Base58Check address.
pub fn encode(account: &Account) -> Result<Address, AddressError> {
    Ok(base58::encode_check(&write(account)).parse()?)
}
