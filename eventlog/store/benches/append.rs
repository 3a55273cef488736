//! Benchmarks durable single-entry appends on SQLite with 1, 16 and 256 concurrent writers, against
//! plain rusqlite inserts of the same rows.
//!
//! There are two baselines. One uses the log's average batch size, and the other commits one row
//! per writer, the best that group commit could achieve. The log and the baselines alternate in
//! short rounds, so the ratio is the figure to compare across runs.
//!
//! Run with `cargo bench -p strongroom-store [-- ROUNDS]`. `BENCH_DIR` sets the directory for the
//! database files.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on has nothing to report")]
#![expect(clippy::print_stdout, reason = "it reports on standard output")]
#![expect(clippy::float_arithmetic, clippy::cast_precision_loss, reason = "rates and ratios")]

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rusqlite::{Connection, params};
use strongroom_store::{PAGE_LIMIT, Position, ReadLog, Record, SqliteLog};
use strongroom_store_testkit::{Shared, append_payloads, long_payload};
use tokio::runtime::Runtime;

const ROUND: Duration = Duration::from_millis(250);
/// Payload size in bytes.
const PAYLOAD: usize = 300;

/// Settings and schema of a baseline database.
const BASELINE_SCHEMA: &str = "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
  CREATE TABLE entries (
    position INTEGER PRIMARY KEY, entry BLOB NOT NULL, payload BLOB NOT NULL) STRICT;";

/// Appends entries sequentially until the deadline, and returns each append's latency.
async fn writer(log: Arc<Shared>, until: Instant) -> Vec<Duration> {
    let mut latencies = Vec::new();
    loop {
        let start = Instant::now();
        if start >= until {
            return latencies;
        }
        log.append(|head| append_payloads(head, [long_payload(PAYLOAD)])).await.unwrap();
        latencies.push(start.elapsed());
    }
}

/// The log and the two baseline tables that receive the same rows.
struct Comparison {
    log: Arc<SqliteLog>,
    /// Baseline that uses the log's average batch size.
    same_batches: Baseline,
    /// Baseline that commits one row per writer.
    full: Baseline,
}

/// A baseline table, with no hashing or validation.
struct Baseline(Connection);

/// Measurements accumulated over rounds.
#[derive(Default)]
struct Totals {
    /// Total time spent appending to the log.
    ours: Duration,
    /// Per round, the `same_batches` baseline's time as a percentage of the log's.
    same_batches: Vec<f64>,
    /// The same for the `full` baseline.
    full: Vec<f64>,
    rows: u64,
    commits: u64,
    /// Latency of each append.
    latencies: Vec<Duration>,
}

impl Comparison {
    fn open(directory: &Path, writers: usize) -> Self {
        let log = SqliteLog::open(directory.join(format!("ours-{writers}.db"))).unwrap();
        let bare = |name| Baseline::open(&directory.join(format!("{name}-{writers}.db")));
        Self { log: Arc::new(log), same_batches: bare("alike"), full: bare("full") }
    }

    /// Appends to the log for `length`, then inserts the same rows into both baselines.
    fn round(&mut self, runtime: &Runtime, writers: usize, length: Duration, totals: &mut Totals) {
        let from = self.log.head().position;
        let commits = self.log.commits();
        let start = Instant::now();
        let log = &self.log;
        runtime.block_on(async {
            let until = start + length;
            let shared = Arc::new(Shared::new(Arc::clone(log) as Arc<_>));
            let tasks = (0..writers).map(|_| tokio::spawn(writer(Arc::clone(&shared), until)));
            for task in tasks.collect::<Vec<_>>() {
                totals.latencies.extend(task.await.unwrap());
            }
        });
        let ours = start.elapsed();
        totals.ours += ours;
        let commits = log.commits() - commits;
        let records = runtime.block_on(read_after(log, from));
        let rows = u64::try_from(records.len()).unwrap();
        let same_batches =
            self.same_batches.insert(&records, usize::try_from(rows.div_ceil(commits)).unwrap());
        let full = self.full.insert(&records, writers);
        totals.same_batches.push(same_batches.div_duration_f64(ours) * 100.0);
        totals.full.push(full.div_duration_f64(ours) * 100.0);
        totals.rows += rows;
        totals.commits += commits;
    }
}

impl Baseline {
    fn open(path: &Path) -> Self {
        let db = Connection::open(path).unwrap();
        db.execute_batch(BASELINE_SCHEMA).unwrap();
        Self(db)
    }

    /// Inserts `records` in transactions of `batch` rows, and returns the elapsed time.
    fn insert(&mut self, records: &[Record], batch: usize) -> Duration {
        let mut insert = self.0.prepare("INSERT INTO entries VALUES (?1, ?2, ?3)").unwrap();
        let start = Instant::now();
        for rows in records.chunks(batch) {
            self.0.execute_batch("BEGIN IMMEDIATE").unwrap();
            for row in rows {
                let position = i64::try_from(row.entry.position.get()).unwrap();
                insert.execute(params![position, row.bytes, row.payload]).unwrap();
            }
            self.0.execute_batch("COMMIT").unwrap();
        }
        start.elapsed()
    }
}

async fn read_after(log: &SqliteLog, after: Position) -> Vec<Record> {
    let mut records = Vec::new();
    let mut next = after.next().unwrap();
    loop {
        let page = log.read_from(next, PAGE_LIMIT).await.unwrap();
        let Some(last) = page.last() else { return records };
        next = last.entry.position.next().unwrap();
        records.extend(page);
    }
}

/// Formats the median and the interquartile range.
fn quartiles(mut ratios: Vec<f64>) -> String {
    ratios.sort_unstable_by(f64::total_cmp);
    let quartile =
        |quarter: usize| ratios.get(ratios.len() * quarter / 4).copied().unwrap_or(f64::NAN);
    format!("{:.0} % ({:.0} to {:.0})", quartile(2), quartile(1), quartile(3))
}

fn main() {
    let rounds: u32 = std::env::args().skip(1).find_map(|arg| arg.parse().ok()).unwrap_or(24);
    let runtime = Runtime::new().unwrap();
    let parent = std::env::var("BENCH_DIR").unwrap_or(env!("CARGO_TARGET_TMPDIR").to_owned());
    let directory = tempfile::tempdir_in(parent).unwrap();
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    println!("{PAYLOAD} bytes of payload; {rounds} rounds of {ROUND:?}, taking turns");
    println!("load {}; ratios: median of the rounds (quartiles)", load.trim());
    println!(
        "writers   appends/s   p50 ms   p99 ms   rows/commit   to bare   to bare in full batches"
    );
    for writers in [1_usize, 16, 256] {
        let mut comparison = Comparison::open(directory.path(), writers);
        // A discarded warm-up round fills the caches and grows the files.
        comparison.round(&runtime, writers, ROUND, &mut Totals::default());
        let mut totals = Totals::default();
        (0..rounds).for_each(|_| comparison.round(&runtime, writers, ROUND, &mut totals));
        totals.latencies.sort_unstable();
        let percentile = |percent: usize| {
            totals
                .latencies
                .get(totals.latencies.len() * percent / 100)
                .map_or(0.0, |time| time.as_secs_f64() * 1000.0)
        };
        let rows = totals.rows as f64;
        println!(
            "{writers:>7} {:>11.0} {:>8.2} {:>8.2} {:>13.1}   {}   {}",
            rows / totals.ours.as_secs_f64(),
            percentile(50),
            percentile(99),
            rows / totals.commits as f64,
            quartiles(totals.same_batches),
            quartiles(totals.full)
        );
    }
}
