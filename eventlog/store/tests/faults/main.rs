//! Deterministic fault simulation for the SQLite log. SQLite and the log's writer thread are real;
//! only the file system beneath SQLite is simulated.
//!
//! A *history* is a sequence of operations, disk faults and restarts that depends only on its seed.
//! `history.rs` runs it and checks the invariants, `plan.rs` picks the faults, `model.rs` predicts
//! the results, and `vfs.rs` and `disk.rs` simulate the host.
//!
//! A failure prints its seed. `STRONGROOM_SEED=n cargo test --test faults -- --ignored` replays
//! that history and prints its steps. `STRONGROOM_HISTORIES=n` sets the number of histories, which
//! is about four times higher in `make test-all` than in `make test-exhaustive`.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::wildcard_enum_match_arm,
    clippy::large_stack_arrays,
    reason = "clippy takes the parts of an integration test for product code"
)]

mod disk;
mod gate;
mod history;
mod model;
mod plan;
mod report;
mod scenarios;
mod shared_memory;
mod vfs;

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use strongroom_testkit::repetitions;

use anyhow::anyhow;
use history::History;
use report::Report;

/// Enough histories for every kind of fault to occur.
const MIN_HISTORIES: u64 = 600;
const MAX_HISTORIES: u64 = 2500;

fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

/// Runs one history and returns its report and trace. The error contains the trace, the violated
/// invariant and the seed.
fn run(seed: u64) -> anyhow::Result<(Report, Vec<String>)> {
    let mut history = History::new(seed);
    let result = history.run();
    let report = history.report.clone();
    let trace = std::mem::take(&mut history.trace);
    match result {
        Ok(()) => Ok((report, trace)),
        Err(violations) => {
            let violations: String = violations.to_string().chars().take(2000).collect();
            Err(anyhow!("{}\n{violations}\nSTRONGROOM_SEED={seed}", trace.join("\n")))
        }
    }
}

/// Also checks that losses caused by a sync that falsely reported success are detectable.
#[test]
#[ignore = "exhaustive"]
fn acknowledged_entries_survive_disk_faults() {
    if let Some(seed) = env_number("STRONGROOM_SEED") {
        let (report, trace) = run(seed).unwrap_or_else(|violations| panic!("{violations}"));
        println!("{}\n{report:#?}", trace.join("\n"));
        return;
    }
    let histories = env_number("STRONGROOM_HISTORIES")
        .unwrap_or_else(|| repetitions::part_or_all(MIN_HISTORIES, MAX_HISTORIES));
    let next = AtomicU64::new(0);
    let total = Mutex::new(Report::default());
    let violations = Mutex::new(Vec::new());
    let threads = std::thread::available_parallelism().map_or(2, std::num::NonZero::get);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= histories {
                        return;
                    }
                    match run(seed) {
                        Ok((report, _)) => total.lock().unwrap().add(&report),
                        Err(why) => violations.lock().unwrap().push(why.to_string()),
                    }
                }
            });
        }
    });
    let violations = violations.into_inner().unwrap();
    let first = violations.iter().take(4).cloned().collect::<Vec<_>>().join("\n\n");
    assert!(
        violations.is_empty(),
        "{} of {histories} histories failed:\n{first}",
        violations.len()
    );
    let total = total.into_inner().unwrap();
    println!("seeds 0 to {}: {total:#?}", histories - 1);
    if histories >= MIN_HISTORIES {
        total.assert_coverage();
    }
}

#[test]
fn a_seed_reproduces_its_history() {
    for seed in 0..30 {
        let first = run(seed).unwrap();
        let again = run(seed).unwrap();
        assert_eq!(first.1, again.1, "seed {seed}");
        assert_eq!(first, again, "seed {seed}");
    }
}
