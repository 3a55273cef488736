//! `strongroom-server prepare`: replays the log beside the running server, so that the next start
//! of this build has almost nothing to replay.

use std::{sync::Arc, time::Duration};

use anyhow::{Context as _, Result};
use clap::Args;
use serde_json::json;
use strongroom_commands::bus::SnapshotFile;
use strongroom_projections::Projections;
use strongroom_secrets::read_secret;
use strongroom_terminal::{CliOutput, counted, wait_for};
use tokio::time::timeout;

use crate::{
    admin::{ServerConfigFile, log_command::progress},
    data_directory::DataDirectory,
    standby::ReadOnlyReplay,
};

/// How long a read of the log may hang. Otherwise it would block the timer's later runs.
const READ_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Args)]
pub(crate) struct PrepareSnapshot {
    /// Ignore the last snapshot, and verify the hashes of the whole log.
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    config: ServerConfigFile,
}

impl PrepareSnapshot {
    pub(super) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let config = self.config.read()?;
        let directory = DataDirectory::open(&config.data)?;
        let lock = directory.try_lock("prepare.lock")?;
        let _lock = lock.context("`prepare` is already running: wait for it, and try again")?;
        let sealer = directory.sealer(&read_secret(&config.passphrase_file)?)?;
        let snapshots = SnapshotFile::new(directory.snapshots(), Arc::new(sealer));
        let projections = Projections::open_successor(&directory.read_model())?;
        let (state, outcome) = wait_for(async {
            let earlier = if self.all { None } else { snapshots.read().await };
            let mut replay = ReadOnlyReplay::new(earlier.unwrap_or_default(), projections);
            let show = progress("Replaying the log", None);
            let mut replayed = 0_usize;
            loop {
                let read = timeout(READ_TIMEOUT, replay.read(&config)).await;
                let (end, page) = match read.context("the log's database doesn't respond") {
                    Ok(Ok(read)) => read,
                    Ok(Err(error)) => return Ok((replay.state, Err(error.into()))),
                    Err(error) => return Ok((replay.state, Err(error))),
                };
                replay.apply(end, &page).await?;
                replayed = replayed.saturating_add(page.len());
                show(replay.position());
                if replay.behind(end) == 0 {
                    return anyhow::Ok((replay.state, Ok(replayed)));
                }
            }
        })?;
        // A database failover shouldn't discard hours of replay. With `--all`, though, the last
        // snapshot may be further along.
        if outcome.is_ok() || !self.all {
            snapshots.save_blocking(&state)?;
        }
        let replayed = outcome?;
        let (count, head) = (counted(replayed, "entry"), state.head());
        stdout.report(
            &json!({ "head": head, "replayed": replayed }),
            format_args!("Replayed {count}, and wrote a snapshot at entry {}.", head.position),
        )
    }
}
