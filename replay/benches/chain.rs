//! Benchmarks `strongroom-replay chain`, the auditor's check of a log's hash chain: its entries per
//! second on one core and on two, and its peak memory. Compares it with plain SHA-256 of the same
//! bytes.
//!
//! Run with `cargo bench -p strongroom-replay --bench chain -- LOG… [ROUNDS]`, where each `LOG` is
//! a SQLite file. The `growth` benchmark of `strongroom-store` creates such logs.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on has nothing to report")]
#![expect(clippy::print_stdout, reason = "it reports on standard output")]
#![expect(clippy::float_arithmetic, clippy::cast_precision_loss, reason = "rates and ratios")]

use std::hint::black_box;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use sha2::{Digest, Sha256};
use strongroom_store::{PAGE_LIMIT, RawRow, SqliteAudit};

/// The number of rows that the baseline hashes, limited so that they fit in memory.
const SAMPLE: usize = 1_000_000;

/// The baseline: returns how many rows per second `threads` threads hash with plain SHA-256.
fn bare(rows: &[RawRow], threads: usize) -> f64 {
    let start = Instant::now();
    std::thread::scope(|scope| {
        for part in rows.chunks(rows.len().div_ceil(threads)) {
            scope.spawn(move || {
                for row in part {
                    black_box((Sha256::digest(&row.entry), Sha256::digest(&row.payload)));
                }
            });
        }
    });
    rows.len() as f64 / start.elapsed().as_secs_f64()
}

/// Runs the command on the CPUs in `cores`. Returns its entries per second and its peak memory use
/// in KiB.
fn chain(log: &Path, entries: f64, cores: &str) -> (f64, u64) {
    let start = Instant::now();
    let mut process = Command::new("taskset")
        .args(["--cpu-list", cores, env!("CARGO_BIN_EXE_strongroom-replay"), "--json", "chain"])
        .arg(log)
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let status = format!("/proc/{}/status", process.id());
    let mut max = 0;
    let end = loop {
        if let Some(end) = process.try_wait().unwrap() {
            break end;
        }
        max = max.max(high_water(&status));
        std::thread::sleep(Duration::from_millis(2));
    };
    let spent = start.elapsed();
    assert!(end.success(), "the log is not whole");
    (entries / spent.as_secs_f64(), max)
}

/// Returns the peak resident set size in KiB from a `/proc/PID/status` file, or 0 if unavailable.
fn high_water(status: &str) -> u64 {
    let status = std::fs::read_to_string(status).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    line.and_then(|line| line.trim().strip_suffix(" kB")?.parse().ok()).unwrap_or(0)
}

fn sample(log: &SqliteAudit) -> Vec<RawRow> {
    let mut rows: Vec<RawRow> = Vec::new();
    while rows.len() < SAMPLE {
        let after = rows.last().map_or(0, |row| row.stored_position);
        let page = log.raw_after(after, PAGE_LIMIT).unwrap();
        if page.is_empty() {
            break;
        }
        rows.extend(page);
    }
    rows
}

fn measure(path: &Path, rounds: usize) {
    let log = SqliteAudit::open_read_only(path).unwrap();
    let entries = log.head().unwrap().position.get() as f64;
    let rows = sample(&log);
    let bytes: usize = rows.iter().map(|row| row.entry.len() + row.payload.len()).sum();
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    println!(
        "{}: {entries} entries of {:.0} bytes with their payload; {rounds} rounds; load {}",
        path.display(),
        bytes as f64 / rows.len() as f64,
        load.trim()
    );
    println!("cores   bare SHA-256 entries/s       chain entries/s (least to most)    ratio   MiB");
    // Reads the log into the system's cache first, so that the disk isn't measured.
    chain(path, entries, "0,1");
    for (cores, threads) in [("0", 1), ("0,1", 2)] {
        let mut hashed = vec![];
        let mut checked = vec![];
        let mut ratios = vec![];
        let mut memory = 0;
        for _ in 0..rounds {
            // The host's speed varies, so hash just before and just after.
            let before = bare(&rows, threads);
            let (rate, max) = chain(path, entries, cores);
            let after = bare(&rows, threads);
            memory = memory.max(max);
            let bare_rate = f64::midpoint(before, after);
            hashed.push(bare_rate);
            checked.push(rate);
            ratios.push(rate / bare_rate * 100.0);
        }
        let (bare, bare_min, bare_max) = spread(&mut hashed);
        let (rate, min, max) = spread(&mut checked);
        let (ratio, ..) = spread(&mut ratios);
        println!(
            "{cores:>5} {bare:>10.0} ({bare_min:.0} to {bare_max:.0}) {rate:>10.0} ({min:.0} \
             to {max:.0}) {ratio:>4.0} % {:>6.0}",
            memory as f64 / 1024.0
        );
    }
}

/// Median, minimum and maximum.
fn spread(values: &mut [f64]) -> (f64, f64, f64) {
    values.sort_unstable_by(f64::total_cmp);
    let at = |index: usize| values.get(index).copied().unwrap_or(f64::NAN);
    (at(values.len() / 2), at(0), at(values.len().saturating_sub(1)))
}

fn main() {
    let arguments: Vec<_> =
        std::env::args().skip(1).filter(|argument| !argument.starts_with("--")).collect();
    let rounds = arguments.iter().find_map(|argument| argument.parse().ok()).unwrap_or(3);
    let logs = arguments.iter().filter(|argument| argument.parse::<usize>().is_err());
    for log in logs {
        measure(&PathBuf::from(log), rounds);
    }
}
