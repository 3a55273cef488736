//! `strongroom-server log rollback`: a quorum lets a log continue from an earlier entry, because all copies
//! of the later ones are lost.
//!
//! Signers refuse a log that lacks entries that they have read. The certificate that approvers sign (`strongroom log
//! rollback sign`) lets them accept
//! it.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use serde_json::json;
use strongroom_cli::{CliOutput, read_json, wait_for};
use strongroom_commands::{Bus, Request};
use strongroom_domain::{
    Actor, Command, Head,
    governance::{LogRolledBack, Rollback},
};
use strongroom_service::clock;

use crate::admin::{ServerConfigFile, config_file::OutputFile, log::open_configured};

#[derive(Subcommand)]
pub(crate) enum RollbackCommand {
    /// Create a draft: the log continues from its present last entry. Stop the server first.
    Draft(Draft),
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
    /// The rollback's number. It must be greater than that of all earlier ones. Default: the next one
    /// that the log knows. Set it if an earlier rollback is lost, too.
    #[arg(long)]
    number: Option<u32>,
    /// Where to write the draft.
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
    /// Where to write the certificate, which each signer needs for `strongroom-signer rollback`.
    #[arg(long)]
    out: PathBuf,
}

impl RollbackCommand {
    pub(super) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Draft(draft) => draft.run(stdout),
            Self::Apply(apply) => apply.run(stdout),
        }
    }
}

impl Draft {
    fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let out = OutputFile::create(&self.out)?;
        let config = self.config.read()?;
        let rollback = wait_for(async {
            let bus = Bus::open(open_configured(&config).await?, clock::now).await?;
            let drafted = bus.read(|state| {
                let governance = state.governance.in_force()?;
                anyhow::Ok(Rollback {
                    log: governance.log,
                    number: self.number.unwrap_or(governance.rollbacks.saturating_add(1)),
                    abandoned: self.abandoned,
                    from: state.head,
                })
            })?;
            Ok(drafted)
        })?;
        out.write(&serde_json::to_vec_pretty(&rollback)?)?;
        stdout.json(&rollback)
    }
}

impl Apply {
    /// The certificate is written before it is recorded. After a crash in between, move the file away and
    /// repeat the command.
    fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let rollback: Rollback = read_json(&self.draft)?;
        let signatures = self.signatures.iter().map(|path| read_json(path));
        let signatures = signatures.collect::<Result<_>>()?;
        let certificate = LogRolledBack { rollback, signatures };
        let out = OutputFile::create(&self.out)?;
        let config = self.config.read()?;
        let position = wait_for(async {
            let bus = Bus::open(open_configured(&config).await?, clock::now).await?;
            bus.read(|state| {
                let governance = state.governance.in_force()?;
                certificate.check(governance, state.head)
            })?;
            out.write(&serde_json::to_vec_pretty(&certificate)?)?;
            let command = Command::RollBackLog(certificate.clone());
            Ok(bus.execute(Request::new(command, Actor::Genesis)).await?.position)
        })?;
        stdout.json(&json!({
            "certificate": self.out,
            "position": position,
            "next": "stop each signer and run `strongroom-signer rollback` with this certificate",
        }))
    }
}
