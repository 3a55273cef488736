//! Tests the Merkle sum trees behind proof of reserves: they match the golden files, and tampered
//! client proofs are rejected.
//!
//! A *claim* is what the institution owes one client in one asset. It is split into two *chunks*,
//! each a leaf in a random slot of that asset's tree. Every node carries the sum of the amounts
//! below it, so the path from a chunk to the published root proves that the total liabilities
//! include the chunk. An *epoch* is one published snapshot of the liabilities.
//!
//! `golden/make_reserves.py` generated the golden files from `docs/security/reserves.md`,
//! independently of this crate.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "helpers of tests fail as tests do"
)]

use base64::{Engine as _, engine::general_purpose::STANDARD};
use proptest::prelude::*;
use strongroom_eventlog::Digest;
use strongroom_eventlog::reserves::{
    Chunk, Claim, ClientError, ClientHeader, EpochFacts, SumTree, TreeError, TreeHashes,
    check_client, liabilities_root,
};
use uuid::Uuid;

const CLIENT: &str = include_str!("golden/reserves-client.jsonl");
const ROOTS: &str = include_str!("golden/reserves.json");

/// Size of one node in a path: a 16-byte sum followed by a 32-byte hash.
const NODE_BYTES: usize = 48;

/// The secret from which the golden trees were built.
fn secret() -> [u8; 32] {
    std::array::from_fn(|at| u8::try_from(at).unwrap())
}

fn client(number: u128) -> Uuid {
    Uuid::from_u128(0x0193_6b0a_7c00_7000_8000_0000_0000_0000 | number)
}

/// Parses the golden proof file of client 1, who has claims in two assets.
fn golden() -> (ClientHeader, Vec<Claim>) {
    let mut lines = CLIENT.lines();
    let header = serde_json::from_str(lines.next().unwrap()).unwrap();
    (header, lines.map(|line| serde_json::from_str(line).unwrap()).collect())
}

/// An asset, its decimals, and what each client is owed.
type AssetClaims = (&'static str, u8, Vec<(Uuid, u128)>);

/// All clients' claims, from which the golden trees were built.
fn golden_claims() -> [AssetClaims; 2] {
    let claims = |owed: &[(u128, u128)]| owed.iter().map(|(n, owed)| (client(*n), *owed)).collect();
    let ether = [(1, (1_u128 << 100) + 5), (2, 1), (3, 0)];
    let litecoin = [(1, 50_000_000), (4, 1_u128 << 64), (5, 7), (6, 0), (7, 123_456_789)];
    [("ethereum/eth", 18, claims(&ether)), ("litecoin/ltc", 8, claims(&litecoin))]
}

fn epoch() -> EpochFacts {
    golden().0.epoch
}

/// Applies `change` to the golden proof file and verifies it. Returns the amount owed per asset.
fn verify_tampered(
    change: impl FnOnce(&mut ClientHeader, &mut Vec<Claim>),
) -> Result<Vec<u128>, ClientError> {
    let (mut header, mut claims) = golden();
    change(&mut header, &mut claims);
    let checked = check_client(&header, &claims)?;
    Ok(checked.owed.into_iter().map(|(_, _, owed)| owed).collect())
}

/// Like [`verify_tampered`], but changes the decoded path of the first claim's first chunk.
fn verify_tampered_path(change: impl FnOnce(&mut Vec<u8>)) -> Result<Vec<u128>, ClientError> {
    verify_tampered(|_, claims| {
        let path = &mut claims[0].chunks[0].path;
        let mut bytes = STANDARD.decode(&*path).unwrap();
        change(&mut bytes);
        *path = STANDARD.encode(bytes);
    })
}

#[expect(clippy::needless_pass_by_value, reason = "callers pass what a function returned")]
fn assert_not_included(result: Result<Vec<u128>, ClientError>) {
    assert!(matches!(result, Err(ClientError::NotIncluded { .. })), "{result:?}");
}

#[test]
fn a_client_proof_yields_the_epoch_root() {
    let (header, claims) = golden();
    let checked = check_client(&header, &claims).unwrap();
    let roots: serde_json::Value = serde_json::from_str(ROOTS).unwrap();
    assert_eq!(checked.root.to_string(), roots["epoch"]);
    assert_eq!(liabilities_root(&header.assets).to_string(), roots["liabilities"]);
    assert_eq!(verify_tampered(|_, _| ()), Ok(vec![(1 << 100) + 5, 50_000_000]));
}

#[test]
fn the_epoch_root_binds_the_decimals() {
    let mut assets = golden().0.assets;
    let root = liabilities_root(&assets);
    assets[0].decimals -= 1;
    assert_ne!(liabilities_root(&assets), root);
}

#[test]
fn a_tree_matches_the_golden_file() {
    let (header, mut claims) = golden();
    for ((asset, decimals, owed), root) in golden_claims().into_iter().zip(&header.assets) {
        let hashes = TreeHashes::for_clients(&header.epoch, asset, decimals, owed.len()).unwrap();
        let tree = SumTree::build(&hashes, &secret(), &owed).unwrap();
        assert_eq!(tree.root(), *root);
        let (client, claim) = tree.proofs().next().unwrap();
        assert_eq!((client, claim), (header.client, claims.remove(0)));
    }
}

#[test]
fn a_node_with_a_wrong_sum_is_refused() {
    let published = verify_tampered(|header, _| header.assets[0].owed = 1 << 100);
    assert_not_included(published);
    // Understating a sum lower in the tree, here a sibling's, is detected too.
    assert_not_included(verify_tampered_path(|path| path[2 * NODE_BYTES..][..16].fill(0)));
}

#[test]
fn a_sum_that_overflows_is_refused() {
    assert_not_included(verify_tampered_path(|path| path[..16].fill(0xff)));
    let claims = [(client(1), u128::MAX), (client(2), 1)];
    let hashes = TreeHashes::for_clients(&epoch(), "litecoin/ltc", 8, claims.len()).unwrap();
    assert_eq!(SumTree::build(&hashes, &secret(), &claims).err(), Some(TreeError::Overflow));
}

#[test]
fn an_inner_node_is_refused_as_a_leaf() {
    // Start the path one level higher: first with the declared depth unchanged, then reduced to
    // match.
    assert_not_included(verify_tampered_path(|path| drop(path.drain(..NODE_BYTES))));
    let shallow = verify_tampered(|header, claims| {
        header.assets[0].depth -= 1;
        for chunk in &mut claims[0].chunks {
            let path = STANDARD.decode(&chunk.path).unwrap();
            (chunk.slot, chunk.path) = (chunk.slot / 2, STANDARD.encode(&path[NODE_BYTES..]));
        }
        claims[0].chunks[1].slot ^= 1;
    });
    assert_not_included(shallow);
}

#[test]
fn the_root_is_refused_as_a_leaf() {
    assert_not_included(verify_tampered(|header, claims| {
        header.assets[0].depth = 0;
        let total = header.assets[0].owed;
        let chunks = &mut claims[0].chunks;
        for (slot, amount, chunk) in [(0, total, 0), (1, 0, 1)] {
            chunks[chunk] = Chunk { slot, amount, path: String::new() };
        }
        claims[0].amount = total;
    }));
}

#[test]
fn a_path_of_another_depth_is_refused() {
    assert_not_included(verify_tampered_path(|path| path.extend([0; NODE_BYTES])));
    assert_not_included(verify_tampered_path(Vec::clear));
    assert_not_included(verify_tampered(|header, _| header.assets[0].depth += 1));
    assert_not_included(verify_tampered(|header, _| header.assets[0].depth = u8::MAX));
}

#[test]
fn a_leaf_counts_once() {
    let twice = verify_tampered(|_, claims| claims[0].chunks[1] = claims[0].chunks[0].clone());
    assert_eq!(twice, Err(ClientError::Chunks("ethereum/eth".to_owned())));
    let again = verify_tampered(|_, claims| claims.push(claims[0].clone()));
    assert_eq!(again, Err(ClientError::Twice("ethereum/eth".to_owned())));
    let missing = verify_tampered(|_, claims| drop(claims[0].chunks.pop()));
    assert_eq!(missing, Err(ClientError::Chunks("ethereum/eth".to_owned())));
}

#[test]
fn a_leaf_at_another_position_is_refused() {
    assert_not_included(verify_tampered(|_, claims| claims[1].chunks[0].slot ^= 1));
    assert_not_included(verify_tampered(|_, claims| claims[1].chunks[0].slot ^= 8));
    assert_not_included(verify_tampered(|_, claims| claims[1].chunks[0].slot += 16));
}

/// Otherwise the institution could understate its liabilities by counting two equal claims once.
#[test]
fn two_clients_cannot_be_given_the_same_leaf() {
    assert_not_included(verify_tampered(|header, _| header.client = client(2)));
}

#[test]
fn a_proof_is_valid_for_one_epoch_and_one_asset() {
    let epochs: [fn(&mut EpochFacts); 5] = [
        |epoch| epoch.number += 1,
        |epoch| epoch.size += 1,
        |epoch| epoch.log_root = Digest::ZERO,
        |epoch| epoch.time = epoch.time.plus_seconds(1),
        |epoch| epoch.previous = Digest::ZERO,
    ];
    for other in epochs {
        assert_not_included(verify_tampered(|header, _| other(&mut header.epoch)));
    }
    assert_not_included(verify_tampered(|_, claims| {
        claims.pop();
        claims[0].asset = "litecoin/ltc".to_owned();
    }));
    let unknown = verify_tampered(|_, claims| claims[0].asset = "bitcoin/btc".to_owned());
    assert_eq!(unknown, Err(ClientError::UnknownAsset("bitcoin/btc".to_owned())));
    let twice = verify_tampered(|header, _| header.assets[1].asset = "ethereum/eth".to_owned());
    assert_eq!(twice, Err(ClientError::Assets));
}

#[test]
fn a_changed_amount_is_refused() {
    let sum = |result| matches!(result, Err(ClientError::Sum { .. }));
    assert!(sum(verify_tampered(|_, claims| claims[0].amount += 1)));
    assert_not_included(verify_tampered(|_, claims| {
        claims[0].amount += 1;
        claims[0].chunks[0].amount += 1;
    }));
    for wrong in ["-1", "+1", "1.5", "", &format!("{}0", u128::MAX)] {
        let line = CLIENT.lines().nth(2).unwrap().replace("\"50000000\"", &format!("{wrong:?}"));
        let refused = serde_json::from_str::<Claim>(&line).unwrap_err().to_string();
        assert!(refused.contains("is not an amount"), "{refused}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// For any claims, the total is their sum and includes every client's claim.
    #[test]
    fn the_total_includes_every_claim(owed in prop::collection::vec(0..u128::MAX / 400, 0..400)) {
        let claims: Vec<_> = (0..).map(client).zip(owed).collect();
        let epoch = epoch();
        let hashes = TreeHashes::for_clients(&epoch, "litecoin/ltc", 8, claims.len()).unwrap();
        let tree = SumTree::build(&hashes, &secret(), &claims).unwrap();
        prop_assert_eq!(tree.root().owed, claims.iter().map(|(_, owed)| owed).sum::<u128>());
        for ((client, claim), (expected, owed)) in tree.proofs().zip(&claims) {
            let header = ClientHeader::new(client, epoch.clone(), Digest::ZERO, vec![tree.root()]);
            let checked = check_client(&header, &[claim]).unwrap();
            prop_assert_eq!((client, checked.owed[0].2), (*expected, *owed));
        }
    }
}

/// A house account holds the institution's own funds, which no total of liabilities includes.
#[test]
fn the_file_of_a_house_account_is_rejected() {
    assert_eq!(verify_tampered(|header, _| header.house = true), Err(ClientError::HouseAccount));
}
