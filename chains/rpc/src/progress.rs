//! Tracks the progress of a balance scan that the client drives itself, one call per address or
//! UTXO, so that the reconciliation job can poll it.

use std::sync::atomic::{AtomicU8, Ordering};

use crate::port::NodeFuture;

/// The value behind [`ChainNode::balances_progress`](crate::ChainNode::balances_progress).
#[derive(Debug, Default)]
pub(crate) struct ScanProgress {
    percent: AtomicU8,
}

impl ScanProgress {
    pub(crate) fn set(&self, done: usize, total: usize) {
        let percent = done.saturating_mul(100).checked_div(total).unwrap_or_default();
        self.percent.store(u8::try_from(percent).unwrap_or(100), Ordering::Relaxed);
    }

    /// Returns the progress in percent. Never `None`, which would make the caller give up: each
    /// call of such a scan has its own timeout, so the scan can't hang on a lost response.
    pub(crate) fn response(&self) -> NodeFuture<'_, Option<u8>> {
        Box::pin(async move { Ok(Some(self.percent.load(Ordering::Relaxed))) })
    }
}
