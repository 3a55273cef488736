//! Remembers how far a client is with a scan for which it makes many calls.

use std::sync::atomic::{AtomicU8, Ordering};

use crate::port::NodeFuture;

/// The response to [`ChainNode::holdings_progress`](crate::ChainNode::holdings_progress).
#[derive(Debug, Default)]
pub(crate) struct ScanProgress {
    percent: AtomicU8,
}

impl ScanProgress {
    pub(crate) fn set(&self, done: usize, total: usize) {
        let percent = done.saturating_mul(100).checked_div(total).unwrap_or_default();
        self.percent.store(u8::try_from(percent).unwrap_or(100), Ordering::Relaxed);
    }

    /// Never `None`, because each call of such a scan has its own time limit, so its response can't be lost.
    pub(crate) fn response(&self) -> NodeFuture<'_, Option<u8>> {
        Box::pin(async move { Ok(Some(self.percent.load(Ordering::Relaxed))) })
    }
}
