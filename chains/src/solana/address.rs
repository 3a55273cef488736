//! Solana addresses: 32 bytes in base58, without a checksum.
//!
//! An address is either an Ed25519 public key, or derived from an owner's address, as associated
//! token accounts are.

use crate::{AddressError, TransactionError, family::bad, solana::program};
use bitcoin::base58;
use curve25519_dalek::edwards::CompressedEdwardsY;
use sha2::{Digest, Sha256};
use strongroom_domain::{Address, Network};

/// The raw bytes of an address: a public key, a program ID, or a program-controlled account.
pub type Key = [u8; 32];

/// The maximum base58 length of 32 bytes. Longer strings are rejected before decoding, which takes
/// quadratic time.
const MAX_CHARACTERS: usize = 44;

/// Parses a base58 address. `network` is used only in the error.
pub fn parse(network: Network, text: &str) -> Result<Key, AddressError> {
    decode(text).ok_or(AddressError::NotAnAddress { network })
}

/// Returns whether this is the incinerator, a built-in program or a sysvar. Their IDs are names
/// padded with ones, and no key can be found with that many in a row.
pub(super) fn is_burn_address(address: &Address) -> bool {
    address.as_str().contains("1111111111111111")
}

/// Decodes 32 bytes of base58: an address or a blockhash.
pub(super) fn decode(text: &str) -> Option<Key> {
    if text.len() > MAX_CHARACTERS {
        return None;
    }
    base58::decode(text).ok()?.try_into().ok()
}

/// Encodes an address in base58.
pub fn encode(key: &Key) -> Result<Address, AddressError> {
    Ok(base58::encode(key).parse()?)
}

/// Derives the address of an account that only `base` can create and that the program `owner`
/// controls. Equivalent to `Pubkey::create_with_seed` in the Solana SDK.
pub(super) fn with_seed(base: &Key, seed: &str, owner: &Key) -> Key {
    let hash = Sha256::new().chain_update(base).chain_update(seed).chain_update(owner);
    hash.finalize().into()
}

/// Derives the associated token account in which `owner` holds and receives the token `mint`.
///
/// `program` is the mint's token program. Follows `Pubkey::find_program_address` in the Solana SDK.
pub fn token_account(owner: &Key, program: &Key, mint: &Key) -> Result<Key, TransactionError> {
    let derive = |bump: u8| -> Key {
        let seeds = Sha256::new().chain_update(owner).chain_update(program).chain_update(mint);
        let hash = seeds.chain_update([bump]).chain_update(program::TOKEN_ACCOUNTS);
        hash.chain_update("ProgramDerivedAddress").finalize().into()
    };
    // The address must be off the curve, so that no private key can sign for the account.
    let has_no_private_key = |key: &Key| CompressedEdwardsY(*key).decompress().is_none();
    // Like the SDK, try bump seeds from 255 down and use the first that works.
    let address = (0..=u8::MAX).rev().map(derive).find(has_no_private_key);
    address.ok_or_else(|| bad("there is no address for the token account"))
}
