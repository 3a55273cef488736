//! Read-only connections to a read model.

use crate::{
    deferred_indexes,
    error::{OpenError, QueryError},
    schema,
    view::View,
};
use rusqlite::Connection;
use std::path::Path;
use std::sync::{
    Mutex, MutexGuard, PoisonError, TryLockError,
    atomic::{AtomicUsize, Ordering},
};

/// A read-only connection to a read model, which a server may be writing to concurrently.
pub struct ReadOnly(Connection);

impl ReadOnly {
    /// Opens the read model at `path`.
    ///
    /// # Errors
    ///
    /// [`OpenError::Format`] if it has a different format, and [`OpenError::NotOurs`] if the
    /// database isn't a read model.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        schema::reader(path.as_ref()).map(Self)
    }

    /// Runs `query` on a consistent snapshot.
    pub fn view<T>(
        &self,
        query: impl FnOnce(&View<'_>) -> Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        // One transaction, so that all queries see the same state.
        let snapshot = self.0.unchecked_transaction()?;
        deferred_indexes::require_none(&snapshot)?;
        query(&View::new(&snapshot))
    }
}

/// A pool of read connections, so that a slow query doesn't block the others.
pub(crate) struct Pool {
    connections: Vec<Mutex<ReadOnly>>,
    /// A round-robin counter that picks the connection to wait for when all are busy.
    next_wait: AtomicUsize,
}

impl Pool {
    /// Opens `size` connections. `cache_kib` replaces the default size of each one's page cache.
    pub(crate) fn open(
        path: &Path,
        size: usize,
        cache_kib: Option<u32>,
    ) -> Result<Self, OpenError> {
        let open = |_| {
            let reader = ReadOnly::open(path)?;
            if let Some(cache_kib) = cache_kib {
                schema::limit_cache(&reader.0, cache_kib)?;
            }
            Ok(Mutex::new(reader))
        };
        let connections = (0..size.max(1)).map(open).collect::<Result<_, OpenError>>()?;
        Ok(Self { connections, next_wait: AtomicUsize::new(0) })
    }

    /// Returns a free connection, or waits for one of them.
    pub(crate) fn take(&self) -> Result<MutexGuard<'_, ReadOnly>, QueryError> {
        for connection in &self.connections {
            match connection.try_lock() {
                Ok(free) => return Ok(free),
                Err(TryLockError::Poisoned(poisoned)) => return Ok(poisoned.into_inner()),
                Err(TryLockError::WouldBlock) => {}
            }
        }
        let index = self.next_wait.fetch_add(1, Ordering::Relaxed) % self.connections.len().max(1);
        let connection = self.connections.get(index).ok_or(QueryError::Closed)?;
        Ok(connection.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
