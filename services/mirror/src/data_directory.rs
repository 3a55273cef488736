//! The files of a mirror, the read replica that verifies the custody server's log. All but
//! `state/`, `webhooks.db` and `evidence/` can be rebuilt from the custody server.
//!
//! An entry is *witnessed* once enough witnesses have cosigned a checkpoint that includes it. A
//! mirror *halts* if it detects a fork. A *rollback* is a quorum's decision to continue the log
//! from an earlier entry.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, Result};
use strongroom_admin::LogDirectory;
use strongroom_secrets::{IfExists, Sealer, Secret, make_private_directory, write_durably};
use strongroom_service::state::ServerState;
use strongroom_store::{PAGE_LIMIT, SqliteAudit, SqliteLog, StoreOptions};

const ACCEPTED_ROLLBACK: &str = "accepted-rollback";

/// A mirror's data directory.
#[derive(Clone)]
pub struct DataDirectory(PathBuf);

impl DataDirectory {
    /// Opens the directory, and creates it with mode 0700 if necessary.
    pub fn open(path: &Path) -> Result<Self> {
        make_private_directory(path)?;
        Ok(Self(path.to_owned()))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// The witnessed entries.
    pub(crate) fn log(&self) -> PathBuf {
        self.0.join("log.db")
    }

    pub(crate) fn read_model(&self) -> PathBuf {
        self.0.join("read-model.db")
    }

    pub(crate) fn webhooks(&self) -> PathBuf {
        self.0.join("webhooks.db")
    }

    pub(crate) fn snapshots(&self) -> PathBuf {
        self.0.join("snapshots")
    }

    /// The newest witnessed checkpoint. It exists once the mirror has caught up for the first time.
    pub(crate) fn checkpoint(&self) -> PathBuf {
        self.0.join("checkpoint")
    }

    /// Exists while the mirror is halted. Its first line is the reason, and the rest is the
    /// checkpoint that the server presented.
    pub fn halted(&self) -> PathBuf {
        self.0.join("halted")
    }

    /// Where `resume` keeps what the mirror had seen when it halted.
    pub(crate) fn evidence(&self) -> PathBuf {
        self.0.join("evidence")
    }

    /// Excludes other `run` and `resume` processes until the returned file is dropped. The log's own
    /// lock isn't enough, because `resume` replaces the log.
    pub(crate) fn lock(&self) -> Result<fs::File> {
        let directory = fs::File::open(&self.0)?;
        directory.try_lock().with_context(|| {
            format!("can't lock {}: stop the mirror that uses it", self.0.display())
        })?;
        Ok(directory)
    }

    /// Replays the governance configuration from the copy of the log, even while the mirror runs.
    /// Returns `None` if the mirror has never caught up.
    pub(crate) fn log_directory(&self) -> Result<Option<LogDirectory>> {
        if !self.checkpoint().try_exists()? || !self.log().try_exists()? {
            return Ok(None);
        }
        let log = SqliteAudit::open_read_only(self.log())?;
        let (mut directory, mut after) = (LogDirectory::default(), 0);
        loop {
            let page = log.raw_after(after, PAGE_LIMIT)?;
            let Some(last) = page.last() else { return Ok(Some(directory)) };
            after = last.stored_position;
            page.iter().try_for_each(|row| directory.apply(row))?;
        }
    }

    /// Opens the copy of the log for appending. Fails while another process has it open.
    pub(crate) fn open_log(&self) -> Result<SqliteLog> {
        // A mirror stores no idempotency keys, so it only ever writes the last pages.
        let options = StoreOptions {
            writer_cache_kib: 512,
            readers: 2,
            cache_appended_for: Duration::from_secs(10),
            ..StoreOptions::default()
        };
        SqliteLog::open_with(self.log(), &options).context("can't open the copy of the log")
    }

    /// Opens the encrypted state with API tokens, passkeys and webhook endpoints, and its sealer.
    /// Several processes can have it open.
    pub(crate) async fn open_state(
        &self,
        passphrase: &Secret,
    ) -> Result<(ServerState, Arc<Sealer>)> {
        let directory = self.0.join("state");
        let sealer = Arc::new(Sealer::open_or_create(&directory, passphrase)?);
        Ok((ServerState::in_directory(&directory, Arc::clone(&sealer)).await?, sealer))
    }

    /// Returns the number of the last rollback that the operator has accepted, or 0.
    pub(crate) fn accepted_rollback(&self) -> Result<u32> {
        let number = match fs::read_to_string(self.0.join(ACCEPTED_ROLLBACK)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
            read => read.map_err(anyhow::Error::from).and_then(|text| Ok(text.trim().parse()?)),
        };
        number.context("can't read which rollback was accepted")
    }

    /// Records an accepted rollback. The abandoned entries are witnessed too, so without this, the
    /// server could serve them again.
    pub(crate) fn accept_rollback(&self, number: u32) -> Result<()> {
        let path = self.0.join(ACCEPTED_ROLLBACK);
        Ok(write_durably(&path, number.to_string().as_bytes(), IfExists::Replace)?)
    }

    /// Returns why the mirror has halted, or `None` if it hasn't.
    pub(crate) fn halt_reason(&self) -> Result<Option<String>> {
        match fs::read_to_string(self.halted()) {
            Ok(text) => Ok(Some(text.lines().next().unwrap_or_default().to_owned())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error).context("can't read whether the mirror has halted"),
        }
    }

    /// Records a halt, so that a restart doesn't end it.
    pub(crate) fn record_halt(&self, reason: &str, checkpoint: &str) -> Result<()> {
        let text = format!("{reason}\n{checkpoint}");
        Ok(write_durably(&self.halted(), text.as_bytes(), IfExists::Replace)?)
    }
}
