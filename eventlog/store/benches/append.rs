//! Measures durable appends of one entry each by 1, 16 and 256 writers, and compares them with
//! plain inserts of the same rows through rusqlite. One table gets them in batches of the log's size,
//! and another with one row for each writer, which is the best that a group commit could do. The log
//! and the tables take turns, and the ratio counts.
//!
//! `cargo bench -p strongroom-store [-- ROUNDS]`. `BENCH_DIR` is the directory for the files.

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
/// In bytes.
const PAYLOAD: usize = 300;

const BARE: &str = "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
  CREATE TABLE entries (
    position INTEGER PRIMARY KEY, entry BLOB NOT NULL, payload BLOB NOT NULL) STRICT;";

/// Appends one entry after another, and returns how long each took.
async fn writer(log: Arc<Shared>, until: Instant) -> Vec<Duration> {
    let mut taken = Vec::new();
    loop {
        let start = Instant::now();
        if start >= until {
            return taken;
        }
        log.append(|head| append_payloads(head, [long_payload(PAYLOAD)])).await.unwrap();
        taken.push(start.elapsed());
    }
}

/// A log, and the plain tables that get the same rows.
struct Trio {
    log: Arc<SqliteLog>,
    /// Gets batches as large as the log's were on average.
    alike: Bare,
    /// Gets a row for each writer in each batch.
    full: Bare,
}

/// A plain table, in which nothing is hashed or checked.
struct Bare(Connection);

#[derive(Default)]
struct Sum {
    /// The time that the log took.
    ours: Duration,
    /// For each round, the time of the inserts in per cent of the log's.
    alike: Vec<f64>,
    full: Vec<f64>,
    rows: u64,
    commits: u64,
    /// The time that each append took.
    taken: Vec<Duration>,
}

impl Trio {
    fn open(directory: &Path, writers: usize) -> Self {
        let log = SqliteLog::open(directory.join(format!("ours-{writers}.db"))).unwrap();
        let bare = |name| Bare::open(&directory.join(format!("{name}-{writers}.db")));
        Self { log: Arc::new(log), alike: bare("alike"), full: bare("full") }
    }

    /// Appends for `length`, then inserts the same rows into the plain tables, with both batch
    /// sizes.
    fn round(&mut self, runtime: &Runtime, writers: usize, length: Duration, sum: &mut Sum) {
        let from = self.log.head().position;
        let commits = self.log.commits();
        let start = Instant::now();
        let log = &self.log;
        runtime.block_on(async {
            let until = start + length;
            let shared = Arc::new(Shared::new(Arc::clone(log) as Arc<_>));
            let tasks = (0..writers).map(|_| tokio::spawn(writer(Arc::clone(&shared), until)));
            for task in tasks.collect::<Vec<_>>() {
                sum.taken.extend(task.await.unwrap());
            }
        });
        let ours = start.elapsed();
        sum.ours += ours;
        let commits = log.commits() - commits;
        let records = runtime.block_on(read_after(log, from));
        let rows = u64::try_from(records.len()).unwrap();
        let alike = self.alike.insert(&records, usize::try_from(rows.div_ceil(commits)).unwrap());
        let full = self.full.insert(&records, writers);
        sum.alike.push(alike.div_duration_f64(ours) * 100.0);
        sum.full.push(full.div_duration_f64(ours) * 100.0);
        sum.rows += rows;
        sum.commits += commits;
    }
}

impl Bare {
    fn open(path: &Path) -> Self {
        let db = Connection::open(path).unwrap();
        db.execute_batch(BARE).unwrap();
        Self(db)
    }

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

/// The median, and the range of the middle half.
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
        let mut trio = Trio::open(directory.path(), writers);
        // The first round fills caches, and lets both files grow.
        trio.round(&runtime, writers, ROUND, &mut Sum::default());
        let mut sum = Sum::default();
        (0..rounds).for_each(|_| trio.round(&runtime, writers, ROUND, &mut sum));
        sum.taken.sort_unstable();
        let percentile = |percent: usize| {
            sum.taken
                .get(sum.taken.len() * percent / 100)
                .map_or(0.0, |time| time.as_secs_f64() * 1000.0)
        };
        let rows = sum.rows as f64;
        println!(
            "{writers:>7} {:>11.0} {:>8.2} {:>8.2} {:>13.1}   {}   {}",
            rows / sum.ours.as_secs_f64(),
            percentile(50),
            percentile(99),
            rows / sum.commits as f64,
            quartiles(sum.alike),
            quartiles(sum.full)
        );
    }
}
