//! Commits to amounts, and proves that none is negative. This takes the epoch's secret, which only the
//! institution and its auditors have.
//!
//! A *claim* is what a client is owed of one asset, and the *surplus* is what wallets hold beyond all claims. As the
//! surplus isn't negative either, wallets hold enough. Each commitment mixes an amount with a *blinding factor*,
//! because otherwise anyone could find the amount by brute force. An *opening* is both together.
//! Blinding factors are
//! computed from the secret, and each client gets the key to their own.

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

/// All amounts of an epoch with their commitments. The same log and secret always give the same.
pub struct Amounts {
    pub commitments: Commitments,
    /// By asset, in the order of the commitments: the claims and then the surplus.
    openings: Vec<Vec<Opening>>,
}

/// The two halves of an amount, and the blinding factors of their commitments.
#[derive(Clone, Copy)]
pub(crate) struct Opening {
    pub(crate) halves: [u64; 2],
    pub(crate) blindings: [Scalar; 2],
}

/// Why totals can't be hidden.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum HideError {
    #[error(transparent)]
    Tree(#[from] TreeError),
    #[error("the secret gives another tree for {0} than the log has: is it of this epoch and log?")]
    OtherTree(String),
    #[error("wallets whose keys have signed hold less {0} than clients are owed")]
    NotCovered(String),
    #[error("no range proof was made: {0}")]
    Range(#[from] ProofError),
}

impl Amounts {
    /// Commits to all claims of an epoch. `roots` and `totals` are what the log says about it.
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

    /// Makes the lines of `ranges.txt` after the first `done` ones. Each takes about half a second.
    pub fn ranges(&self, done: usize) -> impl Iterator<Item = Result<String, HideError>> {
        let prover = Ranges::new(self.commitments.digest());
        let amounts = self.openings.iter().flat_map(|asset| asset.chunks(AMOUNTS));
        amounts.skip(done).map(move |amounts| Ok(prover.prove(amounts)?))
    }
}

/// Commits to all claims in one asset, to their sum, and to what wallets hold of it. Also returns the openings for the
/// range proofs.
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
    // The totals are blinded by the sums of the factors, so that any verifier can compare them with
    // the sums of the
    // commitments.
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
    /// The blinding factors are computed from the owner's id, so that two clients can't be given the same commitment.
    fn new(amount: u128, key: &[u8; 32], owner: &[u8]) -> Self {
        // The value has 64 bits, so this doesn't fail.
        let half = |value: u128| u64::try_from(value & u128::from(u64::MAX)).unwrap_or(u64::MAX);
        let blinding = |half: u8| {
            let hasher = Sha512::new_with_prefix("strongroom/reserves/blinding");
            Scalar::from_hash(hasher.chain_update(key).chain_update([half]).chain_update(owner))
        };
        Self { halves: [half(amount), half(amount >> 64)], blindings: [blinding(0), blinding(1)] }
    }

    /// Needs only the data in a client's file, so that the client can compute the same commitment.
    pub(crate) fn from_claim(client: Uuid, claim: &Claim) -> Self {
        Self::new(claim.amount, claim.key.as_bytes(), client.as_bytes())
    }

    pub(crate) fn commit(&self, pedersen: &PedersenGens) -> Halves {
        let [low, high] = self.halves;
        let [first, second] = self.blindings;
        [commitment(pedersen, low.into(), first), commitment(pedersen, high.into(), second)]
    }

    /// The blinding factor of the whole amount.
    fn blinding(&self) -> Scalar {
        let [low, high] = self.blindings;
        low + high * high_factor()
    }
}

/// 2^64, by which the high half of an amount is multiplied.
pub(crate) fn high_factor() -> Scalar {
    Scalar::from(1_u128 << 64)
}

fn commitment(pedersen: &PedersenGens, value: Scalar, blinding: Scalar) -> Digest {
    Digest(pedersen.commit(value, blinding).compress().to_bytes())
}
