//! `strongroom-server log rollback`: records a rollback that `log recover` has drafted.
//!
//! Signers reject a log that lacks entries they have already read. They accept the rollback only
//! with the certificate that approvers sign using `strongroom log rollback sign`.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use serde_json::json;
use strongroom_commands::{Bus, Request};
use strongroom_domain::{
    Actor, Command,
    governance::{LogRolledBack, Rollback},
};
use strongroom_service::clock;
use strongroom_terminal::{CliOutput, read_json, wait_for};

use crate::admin::{ServerConfigFile, config_file::OutputFile, log::open_configured};

#[derive(Subcommand)]
pub(crate) enum RollbackCommand {
    /// Record a signed rollback, and write its certificate.
    ///
    /// Stop the server first.
    #[command(after_help = "Example:\n  \
        strongroom-server log rollback apply --draft rollback.draft --signature anna.signature \
        ben.signature --out certificate.json")]
    Apply(Apply),
}

#[derive(Args)]
pub(crate) struct Apply {
    #[command(flatten)]
    config: ServerConfigFile,
    /// The draft file.
    #[arg(long)]
    draft: PathBuf,
    /// The approvers' signature files. They must satisfy the quorum at the log's last entry, and the
    /// one after the abandoned entries if that differs.
    #[arg(long = "signature", required = true, num_args = 1..)]
    signatures: Vec<PathBuf>,
    /// Where to write the certificate, which each signer needs for `strongroom-signer rollback`.
    #[arg(long)]
    out: PathBuf,
}

impl RollbackCommand {
    pub(super) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Apply(apply) => apply.run(stdout),
        }
    }
}

impl Apply {
    /// Writes the certificate, then records it in the log. After a crash in between, move the file
    /// away and rerun the command.
    fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let rollback: Rollback = read_json(&self.draft)?;
        let signatures = self.signatures.iter().map(|path| read_json(path));
        let signatures = signatures.collect::<Result<_>>()?;
        let out = OutputFile::create(&self.out)?;
        let config = self.config.read()?;
        let (position, freeze) = wait_for(async {
            let bus = Bus::open(open_configured(&config).await?, clock::now).await?;
            let certificate = bus.read(|state| {
                let governance = state.governance.in_force()?;
                let certificate = LogRolledBack::new(rollback, signatures, governance);
                certificate.check(governance, state.head).map(|()| certificate)
            })?;
            out.write(&serde_json::to_vec_pretty(&certificate)?)?;
            let freeze = certificate.to_freeze().freeze;
            let request = Request::new(Command::RollBackLog(certificate), Actor::Genesis);
            Ok((bus.execute(request).await?.position, freeze))
        })?;
        stdout.report_fields(&json!({
            "certificate": self.out,
            "position": position,
            "freeze": freeze,
            "next": "stop each signer that is on another branch, and run \
                `strongroom-signer rollback` with this certificate. \
                All transfers are frozen until a quorum lifts the freeze",
        }))
    }
}
