//! EVM addresses: parsing, derivation from a public key, and EIP-55 checksum encoding.
//!
//! EIP-55 encodes a checksum in the case of the hex letters. The checksummed form is canonical;
//! all-lowercase and all-uppercase input is accepted without a checksum.

use super::{keccak256, right_aligned};
use crate::{AddressError, KeyError, burn::is_mostly_zero};
use k256::{PublicKey, elliptic_curve::sec1::ToEncodedPoint};
use strongroom_domain::{Address, Network};

/// The raw bytes of an address.
pub(super) type Account = [u8; 20];

/// The protocol's own address, which emits the transfer logs of EIP-7708.
pub const SYSTEM_ADDRESS: &str = "0xfffffffffffffffffffffffffffffffffffffffe";

/// Placeholders and system contracts that can't pass funds on.
const BURN_ADDRESSES: [&str; 7] = [
    SYSTEM_ADDRESS,
    "0xffffffffffffffffffffffffffffffffffffffff",
    // ERC-7528's stand-in for the native asset.
    "0xeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeee",
    // The contracts of EIP-4788, EIP-2935, EIP-7002 and EIP-7251.
    "0x000F3df6D732807Ef1319fB7B8bB8522d0Beac02",
    "0x0000F90827F1C53a10cb7A02335B175320002935",
    "0x00000961Ef480Eb55e80D19ad83579A64c007002",
    "0x0000BBdDc7CE488642fb579F8B00f3a590007251",
];

/// Returns whether this is the zero or `dEaD` address, a precompile, an L2 predeploy, or one of
/// [`BURN_ADDRESSES`].
pub(super) fn is_burn_address(network: Network, address: &Address) -> bool {
    account(network, address.as_str()).is_ok_and(|account| is_mostly_zero(&account))
        || BURN_ADDRESSES.iter().any(|burn| burn.eq_ignore_ascii_case(address.as_str()))
}

/// Parses an address into its EIP-55 form, verifying the checksum if it is mixed-case. `network` is
/// used only in errors.
pub fn parse_address(network: Network, text: &str) -> Result<Address, AddressError> {
    account(network, text).and_then(encode)
}

/// Returns the address of a compressed secp256k1 key: the last 20 bytes of the Keccak-256 of the
/// uncompressed point without its tag byte (Yellow Paper, appendix F).
pub fn address_of(key: &[u8; 33]) -> Result<Address, KeyError> {
    encode(account_of(key)?).map_err(|_| KeyError)
}

/// Like [`parse_address`], but returns the raw bytes.
pub(super) fn account(network: Network, text: &str) -> Result<Account, AddressError> {
    let refuse = || AddressError::NotAnAddress { network };
    let digits = text.strip_prefix("0x").ok_or_else(refuse)?;
    let mut account = [0; 20];
    hex::decode_to_slice(digits, &mut account).map_err(|_| refuse())?;
    let is_lower = !digits.bytes().any(|b| b.is_ascii_uppercase());
    let is_upper = !digits.bytes().any(|b| b.is_ascii_lowercase());
    if is_lower || is_upper || encode(account)?.as_str() == text {
        Ok(account)
    } else {
        Err(AddressError::Checksum)
    }
}

pub(crate) fn account_of(key: &[u8; 33]) -> Result<Account, KeyError> {
    let point = PublicKey::from_sec1_bytes(key).map_err(|_| KeyError)?.to_encoded_point(false);
    let untagged = point.as_bytes().get(1..).ok_or(KeyError)?;
    Ok(right_aligned(&keccak256(untagged)))
}

pub(super) fn encode(account: Account) -> Result<Address, AddressError> {
    with_checksum(&account, &keccak256(hex::encode(account)))
}

/// Hex-encodes `bytes`, uppercasing each letter whose corresponding nibble in `hash` is 8 or more.
pub(crate) fn with_checksum(bytes: &[u8], hash: &[u8; 32]) -> Result<Address, AddressError> {
    let mut text = String::from("0x");
    for (digit, hash_digit) in hex::encode(bytes).chars().zip(hex::encode(hash).chars()) {
        text.push(if hash_digit >= '8' { digit.to_ascii_uppercase() } else { digit });
    }
    Ok(text.parse()?)
}
