//! Runs our side of a comparison with the logs of others (`tests/peers`). All of them are programs
//! that take turns on the same disk, and this one runs our log.
//!
//! `turns LOCATION` opens a new log and responds to each line on standard input. The response is a line
//! with the number of operations, the seconds, and the microseconds of each.
//!
//! - `WRITERS MILLISECONDS`: this many writers append for this time.
//! - `fill SIZE`: appends until the log has this many entries.
//! - `prove COUNT`: creates proofs of inclusion and checks them.
//! - `read COUNT`: reads single entries.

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
use workload::Done;

/// A position somewhere in the log. Each side and each run reads the same ones.
fn spread(number: u64, size: u64) -> Position {
    Position::new(number.wrapping_mul(0x9e37_79b9_7f4a_7c15) % size + 1).unwrap()
}

async fn prove_or_read(log: &Arc<dyn AppendLog>, what: &str, count: u64) -> Done {
    let size = log.head().position.get();
    let start = Instant::now();
    let mut taken = Vec::new();
    for number in 0..count {
        let position = spread(number, size);
        let start = Instant::now();
        if what == "prove" {
            inclusion(&**log, position, size).await.unwrap();
        } else {
            assert_eq!(log.read_from(position, 1).await.unwrap().len(), 1);
        }
        taken.push(start.elapsed());
    }
    Done { spent: start.elapsed(), taken }
}

async fn respond(log: &Arc<dyn AppendLog>, what: &str, number: u64) -> Done {
    match what {
        "fill" => {
            let start = Instant::now();
            workload::fill(log, number, 300).await;
            Done { spent: start.elapsed(), taken: Vec::new() }
        }
        "prove" | "read" => prove_or_read(log, what, number).await,
        writers => {
            let length = Duration::from_millis(number);
            workload::write(log, writers.parse().unwrap(), 0, length).await
        }
    }
}

fn main() {
    let location = std::env::args().nth(1).unwrap();
    // The benchmark's server listens only on a socket, so its URL has no host.
    let location = if location.starts_with("postgres") {
        LogLocation::Postgres(location)
    } else {
        location.parse().unwrap()
    };
    let runtime = Runtime::new().unwrap();
    let log = runtime.block_on(location.open(&StoreOptions::default())).unwrap();
    for line in std::io::stdin().lines() {
        let line = line.unwrap();
        let (what, number) = line.split_once(' ').unwrap();
        let done = runtime.block_on(respond(&log, what, number.parse().unwrap()));
        let taken: Vec<_> = done.taken.iter().map(|time| time.as_micros().to_string()).collect();
        println!("{} {} {}", taken.len(), done.spent.as_secs_f64(), taken.join(" "));
        std::io::stdout().flush().unwrap();
    }
}
