//! Opens the log that a command names, and reads it while a server writes to it.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Result, anyhow};
use clap::Args;
use strongroom_api::state::{MOVED_EXTENSION, ServerState};
use strongroom_client::wait_for;
use strongroom_domain::{Recorded, State, audit::Audited};
use strongroom_ledger::Chain;
use strongroom_secrets::read_secret;
use strongroom_server::{data_directory::DataDirectory, log_backend};
use strongroom_store::{
    AppendLog, LocationError, LogLocation, OpenError, Options, PAGE_LIMIT, RawLog, RawRow,
};

// Where the log is, if it isn't in the data directory.
#[derive(Args, Clone, Debug, Default)]
pub struct LogArguments {
    /// Where the log is: a path, `sqlite:PATH`, `postgres://user@host:port/database` or
    /// `kurrentdb://host:port`. Default: in the data directory.
    #[arg(long = "log", value_name = "LOCATION")]
    pub location: Option<String>,
    /// File with the log database's password. Its mode must be 0600.
    #[arg(long = "log-password-file", value_name = "FILE")]
    pub password_file: Option<PathBuf>,
}

impl LogArguments {
    /// Opens the log for writing. Only one process can do this.
    pub async fn open(&self, data: &DataDirectory) -> Result<Arc<dyn AppendLog>, OpenError> {
        open(&self.location(data)?, self.password_file.as_ref()).await
    }

    /// Opens the log for reading. A server can write to it meanwhile.
    pub async fn audit(&self, data: &DataDirectory) -> Result<Box<dyn RawLog>, OpenError> {
        audit(&self.location(data)?, self.password_file.as_ref()).await
    }

    /// Opens what the log's servers remember besides it, such as API tokens. They can run meanwhile.
    ///
    /// Fails if the log isn't in the data directory and `--log` is missing, because this would open another state than
    /// the servers use. There a token would seem to be revoked, and still work.
    pub async fn state(&self, data: &DataDirectory, passphrase_file: &Path) -> Result<ServerState> {
        let is_moved = data.state().with_extension(MOVED_EXTENSION).exists();
        if self.location.is_none() && (is_moved || !data.log().exists()) {
            let reason = "the log isn't in the data directory: add --log, as in strongroom.toml";
            return Err(OpenError::Refused(reason.to_owned()).into());
        }
        let sealer = Arc::new(data.sealer(&read_secret(passphrase_file)?)?);
        let options = options(self.password_file.as_ref());
        Ok(ServerState::open(&self.location(data)?, &options, &data.state(), sealer).await?)
    }

    fn location(&self, data: &DataDirectory) -> Result<LogLocation, OpenError> {
        self.location.as_deref().map_or_else(|| Ok(LogLocation::Sqlite(data.log())), location)
    }
}

// Where a log's servers keep what they remember besides it.
#[derive(Args, Clone, Debug)]
pub struct StateArguments {
    /// The server's data directory. The server can run meanwhile.
    #[arg(long)]
    pub data: PathBuf,
    /// File with the passphrase that encrypts the server's keys.
    #[arg(long)]
    pub passphrase_file: PathBuf,
    // On PostgreSQL it is beside the log.
    #[command(flatten)]
    pub log: LogArguments,
}

impl StateArguments {
    pub async fn open(&self) -> Result<ServerState> {
        self.log.state(&DataDirectory::open(&self.data)?, &self.passphrase_file).await
    }
}

/// Clap can't parse this, because it would print a wrong text, which may contain a password.
pub(super) fn location(text: &str) -> Result<LogLocation, OpenError> {
    text.parse().map_err(|error: LocationError| OpenError::Refused(error.to_string()))
}

pub(super) async fn open(
    location: &LogLocation,
    password_file: Option<&PathBuf>,
) -> Result<Arc<dyn AppendLog>, OpenError> {
    log_backend::open(location, &options(password_file)).await
}

pub(super) async fn audit(
    location: &LogLocation,
    password_file: Option<&PathBuf>,
) -> Result<Box<dyn RawLog>, OpenError> {
    log_backend::audit(location, &options(password_file)).await
}

fn options(password_file: Option<&PathBuf>) -> Options {
    Options { password_file: password_file.cloned(), ..Options::default() }
}

/// Returns the state at the end of the log.
pub(super) fn state(data: &Path, log: &LogArguments) -> Result<State> {
    walk(data, log, |_, _, _| ()).map(|audited| audited.state().clone())
}

/// Verifies the log, and calls `each` with every entry, the state before it, and who caused it.
pub(super) fn walk(
    data: &Path,
    log: &LogArguments,
    mut each: impl FnMut(&State, &Recorded, &str),
) -> Result<Audited> {
    let directory = DataDirectory::open(data)?;
    wait_for(async {
        let mut log = log.audit(&directory).await?;
        let mut verified = Verified { chain: Chain::start(), audited: Audited::default() };
        let mut stored_position = 0;
        loop {
            let page = log.raw_after(stored_position, PAGE_LIMIT).await?;
            let Some(last) = page.last() else { return Ok(verified.audited) };
            stored_position = last.stored_position;
            for row in &page {
                verified.verify(row, &mut each)?;
            }
        }
    })
}

/// The hash chain and the state after the entries that were verified.
struct Verified {
    chain: Chain,
    audited: Audited,
}

impl Verified {
    fn verify(
        &mut self,
        row: &RawRow,
        each: &mut impl FnMut(&State, &Recorded, &str),
    ) -> Result<()> {
        let wrong =
            |reason: String| anyhow!("entry {} of the log is wrong: {reason}", row.stored_position);
        let entry = self
            .chain
            .extend(&row.entry, &row.payload)
            .map_err(|error| wrong(error.to_string()))?;
        let recorded = Recorded::read(&entry, self.chain.head().leaf, &row.payload);
        let recorded = recorded.map_err(|error| wrong(error.to_string()))?;
        each(self.audited.state(), &recorded, entry.actor);
        self.audited.extend(&recorded).map_err(|error| wrong(error.to_string()))
    }
}
