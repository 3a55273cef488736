//! Runs the requests of a balance scan concurrently, and tracks its progress so that the
//! reconciliation job can poll it.

use crate::NodeError;
use futures::{StreamExt as _, stream::FuturesOrdered};
use std::{
    sync::atomic::{AtomicU8, Ordering},
    time::Duration,
};

/// The default number of a scan's requests in flight.
pub(crate) const PARALLEL_READS: usize = 32;
/// The pause before a scan continues more slowly. Most providers count requests per second.
const SLOWDOWN_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause before a lone request is repeated. Together, the pauses outlast a per-minute
/// quota.
const MAX_PAUSE: Duration = Duration::from_secs(32);
/// After a slowdown, one more request is allowed in flight for every this many responses.
const RECOVERY_STEP: usize = 100;

/// The value behind [`ChainNode::balances_progress`](crate::ChainNode::balances_progress).
#[derive(Debug, Default)]
pub(crate) struct ScanProgress {
    percent: AtomicU8,
}

impl ScanProgress {
    /// Calls `read` for each item, up to `parallel` at a time, and returns the items in order with
    /// their results.
    ///
    /// A rate limit looks like an outage. So when the node is unavailable, the scan resumes with a
    /// quarter of the concurrency, which then slowly recovers. It fails once a lone request does:
    /// at once if nothing was read yet, and otherwise after a minute of retries.
    pub(crate) async fn read_all<'a, Item, Output, Read>(
        &self,
        items: &'a [Item],
        parallel: usize,
        read: impl Fn(&'a Item) -> Read,
    ) -> Result<Vec<(&'a Item, Output)>, NodeError>
    where
        Read: Future<Output = Result<Output, NodeError>>,
    {
        let max_parallel = parallel.min(items.len());
        let mut parallel = max_parallel;
        let mut pause = SLOWDOWN_PAUSE;
        let mut outputs = Vec::with_capacity(items.len());
        let mut in_flight = FuturesOrdered::new();
        loop {
            while in_flight.len() < parallel
                && let Some(item) = items.get(outputs.len().saturating_add(in_flight.len()))
            {
                in_flight.push_back(read(item));
            }
            match in_flight.next().await {
                None => return Ok(items.iter().zip(outputs).collect()),
                Some(Ok(output)) => {
                    outputs.push(output);
                    pause = SLOWDOWN_PAUSE;
                    if outputs.len().is_multiple_of(RECOVERY_STEP) {
                        parallel = parallel.saturating_add(1).min(max_parallel);
                    }
                }
                Some(Err(error)) if error.is_unavailable() && parallel > 1 => {
                    in_flight = FuturesOrdered::new();
                    parallel = parallel.div_ceil(4);
                    tracing::debug!(%error, parallel, "slowing down a balance scan");
                    tokio::time::sleep(SLOWDOWN_PAUSE).await;
                }
                Some(Err(error))
                    if error.is_unavailable() && !outputs.is_empty() && pause <= MAX_PAUSE =>
                {
                    tracing::debug!(%error, ?pause, "pausing a balance scan");
                    tokio::time::sleep(pause).await;
                    pause = pause.saturating_mul(2);
                }
                Some(Err(error)) => return Err(error),
            }
            self.set(outputs.len(), items.len());
        }
    }

    fn set(&self, done: usize, total: usize) {
        let percent = done.saturating_mul(100).checked_div(total).unwrap_or_default();
        self.percent.store(u8::try_from(percent).unwrap_or(100), Ordering::Relaxed);
    }

    /// Returns the progress in percent. Clients report it even when no scan is running: each call
    /// of such a scan has its own timeout, so the caller never has to give up on a lost response.
    pub(crate) fn percent(&self) -> u8 {
        self.percent.load(Ordering::Relaxed)
    }
}
