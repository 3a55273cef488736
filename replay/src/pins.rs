//! Command-line options for a log's location and its *pins*, the values that the auditor obtained
//! out of band. Without pins, a truncated or rewritten log can appear valid.

use crate::output::warn_of_findings;
use clap::Args;
use std::path::PathBuf;
use strongroom_domain::RecordedEntry;
use strongroom_eventlog::{Digest, Head};
use strongroom_replay::{
    CheckedEntry, Expected, Fault, LogFinding, LogSource, OriginError, Verifier, Witnessed,
    read_checkpoint, read_policy, walk,
};

#[derive(Args)]
pub(crate) struct LogArguments {
    /// The server's SQLite file, an export, or the URL of a database
    source: String,
    /// File with the database's password, mode 0600
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
}

impl LogArguments {
    pub(crate) fn open(&self) -> Result<LogSource, LogFinding> {
        open(&self.source, self.password_file.clone())
    }
}

pub(crate) fn open(place: &str, password_file: Option<PathBuf>) -> Result<LogSource, LogFinding> {
    LogSource::open(place, password_file).map(LogSource::with_progress)
}

// The arguments of each command that verifies a log.
#[derive(Args)]
pub(crate) struct PinnedLog {
    #[command(flatten)]
    pub(crate) place: LogArguments,
    #[command(flatten)]
    pub(crate) pins: Pins,
}

impl PinnedLog {
    /// See [`walk`]. Findings go to standard error, because the command has a result of its own.
    pub(crate) fn walk(
        &self,
        until: impl FnMut(&RecordedEntry) -> bool,
        each: impl FnMut(CheckedEntry<'_>) -> Result<(), LogFinding>,
    ) -> Result<Verifier, LogFinding> {
        let verifier = walk(self.place.open()?, self.pins.expected()?, until, each)?;
        warn_of_findings(verifier.findings());
        Ok(verifier)
    }

    /// Verifies the whole log, and calls `each` for every valid entry.
    pub(crate) fn walk_all(
        &self,
        each: impl FnMut(CheckedEntry<'_>) -> Result<(), LogFinding>,
    ) -> Result<Verifier, LogFinding> {
        self.walk(|_| false, each)
    }
}

#[derive(Args)]
pub(crate) struct Pins {
    /// The log's genesis hash, from an independent source. Without it, any valid log is accepted
    #[arg(long, value_name = "HASH")]
    pub(crate) genesis: Option<Digest>,
    /// An entry that the log must contain, from an independent source. Without it or a checkpoint,
    /// truncation can't be detected
    #[arg(long, value_name = "POSITION:LEAF")]
    expect_head: Option<Head>,
    /// File with a checkpoint that the log must contain, from the server or a witness
    #[arg(long, value_name = "FILE", requires = "policy")]
    checkpoint: Option<PathBuf>,
    /// File with the witnesses and log keys that you trust (C2SP tlog-policy). Obtain it
    /// independently of the server
    #[arg(long, value_name = "FILE", requires = "checkpoint")]
    policy: Option<PathBuf>,
}

impl Pins {
    /// Returns `true` if a head or checkpoint is pinned. Otherwise truncation can't be detected.
    pub(crate) const fn have_end(&self) -> bool {
        self.expect_head.is_some() || self.checkpoint.is_some()
    }

    pub(crate) fn expected(&self) -> Result<Expected, LogFinding> {
        let seen = match (&self.checkpoint, &self.policy) {
            (Some(checkpoint), Some(policy)) => {
                let witnessed = read_checkpoint(checkpoint, &read_policy(policy)?)?;
                let origin = witnessed.origin().parse().map_err(|error: OriginError| {
                    LogFinding::in_file(Fault::BadCheckpoint, checkpoint, error)
                })?;
                Some(Witnessed { origin, tree: witnessed.head() })
            }
            // clap requires both or neither.
            (_, _) => None,
        };
        Ok(Expected { genesis: self.genesis, head: self.expect_head, seen })
    }
}
