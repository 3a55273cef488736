//! Checks the log's Merkle tree (roots, inclusion proofs, consistency proofs and tile paths)
//! against the definitions of RFC 6962 and the proofs of a public log, and differentially against
//! the `tlog_tiles` crate.
//!
//! A *tile* is a run of up to 256 stored hashes at one level of the tree. Proofs are built from
//! tiles.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "helpers of tests fail as tests do"
)]

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::Value;
use strongroom_eventlog::tree::{
    consistency_tiles, inclusion_tiles, prove_consistency, prove_inclusion, root, root_tiles,
    verify_consistency, verify_inclusion,
};
use strongroom_eventlog::{Digest, Frontier, Tile, Tiles, TreeHead, leaf_hash};
use strongroom_testkit::data::argon_response;
use strongroom_testkit::repetitions;
use tlog_tiles::tlog;

/// Splits at the largest power of two that is smaller than the number of entries.
fn split(entries: &[Vec<u8>]) -> (&[Vec<u8>], &[Vec<u8>]) {
    entries.split_at(entries.len().next_power_of_two() / 2)
}

/// `MTH` of RFC 6962, section 2.1.
fn rfc_root(entries: &[Vec<u8>]) -> Digest {
    if let [entry] = entries {
        return Digest::sha256(&[&[0], entry.as_slice()].concat());
    }
    let (left, right) = split(entries);
    rfc_node(rfc_root(left), rfc_root(right))
}

fn rfc_node(left: Digest, right: Digest) -> Digest {
    Digest::sha256(&[[1].as_slice(), &left.0, &right.0].concat())
}

/// `PATH` of RFC 6962, section 2.1.1.
fn rfc_path(index: usize, entries: &[Vec<u8>]) -> Vec<Digest> {
    match split(entries) {
        ([], _) => Vec::new(),
        (left, right) if index < left.len() => {
            [rfc_path(index, left), vec![rfc_root(right)]].concat()
        }
        (left, right) => [rfc_path(index - left.len(), right), vec![rfc_root(left)]].concat(),
    }
}

/// `SUBPROOF` of RFC 6962, section 2.1.2.
fn rfc_subproof(old: usize, entries: &[Vec<u8>], is_known: bool) -> Vec<Digest> {
    let (left, right) = split(entries);
    if old == entries.len() {
        if is_known { Vec::new() } else { vec![rfc_root(entries)] }
    } else if old <= left.len() {
        [rfc_subproof(old, left, is_known), vec![rfc_root(right)]].concat()
    } else {
        [rfc_subproof(old - left.len(), right, false), vec![rfc_root(left)]].concat()
    }
}

/// The hashes that a store persists, indexed by tile level: leaves first, then subtree roots.
struct Rows(Vec<Vec<Digest>>);

impl Rows {
    fn new(leaves: &[Digest]) -> Self {
        let mut rows = vec![leaves.to_vec(), Vec::new(), Vec::new()];
        let mut frontier = Frontier::new();
        for leaf in leaves {
            frontier.push(*leaf, |level, _, hash| rows[usize::from(level)].push(hash));
        }
        Self(rows)
    }

    fn tiles(&self, names: &[Tile]) -> Tiles {
        let row = |tile: &Tile| {
            let first = usize::try_from(tile.index).unwrap() * 256;
            self.0[usize::from(tile.level)][first..first + usize::from(tile.width)].to_vec()
        };
        names.iter().map(|tile| (*tile, row(tile))).collect()
    }

    fn root(&self, size: u64) -> Digest {
        root(size, &self.tiles(&root_tiles(size))).unwrap()
    }

    fn inclusion(&self, index: u64, size: u64) -> Vec<Digest> {
        prove_inclusion(index, size, &self.tiles(&inclusion_tiles(index, size))).unwrap()
    }

    fn consistency(&self, old: u64, new: u64) -> Vec<Digest> {
        prove_consistency(old, new, &self.tiles(&consistency_tiles(old, new))).unwrap()
    }
}

#[test]
fn small_trees_have_the_roots_and_proofs_of_rfc_6962() {
    let entries: Vec<_> = (0..8).map(|length| vec![0; length * length]).collect();
    let leaves: Vec<_> = entries.iter().map(|entry| leaf_hash(entry)).collect();
    let rows = Rows::new(&leaves);
    let head =
        |size: usize| TreeHead { size: size.try_into().unwrap(), root: rfc_root(&entries[..size]) };
    for size in 1..=8 {
        let new = head(size);
        assert_eq!(rows.root(new.size), new.root);
        for (index, leaf) in leaves[..size].iter().enumerate() {
            let old = head(index + 1);
            let path = rfc_path(index, &entries[..size]);
            assert_eq!(rows.inclusion(old.size - 1, new.size), path, "leaf {index} of {size}");
            verify_inclusion(*leaf, old.size - 1, new, &path).unwrap();
            let proof = rfc_subproof(index + 1, &entries[..size], true);
            assert_eq!(rows.consistency(old.size, new.size), proof, "{} to {size}", old.size);
            verify_consistency(old, new, &proof).unwrap();
        }
    }
}

/// Uses proofs from Google's Certificate Transparency log Argon 2020, at 961,984,011 entries.
#[test]
fn the_proofs_of_a_public_log_verify() {
    let get = |request: &str| -> Value { serde_json::from_str(&argon_response(request)).unwrap() };
    let bytes = |text: &Value| STANDARD.decode(text.as_str().unwrap()).unwrap();
    let hash = |text: &Value| Digest(bytes(text).try_into().unwrap());
    let read = |list: &Value| -> Vec<_> { list.as_array().unwrap().iter().map(hash).collect() };
    let head = TreeHead { size: 961_984_011, root: hash(&get("get-sth")["sha256_root_hash"]) };
    let entries = get("get-entries-start-10000-end-10000");
    let leaf = leaf_hash(&bytes(&entries["entries"][0]["leaf_input"]));
    let request = "get-proof-by-hash-tree-size-961984011-hash-\
        nCs3mfIydh9x4CKyQ-2Bu2xtmpxmFggA5MLymHwNQSlLg-3D";
    let path = read(&get(request)["audit_path"]);
    verify_inclusion(leaf, 10_000, head, &path).unwrap();
    verify_inclusion(leaf, 10_001, head, &path).unwrap_err();
    let proof = read(&get("get-sth-consistency-first-3654490-second-961984011")["consistency"]);
    // No response has the old root. It follows from the proof's left siblings, which the bits of the
    // old tree's last index select (RFC 9162, section 2.1.4.2).
    let size: u64 = 3_654_490;
    let last = (size - 1) >> size.trailing_zeros();
    let left = proof[1..].iter().enumerate().filter(|(level, _)| (last >> level) & 1 == 1);
    let old =
        TreeHead { size, root: left.fold(proof[0], |right, (_, left)| rfc_node(*left, right)) };
    verify_consistency(old, head, &proof).unwrap();
    verify_consistency(TreeHead { size: 3_654_491, ..old }, head, &proof).unwrap_err();
}

/// The tree's hashes in the storage order of `tlog_tiles`.
struct TlogHashes(Vec<tlog::Hash>);

impl tlog::HashReader for TlogHashes {
    fn read_hashes(&self, indexes: &[u64]) -> Result<Vec<tlog::Hash>, tlog::Error> {
        Ok(indexes.iter().map(|index| self.0[usize::try_from(*index).unwrap()]).collect())
    }
}

fn to_tlog_hash(hash: Digest) -> tlog::Hash {
    tlog::Hash(*hash.as_bytes())
}

fn from_tlog_hashes(hashes: Vec<tlog::Hash>) -> Vec<Digest> {
    hashes.into_iter().map(|hash| Digest(hash.0)).collect()
}

/// Builds the same tree of `count` leaves with this crate and with `tlog_tiles`.
fn build_both_trees(count: u64) -> (Rows, TlogHashes) {
    let leaves: Vec<_> = (0..count).map(|index| leaf_hash(&index.to_le_bytes())).collect();
    let mut stored = TlogHashes(Vec::new());
    for (index, leaf) in (0..).zip(&leaves) {
        let new = tlog::stored_hashes_for_record_hash(index, to_tlog_hash(*leaf), &stored).unwrap();
        stored.0.extend(new);
    }
    (Rows::new(&leaves), stored)
}

/// Asserts that both implementations agree on the root at `size` and, for each `n <= size` in
/// `others`, on the inclusion proof of leaf `n - 1` and the consistency proof from `n`.
fn assert_same_proofs(
    rows: &Rows,
    stored: &TlogHashes,
    size: u64,
    others: impl Iterator<Item = u64>,
) {
    assert_eq!(rows.root(size), Digest(tlog::tree_hash(size, stored).unwrap().0));
    for other in others {
        let proof = from_tlog_hashes(tlog::prove_record(size, other - 1, stored).unwrap());
        assert_eq!(rows.inclusion(other - 1, size), proof, "leaf {other} - 1 of {size}");
        let proof = from_tlog_hashes(tlog::prove_tree(size, other, stored).unwrap());
        assert_eq!(rows.consistency(other, size), proof, "{other} to {size}");
    }
}

#[test]
fn another_implementation_makes_the_same_proofs() {
    let (rows, stored) = build_both_trees(300);
    let step = repetitions::part_or_all(19, 5);
    for size in 1..=300 {
        let start = if size < 40 { 1 } else { 1 + size % step };
        let step = if size < 40 { 1 } else { usize::try_from(step).unwrap() };
        assert_same_proofs(&rows, &stored, size, (start..=size).step_by(step));
    }
}

#[test]
fn another_implementation_makes_the_same_proofs_at_tile_limits() {
    let edges = [255, 256, 257, 65_279, 65_280, 65_281, 65_535, 65_536, 65_537, 66_000];
    let (rows, stored) = build_both_trees(66_000);
    for size in edges {
        assert_same_proofs(&rows, &stored, size, edges.into_iter().filter(|other| *other <= size));
    }
}

#[test]
fn another_implementation_names_tiles_the_same() {
    let widths = [1_u16, 17, 255, 256];
    for (index, level, width) in [0, 9, 999, 1000, 1_234_067, 70_368_744_177]
        .into_iter()
        .flat_map(|index| [0_u8, 1, 2].map(|level| (index, level)))
        .flat_map(|(index, level)| widths.map(|width| (index, level, width)))
    {
        let tile = Tile { level, index, width };
        let their = tlog_tiles::Tile::new(8, level, index, width.into(), false);
        let path = their.path();
        assert_eq!(path, format!("tile/8/{tile}"));
    }
}
