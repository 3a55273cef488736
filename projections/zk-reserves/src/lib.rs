//! Zero-knowledge proof of reserves: proves that wallets hold what clients are owed without
//! revealing any amount.
//!
//! Each proof is called an *epoch*, and a *claim* is what one client is owed in one asset. Amounts
//! are hidden in Pedersen commitments, which are additively homomorphic, so anyone can check the
//! totals. Range proofs show that no amount is negative. One of the amounts is the surplus of
//! reserves over clients' claims, which proves that the claims are covered.
//! `docs/security/reserves.md` specifies the file formats. Signers don't link this crate.
//!
//! # Example
//!
//! A client checks that the published commitments contain what the institution owes them:
//!
//! ```
//! use strongroom_eventlog::reserves::{Claim, ClientHeader};
//! use strongroom_zk_reserves::{Commitments, HiddenError};
//!
//! let published = std::fs::read("tests/golden/commitments.json")?;
//! let commitments: Commitments = serde_json::from_slice(&published)?;
//! // Without the range proofs, some amount may be negative.
//! assert_eq!(commitments.check(std::iter::empty()), Err(HiddenError::Range(1)));
//!
//! // The header and the claim come from the client's private file.
//! let client = "01936b0a-7c00-7000-8000-000000000001".parse()?;
//! let header = ClientHeader::new(client, commitments.epoch.clone(), commitments.digest(), vec![]);
//! let claim: Claim = serde_json::from_str(
//!     r#"{"asset": "litecoin/ltc", "amount": "50000000", "chunks": [],
//!         "key": "d06967f994f44e635e8c3aca16b8f8543754a883ad7f721f765dfd1d489c6eff"}"#,
//! )?;
//! let checked = commitments.check_client(&header, &[claim])?;
//! assert_eq!(checked.owed, [("litecoin/ltc".to_owned(), 8, 50_000_000)]);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Where to start
//!
//! - [`Commitments`]: the published file, and its public verification.
//! - [`HiddenError`]: why verification failed.
//! - [`Amounts`]: creates the commitments and range proofs, on the institution's side.

mod amounts;
mod ranges;

pub use amounts::{Amounts, HideError};

use amounts::{Opening, high_factor};
use bulletproofs::PedersenGens;
use curve25519_dalek::ristretto::{CompressedRistretto, RistrettoPoint};
use ranges::{AMOUNTS, Ranges};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strongroom_domain::infallible_json;
use strongroom_eventlog::{
    Digest,
    reserves::{CheckedClaims, Claim, ClientHeader, EpochFacts},
};

/// The version of the file format.
const VERSION: u32 = 1;

/// Commitments to the low and the high 64 bits of an amount. It is split because a range proof
/// covers at most 64 bits.
///
/// A commitment is a ristretto255 point (RFC 9496). Like a digest, it is 32 bytes long and encoded
/// in hex.
type Halves = [Digest; 2];

/// The content of `commitments.json`, which is published instead of the totals.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Commitments {
    version: u32,
    /// The epoch to which the commitments belong.
    pub epoch: EpochFacts,
    /// All assets that the institution owes to any client, sorted by name.
    pub assets: Vec<HiddenAsset>,
}

/// The commitments to the liabilities and reserves in one asset.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HiddenAsset {
    /// The asset's name, such as `litecoin/ltc`.
    pub asset: String,
    /// The number of decimal places in one whole unit.
    pub decimals: u8,
    /// The sum of all claims.
    owed: Digest,
    /// The balance of all wallets whose keys have signed a proof of possession.
    held: Digest,
    /// The part of `held` that exceeds the claims.
    surplus: Halves,
    /// What each client is owed, sorted by commitment so that the order reveals nothing.
    claims: Vec<Halves>,
}

/// Why the published files or a client's claims failed verification.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum HiddenError {
    /// The file has this unsupported format version.
    #[error("the commitments have version {0}, but this program reads version {VERSION}")]
    Version(u32),
    /// The list of assets is empty, unsorted, or contains a duplicate.
    #[error("the commitments' list of assets is empty, unsorted or has duplicates")]
    Assets,
    /// This asset's totals aren't the sums of their parts, or a commitment isn't a valid point.
    #[error("the committed totals of {0} don't match the sums of their parts")]
    Sum(String),
    /// The range proof on this line of `ranges.txt`, counted from 1, is missing or invalid.
    #[error("range proof {0} is missing or wrong, so an amount may be negative")]
    Range(usize),
    /// The header of the client's file doesn't match the commitments.
    #[error("the client's file and the commitments belong to different epochs")]
    OtherEpoch,
    /// The client's file lists this asset more than once.
    #[error("{0} is claimed twice")]
    Twice(String),
    /// The client's claim in this asset isn't among the commitments.
    #[error(
        "the claim in {0} is not among the commitments: the file was changed, or belongs to another \
         client, asset or epoch"
    )]
    NotIncluded(String),
}

impl Commitments {
    /// Returns the exact bytes of `commitments.json`.
    pub fn encode(&self) -> Vec<u8> {
        infallible_json::to_vec(self)
    }

    /// Returns the SHA-256 of the file, which the log records.
    pub fn digest(&self) -> Digest {
        Digest::sha256(&self.encode())
    }

    /// Checks that wallets hold what clients are owed. `ranges` are the lines of `ranges.txt`.
    pub fn check<'a>(&self, ranges: impl Iterator<Item = &'a str>) -> Result<(), HiddenError> {
        if self.version != VERSION {
            return Err(HiddenError::Version(self.version));
        }
        let is_sorted = self.assets.is_sorted_by(|asset, next| asset.asset < next.asset);
        if self.assets.is_empty() || !is_sorted {
            return Err(HiddenError::Assets);
        }
        if let Some(wrong) = self.assets.iter().find(|asset| asset.adds_up() != Some(true)) {
            return Err(HiddenError::Sum(wrong.asset.clone()));
        }
        let valid = self.count_valid(ranges);
        if valid < self.ranges_needed() {
            return Err(HiddenError::Range(valid.saturating_add(1)));
        }
        Ok(())
    }

    /// Returns the number of range proofs that `ranges.txt` must contain.
    pub fn ranges_needed(&self) -> usize {
        // Each asset has one amount in addition to its claims: the surplus.
        let proofs = |asset: &HiddenAsset| asset.claims.len().saturating_add(1).div_ceil(AMOUNTS);
        self.assets.iter().map(proofs).sum()
    }

    /// Returns the number of valid range proofs before the first invalid one.
    pub fn count_valid<'a>(&self, ranges: impl Iterator<Item = &'a str>) -> usize {
        let verifier = Ranges::new(self.digest());
        let amounts = self.assets.iter().flat_map(|asset| {
            let amounts: Vec<Halves> =
                asset.claims.iter().copied().chain([asset.surplus]).collect();
            amounts.chunks(AMOUNTS).map(<[Halves]>::to_vec).collect::<Vec<_>>()
        });
        amounts.zip(ranges).take_while(|(amounts, proof)| verifier.verify(amounts, proof)).count()
    }

    /// Checks that the commitments include every claim in a client's file. The result is meaningful
    /// only if [`Self::check`] has succeeded.
    pub fn check_client(
        &self,
        header: &ClientHeader,
        claims: &[Claim],
    ) -> Result<CheckedClaims, HiddenError> {
        let root = self.digest();
        if *header != ClientHeader::new(header.client, self.epoch.clone(), root, Vec::new()) {
            return Err(HiddenError::OtherEpoch);
        }
        let mut assets = BTreeSet::new();
        let mut owed = Vec::new();
        for claim in claims {
            if !assets.insert(&claim.asset) {
                return Err(HiddenError::Twice(claim.asset.clone()));
            }
            let halves = Opening::from_claim(header.client, claim).commit(&PedersenGens::default());
            let asset = self.assets.iter().find(|asset| asset.asset == claim.asset);
            let Some(asset) = asset.filter(|asset| asset.claims.contains(&halves)) else {
                return Err(HiddenError::NotIncluded(claim.asset.clone()));
            };
            owed.push((claim.asset.clone(), asset.decimals, claim.amount));
        }
        Ok(CheckedClaims { root, owed })
    }
}

impl HiddenAsset {
    /// Returns whether the totals commit to the sums of their parts, or `None` if a commitment
    /// isn't a valid point.
    ///
    /// Sums can't wrap around: the group order exceeds 2^252, and even 2^100 amounts of 128 bits
    /// add up to less.
    fn adds_up(&self) -> Option<bool> {
        let lows: Option<RistrettoPoint> = self.claims.iter().map(|[low, _]| point(low)).sum();
        let highs: Option<RistrettoPoint> = self.claims.iter().map(|[_, high]| point(high)).sum();
        let owed = lows? + highs? * high_factor();
        let [low, high] = &self.surplus;
        let held = owed + point(low)? + point(high)? * high_factor();
        Some(owed == point(&self.owed)? && held == point(&self.held)?)
    }
}

fn point(commitment: &Digest) -> Option<RistrettoPoint> {
    CompressedRistretto(commitment.0).decompress()
}
