//! Measures how long log entries take to become readable on a mirror, a read replica that verifies
//! the log.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use strongroom_domain::Timestamp;

use crate::logged::LogReader;
use crate::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Mirror};

/// The table of `mirror.toml` that allows as many requests as a measurement sends.
pub const MIRROR_LIMITS: &str = "[limits]\nrequests_per_second = 1000\n";

/// The pause between two reads. A lag is overstated by up to this much.
const PAUSE: Duration = Duration::from_millis(25);

/// Runs `work`, and returns its result with the sorted lags of the entries written meanwhile.
///
/// A lag begins at the entry's timestamp, slightly before it is durable, and ends when the mirror has
/// responded to a read of objects that reflects it.
pub fn measure<T>(
    strongroom: &Deployment,
    mirror: &Mirror,
    work: impl FnOnce() -> T,
) -> (T, Vec<Duration>) {
    let first = mirror.await_head();
    // The position at which the reader stops: `MAX` while `work` runs, and 0 if it has panicked.
    let last = AtomicU64::new(u64::MAX);
    let client = mirror.client();
    // Waits until the projections have caught up too.
    client.wait("/transactions?limit=1", strongroom_sandbox::journey::TIMEOUT, |_| true);
    let (result, reads) = std::thread::scope(|scope| {
        let reading = scope.spawn(|| {
            let mut reads = Vec::new();
            loop {
                let position = client.get("/mirror").ok()["log_position"].as_u64();
                let position = position.expect("a position");
                // A list reflects every entry that the log had when it was requested.
                if client.get("/transactions?limit=1").status == 200 {
                    reads.push((position, Timestamp::from(SystemTime::now()).micros()));
                }
                let last = last.load(Ordering::Relaxed);
                if last == 0 || reads.last().is_some_and(|(read, _)| *read >= last) {
                    return reads;
                }
                std::thread::sleep(PAUSE);
            }
        });
        // The reader must end even if `work` panics.
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            (work(), strongroom.staff.auditor().get("/log/head").ok()["position"].as_u64())
        }));
        let head = result.as_ref().ok().and_then(|(_, head)| *head);
        last.store(head.unwrap_or_default(), Ordering::Relaxed);
        (result, reading.join().expect("reads"))
    });
    let (result, _) = result.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    let entries = LogReader::open(&strongroom.log_file()).times_after(first).into_iter();
    let lags = entries.filter_map(|(position, written)| {
        let (_, read) = reads.get(reads.partition_point(|(reached, _)| *reached < position))?;
        Some(Duration::from_micros(read.saturating_sub(written)))
    });
    let mut lags: Vec<_> = lags.collect();
    lags.sort_unstable();
    (result, lags)
}
