//! Fuzz harnesses for the event log's formats. They are hashed or signed, so their encodings must
//! be canonical: accepted input is written back unchanged.

use std::{fmt::Display, str::FromStr, sync::LazyLock};

use strongroom_eventlog::{
    AddCheckpoint, Checkpoint, Digest, EntryRef, Note, Receipt, Tile, TreeHead, WitnessPolicy,
    leaf_hash,
    tree::{consistency_tiles, inclusion_tiles, root_tiles, verify_consistency, verify_inclusion},
};

/// The witness policy of the golden log, from which the seeds were taken.
static POLICY: LazyLock<WitnessPolicy> = LazyLock::new(|| {
    include_str!("../../../../eventlog/format/tests/golden/policy.txt").parse().unwrap()
});

/// Parses a text format, and asserts that the input was canonical.
fn canonical<T: FromStr + Display>(bytes: &[u8]) -> Option<T> {
    let text = str::from_utf8(bytes).ok()?;
    let read: T = text.parse().ok()?;
    assert_eq!(read.to_string(), text);
    Some(read)
}

pub(super) fn entry(bytes: &[u8]) -> bool {
    let Ok(entry) = EntryRef::parse(bytes) else { return false };
    assert_eq!(entry.encode().unwrap(), bytes);
    true
}

/// Parses a signed note: a text followed by signature lines.
pub(super) fn note(bytes: &[u8]) -> bool {
    canonical::<Note>(bytes).is_some()
}

pub(super) fn checkpoint(bytes: &[u8]) -> bool {
    canonical::<Checkpoint>(bytes).is_some()
}

/// Parses an `add-checkpoint` request, with which the log requests a witness's cosignature.
pub(super) fn witness_request(bytes: &[u8]) -> bool {
    canonical::<AddCheckpoint>(bytes).is_some()
}

/// A witness policy must survive a round trip, and must reject a note without valid cosignatures.
pub(super) fn policy(bytes: &[u8]) -> bool {
    let Ok(Ok(policy)) = str::from_utf8(bytes).map(WitnessPolicy::from_str) else { return false };
    assert_eq!(policy.to_string().parse::<WitnessPolicy>().as_ref(), Ok(&policy));
    let note: Note = "text\n\n\u{2014} name AAAAAAA=\n".parse().unwrap();
    assert!(policy.witnessed_checkpoint(&note).is_err());
    true
}

/// A receipt may verify only with the golden log's checkpoint of five entries, because the keys in
/// [`POLICY`] have signed no other.
pub(super) fn receipt(bytes: &[u8]) -> bool {
    let Some(receipt) = canonical::<Receipt>(bytes) else { return false };
    if let Ok(checked) = receipt.verify(&POLICY) {
        assert_eq!(checked.checkpoint().head().size, 5);
    }
    true
}

/// Reads the input as the path of a tile, and also as two 64-bit numbers and a Merkle proof. No
/// proof may verify for trees of any size, and each tile must have exactly one path.
pub(super) fn proof(bytes: &[u8]) -> bool {
    let is_path = canonical::<Tile>(bytes).is_some();
    let ([a, b, ..], _) = bytes.as_chunks() else { return is_path };
    let [a, b] = [*a, *b].map(u64::from_be_bytes);
    let proof: Vec<_> = bytes[16..].as_chunks().0.iter().copied().map(Digest).collect();
    // No proof leads to this root, short of a hash collision.
    let root = leaf_hash(b"a root that no proof leads to");
    let (old, new) = (TreeHead { size: a, root }, TreeHead { size: b, root });
    assert!(verify_inclusion(leaf_hash(b"leaf"), a, new, &proof).is_err());
    // A tree is consistent with itself, so equal sizes can legitimately verify.
    assert!(a == b || verify_consistency(old, new, &proof).is_err());
    for tile in [inclusion_tiles(a, b), consistency_tiles(a, b), root_tiles(a)].concat() {
        assert_eq!(tile.to_string().parse(), Ok(tile));
    }
    true
}
