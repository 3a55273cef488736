//! The PostgreSQL connection pool for everything except appends: log reads and the key-value store.
//!
//! The pool runs on a dedicated thread and Tokio runtime, so its connections don't depend on the
//! caller's runtime.

use std::time::Duration;

use sqlx::postgres::{PgConnection, PgPool, PgPoolOptions};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::session::{Target, prepare};
use crate::log::BoxFuture;
use crate::open::{OpenError, StoreOptions};

/// How long to wait for a free connection.
const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection pool, and the runtime that drives its connections.
pub(crate) struct Connections {
    pool: PgPool,
    runtime: Handle,
    /// Dropping this stops the runtime's thread.
    _end: oneshot::Sender<()>,
}

impl Connections {
    /// Starts the thread and opens a first connection, so that connection errors surface here.
    ///
    /// `session` is the SQL that initializes each new connection.
    pub(crate) async fn open(
        target: &Target,
        options: &StoreOptions,
        session: &'static str,
    ) -> Result<Self, OpenError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (end, ended) = oneshot::channel::<()>();
        let thread = std::thread::Builder::new().name("connections".to_owned());
        // The thread ends when the sender is dropped.
        thread.spawn(move || drop(runtime.block_on(ended)))?;
        let max_connections = u32::try_from(options.readers.max(1)).unwrap_or(u32::MAX);
        let pool = PgPoolOptions::new()
            .max_connections(max_connections)
            .acquire_timeout(ACQUIRE_TIMEOUT)
            .idle_timeout(None)
            .max_lifetime(None)
            .test_before_acquire(false)
            .after_connect(move |db, _metadata| Box::pin(prepare(db, session)));
        let options = target.options();
        let connected = handle.spawn(pool.connect_with(options)).await;
        let pool = connected.map_err(|error| OpenError::Unavailable(error.to_string()))??;
        Ok(Self { pool, runtime: handle, _end: end })
    }

    /// Runs `work` on a pooled connection, waiting for a free one if necessary. The work runs to
    /// completion even if the caller drops the future.
    pub(crate) async fn run<T: Send + 'static, E: From<sqlx::Error> + Send + 'static>(
        &self,
        work: impl for<'c> FnOnce(&'c mut PgConnection) -> BoxFuture<'c, Result<T, E>> + Send + 'static,
    ) -> Result<T, E> {
        let pool = self.pool.clone();
        let done = self.runtime.spawn(async move {
            let mut db = pool.acquire().await?;
            work(&mut db).await
        });
        done.await.map_err(|error| sqlx::Error::from(std::io::Error::from(error)))?
    }
}
