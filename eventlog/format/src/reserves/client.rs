//! Verifies a client's file: the client's claims, and the paths from them to the published roots.
//! If an epoch's totals are hidden, there are no such paths, and `projections/zk-reserves` verifies
//! the file.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{
    AssetRoot, CHUNKS, EpochFacts, VERSION, epoch_root, keys::ClientKey, liabilities_root,
    tree::TreeHashes,
};
use crate::Digest;

/// The first line of a client's file.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientHeader {
    /// The version of the file's format.
    version: u32,
    /// The client's id in the log, which is also in the institution's statements.
    pub client: Uuid,
    pub epoch: EpochFacts,
    /// SHA-256 of the list of wallets, `reserves.jsonl`. If totals are hidden, of
    /// `commitments.json`.
    pub reserves: Digest,
    /// All assets that the institution owes to anybody, sorted by name. Empty if totals are hidden.
    pub assets: Vec<AssetRoot>,
}

/// The other lines of a client's file: what the institution owes the client in one asset.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Claim {
    pub asset: String,
    /// In the smallest unit.
    #[serde(with = "super::decimal")]
    pub amount: u128,
    /// The client's key in this tree.
    pub key: Digest,
    /// The parts of the amount. Each has its own leaf. Empty if totals are hidden.
    pub chunks: Vec<Chunk>,
}

/// One leaf of a client, with its path to the root.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Chunk {
    /// The leaf's place among all leaves, counted from 0.
    pub slot: u32,
    #[serde(with = "super::decimal")]
    pub amount: u128,
    /// The sibling nodes on the way to the root, in base64: for each its sum and its hash.
    pub path: String,
}

/// Claims that are included in the totals of an epoch.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct CheckedClaims {
    /// The hash that the epoch's published log entry must contain.
    pub root: Digest,
    /// The asset, its decimals, and the amount in its smallest unit.
    pub owed: Vec<(String, u8, u128)>,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ClientError {
    #[error("the file has version {0}, but this program reads version {VERSION}")]
    Version(u32),
    #[error("the epoch's assets are not sorted, or one is repeated")]
    Assets,
    #[error("the epoch has no asset `{0}`")]
    UnknownAsset(String),
    #[error("{0} is claimed twice")]
    Twice(String),
    #[error("the claim in {0} must have {CHUNKS} parts in different slots")]
    Chunks(String),
    #[error("the parts of the claim in {asset} don't add up to {amount}")]
    Sum { asset: String, amount: u128 },
    #[error(
        "part {part} of the claim in {asset} is not included in the epoch's total: the file was \
         changed or truncated, or belongs to another client, asset or epoch"
    )]
    NotIncluded { asset: String, part: u8 },
}

impl ClientHeader {
    pub const fn new(
        client: Uuid,
        epoch: EpochFacts,
        reserves: Digest,
        assets: Vec<AssetRoot>,
    ) -> Self {
        Self { version: VERSION, client, epoch, reserves, assets }
    }
}

/// Checks that each claim is included in its asset's total. Returns the root that the log must
/// contain.
pub fn check_client(header: &ClientHeader, claims: &[Claim]) -> Result<CheckedClaims, ClientError> {
    if header.version != VERSION {
        return Err(ClientError::Version(header.version));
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
