//! `strongroom deposit`: lists and shows deposits.

use anyhow::Result;
use clap::Subcommand;
use serde_json::Value;
use strongroom_domain::IdOrLabel;
use strongroom_terminal::{CliOutput, Table};

use crate::{
    fields::{Fields as _, unless_empty},
    lookup::{CLIENT, DEPOSIT, WALLET},
    session::{ListLimit, Session, report_list},
};

#[derive(Subcommand)]
pub(crate) enum DepositCommand {
    /// List deposits, and what each pending one is waiting for.
    #[command(after_help = "Example:\n  strongroom deposit list --client \"Aurora Capital\"")]
    List {
        /// Only those in this state, such as confirming, pending_screening or credited.
        #[arg(long)]
        state: Option<String>,
        /// Only those of this client.
        #[arg(long)]
        client: Option<IdOrLabel>,
        /// Only those of this on-chain transaction.
        #[arg(long)]
        txid: Option<String>,
        #[command(flatten)]
        limit: ListLimit,
    },
    /// Show a deposit.
    #[command(after_help = "Example:\n  strongroom deposit show 7c8d9e0f")]
    Show {
        /// The deposit's ID.
        deposit: IdOrLabel,
    },
}

impl DepositCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::List { state, client, txid, limit } => {
                let client = session.find_optional(&CLIENT, client.as_ref())?;
                let filters =
                    [("state", state.clone()), ("client_id", client), ("txid", txid.clone())];
                let rows = session.newest_rows("/deposits", &filters, limit, stdout)?;
                let headings = ["ID", "SEEN", "AMOUNT", "CLIENT", "STATE", "DETAIL"];
                report_list(stdout, &rows, "deposits", headings, |deposit| {
                    [
                        deposit.short_id("id"),
                        deposit.time("created_at"),
                        deposit.amount("amount"),
                        session.name_of(&CLIENT, deposit.at("client_id")),
                        deposit.words("state"),
                        waiting_for(deposit),
                    ]
                })
            }
            Self::Show { deposit } => {
                let (id, deposit) = session.fetch(&DEPOSIT, deposit)?;
                let fields = Table::fields([
                    ("ID", id.to_string()),
                    ("State", deposit.words("state")),
                    ("Detail", waiting_for(&deposit)),
                    ("Amount", deposit.amount("amount")),
                    ("Client", session.name_of(&CLIENT, deposit.at("client_id"))),
                    ("Wallet", session.name_of(&WALLET, deposit.at("wallet_id"))),
                    ("Address", deposit.text("address")),
                    ("From", deposit.text("source_addresses")),
                    ("Txid", deposit.text("txid")),
                    ("Block", deposit.text("block_height")),
                    ("Seen", deposit.time("created_at")),
                ]);
                stdout.report(&deposit, fields)
            }
        }
    }
}

fn waiting_for(deposit: &Value) -> String {
    let reason = deposit.text("unverified.state_reason.message");
    if !reason.is_empty() {
        return reason;
    }
    let required = deposit.text("unverified.required_confirmations");
    let confirmations = deposit.text("unverified.confirmations");
    unless_empty(&confirmations, |count| format!("{count} of {required} confirmations"))
}
