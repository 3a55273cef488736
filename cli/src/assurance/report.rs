//! `strongroom report`: shows the audit controls as the server evaluates them. The signed report
//! for auditors comes from `strongroom-server report export`, which verifies the log itself.

use anyhow::Result;
use clap::Subcommand;
use strongroom_api_types::evidence::{CheckedControl, EvidenceReport};
use strongroom_terminal::{CliOutput, Lines, Table, counted};

use crate::{
    Received,
    display::{optional, time},
    session::Session,
};

#[derive(Subcommand)]
pub(crate) enum ReportCommand {
    /// Evaluate the audit controls for the current quarter.
    ///
    /// For a signed report on any period, run `strongroom-server report export` on the server.
    #[command(after_help = "Example:\n  strongroom report generate")]
    Generate,
}

impl ReportCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let Self::Generate = self;
        let report: Received<EvidenceReport> = session.get("/controls")?;
        let mut controls = Table::new(&["CONTROL", "CHECKED", "RESULT"]);
        let mut exceptions = Table::new(&["CONTROL", "ENTRY", "EXCEPTION"]);
        for CheckedControl { control, size, exceptions_found: found, .. } in &report.controls {
            let result =
                if found.is_empty() { "ok".to_owned() } else { counted(found.len(), "exception") };
            controls.row([control.id.clone(), size.to_string(), result]);
            for exception in found {
                let text =
                    format!("{}: {}", exception.subject, optional(exception.reason.as_ref()));
                exceptions.row([control.id.clone(), exception.position.to_string(), text]);
            }
        }
        // The server evaluates the controls periodically, so the newest entries may be missing.
        let entry = report.log.after.size;
        let (from, to) = (time(report.period.from), time(report.period.to));
        let heading = Lines::from(format_args!("From {from} to {to}, as of log entry {entry}"));
        stdout.report(&report, heading.and_paragraph(controls).and_paragraph(exceptions))
    }
}
