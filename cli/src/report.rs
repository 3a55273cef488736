//! `strongroom report`: shows the audit controls as the server evaluates them. The signed report
//! for auditors comes from `strongroom-server report export`, which verifies the log itself.

use anyhow::Result;
use clap::Subcommand;
use strongroom_terminal::{CliOutput, Table, counted};

use crate::{fields::Fields as _, session::Session};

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
        let report = session.get("/controls")?;
        let mut controls = Table::new(&["CONTROL", "CHECKED", "RESULT"]);
        let mut exceptions = Table::new(&["CONTROL", "ENTRY", "EXCEPTION"]);
        for control in report.items("controls") {
            let found = control.items("exceptions_found");
            let result =
                if found.is_empty() { "ok".to_owned() } else { counted(found.len(), "exception") };
            controls.row([control.text("id"), control.text("size"), result]);
            for exception in found {
                let text = format!("{}: {}", exception.text("subject"), exception.text("reason"));
                exceptions.row([control.text("id"), exception.text("position"), text]);
            }
        }
        // The server evaluates the controls periodically, so the newest entries may be missing.
        let entry = report.text("log.after.size");
        let (from, to) = (report.time("period.from"), report.time("period.to"));
        stdout.report(
            &report,
            format!("From {from} to {to}, as of log entry {entry}\n\n{controls}\n{exceptions}")
                .trim_end(),
        )
    }
}
