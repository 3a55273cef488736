//! Opens a log on any supported backend.
//!
//! Only releases enable the `kurrentdb` feature, because that client is slow to compile. Other
//! builds reject KurrentDB locations. All of the server's code behind the feature is in this crate,
//! so that CI can compile it without compiling the server twice.

use std::sync::Arc;

#[cfg(feature = "kurrentdb")]
use strongroom_kurrentdb::{KurrentAudit, KurrentLog};
use strongroom_store::{AppendLog, LogLocation, OpenError, RawLog, StoreOptions};

/// Opens the log for appending, creating it if necessary. Only one process can hold it at a time.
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

/// Opens the log for reading, without verifying it. A server may be appending to it concurrently.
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
