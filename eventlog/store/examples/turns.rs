//! Strongroom's driver for the comparative benchmarks in `tests/peers`, which run one process per
//! log implementation and alternate between them on the same disk.
//!
//! `turns LOCATION` opens a new log and executes one command per line of stdin. It responds with a
//! line containing the number of operations, the elapsed seconds, and each operation's latency in
//! microseconds. The commands are:
//!
//! - `WRITERS MILLISECONDS`: appends with that many concurrent writers for that long.
//! - `fill SIZE`: appends until the log has `SIZE` entries.
//! - `prove COUNT`: builds and verifies `COUNT` inclusion proofs.
//! - `read COUNT`: reads `COUNT` individual entries.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on has nothing to report")]
#![expect(clippy::print_stdout, reason = "it responds on standard output")]

#[expect(dead_code, reason = "shared with the benches, which use the rest")]
#[path = "../benches/workload/mod.rs"]
mod workload;

use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use strongroom_store::{AppendLog, LogLocation, Position, StoreOptions, inclusion};
use tokio::runtime::Runtime;
use workload::Timings;

/// Maps `number` to a pseudorandom position, the same for every implementation and every run.
fn spread(number: u64, size: u64) -> Position {
    Position::new(number.wrapping_mul(0x9e37_79b9_7f4a_7c15) % size + 1).unwrap()
}

async fn prove_or_read(log: &Arc<dyn AppendLog>, command: &str, count: u64) -> Timings {
    let size = log.head().position.get();
    let start = Instant::now();
    let mut taken = Vec::new();
    for number in 0..count {
        let position = spread(number, size);
        let start = Instant::now();
        if command == "prove" {
            inclusion(&**log, position, size).await.unwrap();
        } else {
            assert_eq!(log.read_from(position, 1).await.unwrap().len(), 1);
        }
        taken.push(start.elapsed());
    }
    Timings { spent: start.elapsed(), taken }
}

/// Executes one command line, split into its first word and its number.
async fn respond(log: &Arc<dyn AppendLog>, command: &str, number: u64) -> Timings {
    match command {
        "fill" => {
            let start = Instant::now();
            workload::fill(log, number, 300).await;
            Timings { spent: start.elapsed(), taken: Vec::new() }
        }
        "prove" | "read" => prove_or_read(log, command, number).await,
        writers => {
            let length = Duration::from_millis(number);
            workload::write(log, writers.parse().unwrap(), 0, length).await
        }
    }
}

fn main() {
    let location = std::env::args().nth(1).unwrap();
    // The benchmark's PostgreSQL server listens only on a Unix socket, so its URL has no host.
    let location = if location.starts_with("postgres") {
        LogLocation::Postgres(location)
    } else {
        location.parse().unwrap()
    };
    let runtime = Runtime::new().unwrap();
    let log = runtime.block_on(location.open(&StoreOptions::default())).unwrap();
    for line in std::io::stdin().lines() {
        let line = line.unwrap();
        let (command, number) = line.split_once(' ').unwrap();
        let timings = runtime.block_on(respond(&log, command, number.parse().unwrap()));
        let taken: Vec<_> = timings.taken.iter().map(|time| time.as_micros().to_string()).collect();
        println!("{} {} {}", taken.len(), timings.spent.as_secs_f64(), taken.join(" "));
        std::io::stdout().flush().unwrap();
    }
}
