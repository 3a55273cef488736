//! Conformance tests for a backend's Merkle tree and for reopening a log. They recompute the tree
//! from the entries and compare it with the stored one.
//!
//! The tree is read in *tiles* of up to 256 adjacent hashes of one level. Off-by-one bugs are most
//! likely at tile boundaries, so the tests use log sizes around them.

use std::collections::BTreeMap;

use strongroom_eventlog::tree::verify_consistency;
use strongroom_eventlog::tree::verify_inclusion;
use strongroom_eventlog::{Digest, Frontier, Head, Tile, TreeHead};

use super::{append_after, keyed, position, verify};
use strongroom_store::AppendError;
use strongroom_store::ReadError;
use strongroom_store::{AppendLog, ReadLog};
use strongroom_store::{consistency, inclusion, tree_head};

/// Log sizes to check, mostly at or next to tile boundaries.
const SIZES: [u64; 10] = [0, 1, 2, 7, 255, 256, 257, 511, 512, 600];

async fn leaves(log: &(impl ReadLog + ?Sized)) -> Vec<Digest> {
    verify(log).await.iter().map(strongroom_store::Record::leaf).collect()
}

/// Computes the expected tree head for every log size, indexed by size.
fn trees(leaves: &[Digest]) -> Vec<TreeHead> {
    let mut tree = Frontier::new();
    let mut heads = vec![tree.head()];
    for leaf in leaves {
        tree.push(*leaf, |_level, _index, _hash| ());
        heads.push(tree.head());
    }
    heads
}

/// Stored roots and proofs match the recomputed tree, also after appends that cross tile
/// boundaries.
pub async fn the_merkle_tree_matches_the_entries(log: &impl AppendLog) {
    // After 7 entries, the append of 250 ends just past the first tile, and that of 343 inside the
    // third.
    for count in [1, 1, 5, 250, 343] {
        log.append(append_after(log.head(), &vec!["a"; count])).await.unwrap();
    }
    let leaves = leaves(log).await;
    assert_eq!(leaves.len(), 600);
    let trees = trees(&leaves);
    for size in SIZES {
        let head = tree_head(log, size).await.unwrap();
        assert_eq!(head, trees[usize::try_from(size).unwrap()], "the tree of {size} entries");
    }
    check_proofs(log, &leaves, &trees).await;
}

/// Verifies consistency proofs between all pairs of `SIZES`, and a sample of inclusion proofs.
async fn check_proofs(log: &impl AppendLog, leaves: &[Digest], trees: &[TreeHead]) {
    for (size_index, new) in SIZES.into_iter().enumerate() {
        let head = trees[usize::try_from(new).unwrap()];
        for old in SIZES.into_iter().take(size_index + 1) {
            let proof = consistency(log, old, new).await.unwrap();
            let before = trees[usize::try_from(old).unwrap()];
            verify_consistency(before, head, &proof).unwrap();
        }
        // The leaves at tile boundaries, plus every 41st.
        let edges = SIZES.into_iter().flat_map(|size| [size.saturating_sub(1), size]);
        for index in edges.chain((0..new).step_by(41)).filter(|index| *index < new) {
            let path = inclusion(log, position(index + 1), new).await.unwrap();
            verify_inclusion(leaves[usize::try_from(index).unwrap()], index, head, &path).unwrap();
        }
    }
}

/// Full and partial tiles within the log are served. Out-of-range tiles and proofs are refused.
pub async fn tiles_beyond_the_head_are_refused(log: &impl AppendLog) {
    assert_eq!(tree_head(log, 0).await.unwrap(), TreeHead::EMPTY);
    log.append(append_after(log.head(), &["a"; 258])).await.unwrap();
    let leaves = leaves(log).await;
    let tile = |level, index, width| Tile { level, index, width };
    for (given, expected) in [
        (tile(0, 0, 256), &leaves[..256]),
        (tile(0, 0, 7), &leaves[..7]),
        (tile(0, 1, 2), &leaves[256..]),
        (tile(0, 1, 1), &leaves[256..257]),
    ] {
        assert_eq!(log.tiles(&[given]).await.unwrap(), [expected]);
    }
    let both = [tile(0, 1, 1), tile(0, 0, 1)];
    assert_eq!(log.tiles(&both).await.unwrap(), [[leaves[256]], [leaves[0]]]);
    assert_eq!(log.tiles(&[tile(1, 0, 1)]).await.unwrap()[0], [trees(&leaves)[256].root]);
    assert_eq!(log.tiles(&[]).await.unwrap(), Vec::<Vec<Digest>>::new());
    for beyond in [tile(0, 1, 3), tile(0, 2, 1), tile(1, 0, 2), tile(2, 0, 1), tile(0, 0, 0)] {
        let refused = log.tiles(&[tile(0, 0, 1), beyond]).await;
        assert!(matches!(refused, Err(ReadError::Unavailable { .. })), "{beyond:?}: {refused:?}");
    }
    let refused = [
        tree_head(log, 259).await.map(|_| ()),
        inclusion(log, position(259), 258).await.map(|_| ()),
        inclusion(log, position(0), 258).await.map(|_| ()),
        inclusion(log, position(1), 259).await.map(|_| ()),
        consistency(log, 1, 259).await.map(|_| ()),
        consistency(log, 2, 1).await.map(|_| ()),
    ];
    for refused in refused {
        assert!(matches!(refused, Err(ReadError::Unavailable { .. })), "{refused:?}");
    }
}

/// The head, tree and outcomes survive reopening the log at sizes around tile boundaries.
pub async fn a_reopened_log_continues_unchanged<L: AppendLog>(open: impl AsyncFn(&str) -> L) {
    let mut seen: BTreeMap<u64, TreeHead> = BTreeMap::new();
    for size in [1, 255, 256, 257, 258, 511, 512, 600] {
        let log = open("reopened").await;
        let head = log.head();
        assert_eq!(head.position.get(), seen.keys().next_back().copied().unwrap_or(0));
        for (size, tree) in &seen {
            assert_eq!(tree_head(&log, *size).await.unwrap(), *tree);
        }
        let more = usize::try_from(size - head.position.get()).unwrap();
        if more > 1 {
            log.append(append_after(head, &vec!["a"; more - 1])).await.unwrap();
        }
        let append = append_after(log.head(), &["a"]);
        let append = keyed(append, &size.to_string(), b"body", b"response");
        let appended = log.append(append.clone()).await.unwrap();
        assert_eq!(appended.head, log.head());
        let Err(AppendError::KeyUsed(stored)) = log.append(append).await else {
            panic!("a repeated request must get the stored outcome");
        };
        assert_eq!(stored.position, Some(appended.head.position));
        seen.insert(size, tree_head(&log, size).await.unwrap());
        assert_eq!(log.stop_reason(), None);
    }
    let log = open("reopened").await;
    let leaves = leaves(&log).await;
    let trees = trees(&leaves);
    assert!(seen.into_iter().all(|(size, tree)| trees[usize::try_from(size).unwrap()] == tree));
    assert_eq!(leaves.len(), 600);
    for size in [1_u64, 255, 256, 257, 258, 511, 512, 600] {
        assert!(log.outcome("tester", &size.to_string()).await.unwrap().is_some());
    }
    let again = log.append(append_after(Head::EMPTY, &["a"])).await;
    assert!(matches!(again, Err(AppendError::Conflict { .. })), "{again:?}");
}

/// A log that was closed while empty reopens empty, and logs with different names are independent.
pub async fn a_reopened_empty_log_is_empty<L: AppendLog>(open: impl AsyncFn(&str) -> L) {
    drop(open("empty").await);
    let log = open("empty").await;
    assert_eq!(log.head(), Head::EMPTY);
    assert_eq!(tree_head(&log, 0).await.unwrap(), TreeHead::EMPTY);
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    assert_eq!(open("another").await.head(), Head::EMPTY);
}
