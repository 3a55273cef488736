//! `strongroom ledger`: copies, backs up and recovers a log. It never changes an entry.

use std::{
    fs::File,
    io::{BufWriter, IsTerminal as _},
    path::{Path, PathBuf},
};

use anyhow::Result;
use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde_json::json;
use strongroom_client::{Say, wait_for};
use strongroom_ledger::export::{ExportError, Writer};
use strongroom_server::data_directory::DataDirectory;
use strongroom_store::{
    ExportFile, PAGE_LIMIT, Position, RawLog, SqliteAudit, SqliteLog,
    copy::{check, copy},
};

use crate::{
    log::{self, LogArguments},
    resumption::ResumptionCommand,
};

#[derive(Subcommand)]
pub enum LedgerCommand {
    /// Copy a log to another backend, and verify the copy. Continues a copy that was interrupted.
    Copy(CopyLog),
    /// Write a log to a file for `strongroom-replay`. The server can run meanwhile.
    Export(Export),
    /// Back up a log on SQLite to a file. The server can run meanwhile.
    Backup(Backup),
    /// Restore a log on SQLite from a backup.
    Restore(Restore),
    /// Add the entries that a restored log lacks, from a signer's copy.
    Recover(Recover),
    /// Continue a log from an earlier entry, if all copies of the later ones are lost. A quorum must
    /// agree.
    #[command(subcommand)]
    Resumption(ResumptionCommand),
}

impl LedgerCommand {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        match self {
            Self::Copy(copy) => copy.run(say),
            Self::Export(export) => export.run(say),
            Self::Backup(backup) => backup.run(say),
            Self::Restore(restore) => restore.run(say),
            Self::Recover(recover) => recover.run(say),
            Self::Resumption(resumption) => resumption.run(say),
        }
    }
}

/// A counter of entries in the terminal, which disappears when it is dropped.
struct Progress(ProgressBar);

impl Progress {
    /// Shows progress on standard error, if that is a terminal.
    fn new(action: &'static str) -> Self {
        let bar = ProgressBar::new_spinner().with_message(action);
        if let Ok(style) = ProgressStyle::with_template("{spinner} {msg} {pos} ({per_sec})") {
            bar.set_style(style);
        }
        if !std::io::stderr().is_terminal() {
            bar.set_draw_target(ProgressDrawTarget::hidden());
        }
        Self(bar)
    }

    fn show(&self, position: Position) {
        self.0.set_position(position.get());
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}

#[derive(Args)]
pub struct CopyLog {
    /// The log to copy: a path, `sqlite:PATH`, `postgres://…` or `kurrentdb://…`. Stop its server first.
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
    pub(super) fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let source_location = log::location(&self.from)?;
        let target_location = log::location(&self.to)?;
        let copied = wait_for(async {
            // The source is read completely first, so that a damaged one creates no target.
            let mut source = log::audit(&source_location, self.from_password_file.as_ref()).await?;
            check(source.as_mut()).await?;
            let target = log::open(&target_location, self.to_password_file.as_ref()).await?;
            let progress = Progress::new("copied");
            Ok(copy(source.as_mut(), target.as_ref(), |position| progress.show(position)).await?)
        })?;
        say.json(&json!({
            "copied": copied.entries,
            "answers": copied.outcomes,
            "head": copied.head,
            "tree": { "size": copied.tree.size, "root": copied.tree.root },
        }))
    }
}

#[derive(Args)]
pub struct Export {
    /// The log: a path, `sqlite:PATH`, `postgres://…` or `kurrentdb://…`. Its server can run meanwhile.
    #[arg(long, value_name = "LOCATION")]
    from: String,
    /// File with the log database's password. Its mode must be 0600.
    #[arg(long, value_name = "FILE")]
    from_password_file: Option<PathBuf>,
    /// Where to write the export: a new file.
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
}

impl Export {
    pub(super) fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let location = log::location(&self.from)?;
        let entries = wait_for(async {
            let mut log = log::audit(&location, self.from_password_file.as_ref()).await?;
            write_export(log.as_mut(), &self.to).await
        })?;
        say.json(&json!({ "export": self.to, "entries": entries }))
    }
}

/// Writes all entries to a new file. Returns their number.
async fn write_export(log: &mut dyn RawLog, path: &Path) -> Result<u64> {
    let file = File::create_new(path).map_err(ExportError::Io)?;
    let mut writer = Writer::new(BufWriter::new(&file));
    let progress = Progress::new("exported");
    let mut after = 0;
    let mut entries = 0_u64;
    loop {
        let page = log.raw_after(after, PAGE_LIMIT).await?;
        let Some(last) = page.last() else { break };
        after = last.stored_position;
        for row in &page {
            writer.write(&row.entry, &row.payload)?;
            entries = entries.saturating_add(1);
        }
        progress.show(Position::new(entries).unwrap_or(Position::LAST));
    }
    writer.finish()?;
    file.sync_all().map_err(ExportError::Io)?;
    Ok(entries)
}

#[derive(Args)]
pub struct Backup {
    /// The server's data directory. The server can run meanwhile.
    #[arg(long)]
    data: PathBuf,
    /// Where to write the backup: a new file.
    #[arg(long)]
    to: PathBuf,
}

impl Backup {
    pub(super) fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let directory = DataDirectory::open(&self.data)?;
        let head = SqliteAudit::open_read_only(directory.log())?.backup(&self.to)?;
        say.json(&json!({ "backup": self.to, "head": head }))
    }
}

#[derive(Args)]
pub struct Restore {
    /// The backup. It isn't changed.
    #[arg(long)]
    from: PathBuf,
    /// The server's data directory. It must not contain a log.
    #[arg(long)]
    data: PathBuf,
}

impl Restore {
    pub(super) fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let directory = DataDirectory::open(&self.data)?;
        let head = SqliteLog::restore(&self.from, &directory.log())?;
        say.json(&json!({
            "restored": directory.log(),
            "head": head,
            "next": "entries behind this head may be missing: `strongroom ledger recover` takes \
                     them from a signer's copy; signers and witnesses refuse the log until then",
        }))
    }
}

#[derive(Args)]
pub struct Recover {
    /// The server's data directory. Stop the server first.
    #[arg(long)]
    data: PathBuf,
    #[command(flatten)]
    log: LogArguments,
    /// A signer's `log.jsonl`, or an export.
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
}

impl Recover {
    pub(super) fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let copied = wait_for(async {
            let directory = DataDirectory::open(&self.data)?;
            let target = self.log.open(&directory).await?;
            let mut source = ExportFile::open(&self.from)?;
            let progress = Progress::new("recovered");
            Ok(copy(&mut source, target.as_ref(), |position| progress.show(position)).await?)
        })?;
        say.json(&json!({
            "recovered": copied.entries,
            "head": copied.head,
            "tree": { "size": copied.tree.size, "root": copied.tree.root },
            "lost": "answers to idempotency keys of the recovered entries: a repeated request of \
                     those is decided anew",
        }))
    }
}
