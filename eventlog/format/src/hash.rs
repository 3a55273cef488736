//! The [`Digest`] type for SHA-256 hashes, and the hash functions built on it: the leaf and node
//! hashes of the log's Merkle tree (RFC 6962), tagged hashes, and commitments to compliance
//! records.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use sha2::{Digest as _, Sha256};

/// Domain separation between leaves and interior nodes (RFC 6962, section 2.1), so that an attacker
/// can't pass off a pair of hashes as an entry.
const LEAF_PREFIX: [u8; 1] = [0x00];
const NODE_PREFIX: [u8; 1] = [0x01];

const DIGITS: &[u8; 16] = b"0123456789abcdef";

/// A SHA-256 hash, displayed and serialized as 64 lowercase hex digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Digest(pub [u8; 32]);

/// A string is not a [`Digest`] of 64 lowercase hex digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not a SHA-256 value: expected 64 lower-case hexadecimal digits")]
pub struct DigestError;

impl Digest {
    /// The all-zero digest, used as `prev` of the first entry.
    pub const ZERO: Self = Self([0; 32]);

    /// Returns the plain SHA-256 hash of `bytes`, without domain separation.
    pub fn sha256(bytes: &[u8]) -> Self {
        Self(Sha256::digest(bytes).into())
    }

    /// Hashes `fields` under a domain separation tag.
    ///
    /// The tag and each field are prefixed with their length (`u64`, big-endian), so different
    /// lists never produce the same input.
    pub fn tagged(tag: &str, fields: &[&str]) -> Self {
        let mut hasher = Sha256::new();
        for part in std::iter::once(&tag).chain(fields) {
            hasher.update(u64::try_from(part.len()).unwrap_or(u64::MAX).to_be_bytes());
            hasher.update(part.as_bytes());
        }
        Self(hasher.finalize().into())
    }

    /// Returns the raw bytes.
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Parses exactly 64 lowercase hex digits.
    pub fn from_hex(text: &[u8]) -> Result<Self, DigestError> {
        if text.len() != 64 {
            return Err(DigestError);
        }
        let mut bytes = [0; 32];
        decode(text, &mut bytes)?;
        Ok(Self(bytes))
    }
}

/// Returns the Merkle leaf hash `SHA-256(0x00 ‖ entry)`, which the next entry stores as `prev`.
pub fn leaf_hash(entry: &[u8]) -> Digest {
    Digest(Sha256::new_with_prefix(LEAF_PREFIX).chain_update(entry).finalize().into())
}

/// Returns the hash of an interior Merkle node, `SHA-256(0x01 ‖ left ‖ right)`.
pub fn node_hash(left: Digest, right: Digest) -> Digest {
    let digest = Sha256::new_with_prefix(NODE_PREFIX).chain_update(left.0).chain_update(right.0);
    Digest(digest.finalize().into())
}

/// Returns the commitment to a record held by the compliance server.
///
/// This is a BIP 340 tagged hash: `SHA-256(t ‖ t ‖ record)` with
/// `t = SHA-256("strongroom/record")`. Each record starts with 64 random bytes, so the commitment
/// can't be used to test guesses about its contents.
pub fn record_commitment(record: &[u8]) -> Digest {
    let tag = Sha256::digest(b"strongroom/record");
    Digest(Sha256::new().chain_update(tag).chain_update(tag).chain_update(record).finalize().into())
}

/// Maps each hex digit to its value, and every other byte to 0xff. This is a lookup table because
/// hex decoding is a verifier's largest cost after hashing.
const DIGIT_VALUES: [u8; 256] = {
    let mut table = [0xff; 256];
    let mut value: u8 = 0;
    while value < 16 {
        #[expect(clippy::indexing_slicing, reason = "evaluated at compile time")]
        {
            table[DIGITS[value as usize] as usize] = value;
        }
        value += 1;
    }
    table
};

/// Decodes lowercase hex into `bytes`. Fails on any other character.
fn decode(text: &[u8], bytes: &mut [u8]) -> Result<(), DigestError> {
    let mut all_bits = 0;
    for ([high, low], byte) in text.as_chunks().0.iter().zip(bytes) {
        let high = digit_value(*high);
        let low = digit_value(*low);
        all_bits |= high | low;
        *byte = (high << 4) | (low & 0x0f);
    }
    // Invalid characters map to 0xff, so any of them sets the high bits.
    if all_bits < 16 { Ok(()) } else { Err(DigestError) }
}

fn digit_value(digit: u8) -> u8 {
    DIGIT_VALUES.get(usize::from(digit)).copied().unwrap_or(0xff)
}

impl fmt::Display for Digest {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digit = |value: u8| DIGITS.get(usize::from(value)).copied().unwrap_or_default();
        let pairs = self.0.map(|byte| [digit(byte >> 4), digit(byte & 0x0f)]);
        out.write_str(str::from_utf8(pairs.as_flattened()).map_err(|_| fmt::Error)?)
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, out)
    }
}

impl FromStr for Digest {
    type Err = DigestError;

    fn from_str(text: &str) -> Result<Self, DigestError> {
        Self::from_hex(text.as_bytes())
    }
}

impl Serialize for Digest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Digest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_byte_has_two_lower_case_digits() {
        for byte in 0..=u8::MAX {
            assert_eq!(Digest([byte; 32]).to_string(), format!("{byte:02x}").repeat(32));
        }
    }
}
