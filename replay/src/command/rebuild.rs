//! `rebuild`: creates a read model from a log, verifying each entry before applying it.

use super::verify::print_verdict;
use crate::{output::CommandOutput, pins::PinnedLog};
use clap::Args;
use std::path::{Path, PathBuf};
use strongroom_eventlog::Position;
use strongroom_projections::Rebuild as NewReadModel;
use strongroom_replay::{LogFinding, Verifier};

#[derive(Args)]
pub(crate) struct Rebuild {
    #[command(flatten)]
    log: PinnedLog,
    /// File to create. A server can use it as its `read.db`
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

impl Rebuild {
    pub(crate) fn run(&self, output: &CommandOutput) -> Result<u8, LogFinding> {
        let verdict = rebuild(&self.log, &self.out, Position::LAST)?.finish()?;
        Ok(print_verdict(&verdict, &self.log.pins, output))
    }
}

/// Creates a read model at `out` from the entries up to `last`. If the log has a fault, the file is
/// removed.
pub(super) fn rebuild(log: &PinnedLog, out: &Path, last: Position) -> Result<Verifier, LogFinding> {
    let mut model = NewReadModel::create(out).map_err(|error| LogFinding::io(out, error))?;
    let walked = log.walk(
        |recorded| recorded.head.position > last,
        |checked| {
            let pushed = model.push(checked.recorded.clone(), checked.actor().to_owned());
            pushed.map_err(|error| LogFinding::io(out, error))
        },
    );
    let finished = walked.and_then(|verifier| {
        model.finish().map_err(|error| LogFinding::io(out, error))?;
        Ok(verifier)
    });
    // Removal is safe, because this function created the file.
    finished.inspect_err(|_| drop(std::fs::remove_file(out)))
}
