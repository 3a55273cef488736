//! `strongroom discrepancy`: the differences that reconciliation found between the ledger and the
//! chains.

use anyhow::Result;
use clap::Subcommand;
use strongroom_api_types::{
    DiscrepancyRow,
    objects::Wallet,
    requests::StatedReason,
    responses::{AdmittedAsset, DiscrepancyResolved, ListPage},
};
use strongroom_domain::{IdOrLabel, reconciliation::DiscrepancyKind};
use strongroom_terminal::CliOutput;

use crate::{
    display::{amount, joined, optional, short_id, time},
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
                let headings = ["ID", "FOUND", "OWNER", "ABOUT", "MISSING", "EXPLANATION"];
                report_list(stdout, &rows, "discrepancies", headings, |row| {
                    let (about, missing) = describe(session, &row.kind);
                    [
                        short_id(row.discrepancy),
                        time(row.found_at),
                        session.user_name(row.owner),
                        about,
                        missing,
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

/// Returns what was compared, and what is missing where.
fn describe(session: &Session, kind: &DiscrepancyKind) -> (String, String) {
    let DiscrepancyKind::Balance { wallet, asset, largest, block, .. } = kind else {
        return (kind.about().to_string(), String::new());
    };
    let assets = session.get_for_display::<ListPage<AdmittedAsset>>("/assets");
    let id = asset.without_item().to_string();
    let decimals = assets.and_then(|page| Some(page.data.iter().find(|it| it.id == id)?.decimals));
    let places = largest.iter().map(|missing| {
        let quantity = decimals.map_or_else(
            || format!("{} base units", missing.amount),
            |decimals| amount(Some(&missing.amount.with_decimals(decimals)), *asset),
        );
        let utxo = missing.utxo.as_ref();
        let place = utxo.map_or_else(|| missing.address.to_string(), ToString::to_string);
        format!("{quantity} at {place}")
    });
    let about = format!("{} in {}", asset.symbol(), session.name_of::<Wallet>(*wallet));
    (about, format!("{}, after block {}", joined(places), block.height))
}
