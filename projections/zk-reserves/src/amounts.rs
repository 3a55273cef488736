//! The prover of the zero-knowledge proof of reserves: commits to amounts and proves that none is
//! negative. Each proof is called an *epoch*. Proving requires the epoch's secret, which only the
//! institution and its auditors have.
//!
//! A *claim* is what a client is owed in one asset, and the *surplus* is what wallets hold in
//! excess of all claims. Proving that the surplus is non-negative shows that reserves cover
//! liabilities. Each commitment includes a *blinding factor*, without which anyone could recover
//! the amount by brute force. An *opening* is the amount together with its blinding factor.
//! Blinding factors are derived from the secret, and each client receives the key for their own.

use crate::{
    Commitments, Halves, HiddenAsset, VERSION,
    ranges::{AMOUNTS, Ranges},
};
use bulletproofs::{PedersenGens, ProofError};
use curve25519_dalek::scalar::Scalar;
use sha2::{Digest as _, Sha512};
use std::collections::BTreeMap;
use strongroom_domain::{
    Asset,
    reserves::{Claims, Total},
};
use strongroom_eventlog::{
    Digest,
    reserves::{AssetRoot, Claim, EpochFacts, SumTree, TreeError},
};
use uuid::Uuid;

#[cfg(test)]
mod tests;

/// An epoch's commitments together with their openings. Both are a deterministic function of the
/// log and the secret.
pub struct Amounts {
    /// The public part, which is published as `commitments.json`.
    pub commitments: Commitments,
    /// The openings for each asset, in the order of the commitments: the claims, then the surplus.
    openings: Vec<Vec<Opening>>,
}

/// The two halves of an amount, and the blinding factors of their commitments.
#[derive(Clone, Copy)]
pub(crate) struct Opening {
    pub(crate) halves: [u64; 2],
    pub(crate) blindings: [Scalar; 2],
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Opening: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// Why the commitments or range proofs couldn't be created.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum HideError {
    /// The tree of claims couldn't be built.
    #[error(transparent)]
    Tree(#[from] TreeError),
    /// The secret yields a different tree for this asset than the log records.
    #[error("the secret doesn't reproduce the log's tree for {0}: use this epoch's secret")]
    OtherTree(String),
    /// The proven reserves in this asset are less than what clients are owed.
    #[error("wallets whose keys have signed hold less {0} than clients are owed")]
    NotCovered(String),
    /// The Bulletproofs prover failed.
    #[error("failed to create a range proof: {0}")]
    Range(#[from] ProofError),
}

impl Amounts {
    /// Commits to all claims of an epoch. `roots` and `totals` are the values that the log records
    /// for it.
    pub fn new(
        (facts, claims): (&EpochFacts, &Claims),
        roots: &[AssetRoot],
        totals: &BTreeMap<Asset, Total>,
        secret: &[u8; 32],
    ) -> Result<Self, HideError> {
        let mut committed = Vec::new();
        claims.build(facts, secret, |asset, tree| {
            let root = tree.root();
            if !roots.contains(&root) {
                return Err(HideError::OtherTree(root.asset));
            }
            let held = totals.get(&asset).map_or(0, |total| total.held.units());
            committed.push(commit(tree, root, held, secret)?);
            Ok(())
        })?;
        committed.sort_by(|(first, _), (second, _)| first.asset.cmp(&second.asset));
        let (assets, openings) = committed.into_iter().unzip();
        let commitments = Commitments { version: VERSION, epoch: facts.clone(), assets };
        Ok(Self { commitments, openings })
    }

    /// Lazily generates the lines of `ranges.txt`, skipping the first `done`. Each takes about half
    /// a second.
    pub fn ranges(&self, done: usize) -> impl Iterator<Item = Result<String, HideError>> {
        let prover = Ranges::new(self.commitments.digest());
        let amounts = self.openings.iter().flat_map(|asset| asset.chunks(AMOUNTS));
        amounts.skip(done).map(move |amounts| Ok(prover.prove(amounts)?))
    }
}

/// Commits to each claim in one asset, to their sum, and to the wallets' holdings. Also returns the
/// openings for the range proofs.
fn commit(
    tree: &SumTree<'_>,
    root: AssetRoot,
    held: u128,
    secret: &[u8; 32],
) -> Result<(HiddenAsset, Vec<Opening>), HideError> {
    let Some(surplus) = held.checked_sub(root.owed) else {
        return Err(HideError::NotCovered(root.asset));
    };
    let pedersen = PedersenGens::default();
    let claims = tree.proofs().map(|(client, claim)| {
        let opening = Opening::from_claim(client, &claim);
        (opening.commit(&pedersen), opening)
    });
    let mut claims: Vec<(Halves, Opening)> = claims.collect();
    claims.sort_unstable_by_key(|(halves, _)| *halves);
    let (claims, mut openings): (Vec<Halves>, Vec<Opening>) = claims.into_iter().unzip();
    // Each total is blinded with the sum of its parts' blinding factors, so that any verifier can
    // compare it with the sum of their commitments.
    let blinding: Scalar = openings.iter().map(Opening::blinding).sum();
    let surplus = Opening::new(surplus, secret, root.root.as_bytes());
    openings.push(surplus);
    let asset = HiddenAsset {
        asset: root.asset,
        decimals: root.decimals,
        owed: commitment(&pedersen, root.owed.into(), blinding),
        held: commitment(&pedersen, held.into(), blinding + surplus.blinding()),
        surplus: surplus.commit(&pedersen),
        claims,
    };
    Ok((asset, openings))
}

impl Opening {
    /// Splits an amount and derives its blinding factors. They depend on the owner's ID, so that
    /// two clients can't be given the same commitment.
    fn new(amount: u128, key: &[u8; 32], owner: &[u8]) -> Self {
        // The masked value fits in 64 bits, so the conversion can't fail.
        let half = |value: u128| u64::try_from(value & u128::from(u64::MAX)).unwrap_or(u64::MAX);
        let blinding = |half: u8| {
            let hasher = Sha512::new_with_prefix("strongroom/reserves/blinding");
            let hash = hasher.chain_update(key).chain_update([half]).chain_update(owner).finalize();
            Scalar::from_bytes_mod_order_wide(&hash.into())
        };
        Self { halves: [half(amount), half(amount >> 64)], blindings: [blinding(0), blinding(1)] }
    }

    /// Opens a claim using only the data in a client's file, so that the client can recompute the
    /// commitment.
    pub(crate) fn from_claim(client: Uuid, claim: &Claim) -> Self {
        Self::new(claim.amount, claim.key.as_bytes(), client.as_bytes())
    }

    pub(crate) fn commit(&self, pedersen: &PedersenGens) -> Halves {
        let [low, high] = self.halves;
        let [first, second] = self.blindings;
        [commitment(pedersen, low.into(), first), commitment(pedersen, high.into(), second)]
    }

    /// Returns the blinding factor of the whole amount.
    fn blinding(&self) -> Scalar {
        let [low, high] = self.blindings;
        low + high * high_factor()
    }
}

/// Returns 2^64, the weight of an amount's high half.
pub(crate) fn high_factor() -> Scalar {
    Scalar::from(1_u128 << 64)
}

fn commitment(pedersen: &PedersenGens, value: Scalar, blinding: Scalar) -> Digest {
    Digest(pedersen.commit(value, blinding).compress().to_bytes())
}
