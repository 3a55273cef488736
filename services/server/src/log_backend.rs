//! Opens a log on any backend. The quick start is built without the feature `kurrentdb`, because that client
//! takes long to build. A log on KurrentDB is then refused.

use std::{sync::Arc, time::Duration};

#[cfg(feature = "kurrentdb")]
use strongroom_kurrentdb::{KurrentAudit, KurrentLog};
use strongroom_store::{AppendLog, LogLocation, OpenError, RawLog, StoreOptions};

/// How often a standby tries to open the log.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Opens the log for appending, or creates it. Only one process can have it open.
pub async fn open(
    location: &LogLocation,
    options: &StoreOptions,
) -> Result<Arc<dyn AppendLog>, OpenError> {
    #[cfg(feature = "kurrentdb")]
    if let LogLocation::Kurrent(url) = location {
        return Ok(Arc::new(KurrentLog::open(url, options).await?));
    }
    location.open(options).await
}

/// Opens the log for appending. On PostgreSQL and KurrentDB it waits while another server has the log, so
/// that this server is a standby. It doesn't listen meanwhile, so load balancers see that it isn't available.
/// On SQLite it fails. It also waits while a PostgreSQL cluster has no primary.
pub(crate) async fn open_when_free(
    location: &LogLocation,
    options: &StoreOptions,
) -> Result<Arc<dyn AppendLog>, OpenError> {
    let is_file = matches!(location, LogLocation::Sqlite(_));
    let mut waited = false;
    loop {
        match open(location, options).await {
            Err(OpenError::Locked { .. }) if !is_file => {
                if !waited {
                    tracing::warn!(%location, "standby: waiting, because another server has the log");
                    waited = true;
                }
            }
            // The other server can still have the log, or the database restarts or fails over.
            Err(OpenError::Unavailable(reason)) if waited || location.is_postgres_cluster() => {
                tracing::warn!(%location, reason, "standby: the log's database doesn't respond");
            }
            Err(error) => return Err(error),
            Ok(log) => {
                if waited {
                    tracing::warn!(%location, "this server takes over, because the log is free");
                }
                return Ok(log);
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Opens the log for reading without any checks. A server can have it open for appending.
pub async fn audit(
    location: &LogLocation,
    options: &StoreOptions,
) -> Result<Box<dyn RawLog>, OpenError> {
    #[cfg(feature = "kurrentdb")]
    if let LogLocation::Kurrent(url) = location {
        return Ok(Box::new(KurrentAudit::open(url, options)?));
    }
    location.audit(options).await
}
