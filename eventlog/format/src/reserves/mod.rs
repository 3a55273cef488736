//! The liabilities side of proof of reserves: proves to each client that the published total of an
//! asset includes their balance.
//!
//! In each *epoch* (one round of the proof), every asset gets a Merkle sum tree over the clients'
//! *claims*, the amounts owed to them. Each node has a hash and the sum of the amounts below it, so
//! the root carries the total.
//!
//! A node's hash commits to both children's sums. If it committed only to their total, each of two
//! siblings could be shown an understated sum for the other, and the total could be too small to
//! cover both.
//!
//! `docs/security/reserves.md` specifies every hash, and `tools/verify/check_reserves.py` verifies a
//! client's file independently of this code.

mod client;
mod keys;
mod tree;

pub use client::{CheckedClaims, Chunk, Claim, ClientError, ClientHeader, check_client};
pub use tree::{SumTree, TreeError, TreeHashes};

use serde::{Deserialize, Serialize};
use sha2::digest::{FixedOutput, Output, Update};
use sha2::{Digest as _, Sha256};

use crate::{Digest, Timestamp};

/// The format version of tree parameters and client files.
const VERSION: u32 = 1;
/// The number of leaves per claim. Two, so that a neighbor in the tree never sees a whole balance.
const CHUNKS: u8 = 2;

/// The parameters that identify an epoch. Every hash in its trees commits to them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EpochFacts {
    /// The epoch number, starting at 1.
    pub number: u32,
    /// The number of log entries that the balances reflect.
    pub size: u64,
    /// The root of the log's own Merkle tree (RFC 6962) at that size.
    pub log_root: Digest,
    /// The epoch's timestamp.
    pub time: Timestamp,
    /// The [`epoch_root`] of the last earlier epoch whose root was recorded in the log (*sealed*),
    /// or all zeros if there is none.
    pub previous: Digest,
}

/// The root and total of one asset's sum tree.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AssetRoot {
    /// The asset's name, such as `litecoin/ltc`.
    pub asset: String,
    /// The asset's number of decimal places.
    pub decimals: u8,
    /// The depth of the tree, which is the number of siblings in each path.
    pub depth: u8,
    /// The sum of all claims, in base units.
    #[serde(with = "decimal")]
    pub owed: u128,
    /// The hash of the root node.
    pub root: Digest,
}

/// Returns a hasher that is domain-separated by `purpose`, in the style of BIP 340 tagged hashes.
fn tagged(purpose: &str) -> Sha256 {
    let tag: [u8; 32] =
        Sha256::new_with_prefix("strongroom/reserves/").chain_update(purpose).finalize().into();
    Sha256::new_with_prefix(tag).chain_update(tag)
}

/// Feeds `parts` to a clone of `hasher` and finalizes it. This is faster than chaining
/// `chain_update`, which moves the hasher on each call.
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

/// Hashes a length-prefixed string, so that different lists of strings never produce the same
/// input.
fn add_text(hasher: Sha256, text: &str) -> Sha256 {
    let length = u32::try_from(text.len()).unwrap_or(u32::MAX);
    hasher.chain_update(length.to_be_bytes()).chain_update(text)
}

impl EpochFacts {
    /// Hashes everything that identifies one asset's tree in this epoch.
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

/// Returns the hash that commits to the trees of all assets. `trees` must be sorted by asset.
///
/// It covers the decimals, because signers can't look into the trees, and false decimals would make
/// a fraction of a balance read like all of it.
pub fn liabilities_root(trees: &[AssetRoot]) -> Digest {
    let add = |hasher: Sha256, tree: &AssetRoot| {
        add_text(hasher, &tree.asset)
            .chain_update([tree.decimals, tree.depth])
            .chain_update(tree.owed.to_be_bytes())
            .chain_update(tree.root.0)
    };
    Digest(trees.iter().fold(tagged("assets"), add).finalize().into())
}

/// Returns the hash that commits to an epoch's [`liabilities_root`] and to `reserves`, the SHA-256
/// of its wallet list.
pub fn epoch_root(liabilities: Digest, reserves: Digest) -> Digest {
    Digest(tagged("epoch").chain_update(liabilities.0).chain_update(reserves.0).finalize().into())
}

/// Serializes amounts as decimal strings, because many JSON parsers lose precision above 2^53.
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
