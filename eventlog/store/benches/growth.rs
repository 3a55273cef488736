//! Benchmarks whether the log slows down as it grows. Measures appends by 1, 16 and 256 writers,
//! and Merkle proofs, at ten thousand to ten million entries (one million on PostgreSQL). The sizes
//! alternate in rounds, and the ratio to the shortest log is the figure to compare.
//!
//! Run with `cargo bench -p strongroom-store --bench growth [-- ROUNDS]`. Environment variables:
//!
//! - `GROWTH_SIZES`: other log sizes, such as `10000,100000`.
//! - `BENCH_DIR`: the directory for the SQLite files, which need 9 GB.
//! - `BENCH_KEEP`: keeps those files as `growth-SIZE.db`, for `cargo bench -p strongroom-replay`.
//! - `TMPDIR`: the directory for PostgreSQL.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on has nothing to report")]
#![expect(clippy::print_stdout, reason = "it reports on standard output")]
#![expect(clippy::float_arithmetic, reason = "rates and ratios")]

mod workload;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use strongroom_store::{
    AppendLog, LogLocation, Position, ReadLog, StoreOptions, consistency, inclusion,
};
use strongroom_store_testkit::postgres::Cluster;
use tokio::runtime::Runtime;
use uuid::Uuid;
use workload::{Timings, fill, load, percentile, spread, write};

/// Logs up to this size are recreated for each round, because one round grows them significantly.
const SHORT: u64 = 100_000;
/// Payload size of the prefilled entries, in bytes.
const PAYLOAD: usize = 200;
const PROOFS: u64 = 500;
/// A time limit that is never reached, because rounds end after a fixed number of appends.
const HOUR: Duration = Duration::from_hours(1);

/// Creates and measures logs on one storage backend.
struct Bench {
    runtime: Runtime,
    kind: Kind,
    options: StoreOptions,
}

enum Kind {
    Sqlite {
        /// The directory for the first log of each size, which `BENCH_KEEP` keeps.
        first: PathBuf,
        /// The directory for recreated short logs.
        again: PathBuf,
    },
    Postgres(Cluster),
}

/// A log prefilled to about `size` entries.
struct FilledLog {
    size: u64,
    log: Arc<dyn AppendLog>,
}

impl Bench {
    /// Creates a new log and fills it to `size` entries.
    fn grow(&self, size: u64) -> FilledLog {
        let location = match &self.kind {
            Kind::Sqlite { first, again } => {
                let path = first.join(format!("growth-{size}.db"));
                if path.exists() {
                    // Use a new file, because the previous log may still be closing.
                    LogLocation::Sqlite(again.join(format!("{size}-{}.db", Uuid::now_v7())))
                } else {
                    LogLocation::Sqlite(path)
                }
            }
            Kind::Postgres(cluster) => LogLocation::Postgres(cluster.database()),
        };
        let log = self.runtime.block_on(async {
            let log = location.open(&self.options).await.unwrap();
            fill(&log, size, PAYLOAD).await;
            log
        });
        FilledLog { size, log }
    }

    /// Prints each log's append throughput and latency with `writers` concurrent writers.
    fn appends(&self, logs: &mut [FilledLog], writers: usize, rounds: usize) {
        let count = match writers {
            1 => 1000,
            16 => 6000,
            _ => 20_000,
        };
        let mut timings: Vec<Vec<Timings>> = logs.iter().map(|_| Vec::new()).collect();
        for round in 0..=rounds {
            for (filled, timings) in logs.iter_mut().zip(&mut timings) {
                if filled.size <= SHORT && filled.log.head().position.get() > filled.size + 100 {
                    *filled = self.grow(filled.size);
                }
                let made = self.runtime.block_on(write(&filled.log, writers, count, HOUR));
                // Round 0 only warms the caches.
                if round > 0 {
                    timings.push(made);
                }
            }
        }
        let base = timings.first().map_or_default(|timings| rates(timings));
        for (filled, timings) in logs.iter().zip(timings) {
            let mut ratios: Vec<_> =
                rates(&timings).iter().zip(&base).map(|(rate, base)| rate / base * 100.0).collect();
            let (rate, slowest, fastest) = spread(&mut rates(&timings));
            let (ratio, min, max) = spread(&mut ratios);
            let mut taken: Vec<_> = timings.into_iter().flat_map(|timings| timings.taken).collect();
            taken.sort_unstable();
            let milliseconds = |percent| percentile(&taken, percent).as_secs_f64() * 1000.0;
            println!(
                "{writers:>7} {:>10} {rate:>9.0} ({slowest:>6.0} to {fastest:>6.0}) {:>7.2} \
                 {:>7.2}   {ratio:>4.0} % ({min:.0} to {max:.0})",
                filled.size,
                milliseconds(50),
                milliseconds(99),
            );
        }
    }

    /// Prints the latency of inclusion and consistency proofs.
    fn proofs(&self, filled: &FilledLog) {
        let mut included = Vec::new();
        let mut consistent = Vec::new();
        let size = filled.log.head().position.get();
        let log: &dyn ReadLog = &*filled.log;
        for number in 0..PROOFS {
            // Multiplicative hashing spreads the indexes evenly and reproducibly.
            let index = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) % size;
            let start = Instant::now();
            let position = Position::new(index + 1).unwrap();
            self.runtime.block_on(inclusion(log, position, size)).unwrap();
            included.push(start.elapsed());
            let start = Instant::now();
            self.runtime.block_on(consistency(log, index, size)).unwrap();
            consistent.push(start.elapsed());
        }
        included.sort_unstable();
        consistent.sort_unstable();
        let microseconds =
            |taken: &[Duration], percent| percentile(taken, percent).as_secs_f64() * 1e6;
        println!(
            "{:>10}   inclusion {:>6.0} {:>6.0}   consistency {:>6.0} {:>6.0}",
            filled.size,
            microseconds(&included, 50),
            microseconds(&included, 99),
            microseconds(&consistent, 50),
            microseconds(&consistent, 99),
        );
    }

    fn measure(&self, name: &str, sizes: &[u64], rounds: usize) {
        println!("{name}");
        let mut logs = Vec::new();
        for size in sizes {
            let start = Instant::now();
            logs.push(self.grow(*size));
            println!("filled to {size} in {:.1} s", start.elapsed().as_secs_f64());
        }
        println!("load {}; {rounds} rounds, taking turns", load());
        println!("writers    entries appends/s (least to most)      p50 ms  p99 ms   to shortest");
        for writers in [1_usize, 16, 256] {
            self.appends(&mut logs, writers, rounds);
        }
        println!("{PROOFS} proofs of each kind, made and checked: p50 and p99, microseconds");
        for filled in &logs {
            self.proofs(filled);
        }
        println!("load {}", load());
    }
}

fn rates(timings: &[Timings]) -> Vec<f64> {
    timings.iter().map(Timings::rate).collect()
}

fn sizes() -> Vec<u64> {
    match std::env::var("GROWTH_SIZES") {
        Ok(sizes) => sizes.split(',').map(|size| size.parse().unwrap()).collect(),
        Err(_) => vec![10_000, 100_000, 1_000_000, 10_000_000],
    }
}

fn main() {
    let rounds = std::env::args().skip(1).find_map(|arg| arg.parse().ok()).unwrap_or(8);
    let directory = std::env::var("BENCH_DIR").unwrap_or(env!("CARGO_TARGET_TMPDIR").to_owned());
    let temporary = tempfile::tempdir_in(&directory).unwrap();
    let keep = std::env::var_os("BENCH_KEEP").is_some();
    let path = if keep { Path::new(&directory) } else { temporary.path() };
    // PostgreSQL runs first, so that its files are deleted before the SQLite files are created.
    let postgres = Bench {
        runtime: Runtime::new().unwrap(),
        kind: Kind::Postgres(Cluster::start()),
        options: StoreOptions::default(),
    };
    let short: Vec<_> = sizes().into_iter().filter(|size| *size <= 1_000_000).collect();
    postgres.measure("PostgreSQL", &short, rounds);
    drop(postgres);
    let sqlite = Bench {
        runtime: Runtime::new().unwrap(),
        kind: Kind::Sqlite { first: path.to_owned(), again: temporary.path().to_owned() },
        options: StoreOptions::default(),
    };
    sqlite.measure("SQLite", &sizes(), rounds);
}
