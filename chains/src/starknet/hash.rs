//! Starknet's numbers, which are below 2^252, and its hashes.

use crate::ethereum::{keccak256, right_aligned};
use starknet_types_core::{
    felt::Felt,
    hash::{Pedersen, Poseidon, StarkHash},
};

/// A number, big-endian.
pub type Word = [u8; 32];

pub(super) const ZERO: Word = [0; 32];

/// Reads at most 32 bytes as a number. Starknet does the same with short texts.
pub(super) fn word(bytes: &[u8]) -> Word {
    right_aligned(bytes)
}

pub(super) fn number(units: u128) -> Word {
    word(&units.to_be_bytes())
}

/// The last 128 bits.
pub(super) fn low(word: &Word) -> u128 {
    word.last_chunk().copied().map(u128::from_be_bytes).unwrap_or_default()
}

/// Splits a number of 256 bits as contracts take it: the lower half first.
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

/// The last 250 bits of the Keccak-256. A contract's functions and events are identified by this hash of their name.
pub fn keccak(text: &[u8]) -> Word {
    let mut hash = keccak256(text);
    let [first, ..] = &mut hash;
    *first &= 0x03;
    hash
}
