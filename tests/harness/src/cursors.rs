//! In-memory scan cursors, for tests that run the `blocks` job without a server.

use std::{
    collections::BTreeMap,
    future::ready,
    sync::{Mutex, MutexGuard},
};

use strongroom_commands::{
    deposits::{Cursor, CursorStore},
    worker::StepError,
};
use strongroom_domain::Network;
use strongroom_store::BoxFuture;

/// A [`CursorStore`] whose contents a test can read and change.
#[derive(Default)]
pub struct MemoryCursors {
    cursors: Mutex<BTreeMap<Network, Cursor>>,
    rescans: Mutex<BTreeMap<Network, u64>>,
}

impl MemoryCursors {
    /// Locks and returns the saved cursors.
    pub fn saved(&self) -> MutexGuard<'_, BTreeMap<Network, Cursor>> {
        self.cursors.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// Locks and returns the start heights of the requested rescans.
    pub fn rescans(&self) -> MutexGuard<'_, BTreeMap<Network, u64>> {
        self.rescans.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

impl CursorStore for MemoryCursors {
    fn load(&self, network: Network) -> BoxFuture<'_, Result<Option<Cursor>, StepError>> {
        Box::pin(ready(Ok(self.saved().get(&network).cloned())))
    }

    fn save(&self, network: Network, cursor: Cursor) -> BoxFuture<'_, Result<(), StepError>> {
        self.saved().insert(network, cursor);
        Box::pin(ready(Ok(())))
    }

    fn requested_rescan(&self, network: Network) -> BoxFuture<'_, Result<Option<u64>, StepError>> {
        Box::pin(ready(Ok(self.rescans().get(&network).copied())))
    }

    fn clear_rescan(&self, network: Network, from: u64) -> BoxFuture<'_, Result<(), StepError>> {
        self.rescans().retain(|other, height| (*other, *height) != (network, from));
        Box::pin(ready(Ok(())))
    }
}
