//! The recipient with which the EVM and Tron clients simulate the most expensive token transfer.
//!
//! Creating a token balance costs far more than adding to one, and a recipient can be emptied
//! between simulation and inclusion, as exchanges' deposit addresses routinely are.

use alloy_primitives::{Address, keccak256};
use std::hash::{BuildHasher as _, RandomState};

/// Returns an account that holds nothing. It is random, because an attacker could fund a fixed one.
pub(crate) fn empty_account() -> Address {
    let seed = RandomState::new().hash_one(0_u8);
    let random = Address::from_word(keccak256(seed.to_be_bytes()));
    // Zero bytes of calldata cost less gas, which would make estimates vary.
    Address::new(random.into_array().map(|byte| byte | 1))
}
