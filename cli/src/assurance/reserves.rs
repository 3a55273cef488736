//! `strongroom reserves`: runs proofs of reserves. The commands that need the server's keys are in
//! `strongroom-server`.
//!
//! Proofs are numbered (`epoch`).

use anyhow::Result;
use clap::Subcommand;
use strongroom_api_types::{
    ReservesRow,
    requests::{AbortReserves, RemarkReserves, SealReserves},
    responses::{ReservesClosed, ReservesRemarked},
};
use strongroom_domain::{Digest, proposal::ProveReserves};
use strongroom_terminal::CliOutput;

use crate::{
    arguments::parse_argument,
    display::{message, optional, time},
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
    /// Seal a proof, so that its totals can be published.
    ///
    /// Then run `strongroom-server reserves export` on the server.
    #[command(after_help = "Example:\n  strongroom reserves seal 3")]
    Seal {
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
    /// Add a remark to a sealed proof.
    #[command(after_help = "Example:\n  \
        strongroom reserves remark 3 delivered --reason \"Sent to all clients\"")]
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
    },
}

impl ReservesCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Start => session.propose(ProveReserves {}, "prove the reserves", stdout),
            Self::Status(limit) => status(session, limit, stdout),
            &Self::Seal { epoch, without, hidden } => {
                let request = SealReserves { epoch, unproven: without, hidden };
                let sealed = session.post::<ReservesClosed>("/reserves/seal", &request)?;
                stdout.report(&sealed, format!("Sealed proof {epoch}."))
            }
            Self::Abort { epoch, reason } => {
                let request = AbortReserves { epoch: *epoch, reason: reason.clone() };
                let aborted = session.post::<ReservesClosed>("/reserves/abort", &request)?;
                stdout.report(&aborted, format!("Aborted proof {epoch}."))
            }
            Self::Remark { epoch, remark, reason } => {
                let request = RemarkReserves {
                    epoch: *epoch,
                    remark: parse_argument("remark", remark)?,
                    reason: reason.clone(),
                };
                let recorded = session.post::<ReservesRemarked>("/reserves/remarks", &request)?;
                stdout.report(&recorded, format!("Recorded proof {epoch} as {remark}."))
            }
        }
    }
}

fn status(session: &Session, limit: &ListLimit, stdout: &mut CliOutput<'_>) -> Result<()> {
    let rows = session.newest_rows::<ReservesRow>("/reserves", &[], limit, stdout)?;
    let headings = ["PROOF", "COUNTED", "STATE", "UNPROVEN WALLETS", "DETAIL"];
    let plural =
        "proofs of reserves yet. One that awaits its quorum is in `strongroom approval list`";
    report_list(stdout, &rows, plural, headings, |proof| {
        [
            proof.epoch.to_string(),
            time(proof.opened_at),
            proof.state.to_string(),
            optional(proof.unproven),
            message(proof.state_reason.as_ref()) + &optional(proof.reason.as_ref()),
        ]
    })
}
