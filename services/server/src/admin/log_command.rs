//! `strongroom-server log`: copies, exports and recovers a log. It never modifies an entry.

use std::{
    fs::{self, File},
    io::{self, BufWriter},
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Result, anyhow};
use clap::{Args, Subcommand};
use serde_json::json;
use strongroom_eventlog::{Head, export::ExportWriter};
use strongroom_secrets::{act_as_owner_of, read_secret};
use strongroom_store::{
    AppendLog, ExportFile, LogLocation, Position,
    copy::{check, copy},
};
use strongroom_terminal::{CliOutput, Lines, ProgressMeter, counted, wait_for};

use crate::{
    admin::{ServerConfigFile, config_file::OutputFile, log, rollback::RollbackCommand},
    data_directory::DataDirectory,
    log_backend, recovery,
};

#[derive(Subcommand)]
pub(crate) enum LogCommand {
    /// Copy a log to another backend, and verify the copy.
    ///
    /// An interrupted copy is resumed.
    #[command(after_help = "Example:\n  \
        strongroom-server log migrate --from /var/lib/strongroom/log.db --to \
        postgres://strongroom@db/custody")]
    Migrate(CopyLog),
    /// Export the log to a file for `strongroom-replay`.
    ///
    /// The server can keep running.
    #[command(after_help = "Example:\n  strongroom-server log export --out log.jsonl")]
    Export(Export),
    /// Recover missing entries from the signers.
    ///
    /// Stop the server first.
    #[command(after_help = "Example:\n  strongroom-server log recover")]
    Recover(Recover),
    /// Roll the log back after its latest entries were lost.
    ///
    /// This is only for when all copies are lost, and requires a quorum.
    #[command(subcommand)]
    Rollback(RollbackCommand),
}

impl LogCommand {
    pub(crate) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Migrate(copy) => copy.run(stdout),
            Self::Export(export) => export.run(stdout),
            Self::Recover(recover) => recover.run(stdout),
            Self::Rollback(rollback) => rollback.run(stdout),
        }
    }
}

/// Returns a callback that reports the position of the last copied entry. The bar disappears when
/// the callback is dropped.
pub(super) fn progress(action: &'static str, last: Option<Head>) -> impl Fn(Position) {
    let meter = ProgressMeter::start(action, "entries", last.map(|head| head.position.get()));
    move |position| meter.set_position(position.get())
}

#[derive(Args)]
pub(crate) struct CopyLog {
    /// The log to copy: a path, `sqlite:PATH`, `postgres://…` or `kurrentdb://…`. Stop its server
    /// first.
    #[arg(long, value_name = "LOCATION")]
    from: String,
    /// Where to copy the log: an empty location, or an interrupted copy.
    #[arg(long, value_name = "LOCATION")]
    to: String,
    /// File with the source database's password. Its mode must be 0600.
    #[arg(long, value_name = "FILE")]
    from_password_file: Option<PathBuf>,
    /// File with the target database's password. Its mode must be 0600.
    #[arg(long, value_name = "FILE")]
    to_password_file: Option<PathBuf>,
}

impl CopyLog {
    pub(super) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let source_location = log::location(&self.from)?;
        let target_location = log::location(&self.to)?;
        // SQLite creates files next to the log, which the server couldn't open if root owned them.
        for location in [&target_location, &source_location] {
            if let LogLocation::Sqlite(path) = location {
                act_as_owner_of(&std::path::absolute(path)?.with_file_name("."))?;
            }
        }
        let source_options = log::options(self.from_password_file.as_ref());
        let target_options = log::options(self.to_password_file.as_ref());
        let copied = wait_for(async {
            // Verify the whole source first, so that no target is created for a corrupt log.
            let mut source = log_backend::audit(&source_location, &source_options).await?;
            check(source.as_mut()).await?;
            let target = log_backend::open(&target_location, &target_options).await?;
            let show = progress("Copying the log", Some(source.head().await?));
            Ok(copy(source.as_mut(), target.as_ref(), show).await?)
        })?;
        let result = json!({
            "copied": copied.entries,
            "responses": copied.outcomes,
            "head": copied.head,
            "tree": copied.tree,
        });
        let (count, head) = (counted(copied.entries, "entry"), copied.head);
        stdout.report(
            &result,
            format_args!("Copied {count}, and verified the copy. Its head is {head}."),
        )
    }
}

#[derive(Args)]
pub(crate) struct Export {
    #[command(flatten)]
    config: ServerConfigFile,
    /// The file to create.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

impl Export {
    pub(super) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let out = OutputFile::create(&self.out)?;
        let mut writer = ExportWriter::new(BufWriter::new(out.file()));
        let mut entries = Position::START;
        log::each_row(&self.config.read()?, "Exporting the log", |row| {
            entries = entries.next().unwrap_or(Position::LAST);
            Ok(writer.write(&row.entry, &row.payload)?)
        })?;
        writer.finish()?;
        out.finish()?;
        let text = format!("Exported {} to {}.", counted(entries, "entry"), self.out.display());
        stdout.report(&json!({ "export": self.out, "entries": entries }), Lines::split(text))
    }
}

/// The note in a command's output on what recovery can't restore.
pub(super) const LOST_RESPONSES: &str = "responses to idempotency keys of the recovered entries: a \
                                       retry of such a request is treated as a new request";

#[derive(Args)]
pub(crate) struct Recover {
    #[command(flatten)]
    config: ServerConfigFile,
    /// Read from a signer's `log.jsonl` or an export instead of contacting the signers. Required if
    /// the log is empty.
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
}

impl Recover {
    pub(super) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let config = self.config.read()?;
        let directory = DataDirectory::open(&config.data)?;
        let report = wait_for(async {
            let log = log_backend::open(&config.log_location(), &config.log_options()).await?;
            let before = log.head().position.get();
            let show = progress("Recovering the log", None);
            if let Some(file) = &self.from {
                let staged = directory.download();
                let imported = import(file, &staged, log.as_ref(), show).await;
                // A leftover file is harmless, because it is truncated before each use.
                let _ = fs::remove_file(staged);
                imported?;
            } else {
                let (tls, _) = directory.keys(&read_secret(&config.passphrase_file)?)?;
                recovery::recover(&config, Arc::clone(&log), &tls, show).await?;
            }
            let head = log.head();
            let recovered = head.position.get().saturating_sub(before);
            Ok(json!({ "recovered": recovered, "head": head, "lost": LOST_RESPONSES }))
        })?;
        stdout.report_fields(&report)
    }
}

/// Verifies `file`, and appends the entries that `target` lacks. Both steps read a private copy at
/// `staged`, because a running signer can add to its file in between.
async fn import(
    file: &Path,
    staged: &Path,
    target: &dyn AppendLog,
    progress: impl Fn(Position),
) -> Result<()> {
    File::open(file)
        .and_then(|mut original| io::copy(&mut original, &mut File::create(staged)?))
        .map_err(|error| anyhow!("can't copy {} to the data directory: {error}", file.display()))?;
    let mut source = ExportFile::open(staged)?;
    log::verify_source(&mut source).await?;
    copy(&mut source, target, progress).await?;
    Ok(())
}
