//! `strongroom reserves`. The commands that need the server's keys are in `strongroom-server`.

use anyhow::Result;
use clap::Subcommand;
use serde_json::json;
use strongroom_domain::Digest;

use crate::{CliOutput, UserConfigFile};

#[derive(Subcommand)]
pub enum ReservesRequest {
    /// Ask a quorum to prove what clients are owed and what wallets hold. Once users have approved, the server counts
    /// both, and the wallets' keys sign.
    Open {
        #[command(flatten)]
        config: UserConfigFile,
    },
    /// Show all proofs, and what the open one waits for.
    Status {
        #[command(flatten)]
        config: UserConfigFile,
    },
    /// Close a proof, so that its totals can be published.
    Seal {
        /// The proof's number.
        epoch: u32,
        /// How many wallets to leave out, because their keys have not signed. `status` says how many there are.
        #[arg(long, default_value_t = 0)]
        without: usize,
        /// Publish commitments instead of totals. This is their hash, which `hide` has printed.
        #[arg(long, value_name = "HASH")]
        hidden: Option<Digest>,
        #[command(flatten)]
        config: UserConfigFile,
    },
    /// Give a proof up.
    Abort {
        /// The proof's number.
        epoch: u32,
        /// The reason. Omit personal data: it can't be deleted from the log.
        #[arg(long)]
        reason: String,
        #[command(flatten)]
        config: UserConfigFile,
    },
    /// Record what came of a sealed proof.
    Remark {
        /// The proof's number.
        epoch: u32,
        /// `delivered`: every client was given their file. `confirmed` and `disputed` are for auditors and regulators.
        #[arg(value_parser = ["delivered", "confirmed", "disputed"])]
        remark: String,
        /// An explanation. Omit personal data: it can't be deleted from the log.
        #[arg(long)]
        reason: String,
        #[command(flatten)]
        config: UserConfigFile,
    },
}

impl ReservesRequest {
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
