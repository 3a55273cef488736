//! `strongroom account`: opens client accounts and house accounts.

use anyhow::Result;
use clap::{Args, Subcommand};
use serde_json::json;
use strongroom_domain::{Asset, ClientId, account::AccountKind, policy::Label};
use strongroom_terminal::{CliOutput, parse_label};

use crate::UserConfigFile;

/// The subcommands of `strongroom account`.
#[derive(Subcommand)]
pub enum AccountCommand {
    /// Open a client account or a house account.
    #[command(after_help = "Example: strongroom account create ethereum/eth --house --label Gas")]
    Create {
        /// The account's asset, such as bitcoin/btc.
        asset: Asset,
        /// The ID of the client that owns the account. Default: a new client.
        #[arg(long)]
        client: Option<ClientId>,
        /// Selects a client account or a house account.
        #[command(flatten)]
        kind: AccountKindOption,
        /// A name for the account.
        #[arg(long, value_parser = parse_label)]
        label: Option<Label>,
        /// A name for the client. Omit personal data: it can't be deleted from the log.
        #[arg(long, value_name = "LABEL", value_parser = parse_label)]
        client_label: Option<Label>,
    },
}

/// The `--house` option of the commands that open an account.
#[derive(Args)]
pub struct AccountKindOption {
    /// Open a house account, which holds the institution's own funds and is not a liability in
    /// proofs of reserves. This can't be changed later, and must be the same for all accounts of a
    /// client.
    #[arg(long)]
    house: bool,
}

impl AccountKindOption {
    pub(crate) const fn get(&self) -> AccountKind {
        if self.house { AccountKind::House } else { AccountKind::Client }
    }
}

impl AccountCommand {
    /// Sends the request, and prints the server's response.
    pub fn run(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        let Self::Create { asset, client, kind, label, client_label } = self;
        let request = json!({
            "asset": asset, "client_id": client, "kind": kind.get(), "label": label,
            "client_label": client_label,
        });
        stdout.json(&config.post("/accounts", &request)?)
    }
}
