//! Starknet's field elements (felts, integers below 2^252) and hash functions.
//!
//! The rest of the `starknet` module handles felts as 32-byte [`Word`]s. Poseidon hashes
//! transactions and messages, Pedersen derives addresses, and [`keccak`] computes selectors.

use crate::ethereum::{keccak256, right_aligned};
use starknet_types_core::{
    felt::Felt,
    hash::{Pedersen, Poseidon, StarkHash},
};

/// A felt as 32 big-endian bytes.
pub type Word = [u8; 32];

pub(super) const ZERO: Word = [0; 32];

/// Left-pads at most 32 bytes to a word. This is also how Cairo encodes short strings.
pub(super) fn word(bytes: &[u8]) -> Word {
    right_aligned(bytes)
}

pub(super) fn number(units: u128) -> Word {
    word(&units.to_be_bytes())
}

/// Returns the low 128 bits.
pub(super) fn low(word: &Word) -> u128 {
    word.last_chunk().copied().map_or_default(u128::from_be_bytes)
}

/// Splits a 256-bit integer into the two felts of a Cairo `u256`, low half first.
pub(super) fn halves(word: &Word) -> [Word; 2] {
    let (high, low) = word.split_at(16);
    [self::word(low), self::word(high)]
}

pub(super) fn poseidon(words: &[Word]) -> Word {
    hash::<Poseidon>(words)
}

pub(super) fn pedersen(words: &[Word]) -> Word {
    hash::<Pedersen>(words)
}

fn hash<Hasher: StarkHash>(words: &[Word]) -> Word {
    let felts: Vec<Felt> = words.iter().map(Felt::from_bytes_be).collect();
    Hasher::hash_array(&felts).to_bytes_be()
}

/// Computes `starknet_keccak`: the low 250 bits of Keccak-256.
///
/// The selector of a contract's function or event is this hash of its name.
pub fn keccak(text: &[u8]) -> Word {
    let mut hash = keccak256(text);
    let [first, ..] = &mut hash;
    *first &= 0x03;
    hash
}
