//! `strongroom discrepancy`: the differences that reconciliation found between the ledger and the
//! chains.

use anyhow::Result;
use clap::Subcommand;
use strongroom_api_types::{
    DiscrepancyRow, requests::StatedReason, responses::DiscrepancyResolved,
};
use strongroom_domain::IdOrLabel;
use strongroom_terminal::CliOutput;

use crate::{
    display::{optional, short_id, time},
    lookup::with_advice,
    session::{ListLimit, Session, report_list},
};

#[derive(Subcommand)]
pub(crate) enum DiscrepancyCommand {
    /// List discrepancies, and their explanations.
    #[command(after_help = "Example:\n  strongroom discrepancy list")]
    List(ListLimit),
    /// Record the explanation of a discrepancy.
    #[command(after_help = "Example:\n  \
        strongroom discrepancy resolve 9e0f1a2b --reason \"The node was out of sync\"")]
    Resolve {
        /// The discrepancy's ID.
        discrepancy: IdOrLabel,
        /// The explanation. Omit personal data: it can't be deleted from the log.
        #[arg(long)]
        reason: String,
    },
}

impl DiscrepancyCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::List(limit) => {
                let rows =
                    session.newest_rows::<DiscrepancyRow>("/discrepancies", &[], limit, stdout)?;
                let headings = ["ID", "FOUND", "OWNER", "ABOUT", "EXPLANATION"];
                report_list(stdout, &rows, "discrepancies", headings, |row| {
                    [
                        short_id(row.discrepancy),
                        time(row.found_at),
                        session.user_name(row.owner),
                        row.about.clone(),
                        optional(row.reason.as_ref()),
                    ]
                })
            }
            Self::Resolve { discrepancy, reason } => {
                let rows = session.all_rows::<DiscrepancyRow>("/discrepancies", &[])?;
                let ids = rows.iter().map(|row| row.discrepancy);
                let id = discrepancy.resolve("discrepancy", ids.map(|id| (id, None::<&str>)));
                let id = id.map_err(|error| with_advice(&error, "discrepancy"))?;
                let path = format!("/discrepancies/{id}/resolve");
                let request = StatedReason { reason: reason.clone() };
                let resolved = session.post::<DiscrepancyResolved>(&path, &request)?;
                stdout.report(&resolved, format_args!("Resolved discrepancy {}.", short_id(id)))
            }
        }
    }
}
