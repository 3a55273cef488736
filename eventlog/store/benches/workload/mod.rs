//! The workload shared by the `growth` benchmark and the `turns` example: concurrent writers that
//! each append one entry at a time, a fast way to prefill a log, and summary statistics.

use std::sync::Arc;
use std::time::{Duration, Instant};

use strongroom_store::{AppendLog, ENTRIES_LIMIT};
use strongroom_store_testkit::{Shared, append_payloads, long_payload};

/// The timings of one round.
#[derive(Default)]
pub(crate) struct Timings {
    /// Wall-clock time from the first request to the last response.
    pub(crate) spent: Duration,
    /// Latency of each operation.
    pub(crate) taken: Vec<Duration>,
}

impl Timings {
    /// Operations per second.
    #[expect(clippy::float_arithmetic, clippy::cast_precision_loss, reason = "a rate")]
    pub(crate) fn rate(&self) -> f64 {
        self.taken.len() as f64 / self.spent.as_secs_f64()
    }
}

/// Runs `writers` concurrent writers until they have made about `appends` appends in total (0 for
/// no limit) or `length` has elapsed.
pub(crate) async fn write(
    log: &Arc<dyn AppendLog>,
    writers: usize,
    appends: usize,
    length: Duration,
) -> Timings {
    let shared = Arc::new(Shared::new(Arc::clone(log)));
    let start = Instant::now();
    let until = start + length;
    let each = if appends == 0 { usize::MAX } else { appends.div_ceil(writers) };
    let tasks = (0..writers).map(|_| tokio::spawn(writer(Arc::clone(&shared), each, until)));
    let mut taken = Vec::new();
    for task in tasks.collect::<Vec<_>>() {
        taken.extend(task.await.unwrap());
    }
    Timings { spent: start.elapsed(), taken }
}

/// Makes up to `max` sequential appends before the deadline, and returns their latencies.
async fn writer(log: Arc<Shared>, max: usize, until: Instant) -> Vec<Duration> {
    let mut taken = Vec::new();
    loop {
        let start = Instant::now();
        if start >= until || taken.len() == max {
            return taken;
        }
        log.append(|head| append_payloads(head, [long_payload(300)])).await.unwrap();
        taken.push(start.elapsed());
    }
}

/// Fills the log to at least `size` entries with payloads of `bytes` bytes, using the largest
/// appends allowed.
pub(crate) async fn fill(log: &Arc<dyn AppendLog>, size: u64, bytes: usize) {
    loop {
        let missing = size.saturating_sub(log.head().position.get());
        if missing == 0 {
            return;
        }
        let max = usize::try_from(missing).unwrap().min(ENTRIES_LIMIT);
        let append = append_payloads(log.head(), vec![long_payload(bytes); max]);
        log.append(append).await.unwrap();
    }
}

pub(crate) fn percentile(sorted: &[Duration], percent: usize) -> Duration {
    sorted.get(sorted.len() * percent / 100).copied().unwrap_or_default()
}

/// Returns the median, minimum and maximum. Sorts `values` in place.
pub(crate) fn spread(values: &mut [f64]) -> (f64, f64, f64) {
    values.sort_unstable_by(f64::total_cmp);
    let at = |index: usize| values.get(index).copied().unwrap_or(f64::NAN);
    (at(values.len() / 2), at(0), at(values.len().saturating_sub(1)))
}

/// Returns the contents of `/proc/loadavg`, or an empty string if it is unavailable.
pub(crate) fn load() -> String {
    std::fs::read_to_string("/proc/loadavg").unwrap_or_default().trim().to_owned()
}
