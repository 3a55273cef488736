//! `strongroom reserves`: runs proofs of reserves. The commands that need the server's keys are in
//! `strongroom-server`.

use anyhow::Result;
use clap::Subcommand;
use serde_json::json;
use strongroom_domain::Digest;
use strongroom_terminal::CliOutput;

use crate::UserConfigFile;

/// The subcommands of `strongroom reserves`.
#[derive(Subcommand)]
pub enum ReservesRequest {
    /// Propose a proof of reserves.
    ///
    /// Once it is approved, the server totals what clients are owed and what wallets hold, and the
    /// wallets' keys sign.
    Open {
        /// The user's configuration file.
        #[command(flatten)]
        config: UserConfigFile,
    },
    /// Show all proofs, and what the open one is waiting for.
    Status {
        /// The user's configuration file.
        #[command(flatten)]
        config: UserConfigFile,
    },
    /// Seal a proof, so that its totals can be published.
    Seal {
        /// The proof's number.
        epoch: u32,
        /// The number of wallets to leave out because their keys haven't signed, as reported by
        /// `status`.
        #[arg(long, default_value_t = 0)]
        without: usize,
        /// Publish commitments instead of totals. Pass the hash printed by
        /// `strongroom-server reserves hide`.
        #[arg(long, value_name = "HASH")]
        hidden: Option<Digest>,
        /// The user's configuration file.
        #[command(flatten)]
        config: UserConfigFile,
    },
    /// Abort a proof.
    Abort {
        /// The proof's number.
        epoch: u32,
        /// The reason. Omit personal data: it can't be deleted from the log.
        #[arg(long)]
        reason: String,
        /// The user's configuration file.
        #[command(flatten)]
        config: UserConfigFile,
    },
    /// Record the outcome of a sealed proof.
    Remark {
        /// The proof's number.
        epoch: u32,
        /// `delivered` means that every client has received their file. `confirmed` and `disputed`
        /// are for auditors and regulators.
        #[arg(value_parser = ["delivered", "confirmed", "disputed"])]
        remark: String,
        /// An explanation. Omit personal data: it can't be deleted from the log.
        #[arg(long)]
        reason: String,
        /// The user's configuration file.
        #[command(flatten)]
        config: UserConfigFile,
    },
}

impl ReservesRequest {
    /// Sends the request, and prints the server's response.
    pub fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let response = match self {
            Self::Open { config } => config.propose(&json!({ "prove_reserves": {} })),
            Self::Status { config } => config.get("/reserves"),
            Self::Seal { epoch, without, hidden, config } => {
                let request = json!({ "epoch": epoch, "unproven": without, "hidden": hidden });
                config.post("/reserves/seal", &request)
            }
            Self::Abort { epoch, reason, config } => {
                let request = json!({ "epoch": epoch, "reason": reason });
                config.post("/reserves/abort", &request)
            }
            Self::Remark { epoch, remark, reason, config } => {
                let request = json!({ "epoch": epoch, "remark": remark, "reason": reason });
                config.post("/reserves/remarks", &request)
            }
        };
        stdout.json(&response?)
    }
}
