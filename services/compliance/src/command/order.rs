//! `strongroom-compliance data order`: drafts an *order*, which is an instruction to the compliance
//! server that takes effect only once a quorum of compliance officers has signed it.
//!
//! An order places a legal hold, dismisses sanctions matches, or discloses records. It is written
//! to a file, which `data sign` and `data execute` then read.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use strongroom_domain::{Date, Digest, IdOrLabel};
use strongroom_secrets::{IfExists, write_durably};
use strongroom_terminal::{CliOutput, Lines};

use crate::{private::OfficerDirective, server::Config};

#[derive(Subcommand)]
pub(super) enum OrderCommand {
    /// Keep a subject's data beyond its retention period.
    #[command(after_help = "Example:\n  \
        strongroom-compliance data order hold \"Aurora Capital\" --law \"AMLR 77\" --until \
        2030-01-01 --out order.json")]
    Hold {
        /// The data subject's ID, or a client's label.
        subject: IdOrLabel,
        /// The law or court order that requires the hold.
        #[arg(long)]
        law: String,
        /// The day on which the hold ends.
        #[arg(long, value_name = "DATE")]
        until: Date,
        #[command(flatten)]
        file: OrderFile,
    },
    /// Dismiss sanctions matches as false positives.
    #[command(after_help = "Example:\n  \
        strongroom-compliance data order not-listed \"Aurora Capital\" --entry ofac-sdn/7157 \
        --out order.json")]
    NotListed {
        /// The data subject's ID, or a client's label.
        subject: IdOrLabel,
        /// A list entry, as `data names` shows it. Can be repeated.
        #[arg(long = "entry", value_name = "LIST/ID", required = true)]
        entries: Vec<String>,
        #[command(flatten)]
        file: OrderFile,
    },
    /// Disclose records to an auditor or an authority.
    #[command(after_help = "Example:\n  \
        strongroom-compliance data order disclose SHA256 --to FINMA --reason \"Case \
        2026-114\" --out order.json")]
    Disclose {
        /// The records' commitments, as the log has them.
        #[arg(value_name = "SHA256", required = true)]
        records: Vec<Digest>,
        /// The recipient.
        #[arg(long)]
        to: String,
        /// The reason.
        #[arg(long)]
        reason: String,
        /// The law forbids telling the client about this disclosure.
        #[arg(long)]
        secret: bool,
        #[command(flatten)]
        file: OrderFile,
    },
}

#[derive(Args)]
pub(super) struct OrderFile {
    /// The file to create for the order.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

impl OrderCommand {
    /// `config` is read only to resolve a label.
    pub(super) fn run(
        &self,
        config: impl Fn() -> Result<Config>,
        stdout: &mut CliOutput<'_>,
    ) -> Result<()> {
        let find = |subject: &IdOrLabel| {
            subject.as_id().map_or_else(|| config()?.find_subject(subject), Ok)
        };
        let (order, file) = match self {
            Self::Hold { subject, law, until, file } => {
                let until = format!("{until}T00:00:00.000000Z").parse()?;
                (OfficerDirective::Hold { subject: find(subject)?, law: law.clone(), until }, file)
            }
            Self::NotListed { subject, entries, file } => {
                let entries = entries.iter().cloned().collect();
                (OfficerDirective::NotListed { subject: find(subject)?, entries }, file)
            }
            Self::Disclose { records, to, reason, secret, file } => {
                let (records, to, reason) =
                    (records.iter().copied().collect(), to.clone(), reason.clone());
                (OfficerDirective::Disclose { records, to, reason, is_secret: *secret }, file)
            }
        };
        write_durably(&file.out, &serde_json::to_vec_pretty(&order)?, IfExists::Keep)?;
        let text = format!(
            "Wrote {}. Each member of the quorum runs `strongroom-compliance data sign`.",
            file.out.display()
        );
        stdout.report(&order, Lines::split(text))
    }
}
