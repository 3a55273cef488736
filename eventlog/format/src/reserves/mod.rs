//! Proves to each client that the published total of an asset includes what the institution owes
//! them, with a Merkle sum tree for each asset. Each node of it has a hash and the sum of the
//! amounts below, so the root has the total.
//!
//! A node's hash includes the sums of both children. With only their total, each client could be
//! shown a smaller amount beside their own, and the total could be too small for both.
//!
//! docs/audit/reserves.md describes every hash, and docs/audit/check_reserves.py verifies a
//! client's file without this code.

mod client;
mod keys;
mod tree;

pub use client::{CheckedClaims, Chunk, Claim, ClientError, ClientHeader, check_client};
pub use tree::{SumTree, TreeError, TreeHashes};

use serde::{Deserialize, Serialize};
use sha2::digest::{FixedOutput, Output, Update};
use sha2::{Digest as _, Sha256};

use crate::{Digest, Timestamp};

/// The version of the trees' parameters and of clients' files.
const VERSION: u32 = 1;
/// Number of leaves for each claim. Two, so that a neighbor in the tree never sees a whole
/// balance.
const CHUNKS: u8 = 2;

/// Facts about an epoch that every hash of its trees includes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EpochFacts {
    /// Counted from 1.
    pub number: u32,
    /// Number of log entries that were counted.
    pub size: u64,
    /// The log's own Merkle root at that size (RFC 6962).
    pub log_root: Digest,
    pub time: Timestamp,
    /// The [`epoch_root`] of the last epoch that was sealed before, or zero.
    pub previous: Digest,
}

/// The root of an asset's tree.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AssetRoot {
    /// For example `litecoin/ltc`.
    pub asset: String,
    /// Decimal places of one unit.
    pub decimals: u8,
    /// Number of hashes between a leaf and the root.
    pub depth: u8,
    /// The sum of all claims, in the smallest unit.
    #[serde(with = "decimal")]
    pub owed: u128,
    /// The hash of the root node.
    pub root: Digest,
}

/// A hasher for one purpose. It starts with the tag's hash twice, like BIP 340's.
fn tagged(purpose: &str) -> Sha256 {
    let tag: [u8; 32] =
        Sha256::new_with_prefix("strongroom/reserves/").chain_update(purpose).finalize().into();
    Sha256::new_with_prefix(tag).chain_update(tag)
}

/// Hashes `parts` after what `hasher` has hashed already. A chain of `chain_update` is slower,
/// because each call moves the hasher.
fn hash_parts<H, const N: usize>(hasher: &H, parts: [&[u8]; N]) -> [u8; 32]
where
    H: Clone + Update + FixedOutput,
    Output<H>: Into<[u8; 32]>,
{
    let mut hasher = hasher.clone();
    for part in parts {
        hasher.update(part);
    }
    hasher.finalize_fixed().into()
}

/// Adds a text after its length, so that different lists of texts never give the same bytes.
fn add_text(hasher: Sha256, text: &str) -> Sha256 {
    let length = u32::try_from(text.len()).unwrap_or(u32::MAX);
    hasher.chain_update(length.to_be_bytes()).chain_update(text)
}

impl EpochFacts {
    /// The hash of everything that identifies an asset's tree.
    fn parameters(&self, asset: &str, decimals: u8, depth: u8) -> [u8; 32] {
        let hasher = tagged("params")
            .chain_update(VERSION.to_be_bytes())
            .chain_update(self.number.to_be_bytes())
            .chain_update(self.size.to_be_bytes())
            .chain_update(self.log_root.0);
        add_text(add_text(hasher, &self.time.to_string()), asset)
            .chain_update([decimals, depth])
            .chain_update(self.previous.0)
            .finalize()
            .into()
    }
}

/// The root over the trees of all assets. They must be sorted by asset.
pub fn liabilities_root(trees: &[AssetRoot]) -> Digest {
    let add = |hasher: Sha256, tree: &AssetRoot| {
        add_text(hasher, &tree.asset)
            .chain_update([tree.depth])
            .chain_update(tree.owed.to_be_bytes())
            .chain_update(tree.root.0)
    };
    Digest(trees.iter().fold(tagged("assets"), add).finalize().into())
}

/// The root of an epoch. `reserves` is the SHA-256 hash of the list of wallets.
pub fn epoch_root(liabilities: Digest, reserves: Digest) -> Digest {
    Digest(tagged("epoch").chain_update(liabilities.0).chain_update(reserves.0).finalize().into())
}

/// Encodes amounts as decimal strings, because many JSON parsers lose digits of integers above
/// 2^53.
mod decimal {
    use serde::{Deserialize as _, Deserializer, Serializer, de};

    pub(super) fn serialize<S: Serializer>(amount: &u128, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(amount)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<u128, D::Error> {
        let text = String::deserialize(from)?;
        // `parse` would accept a plus sign.
        let is_plain = text.bytes().all(|byte| byte.is_ascii_digit());
        let amount = text.parse().ok().filter(|_| is_plain);
        amount.ok_or_else(|| {
            de::Error::custom(format!(
                "`{text}` is not an amount: expected digits and less than 2^128"
            ))
        })
    }
}
