//! `strongroom ledger resumption`: a quorum lets a log continue from an earlier entry, because all copies
//! of the later ones are lost.
//!
//! Signers refuse a log that lacks entries that they have read. The certificate that people sign here lets them accept
//! it.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use serde_json::json;
use strongroom_api::clock;
use strongroom_client::{KeyArguments, Say, read_json, wait_for};
use strongroom_commands::{Bus, Request};
use strongroom_domain::{
    Actor, Command, Head, PersonId,
    charter::{LogResumed, Resumption, ResumptionSignature},
    statement,
};
use strongroom_secrets::{Existing, write_durably};
use strongroom_server::data_directory::DataDirectory;

use crate::LogArguments;

#[derive(Subcommand)]
pub enum ResumptionCommand {
    /// Create a draft: the log continues from its present last entry.
    Draft(Draft),
    /// Print the text that a person signs.
    Show {
        /// The draft.
        draft: PathBuf,
        /// The person's id.
        #[arg(long)]
        person: PersonId,
    },
    /// Sign a draft.
    Sign(Sign),
    /// Create the certificate from a draft and its signatures, and record it in the log.
    Apply(Apply),
}

#[derive(Args)]
pub struct Draft {
    /// The server's data directory. Stop the server first.
    #[arg(long)]
    data: PathBuf,
    #[command(flatten)]
    log: LogArguments,
    /// The last lost entry that is known, as signers report it.
    #[arg(long, value_name = "POSITION:LEAF")]
    abandoned: Head,
    /// The resumption's number. It must be greater than that of all earlier ones. Default: the next one
    /// that the log knows. Set it if an earlier resumption is lost, too.
    #[arg(long)]
    number: Option<u32>,
    /// Where to write the draft.
    #[arg(long)]
    out: PathBuf,
}

#[derive(Args)]
pub struct Sign {
    /// The draft.
    #[arg(long)]
    draft: PathBuf,
    /// Your id in the charter.
    #[arg(long)]
    person: PersonId,
    /// Your approval key.
    #[command(flatten)]
    key: KeyArguments,
    /// Where to write the signature.
    #[arg(long)]
    out: PathBuf,
}

#[derive(Args)]
pub struct Apply {
    /// The server's data directory. Stop the server first.
    #[arg(long)]
    data: PathBuf,
    #[command(flatten)]
    log: LogArguments,
    /// The draft.
    #[arg(long)]
    draft: PathBuf,
    /// The signature files. The governance quorum says how many are needed.
    #[arg(long = "signature", required = true, num_args = 1..)]
    signatures: Vec<PathBuf>,
    /// Where to write the certificate, which each signer needs for `strongroom-signer resume`.
    #[arg(long)]
    out: PathBuf,
}

impl ResumptionCommand {
    pub(super) fn run(&self, say: &mut Say<'_>) -> Result<()> {
        match self {
            Self::Draft(draft) => draft.run(say),
            Self::Show { draft, person } => {
                say.text(&statement::resumption(&read_json(draft)?, *person))
            }
            Self::Sign(sign) => sign.run(say),
            Self::Apply(apply) => apply.run(say),
        }
    }
}

impl Draft {
    fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let resumption = wait_for(async {
            let directory = DataDirectory::open(&self.data)?;
            let bus = Bus::open(self.log.open(&directory).await?, clock::now).await?;
            let drafted = bus.read(|state| {
                let charter = state.charter.in_force()?;
                anyhow::Ok(Resumption {
                    log: charter.log,
                    number: self.number.unwrap_or(charter.resumptions.saturating_add(1)),
                    abandoned: self.abandoned,
                    from: state.head,
                })
            })?;
            Ok(drafted)
        })?;
        write_durably(&self.out, &serde_json::to_vec_pretty(&resumption)?, Existing::Keep)?;
        say.json(&resumption)
    }
}

impl Sign {
    fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let resumption: Resumption = read_json(&self.draft)?;
        let key = self.key.open()?;
        let signed = ResumptionSignature {
            person: self.person,
            key: key.public().public().clone(),
            signature: key.sign(&statement::resumption(&resumption, self.person))?,
        };
        write_durably(&self.out, &serde_json::to_vec_pretty(&signed)?, Existing::Keep)?;
        say.text(&statement::resumption(&resumption, self.person))
    }
}

impl Apply {
    /// The certificate is written before it is recorded. After a crash in between, move the file away and
    /// repeat the command.
    fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let resumption: Resumption = read_json(&self.draft)?;
        let signatures = self.signatures.iter().map(|path| read_json(path));
        let signatures = signatures.collect::<Result<_>>()?;
        let certificate = LogResumed { resumption, signatures };
        let position = wait_for(async {
            let directory = DataDirectory::open(&self.data)?;
            let bus = Bus::open(self.log.open(&directory).await?, clock::now).await?;
            bus.read(|state| {
                let charter = state.charter.in_force()?;
                certificate.check(charter, state.head)
            })?;
            let json = serde_json::to_vec_pretty(&certificate)?;
            write_durably(&self.out, &json, Existing::Keep)?;
            let command = Command::ResumeLog(certificate.clone());
            Ok(bus.execute(Request::new(command, Actor::Founders)).await?.position)
        })?;
        say.json(&json!({
            "certificate": self.out,
            "position": position,
            "next": "stop each signer and run `strongroom-signer resume` with this certificate",
        }))
    }
}
