//! Tests that the hidden totals of a zero-knowledge proof of reserves are publicly verifiable, and
//! that a dishonest institution can't forge them. An *epoch* is one such proof, and a *claim* is
//! what a client is owed in one asset.
//!
//! `tests/golden/make_commitments.py` generated the golden file from the specification in
//! `docs/security/reserves.md`, independently of this crate.

use super::*;
use crate::{HiddenError, point};
use strongroom_eventlog::reserves::{ClientHeader, TreeHashes};

const GOLDEN: &str = include_str!("../../tests/golden/commitments.json");

fn secret() -> [u8; 32] {
    std::array::from_fn(|at| u8::try_from(at).unwrap())
}

fn client(number: u128) -> Uuid {
    Uuid::from_u128(0x0193_6b0a_7c00_7000_8000_0000_0000_0000 | number)
}

fn facts() -> EpochFacts {
    serde_json::from_str::<Commitments>(GOLDEN).unwrap().epoch
}

/// Builds an epoch in which client 1 has claims in two assets, and returns those claims too. Some
/// amounts exceed 64 bits, to exercise both halves of a commitment.
fn hidden(epoch: EpochFacts) -> (Amounts, Vec<Claim>) {
    let claims =
        |pairs: &[(u128, u128)]| pairs.iter().map(|(n, owed)| (client(*n), *owed)).collect();
    let ether: Vec<_> = claims(&[(1, (1 << 100) + 5), (2, 1), (3, 0)]);
    let litecoin = claims(&[(1, 50_000_000), (4, 1 << 64), (5, 7), (6, 0), (7, 123_456_789)]);
    let mut assets = Vec::new();
    let mut openings = Vec::new();
    let mut own = Vec::new();
    for ((name, decimals), owed, surplus) in
        [(("ethereum/eth", 18), ether, 9), (("litecoin/ltc", 8), litecoin, 0)]
    {
        let hashes = TreeHashes::for_clients(&epoch, name, decimals, owed.len()).unwrap();
        let tree = SumTree::build(&hashes, &secret(), &owed).unwrap();
        let held = tree.root().owed + surplus;
        let (asset, opened) = commit(&tree, tree.root(), held, &secret()).unwrap();
        assets.push(asset);
        openings.push(opened);
        let (_, claim) = tree.proofs().next().unwrap();
        own.push(Claim { chunks: Vec::new(), ..claim });
    }
    (Amounts { commitments: Commitments { version: VERSION, epoch, assets }, openings }, own)
}

fn ranges(amounts: &Amounts) -> Vec<String> {
    amounts.ranges(0).map(Result::unwrap).collect()
}

fn check(commitments: &Commitments, ranges: &[String]) -> Result<(), HiddenError> {
    commitments.check(ranges.iter().map(String::as_str))
}

fn header(commitments: &Commitments, number: u128) -> ClientHeader {
    ClientHeader::new(client(number), commitments.epoch.clone(), commitments.digest(), Vec::new())
}

#[test]
fn reserves_covering_liabilities_are_publicly_verifiable() {
    let (amounts, claims) = hidden(facts());
    let commitments = &amounts.commitments;
    assert_eq!(String::from_utf8(commitments.encode()).unwrap(), GOLDEN);
    let mut ranges = ranges(&amounts);
    assert_eq!(ranges.len(), commitments.ranges_needed());
    assert_eq!(check(commitments, &ranges), Ok(()));
    let checked = commitments.check_client(&header(commitments, 1), &claims).unwrap();
    let owed: Vec<_> = checked.owed.iter().map(|(_, _, owed)| *owed).collect();
    assert_eq!(owed, [(1 << 100) + 5, 50_000_000]);
    // An export that was interrupted after the first proof resumes with the second.
    ranges.truncate(1);
    assert_eq!(check(commitments, &ranges), Err(HiddenError::Range(2)));
    ranges.extend(amounts.ranges(1).map(Result::unwrap));
    assert_eq!(check(commitments, &ranges), Ok(()));
}

#[test]
fn a_total_that_is_not_the_sum_is_refused() {
    let changes: [fn(&mut HiddenAsset); 4] = [
        |asset| _ = asset.claims.pop(),
        |asset| asset.owed = asset.held,
        |asset| asset.held = asset.owed,
        |asset| asset.surplus = asset.claims[0],
    ];
    for change in changes {
        let mut commitments = hidden(facts()).0.commitments;
        change(&mut commitments.assets[0]);
        let refused = Err(HiddenError::Sum("ethereum/eth".to_owned()));
        assert_eq!(check(&commitments, &[]), refused);
    }
}

/// The group order minus 5 is an ordinary scalar, so only a range proof rules it out as a balance.
#[test]
fn a_negative_balance_cannot_wrap_around() {
    let (mut amounts, _) = hidden(facts());
    let pedersen = PedersenGens::default();
    let blindings = [Scalar::from(7_u64), Scalar::ONE];
    let minus_five = [
        commitment(&pedersen, -Scalar::from(5_u64), blindings[0]),
        commitment(&pedersen, Scalar::ZERO, blindings[1]),
    ];
    let added = point(&minus_five[0]).unwrap() + point(&minus_five[1]).unwrap() * high_factor();
    let asset = &mut amounts.commitments.assets[0];
    for total in [&mut asset.owed, &mut asset.held] {
        *total = Digest((point(total).unwrap() + added).compress().to_bytes());
    }
    asset.claims.push(minus_five);
    // A prover can only use 64 bits.
    let halves = [5_u64.wrapping_neg(), 0];
    let before_surplus = amounts.openings[0].len() - 1;
    amounts.openings[0].insert(before_surplus, Opening { halves, blindings });
    let refused = check(&amounts.commitments, &ranges(&amounts));
    assert_eq!(refused, Err(HiddenError::Range(1)));
}

#[test]
fn wallets_that_hold_too_little_prove_nothing() {
    let claims = [(client(1), 5), (client(2), 6)];
    let hashes = TreeHashes::for_clients(&facts(), "litecoin/ltc", 8, claims.len()).unwrap();
    let tree = SumTree::build(&hashes, &secret(), &claims).unwrap();
    let refused = commit(&tree, tree.root(), 10, &secret()).err();
    assert_eq!(refused, Some(HideError::NotCovered("litecoin/ltc".to_owned())));
}

#[test]
fn two_clients_cannot_be_given_the_same_commitment() {
    let (amounts, claims) = hidden(facts());
    let commitments = amounts.commitments;
    let refused = commitments.check_client(&header(&commitments, 2), &claims);
    assert_eq!(refused, Err(HiddenError::NotIncluded("ethereum/eth".to_owned())));
}

#[test]
fn a_hidden_claim_is_valid_for_one_epoch_and_one_asset() {
    let (amounts, claims) = hidden(facts());
    let (next, later) = hidden(EpochFacts { number: 4, ..facts() });
    let commitments = &amounts.commitments;
    let own = header(commitments, 1);
    let refused = commitments.check_client(&header(&next.commitments, 1), &later);
    assert_eq!(refused, Err(HiddenError::OtherEpoch));
    assert_eq!(check(commitments, &ranges(&next)), Err(HiddenError::Range(1)));
    let in_ether = Claim { asset: "ethereum/eth".to_owned(), ..claims[1].clone() };
    let more = Claim { amount: claims[0].amount + 1, ..claims[0].clone() };
    for wrong in [later[0].clone(), in_ether, more] {
        let refused = commitments.check_client(&own, &[wrong]);
        assert_eq!(refused, Err(HiddenError::NotIncluded("ethereum/eth".to_owned())));
    }
    let twice = commitments.check_client(&own, &[claims[0].clone(), claims[0].clone()]);
    assert_eq!(twice, Err(HiddenError::Twice("ethereum/eth".to_owned())));
}
