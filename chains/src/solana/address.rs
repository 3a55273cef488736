//! Solana's addresses: 32 bytes in base58, without a checksum. Some are public keys. Others are computed
//! from an owner's address, such as those of token accounts.

use crate::{AddressError, TransactionError, family::bad, solana::program};
use bitcoin::base58;
use curve25519_dalek::edwards::CompressedEdwardsY;
use sha2::{Digest, Sha256};
use strongroom_domain::{Address, Network};

/// The 32 bytes of an address: a public key, or the address of a program or of an account that a program
/// controls.
pub type Key = [u8; 32];

/// The length of the longest base58 text of 32 bytes. Longer texts aren't decoded, because that takes
/// quadratic time.
const MAX_CHARACTERS: usize = 44;

pub fn parse(network: Network, text: &str) -> Result<Key, AddressError> {
    decode(text).ok_or(AddressError::NotAnAddress { network })
}

/// Reads 32 bytes. Blockhashes have the same form as addresses.
pub(super) fn decode(text: &str) -> Option<Key> {
    if text.len() > MAX_CHARACTERS {
        return None;
    }
    base58::decode(text).ok()?.try_into().ok()
}

pub fn encode(key: &Key) -> Result<Address, AddressError> {
    Ok(base58::encode(key).parse()?)
}

/// Returns the address of an account that only `base` can create, and that the program `owner` controls.
/// Computed like `Pubkey::create_with_seed` in Solana's SDK.
pub(super) fn with_seed(base: &Key, seed: &str, owner: &Key) -> Key {
    let hash = Sha256::new().chain_update(base).chain_update(seed).chain_update(owner);
    hash.finalize().into()
}

/// Returns the address at which `owner` keeps the token `mint`, and to which others send it. `program` is
/// the token's program. Computed like `Pubkey::find_program_address` in Solana's SDK.
pub fn token_account(owner: &Key, program: &Key, mint: &Key) -> Result<Key, TransactionError> {
    let derive = |bump: u8| -> Key {
        let seeds = Sha256::new().chain_update(owner).chain_update(program).chain_update(mint);
        let hash = seeds.chain_update([bump]).chain_update(program::TOKEN_ACCOUNTS);
        hash.chain_update("ProgramDerivedAddress").finalize().into()
    };
    // Only a point of the curve can have a private key, with which somebody could sign for the account.
    let has_no_private_key = |key: &Key| CompressedEdwardsY(*key).decompress().is_none();
    // The SDK tries the bumps from 255 down, and uses the first such address.
    let address = (0..=u8::MAX).rev().map(derive).find(has_no_private_key);
    address.ok_or_else(|| bad("there is no address for the token account"))
}
