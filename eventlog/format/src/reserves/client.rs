//! The format and verification of a client's proof-of-reserves file.
//!
//! For each *epoch* (one round of proof of reserves), a client receives a header and one *claim*
//! per asset: the amount owed, with Merkle paths to the published total. An institution can instead
//! keep its totals *hidden* behind a zero-knowledge proof. The file then has no such paths, and
//! `projections/zk-reserves` verifies it.
//!
//! The owner of house accounts (the institution's own funds) has no claims. It receives only a header
//! that says so, which fails verification.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{
    AssetRoot, CHUNKS, EpochFacts, VERSION, epoch_root, keys::ClientKey, liabilities_root,
    tree::TreeHashes,
};
use crate::Digest;

/// The first line of a client's file, which identifies the client and the epoch.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientHeader {
    /// The file format version.
    version: u32,
    /// The client's ID in the log, which also appears on the client's account statements.
    pub client: Uuid,
    /// The epoch that the file belongs to.
    pub epoch: EpochFacts,
    /// The SHA-256 of the wallet list `reserves.jsonl`, or of `commitments.json` if totals are
    /// hidden.
    pub reserves: Digest,
    /// The tree root of every asset that the institution owes to any client, sorted by asset name.
    /// Empty if totals are hidden.
    pub assets: Vec<AssetRoot>,
    /// Whether the client's accounts are house accounts, which no total of liabilities includes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub house: bool,
}

/// What the institution owes the client in one asset, with its proof. Each line after the header is
/// one claim.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Claim {
    /// The asset's name, as in [`AssetRoot::asset`].
    pub asset: String,
    /// The amount owed, in base units.
    #[serde(with = "super::decimal")]
    pub amount: u128,
    /// The client's key for this tree, from which the commitments in its leaves are recomputed.
    pub key: Digest,
    /// The parts into which the amount is split, one per leaf. Empty if totals are hidden.
    pub chunks: Vec<Chunk>,
}

/// One part of a claim: a leaf of the sum tree, with its Merkle path.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Chunk {
    /// The leaf's zero-based index in the tree.
    pub slot: u32,
    /// This part's amount, in base units.
    #[serde(with = "super::decimal")]
    pub amount: u128,
    /// The siblings from the leaf up to the root, in base64. Each is its sum followed by its hash.
    pub path: String,
}

/// Claims that were verified to be included in an epoch's totals.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct CheckedClaims {
    /// The epoch root. The caller must still check that the epoch's published log entry contains
    /// it.
    pub root: Digest,
    /// For each claim: the asset, its decimals, and the amount in base units.
    pub owed: Vec<(String, u8, u128)>,
}

/// Why a client's file failed verification. A `String` field is the name of an asset.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ClientError {
    /// The file format version is not supported.
    #[error("the file has version {0}, but this program reads version {VERSION}")]
    Version(u32),
    /// The client's accounts are house accounts.
    #[error(
        "this is a house account, not counted as a liability; if these are your funds, tell the \
         auditor"
    )]
    HouseAccount,
    /// The header's assets are not strictly sorted by name.
    #[error("the epoch's assets are not sorted, or one is repeated")]
    Assets,
    /// A claim is for an asset that the header doesn't list.
    #[error("the epoch has no asset `{0}`")]
    UnknownAsset(String),
    /// There is more than one claim for an asset.
    #[error("{0} is claimed twice")]
    Twice(String),
    /// A claim doesn't consist of exactly two distinct leaves.
    #[error("the claim in {0} must have {CHUNKS} parts in different slots")]
    Chunks(String),
    /// A claim's parts don't add up to its amount.
    #[error("the parts of the claim in {asset} don't add up to its stated amount")]
    Sum { asset: String, amount: u128 },
    /// A part's Merkle path doesn't lead to the asset's root and total. Parts are numbered from 1.
    #[error(
        "part {part} of the claim in {asset} is not included in the epoch's total: the file was \
         changed or truncated, or belongs to another client, asset or epoch"
    )]
    NotIncluded { asset: String, part: u8 },
}

impl ClientHeader {
    /// Creates a header with the current file format version.
    pub const fn new(
        client: Uuid,
        epoch: EpochFacts,
        reserves: Digest,
        assets: Vec<AssetRoot>,
    ) -> Self {
        Self { version: VERSION, client, epoch, reserves, assets, house: false }
    }
}

/// Verifies that each claim is included in its asset's total, and computes the epoch root that the
/// log must contain.
pub fn check_client(header: &ClientHeader, claims: &[Claim]) -> Result<CheckedClaims, ClientError> {
    if header.version != VERSION {
        return Err(ClientError::Version(header.version));
    }
    if header.house {
        return Err(ClientError::HouseAccount);
    }
    if !header.assets.is_sorted_by(|previous, next| previous.asset < next.asset) {
        return Err(ClientError::Assets);
    }
    let mut owed: Vec<(String, u8, u128)> = Vec::new();
    for claim in claims {
        let tree = header.assets.iter().find(|tree| tree.asset == claim.asset);
        let tree = tree.ok_or_else(|| ClientError::UnknownAsset(claim.asset.clone()))?;
        if owed.iter().any(|(asset, ..)| *asset == claim.asset) {
            return Err(ClientError::Twice(claim.asset.clone()));
        }
        check_claim(header, tree, claim)?;
        owed.push((claim.asset.clone(), tree.decimals, claim.amount));
    }
    Ok(CheckedClaims { root: epoch_root(liabilities_root(&header.assets), header.reserves), owed })
}

fn check_claim(header: &ClientHeader, tree: &AssetRoot, claim: &Claim) -> Result<(), ClientError> {
    let asset = || claim.asset.clone();
    let [first, second] = claim.chunks.as_slice() else { return Err(ClientError::Chunks(asset())) };
    if first.slot == second.slot {
        return Err(ClientError::Chunks(asset()));
    }
    if first.amount.checked_add(second.amount) != Some(claim.amount) {
        return Err(ClientError::Sum { asset: asset(), amount: claim.amount });
    }
    let hashes = TreeHashes::new(&header.epoch, &tree.asset, tree.decimals, tree.depth);
    let key = ClientKey::new(claim.key.0);
    for (number, chunk) in (0..).zip([first, second]) {
        let commitment = key.commitment(header.client, number, chunk.amount);
        if hashes.root_from_leaf(chunk, &commitment) != Some((tree.owed, tree.root)) {
            return Err(ClientError::NotIncluded { asset: asset(), part: number + 1 });
        }
    }
    Ok(())
}
