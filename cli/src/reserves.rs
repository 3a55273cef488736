//! `strongroom reserves`: runs proofs of reserves. The commands that need the server's keys are in
//! `strongroom-server`.

use anyhow::Result;
use clap::Subcommand;
use serde_json::json;
use strongroom_domain::Digest;
use strongroom_terminal::CliOutput;

use crate::{
    fields::Fields as _,
    session::{ListLimit, Session, report_list},
};

#[derive(Subcommand)]
pub(crate) enum ReservesCommand {
    /// Propose a proof of reserves.
    ///
    /// Once it is approved, the server totals what clients are owed and what wallets hold, and the
    /// wallets' keys sign.
    #[command(after_help = "Example:\n  strongroom reserves start")]
    Start,
    /// List the proofs, and what the open one is waiting for.
    #[command(after_help = "Example:\n  strongroom reserves status")]
    Status(ListLimit),
    /// Finalize a proof, so that its totals can be published.
    ///
    /// Then run `strongroom-server reserves export` on the server.
    #[command(after_help = "Example:\n  strongroom reserves finalize 3")]
    Finalize {
        /// The proof's number.
        epoch: u32,
        /// The number of wallets to leave out because their keys haven't signed, as reported by
        /// `status`.
        #[arg(long, value_name = "WALLETS", default_value_t = 0)]
        without: usize,
        /// Publish commitments instead of totals. Pass the hash printed by
        /// `strongroom-server reserves hide`.
        #[arg(long, value_name = "SHA256")]
        hidden: Option<Digest>,
    },
    /// Abort a proof.
    #[command(after_help = "Example:\n  strongroom reserves abort 3 --reason \"A signer is down\"")]
    Abort {
        /// The proof's number.
        epoch: u32,
        /// The reason. Omit personal data: it can't be deleted from the log.
        #[arg(long)]
        reason: String,
    },
    /// Record the outcome of a sealed proof.
    #[command(after_help = "Example:\n  \
        strongroom reserves annotate 3 delivered --reason \"Sent to all clients\"")]
    Annotate {
        /// The proof's number.
        epoch: u32,
        /// `delivered` means that every client has received their file. `confirmed` and `disputed`
        /// are for auditors and regulators.
        #[arg(value_parser = ["delivered", "confirmed", "disputed"])]
        remark: String,
        /// An explanation. Omit personal data: it can't be deleted from the log.
        #[arg(long)]
        reason: String,
    },
}

impl ReservesCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (path, request, done) = match self {
            Self::Start => {
                return session.propose(
                    &json!({ "prove_reserves": {} }),
                    "prove the reserves",
                    stdout,
                );
            }
            Self::Status(limit) => {
                let rows = session.newest_rows("/reserves", &[], limit, stdout)?;
                let headings = ["PROOF", "COUNTED", "STATE", "UNPROVEN WALLETS", "DETAIL"];
                return report_list(
                    stdout,
                    &rows,
                    "proofs of reserves yet. One that awaits its quorum is in `strongroom approval list`",
                    headings,
                    |proof| {
                        let detail = proof.text("state_reason.message") + &proof.text("reason");
                        [
                            proof.text("epoch"),
                            proof.time("opened_at"),
                            proof.text("state"),
                            proof.text("unproven"),
                            detail,
                        ]
                    },
                );
            }
            Self::Finalize { epoch, without, hidden } => {
                let request = json!({ "epoch": epoch, "unproven": without, "hidden": hidden });
                (
                    "/reserves/seal",
                    request,
                    format!("Finalized proof {epoch}. Its state is now `sealed`."),
                )
            }
            Self::Abort { epoch, reason } => {
                let request = json!({ "epoch": epoch, "reason": reason });
                ("/reserves/abort", request, format!("Aborted proof {epoch}."))
            }
            Self::Annotate { epoch, remark, reason } => {
                let request = json!({ "epoch": epoch, "remark": remark, "reason": reason });
                ("/reserves/remarks", request, format!("Recorded proof {epoch} as {remark}."))
            }
        };
        stdout.report(&session.post(path, request)?, done)
    }
}
