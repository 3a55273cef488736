//! The workload of the benchmarks: many writers that append one entry after another, and a quick
//! way to create long logs.

use std::sync::Arc;
use std::time::{Duration, Instant};

use strongroom_store::{AppendLog, ENTRIES_LIMIT};
use strongroom_store_testkit::{Shared, append_payloads, long_payload};

/// How long the appends of a round took.
#[derive(Default)]
pub(crate) struct Done {
    /// From the first request to the last response.
    pub(crate) spent: Duration,
    /// For each append.
    pub(crate) taken: Vec<Duration>,
}

impl Done {
    #[expect(clippy::float_arithmetic, clippy::cast_precision_loss, reason = "a rate")]
    pub(crate) fn rate(&self) -> f64 {
        self.taken.len() as f64 / self.spent.as_secs_f64()
    }
}

/// Lets `writers` append one entry after another, until about `appends` were made together (`0`: no
/// limit) or the time is over.
pub(crate) async fn write(
    log: &Arc<dyn AppendLog>,
    writers: usize,
    appends: usize,
    length: Duration,
) -> Done {
    let shared = Arc::new(Shared::new(Arc::clone(log)));
    let start = Instant::now();
    let until = start + length;
    let each = if appends == 0 { usize::MAX } else { appends.div_ceil(writers) };
    let tasks = (0..writers).map(|_| tokio::spawn(writer(Arc::clone(&shared), each, until)));
    let mut taken = Vec::new();
    for task in tasks.collect::<Vec<_>>() {
        taken.extend(task.await.unwrap());
    }
    Done { spent: start.elapsed(), taken }
}

async fn writer(log: Arc<Shared>, most: usize, until: Instant) -> Vec<Duration> {
    let mut taken = Vec::new();
    loop {
        let start = Instant::now();
        if start >= until || taken.len() == most {
            return taken;
        }
        log.append(|head| append_payloads(head, [long_payload(300)])).await.unwrap();
        taken.push(start.elapsed());
    }
}

/// Appends until the log has at least `size` entries, as many at once as it accepts.
pub(crate) async fn fill(log: &Arc<dyn AppendLog>, size: u64, bytes: usize) {
    loop {
        let missing = size.saturating_sub(log.head().position.get());
        if missing == 0 {
            return;
        }
        let most = usize::try_from(missing).unwrap().min(ENTRIES_LIMIT);
        let append = append_payloads(log.head(), vec![long_payload(bytes); most]);
        log.append(append).await.unwrap();
    }
}

pub(crate) fn percentile(sorted: &[Duration], percent: usize) -> Duration {
    sorted.get(sorted.len() * percent / 100).copied().unwrap_or_default()
}

/// Median, minimum and maximum.
pub(crate) fn spread(values: &mut [f64]) -> (f64, f64, f64) {
    values.sort_unstable_by(f64::total_cmp);
    let at = |index: usize| values.get(index).copied().unwrap_or(f64::NAN);
    (at(values.len() / 2), at(0), at(values.len().saturating_sub(1)))
}

/// The system's load average.
pub(crate) fn load() -> String {
    std::fs::read_to_string("/proc/loadavg").unwrap_or_default().trim().to_owned()
}
