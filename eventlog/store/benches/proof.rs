//! Benchmarks Merkle inclusion and consistency proofs on SQLite logs of ten thousand to ten million
//! entries. The files are in the OS page cache, as they would be for a live log.
//!
//! The logs are synthetic: they contain the whole tree but only the last thousand entries, because
//! opening a log and building proofs read nothing else.
//!
//! Run with `cargo bench -p strongroom-store --bench proof [-- PROOFS]`. `BENCH_DIR` sets the
//! directory for the database files.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on has nothing to report")]
#![expect(clippy::print_stdout, reason = "it reports on standard output")]
#![expect(clippy::float_arithmetic, reason = "times")]

use std::path::Path;
use std::time::{Duration, Instant};

use rusqlite::{Connection, params};
use strongroom_store::eventlog::{Digest, Frontier, export::RawEntry, leaf_hash};
use strongroom_store::{Head, Position, SqliteLog, consistency, inclusion};
use strongroom_store_testkit::entry_after;
use tokio::runtime::Runtime;

/// The number of trailing entries that a log verifies when it is opened.
const TAIL: u64 = 1000;
/// The number of leaf hashes per row of `leaf_tiles`.
const TILE: usize = 256;

/// Writes a Merkle tree directly into the log's tables.
struct TreeWriter<'a> {
    db: &'a Connection,
    tree: Frontier,
    /// The leaf hashes of the incomplete last tile.
    tile: Vec<u8>,
}

impl TreeWriter<'_> {
    fn push(&mut self, leaf: Digest) {
        let mut insert =
            self.db.prepare_cached("INSERT INTO subtrees VALUES (?1, ?2, ?3)").unwrap();
        self.tree.push(leaf, |level, index, hash| {
            let index = i64::try_from(index).unwrap();
            insert.execute(params![level, index, hash.as_bytes()]).unwrap();
        });
        self.tile.extend(leaf.as_bytes());
        if self.tile.len() == TILE * 32 {
            let number = i64::try_from(self.tree.size()).unwrap() / 256 - 1;
            let mut insert =
                self.db.prepare_cached("INSERT INTO leaf_tiles VALUES (?1, ?2)").unwrap();
            insert.execute(params![number, self.tile]).unwrap();
            self.tile.clear();
        }
    }
}

/// Creates a database that opens as a log of `size` entries, of which only the last [`TAIL`] exist.
fn create_synthetic_log(path: &Path, size: u64) {
    drop(SqliteLog::open(path).unwrap());
    let db = Connection::open(path).unwrap();
    db.execute_batch("PRAGMA synchronous = OFF; BEGIN").unwrap();
    let mut tree_writer = TreeWriter { db: &db, tree: Frontier::new(), tile: Vec::new() };
    for number in 1..=size - TAIL {
        tree_writer.push(leaf_hash(&number.to_be_bytes()));
    }
    let mut prev = leaf_hash(b"before");
    for number in size - TAIL + 1..=size {
        let last = Head { position: Position::new(number - 1).unwrap(), leaf: prev };
        let RawEntry { entry, payload } = entry_after(last, b"[1]".to_vec());
        prev = leaf_hash(&entry);
        let number = i64::try_from(number).unwrap();
        db.execute("INSERT INTO entries VALUES (?1, ?2, ?3)", params![number, entry, payload])
            .unwrap();
        tree_writer.push(prev);
    }
    let root = tree_writer.tree.root();
    db.execute(
        "UPDATE head SET position = ?1, leaf = ?2, root = ?3",
        params![i64::try_from(size).unwrap(), prev.as_bytes(), root.as_bytes()],
    )
    .unwrap();
    db.execute_batch("COMMIT").unwrap();
}

/// Maps `number` to an evenly distributed, reproducible index below `limit`.
fn spread(number: u64, limit: u64) -> u64 {
    number.wrapping_mul(0x9e37_79b9_7f4a_7c15) % limit
}

/// Formats the p50 and p99 latencies in microseconds.
fn percentiles(mut latencies: Vec<Duration>) -> String {
    latencies.sort_unstable();
    let microseconds = |percent: usize| {
        latencies.get(latencies.len() * percent / 100).map_or(0.0, |time| time.as_secs_f64() * 1e6)
    };
    format!("{:>8.0} {:>8.0}", microseconds(50), microseconds(99))
}

fn main() {
    let proofs: u64 = std::env::args().skip(1).find_map(|arg| arg.parse().ok()).unwrap_or(2000);
    let runtime = Runtime::new().unwrap();
    let parent = std::env::var("BENCH_DIR").unwrap_or(env!("CARGO_TARGET_TMPDIR").to_owned());
    let directory = tempfile::tempdir_in(parent).unwrap();
    println!("{proofs} proofs each, microseconds");
    println!("   entries   inclusion p50, p99   consistency p50, p99   open");
    for size in [10_000, 100_000, 1_000_000, 10_000_000_u64] {
        let path = directory.path().join(format!("{size}.db"));
        create_synthetic_log(&path, size);
        let start = Instant::now();
        let log = SqliteLog::open(&path).unwrap();
        let opened = start.elapsed();
        let mut included = Vec::new();
        let mut consistent = Vec::new();
        for number in 0..proofs {
            let index = spread(number, size);
            let start = Instant::now();
            let position = Position::new(index + 1).unwrap();
            runtime.block_on(inclusion(&log, position, size)).unwrap();
            included.push(start.elapsed());
            let start = Instant::now();
            runtime.block_on(consistency(&log, index, size)).unwrap();
            consistent.push(start.elapsed());
        }
        let opened = opened.as_secs_f64() * 1e3;
        println!(
            "{size:>10}    {}      {}   {opened:>4.0} ms",
            percentiles(included),
            percentiles(consistent)
        );
    }
}
