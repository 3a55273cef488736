//! Benchmarks durable single-entry appends on PostgreSQL with 1, 16 and 256 concurrent writers.
//!
//! The baseline (`bare`) is a plain `INSERT … SELECT FROM unnest` of the same rows at the same
//! batch size. The log and the baseline alternate on the same server, so the ratio is the figure to
//! compare across runs.
//!
//! Run with `cargo bench -p strongroom-store --bench postgres [-- ROUNDS]`. `TMPDIR` sets the
//! directory for the database.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on has nothing to report")]
#![expect(clippy::print_stdout, reason = "it reports on standard output")]
#![expect(clippy::float_arithmetic, clippy::cast_precision_loss, reason = "rates and ratios")]

use std::sync::Arc;
use std::time::{Duration, Instant};

use sqlx::postgres::{PgConnection, PgRow};
use sqlx::{Connection, Row};
use strongroom_store::{Position, PostgresLog, ReadLog, StoreOptions};
use strongroom_store_testkit::postgres::Cluster;
use strongroom_store_testkit::{Shared, append_payloads, long_payload};
use tokio::runtime::Runtime;

const ROUND: Duration = Duration::from_millis(250);
/// Payload size in bytes.
const PAYLOAD: usize = 300;

const BARE: &str = "CREATE TABLE bare (
  position bigint NOT NULL PRIMARY KEY, entry bytea NOT NULL, payload json NOT NULL)";
const INSERT: &str = "INSERT INTO bare SELECT position, entry, payload::json
  FROM unnest($1::bigint[], $2::bytea[], $3::text[]) AS rows (position, entry, payload)";
/// Selects the log's entries after position `$1`. Recent ones are rows of `tail`, and older ones
/// are packed into arrays in `segments`.
const ROWS: &str = "SELECT * FROM (SELECT position, entry, payload::text FROM strongroom_log.tail
  UNION ALL SELECT first + number - 1, entry, payload::text
  FROM strongroom_log.segments, unnest(entries, payloads) WITH ORDINALITY AS sealed (entry, payload, number)
  WHERE last > $1) AS rows WHERE position > $1 ORDER BY position";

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

/// The log, and a connection to the baseline table that receives the same rows.
struct Pair {
    log: PostgresLog,
    bare: PgConnection,
}

/// Measurements accumulated over rounds.
#[derive(Default)]
struct Totals {
    /// Total time spent appending to the log.
    ours: Duration,
    /// Total time spent on baseline inserts.
    bare: Duration,
    /// Per round, the baseline's time as a percentage of the log's.
    ratios: Vec<f64>,
    rows: u64,
    commits: u64,
    /// Latency of each append.
    latencies: Vec<Duration>,
}

impl Pair {
    async fn open(url: &str) -> Self {
        let log = PostgresLog::open(url, &StoreOptions::default()).await.unwrap();
        let mut bare = PgConnection::connect(url).await.unwrap();
        sqlx::query(BARE).execute(&mut bare).await.unwrap();
        Self { log, bare }
    }

    /// Appends to the log for one [`ROUND`], then inserts the same rows into the baseline table at
    /// the log's average batch size.
    async fn round(&mut self, writers: usize, totals: &mut Totals) {
        let from = self.log.head().position;
        let commits = self.log.commits();
        let start = Instant::now();
        let until = start + ROUND;
        let shared = Arc::new(Shared::new(Arc::new(self.log.clone())));
        let tasks = (0..writers).map(|_| tokio::spawn(writer(Arc::clone(&shared), until)));
        for task in tasks.collect::<Vec<_>>() {
            totals.latencies.extend(task.await.unwrap());
        }
        let ours = start.elapsed();
        totals.ours += ours;
        let commits = self.log.commits() - commits;
        let rows = self.rows_after(from).await;
        let count = u64::try_from(rows.len()).unwrap();
        let batch = usize::try_from(count.div_ceil(commits)).unwrap();
        let mut batches: Vec<_> = rows.chunks(batch).map(Batch::from_rows).collect();
        let start = Instant::now();
        for batch in batches.drain(..) {
            batch.insert(&mut self.bare).await;
        }
        let bare = start.elapsed();
        totals.bare += bare;
        totals.ratios.push(bare.div_duration_f64(ours) * 100.0);
        totals.rows += count;
        totals.commits += commits;
    }

    async fn rows_after(&mut self, from: Position) -> Vec<PgRow> {
        let from = i64::try_from(from.get()).unwrap();
        sqlx::query(ROWS).bind(from).fetch_all(&mut self.bare).await.unwrap()
    }
}

/// The column arrays for one baseline [`INSERT`].
#[derive(Default)]
struct Batch {
    positions: Vec<i64>,
    entries: Vec<Vec<u8>>,
    payloads: Vec<String>,
}

impl Batch {
    fn from_rows(rows: &[PgRow]) -> Self {
        let mut batch = Self::default();
        for row in rows {
            batch.positions.push(row.get(0));
            batch.entries.push(row.get(1));
            batch.payloads.push(row.get(2));
        }
        batch
    }

    async fn insert(self, db: &mut PgConnection) {
        let insert = sqlx::query(INSERT).bind(self.positions).bind(self.entries);
        insert.bind(self.payloads).execute(db).await.unwrap();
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
    let cluster = Cluster::start();
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    println!("{PAYLOAD} bytes of payload; {rounds} rounds of {ROUND:?}, taking turns");
    println!("load {}; ratio: median of the rounds (quartiles)", load.trim());
    println!("writers   appends/s   p50 ms   p99 ms   rows/commit   bare rows/s   ratio");
    for writers in [1_usize, 16, 256] {
        let mut totals = Totals::default();
        runtime.block_on(async {
            let mut pair = Pair::open(&cluster.database()).await;
            // A discarded warm-up round fills the caches and grows both tables.
            pair.round(writers, &mut Totals::default()).await;
            for _ in 0..rounds {
                pair.round(writers, &mut totals).await;
            }
        });
        totals.latencies.sort_unstable();
        let percentile = |percent: usize| {
            totals
                .latencies
                .get(totals.latencies.len() * percent / 100)
                .map_or(0.0, |time| time.as_secs_f64() * 1000.0)
        };
        let rows = totals.rows as f64;
        println!(
            "{writers:>7} {:>11.0} {:>8.2} {:>8.2} {:>13.1} {:>13.0}   {}",
            rows / totals.ours.as_secs_f64(),
            percentile(50),
            percentile(99),
            rows / totals.commits as f64,
            rows / totals.bare.as_secs_f64(),
            quartiles(totals.ratios)
        );
    }
}
