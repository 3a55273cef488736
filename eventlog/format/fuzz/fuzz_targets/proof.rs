//! Fuzzes Merkle proof verification and tile paths. Arbitrary proofs for trees of any size must be
//! rejected without a panic, and each tile (a stored run of tree hashes) must have exactly one
//! path.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_eventlog::tree::{
    consistency_tiles, inclusion_tiles, root_tiles, verify_consistency, verify_inclusion,
};
use strongroom_eventlog::{Digest, Tile, TreeHead, leaf_hash};

fuzz_target!(|input: (u64, u64, Vec<[u8; 32]>, String)| {
    let (a, b, hashes, path) = input;
    let proof: Vec<Digest> = hashes.into_iter().map(Digest).collect();
    // No proof leads to this root, short of a hash collision.
    let root = leaf_hash(b"a root that no proof leads to");
    let (old, new) = (TreeHead { size: a, root }, TreeHead { size: b, root });
    assert!(verify_inclusion(leaf_hash(b"leaf"), a, new, &proof).is_err());
    // A tree is consistent with itself, so equal sizes can legitimately verify.
    if a != b {
        assert!(verify_consistency(old, new, &proof).is_err());
    }
    for tile in [inclusion_tiles(a, b), consistency_tiles(a, b), root_tiles(a)].concat() {
        assert_eq!(tile.to_string().parse(), Ok(tile));
    }
    if let Ok(tile) = path.parse::<Tile>() {
        assert_eq!(tile.to_string(), path);
    }
});
