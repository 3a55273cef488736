//! `strongroom ledger resumption`: a quorum lets a log continue from an earlier entry, because all copies
//! of the later ones are lost.
//!
//! Signers refuse a log that lacks entries that they have read. The certificate that people sign here lets them accept
//! it.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use serde_json::json;
use strongroom_client::{Say, UserConfigFile, read_json, wait_for};
use strongroom_commands::{Bus, Request};
use strongroom_domain::{
    Actor, Command, Head,
    charter::{LogResumed, Resumption, ResumptionSignature},
    statement,
};
use strongroom_secrets::{Existing, write_durably};
use strongroom_service::clock;

use crate::{ServerConfigFile, config_file::OutputFile, log::open_configured};

#[derive(Subcommand)]
pub(crate) enum ResumptionCommand {
    /// Create a draft: the log continues from its present last entry. Stop the server first.
    Draft(Draft),
    /// Print the text that you sign.
    Show {
        /// The draft.
        draft: PathBuf,
        #[command(flatten)]
        config: UserConfigFile,
    },
    /// Sign a draft.
    Sign(Sign),
    /// Create the certificate from a draft and its signatures, and record it in the log. Stop the server first.
    Apply(Apply),
}

#[derive(Args)]
pub(crate) struct Draft {
    #[command(flatten)]
    config: ServerConfigFile,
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
pub(crate) struct Sign {
    /// The draft.
    #[arg(long)]
    draft: PathBuf,
    #[command(flatten)]
    config: UserConfigFile,
    /// Where to write the signature.
    #[arg(long)]
    out: PathBuf,
}

#[derive(Args)]
pub(crate) struct Apply {
    #[command(flatten)]
    config: ServerConfigFile,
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
            Self::Show { draft, config } => {
                say.text(&statement::resumption(&read_json(draft)?, config.read()?.person_id()?))
            }
            Self::Sign(sign) => sign.run(say),
            Self::Apply(apply) => apply.run(say),
        }
    }
}

impl Draft {
    fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let out = OutputFile::create(&self.out)?;
        let config = self.config.read()?;
        let resumption = wait_for(async {
            let bus = Bus::open(open_configured(&config).await?, clock::now).await?;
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
        out.write(&serde_json::to_vec_pretty(&resumption)?)?;
        say.json(&resumption)
    }
}

impl Sign {
    fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let resumption: Resumption = read_json(&self.draft)?;
        let config = self.config.read()?;
        let person = config.person_id()?;
        let key = config.approval_key()?;
        let signed = ResumptionSignature {
            person,
            key: key.public().public().clone(),
            signature: key.sign(&statement::resumption(&resumption, person))?,
        };
        write_durably(&self.out, &serde_json::to_vec_pretty(&signed)?, Existing::Keep)?;
        say.text(&statement::resumption(&resumption, person))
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
        let out = OutputFile::create(&self.out)?;
        let config = self.config.read()?;
        let position = wait_for(async {
            let bus = Bus::open(open_configured(&config).await?, clock::now).await?;
            bus.read(|state| {
                let charter = state.charter.in_force()?;
                certificate.check(charter, state.head)
            })?;
            out.write(&serde_json::to_vec_pretty(&certificate)?)?;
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
