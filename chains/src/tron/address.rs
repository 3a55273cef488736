//! Addresses: the last 20 bytes of a key's hash, as on Ethereum, in base58check after the byte 0x41.

use crate::AddressError;
use bitcoin::base58;
use strongroom_domain::{Address, Network};

pub type Account = [u8; 20];

/// The first byte of addresses on Tron and its testnets. With it they begin with `T`.
pub(super) const PREFIX: u8 = 0x41;

/// The number of characters of every address. Longer texts aren't decoded, because that takes quadratic time.
const CHARACTERS: usize = 34;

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

/// Reads the 21 bytes of an address.
pub(super) fn read(bytes: &[u8]) -> Option<Account> {
    bytes.strip_prefix(&[PREFIX])?.try_into().ok()
}

pub(super) fn write(account: &Account) -> Vec<u8> {
    [&[PREFIX][..], account].concat()
}

pub fn encode(account: &Account) -> Result<Address, AddressError> {
    Ok(base58::encode_check(&write(account)).parse()?)
}
