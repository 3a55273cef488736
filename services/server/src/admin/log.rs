//! Opens the log for administrative commands. Reading is possible while a server is running.

use std::{path::PathBuf, sync::Arc};

use anyhow::{Result, anyhow};
use strongroom_api::config::Config;
use strongroom_chains::HistoryVerifier;
use strongroom_domain::{RecordedEntry, State, audit::VerifiedState};
use strongroom_secrets::read_secret;
use strongroom_service::state::{MOVED_EXTENSION, ServerState};
use strongroom_store::{
    AppendLog, LocationError, LogLocation, OpenError, PAGE_LIMIT, RawLog, RawRow, StoreOptions,
    copy::check,
};
use strongroom_terminal::{ProgressMeter, wait_for};

use crate::{data_directory::DataDirectory, log_backend};

/// Opens the server's log for writing, which only one process can do at a time.
pub(super) async fn open_configured(config: &Config) -> Result<Arc<dyn AppendLog>> {
    // Otherwise a typo in `data` would create an empty log.
    DataDirectory::open(&config.data)?;
    Ok(log_backend::open(&config.log_location(), &config.log_options()).await?)
}

/// Opens the server's log for reading. The server can keep writing to it.
pub(super) async fn audit_configured(config: &Config) -> Result<Box<dyn RawLog>> {
    Ok(log_backend::audit(&config.log_location(), &config.log_options()).await?)
}

/// Opens the state that servers keep outside the log, such as API tokens. Servers can keep running.
///
/// Fails if the log is neither in the data directory nor configured elsewhere, because that would
/// open a different state than the servers use. A token would then appear revoked but still work.
pub(super) async fn server_state(config: &Config) -> Result<ServerState> {
    let directory = DataDirectory::open(&config.data)?;
    let file = directory.state();
    let is_moved = file.with_extension(MOVED_EXTENSION).exists();
    if config.log_store.location.is_none() && (is_moved || !directory.log().exists()) {
        let reason = "the log isn't in the data directory: set its location in [log_store]";
        return Err(OpenError::Refused(reason.to_owned()).into());
    }
    let sealer = Arc::new(directory.sealer(&read_secret(&config.passphrase_file)?)?);
    Ok(ServerState::open(&config.log_location(), &config.log_options(), &file, sealer).await?)
}

/// Parses a log location. This isn't left to clap, which would echo an invalid value that may
/// contain a password.
pub(super) fn location(text: &str) -> Result<LogLocation, OpenError> {
    text.parse().map_err(|error: LocationError| OpenError::Refused(error.to_string()))
}

pub(super) fn options(password_file: Option<&PathBuf>) -> StoreOptions {
    StoreOptions { password_file: password_file.cloned(), ..StoreOptions::default() }
}

/// Calls `each` with every entry of the server's log, without verifying it. `action` titles the
/// progress bar.
pub(super) fn each_row(
    config: &Config,
    action: &'static str,
    mut each: impl FnMut(&RawRow) -> Result<()>,
) -> Result<()> {
    wait_for(async {
        let mut log = audit_configured(config).await?;
        let total = log.head().await?.position.get();
        let progress = ProgressMeter::start(action, "entries", Some(total));
        let mut stored_position = 0;
        loop {
            let page = log.raw_after(stored_position, PAGE_LIMIT).await?;
            let Some(last) = page.last() else { return Ok(()) };
            stored_position = last.stored_position;
            page.iter().try_for_each(&mut each)?;
            progress.advance(page.len() as u64);
        }
    })
}

/// Verifies the log, calling `each` with the prior state, the entry and its actor for every entry.
pub(super) fn walk(
    config: &Config,
    mut each: impl FnMut(&State, &RecordedEntry, &str) -> Result<()>,
) -> Result<VerifiedState> {
    let mut verifier = HistoryVerifier::default();
    each_row(config, "Verifying the log", |row| {
        let wrong = |error| anyhow!("entry {} of the log is invalid: {error}", row.stored_position);
        let (_, result) =
            verifier.extend_with(&row.entry, &row.payload, &mut each).map_err(wrong)?;
        result
    })?;
    Ok(verifier.finish())
}

/// Verifies every entry of a log as signers do. Call it before importing any, because an appended
/// entry can't be removed.
pub(super) async fn verify_source(source: &mut dyn RawLog) -> Result<()> {
    let total = check(source).await?.position.get();
    let progress = ProgressMeter::start("Verifying the log", "entries", Some(total));
    let mut verifier = HistoryVerifier::default();
    let mut position = 0;
    loop {
        let page = source.raw_after(position, PAGE_LIMIT).await?;
        if page.is_empty() {
            return Ok(());
        }
        progress.advance(page.len() as u64);
        for row in page {
            position = row.stored_position;
            verifier.extend(&row.entry, &row.payload).map_err(|error| {
                anyhow!("this copy of the log is invalid: {error}. Nothing was imported: use another copy")
            })?;
        }
    }
}
