//! `strongroom freeze`: a security officer blocks withdrawals at once, and a quorum lifts the block.

use anyhow::Result;
use clap::{ArgGroup, Args, Subcommand};
use serde_json::{Value, json};
use strongroom_domain::{IdOrLabel, Network, UserId};
use strongroom_terminal::{CliOutput, counted};

use crate::{
    fields::{Fields as _, unless_empty},
    lookup::{CLIENT, FREEZE, WALLET},
    session::{ListLimit, Session, report_list},
};

#[derive(Subcommand)]
pub(crate) enum FreezeCommand {
    /// Freeze a client, a wallet, an address or everything.
    ///
    /// It takes effect at once, and only a quorum can lift it. Requires the security officer role.
    /// If the server may be compromised, use `strongroom halt` instead.
    #[command(after_help = "Examples:\n  \
        strongroom freeze create --client \"Aurora Capital\" --reason \"Account takeover\"\n  \
        strongroom freeze create --everything --reason \"Unexplained shortfall\"")]
    Create(CreateFreeze),
    /// List the freezes in force.
    #[command(after_help = "Example:\n  strongroom freeze list")]
    List {
        /// Also list those that were lifted.
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        limit: ListLimit,
    },
    /// Propose to lift freezes.
    #[command(after_help = "Example:\n  strongroom freeze lift 5e9f0a1b")]
    Lift {
        /// The IDs of the freezes.
        #[arg(value_name = "FREEZE", required = true)]
        freezes: Vec<IdOrLabel>,
    },
}

#[derive(Args)]
#[command(group(ArgGroup::new("scope").required(true)))]
pub(crate) struct CreateFreeze {
    /// Freeze this client's transfers.
    #[arg(long, group = "scope")]
    client: Option<IdOrLabel>,
    /// Freeze transfers from this wallet.
    #[arg(long, group = "scope")]
    wallet: Option<IdOrLabel>,
    /// Freeze transfers to this address.
    #[arg(long, group = "scope", requires = "network")]
    address: Option<String>,
    /// The address's network.
    #[arg(long, conflicts_with_all = ["client", "wallet", "everything"])]
    network: Option<Network>,
    /// Freeze all transfers.
    #[arg(long, group = "scope")]
    everything: bool,
    /// The reason. Omit personal data: it can't be deleted from the log.
    #[arg(long)]
    reason: String,
}

impl FreezeCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Create(create) => create.run(session, stdout),
            Self::List { all, limit } => {
                let state = (!all).then(|| "in_force".to_owned());
                let rows = session.newest_rows("/freezes", &[("state", state)], limit, stdout)?;
                let headings = ["ID", "COVERS", "STATE", "SINCE", "SET BY", "REASON"];
                report_list(stdout, &rows, "freezes", headings, |freeze| {
                    [
                        freeze.short_id("freeze"),
                        covers(session, freeze.at("scope")),
                        freeze.words("state"),
                        freeze.time("set_at"),
                        session.user_name(freeze.at("set_by")),
                        if freeze.text("set_by") == UserId::SERVER.to_string() {
                            "The log was rolled back, so withdrawals can be paid twice".to_owned()
                        } else {
                            freeze.text("reason")
                        },
                    ]
                })
            }
            Self::Lift { freezes } => {
                let ids = session.find_all(&FREEZE, freezes)?;
                let action = format!("lift {}", counted(ids.len(), "freeze"));
                session.propose(&json!({ "unfreeze": { "freezes": ids } }), &action, stdout)
            }
        }
    }
}

impl CreateFreeze {
    fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let scope = match (&self.client, &self.wallet, &self.address) {
            (Some(client), ..) => json!({ "client": session.find(&CLIENT, client)? }),
            (_, Some(wallet), _) => json!({ "wallet": session.find(&WALLET, wallet)? }),
            (.., Some(address)) => {
                json!({ "destination": { "network": self.network, "address": address } })
            }
            (None, None, None) => json!("everything"),
        };
        let freeze = session.post("/freezes", json!({ "scope": scope, "reason": self.reason }))?;
        let text = format!(
            "Froze {}. The freeze is {}{}.",
            covers(session, &scope),
            freeze.short_id("freeze"),
            unless_empty(&freeze.text("position"), |position| format!(", in log entry {position}"))
        );
        stdout.report(&freeze, text)?;
        let id = freeze.suffix("freeze");
        stdout.hint(format_args!("To propose lifting it, run: strongroom freeze lift {id}"));
        Ok(())
    }
}

/// Describes a freeze's scope with names instead of IDs.
fn covers(session: &Session, scope: &Value) -> String {
    if let Some(client) = scope.get("client") {
        format!("the transfers of client {}", session.describe_client(client))
    } else if let Some(wallet) = scope.get("wallet") {
        format!("the transfers from wallet {}", session.name_of(&WALLET, wallet))
    } else if let Some(destination) = scope.get("destination") {
        format!(
            "the transfers to {} on {}",
            destination.text("address"),
            destination.text("network")
        )
    } else {
        "all transfers".to_owned()
    }
}
