//! Benchmarks a proof of reserves for 10³, 10⁵ and 10⁶ clients: building the Merkle sum tree of
//! claims and generating every client's proof, each as a ratio to plain SHA-256 over the same
//! number of blocks. A *claim* is what the institution owes one client in one asset.
//!
//! Run `cargo bench -p strongroom-eventlog --bench reserves`. It also prints the time to verify one
//! claim, the size of a claim's proof, and the process's peak memory use.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on has nothing to report")]
#![expect(clippy::print_stdout, reason = "it reports ratios")]

use std::hint::black_box;
use std::time::{Duration, Instant};

use sha2::{Digest as _, Sha256};
use strongroom_eventlog::reserves::{
    Claim, ClientHeader, EpochFacts, SumTree, TreeHashes, check_client,
};
use strongroom_eventlog::{Digest, Timestamp};
use uuid::Uuid;

const SIZES: [u32; 3] = [1_000, 100_000, 1_000_000];
/// The number of measurements for each size.
const ROUNDS: usize = 5;
const SECRET: [u8; 32] = [7; 32];
/// SHA-256 blocks for each client, whose balance is split over two leaves: 4 for its key, 2 for the
/// leaves' positions, 2 to split the amount, 4 for commitments, 4 for leaves.
const BLOCKS_PER_CLIENT: usize = 16;
/// SHA-256 blocks for each padding leaf (one without a client), excluding the tag.
const BLOCKS_PER_PADDING: usize = 2;
/// SHA-256 blocks for each interior node, excluding the tag.
const BLOCKS_PER_NODE: usize = 3;

/// Times the baseline: hashing as many blocks as a tree for `clients` needs, and nothing else.
fn bare(clients: u32) -> Duration {
    let clients = usize::try_from(clients).unwrap();
    let leaves = (2 * clients).next_power_of_two();
    let padding = (leaves - 2 * clients) * BLOCKS_PER_PADDING;
    let blocks = clients * BLOCKS_PER_CLIENT + padding + leaves * BLOCKS_PER_NODE;
    let block = [0_u8; 64];
    let mut hasher = Sha256::new();
    let start = Instant::now();
    for _ in 0..blocks {
        hasher.update(block);
    }
    black_box(hasher.finalize());
    start.elapsed()
}

fn epoch() -> EpochFacts {
    let log_root = Digest::ZERO;
    let previous = Digest::ZERO;
    EpochFacts { number: 1, size: 1, log_root, time: Timestamp::EPOCH, previous }
}

/// Returns three timings: building the tree, building it and generating every proof, and verifying
/// one claim. Also returns the size of one claim as JSON, in bytes.
fn tree(clients: u32) -> ([Duration; 3], usize) {
    let claims: Vec<_> =
        (0..clients).map(|n| (Uuid::from_u128(n.into()), u128::from(n) * 1_000)).collect();
    let epoch = epoch();
    let start = Instant::now();
    let hashes = TreeHashes::for_clients(&epoch, "litecoin/ltc", 8, claims.len()).unwrap();
    let tree = SumTree::build(&hashes, &SECRET, &claims).unwrap();
    let built = start.elapsed();
    let last: (Uuid, Claim) = tree.proofs().map(black_box).last().unwrap();
    let proven = start.elapsed();
    let line = serde_json::to_vec(&last.1).unwrap().len();
    let header = ClientHeader::new(last.0, epoch.clone(), Digest::ZERO, vec![tree.root()]);
    let start = Instant::now();
    black_box(check_client(&header, &[last.1]).unwrap());
    ([built, proven, start.elapsed()], line)
}

/// Returns the process's peak resident set size as Linux reports it, or `unknown`.
fn peak() -> String {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    line.map_or_else(|| "unknown".to_owned(), |size| size.trim().to_owned())
}

fn median<T: PartialOrd + Copy + Default>(mut values: Vec<T>) -> T {
    values.sort_by(|left, right| left.partial_cmp(right).unwrap());
    values.get(values.len() / 2).copied().unwrap_or_default()
}

fn main() {
    println!(
        "clients    bare hashing  tree  with all claims  verify one  bytes for one  most memory so far"
    );
    for clients in SIZES {
        let mut hashing = Vec::new();
        let mut rounds = Vec::new();
        let mut line = 0;
        for _ in 0..ROUNDS {
            hashing.push(bare(clients));
            let (round, bytes) = tree(clients);
            rounds.push(round);
            line = bytes;
        }
        let ratio = |which: fn(&[Duration; 3]) -> Duration| {
            let each = rounds.iter().zip(&hashing);
            median(each.map(|(round, bare)| which(round).div_duration_f64(*bare)).collect())
        };
        println!(
            "{clients:>9}  {:>12.2?}  {:.2}  {:>15.2}  {:>10.2?}  {line:>13}  {}",
            median(hashing.clone()),
            ratio(|[built, ..]| *built),
            ratio(|[_, proven, _]| *proven),
            rounds.iter().map(|[.., verified]| *verified).min().unwrap_or_default(),
            peak(),
        );
    }
}
