//! Benchmarks the log's Merkle tree: appending, proofs in a tree of ten million entries, and
//! checkpoint signatures.
//!
//! Proofs are computed from *tiles*, the runs of up to 256 hashes in which the tree is stored (C2SP
//! tlog-tiles). The large tree's tiles are synthetic, which costs the same to process as real ones.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on has nothing to report")]

use std::hint::black_box;

use criterion::{BatchSize, Criterion, Throughput, criterion_group, criterion_main};
use sha2::{Digest as _, Sha256};
use strongroom_eventlog::tree::{
    consistency_tiles, inclusion_tiles, prove_consistency, prove_inclusion, root, root_tiles,
    verify_consistency, verify_inclusion,
};
use strongroom_eventlog::witness::accept;
use strongroom_eventlog::{
    AddCheckpoint, Digest, Frontier, KeyName, LogKeys, Note, Tile, Tiles, Timestamp, TreeHead,
    WitnessKey, WitnessPolicy, leaf_hash, node_hash,
};

/// The size of the large tree: neither a power of two nor a multiple of 256.
const SIZE: u64 = 10_000_019;
/// The size of the older tree in consistency proofs.
const OLD: u64 = 9_900_077;
/// The index of the leaf in inclusion proofs.
const INDEX: u64 = 6_543_210;
/// The number of entries in the append benchmark.
const ENTRIES: u64 = 100_000;
/// The size of a typical entry.
const ENTRY_BYTES: usize = 600;

/// Compares appending leaves to a [`Frontier`] with plain SHA-256 of the entries.
fn growing(c: &mut Criterion) {
    let entries: Vec<_> = (0..ENTRIES)
        .map(|index| {
            let mut entry = index.to_be_bytes().to_vec();
            entry.resize(ENTRY_BYTES, b'x');
            entry
        })
        .collect();
    let leaves: Vec<_> = entries.iter().map(|entry| leaf_hash(entry)).collect();
    let mut group = c.benchmark_group("a hundred thousand entries of 600 bytes");
    group.sample_size(10).throughput(Throughput::Elements(ENTRIES));
    group.bench_function("bare SHA-256 of the entries", |b| {
        b.iter(|| {
            for entry in &entries {
                black_box(Sha256::digest(entry));
            }
        });
    });
    group.bench_function("Frontier::push of their leaves", |b| {
        b.iter(|| {
            let mut frontier = Frontier::new();
            for leaf in &leaves {
                frontier.push(*leaf, |_, _, _| ());
            }
            black_box(frontier.root())
        });
    });
    group.finish();
}

/// Synthesizes the named tiles of a tree whose leaves are all equal, so that the tiles are mutually
/// consistent and proofs verify.
fn tiles(names: &[Tile]) -> Tiles {
    let row = |tile: &Tile| {
        let height = 8 * u32::from(tile.level);
        let hash = (0..height).fold(leaf_hash(b"leaf"), |hash, _| node_hash(hash, hash));
        vec![hash; usize::from(tile.width)]
    };
    names.iter().map(|tile| (*tile, row(tile))).collect()
}

fn head(size: u64) -> TreeHead {
    TreeHead { size, root: root(size, &tiles(&root_tiles(size))).unwrap() }
}

/// Measures creating and verifying inclusion and consistency proofs.
fn proving(c: &mut Criterion) {
    let old = head(OLD);
    let new = head(SIZE);
    let leaf: Digest = leaf_hash(b"leaf");
    let for_inclusion = tiles(&inclusion_tiles(INDEX, SIZE));
    let for_consistency = tiles(&consistency_tiles(OLD, SIZE));
    let for_root = tiles(&root_tiles(SIZE));
    let path = prove_inclusion(INDEX, SIZE, &for_inclusion).unwrap();
    let proof = prove_consistency(OLD, SIZE, &for_consistency).unwrap();
    let mut group = c.benchmark_group("ten million entries");
    group.bench_function("prove inclusion", |b| {
        b.iter(|| prove_inclusion(black_box(INDEX), SIZE, &for_inclusion).unwrap());
    });
    group.bench_function("verify inclusion", |b| {
        b.iter(|| verify_inclusion(black_box(leaf), INDEX, new, &path).unwrap());
    });
    group.bench_function("prove consistency", |b| {
        b.iter(|| prove_consistency(black_box(OLD), SIZE, &for_consistency).unwrap());
    });
    group.bench_function("verify consistency", |b| {
        b.iter(|| verify_consistency(black_box(old), new, &proof).unwrap());
    });
    group.bench_function("frontier from tiles", |b| {
        b.iter(|| Frontier::from_tiles(black_box(SIZE), &for_root).unwrap());
    });
    group.finish();
}

/// Measures signing, verifying and cosigning a checkpoint, and checking it against a 2-of-3 witness
/// policy.
fn signing(c: &mut Criterion) {
    let name = |text: &str| KeyName::new(text).unwrap();
    let log = LogKeys::from_seeds(&name("strongroom/bench"), &[1; 32], &[2; 32]).unwrap();
    let now = |seconds: u64| Timestamp::from_micros((1_795_367_890 + seconds) * 1_000_000);
    let witnesses: Vec<_> = (3..6)
        .map(|seed| WitnessKey::ed25519(name(&format!("witness/{seed}")), &[seed; 32]).unwrap())
        .collect();
    let keys = witnesses.iter().map(|witness| witness.verifier().clone()).collect();
    let verifier = log.verifier();
    let policy = WitnessPolicy::majority(verifier.clone(), keys, 2).unwrap();
    let mut note: Note = log.sign(head(SIZE), now(0)).unwrap().note().clone();
    let request = AddCheckpoint { old: 0, proof: Vec::new(), checkpoint: note.clone() };
    let accepted = accept(None, &verifier, &request).unwrap();
    for witness in witnesses.iter().take(2) {
        note.add(witness.cosign(&accepted, now(1)).unwrap()).unwrap();
    }
    let mut group = c.benchmark_group("a checkpoint");
    let mut seconds = 0;
    group.bench_function("sign with both keys", |b| {
        // Vary the timestamp, because the number of rejection-sampling rounds in ML-DSA-44 depends
        // on the message.
        let next = || {
            seconds += 1;
            now(seconds)
        };
        b.iter_batched(next, |at| log.sign(head_of_bench(), at).unwrap(), BatchSize::SmallInput);
    });
    group.bench_function("verify both signatures", |b| {
        b.iter(|| verifier.verify(black_box(&note)).unwrap());
    });
    group.bench_function("consider and cosign (Ed25519)", |b| {
        b.iter(|| {
            let accepted = accept(None, &verifier, black_box(&request)).unwrap();
            witnesses.first().unwrap().cosign(&accepted, now(1)).unwrap()
        });
    });
    group.bench_function("count with two cosignatures", |b| {
        b.iter(|| policy.witnessed_checkpoint(black_box(&note)).unwrap());
    });
    group.finish();
}

/// Returns a constant tree head, which keeps tile synthesis out of the signing measurement.
fn head_of_bench() -> TreeHead {
    TreeHead { size: SIZE, root: leaf_hash(b"root") }
}

criterion_group!(benches, growing, proving, signing);
criterion_main!(benches);
