//! `strongroom-server log`: copies, exports and recovers a log. It never modifies an entry.

use std::{io::BufWriter, path::PathBuf};

use anyhow::Result;
use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::json;
use strongroom_eventlog::{Head, export::ExportWriter};
use strongroom_secrets::{act_as_owner_of, read_secret};
use strongroom_store::{
    LogLocation, Position,
    copy::{check, copy},
};
use strongroom_terminal::{CliOutput, Lines, ProgressMeter, counted, wait_for};

use crate::{
    admin::{ServerConfigFile, config_file::OutputFile, log, rollback::RollbackCommand},
    data_directory::DataDirectory,
    log_backend,
    recovery::{self, Recovered, RecoveryOptions},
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
    /// Continue with the longest witnessed copy of the log.
    ///
    /// Stop the server first, and keep the signers running. If a signer is on another branch, this
    /// also drafts a rollback.
    #[command(
        after_help = "Example:\n  strongroom-server log recover --checkpoint mirror/checkpoint"
    )]
    Recover(Recover),
    /// Apply a drafted rollback, once a quorum has signed it.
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

#[derive(Args)]
pub(crate) struct Recover {
    #[command(flatten)]
    config: ServerConfigFile,
    #[command(flatten)]
    options: RecoveryOptions,
}

/// The output of `log recover`, which `restore` includes in its own.
#[derive(Serialize)]
pub(super) struct RecoveryReport {
    #[serde(flatten)]
    recovered: Recovered,
    /// What a recovery can't restore.
    lost: &'static str,
}

impl RecoveryReport {
    pub(super) const fn new(recovered: Recovered) -> Self {
        let lost = "responses to idempotency keys of the recovered entries: a retry of such a \
                    request is treated as a new request";
        Self { recovered, lost }
    }
}

impl Recover {
    pub(super) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let config = self.config.read()?;
        let directory = DataDirectory::open(&config.data)?;
        let recovered = wait_for(async {
            let log = log_backend::open(&config.log_location(), &config.log_options()).await?;
            let (tls, _) = directory.keys(&read_secret(&config.passphrase_file)?)?;
            let show = progress("Recovering the log", None);
            Ok(recovery::recover(&config, log.as_ref(), &tls, &self.options, show).await?)
        })?;
        stdout.report_fields(&serde_json::to_value(RecoveryReport::new(recovered))?)
    }
}
