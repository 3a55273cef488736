//! `strongroom ledger resumption`: an approver signs a rollback of the log. It works without a server, because that is
//! stopped meanwhile. `strongroom-server ledger resumption` writes the draft, and applies the signatures.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use strongroom_domain::{
    governance::{Resumption, ResumptionSignature},
    statement,
};
use strongroom_secrets::{IfExists, write_durably};

use crate::{CliOutput, UserConfigFile, read_json};

#[derive(Subcommand)]
pub(crate) enum LedgerCommand {
    /// Approve that the log continues from an earlier entry, because all copies of the later ones are lost.
    #[command(subcommand)]
    Resumption(ResumptionCommand),
}

#[derive(Subcommand)]
pub(crate) enum ResumptionCommand {
    /// Print the text that you sign.
    Show {
        /// The draft.
        draft: PathBuf,
        #[command(flatten)]
        config: UserConfigFile,
    },
    /// Sign a draft.
    Sign(Sign),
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

impl ResumptionCommand {
    pub(crate) fn run(&self, say: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Show { draft, config } => {
                say.text(&statement::resumption(&read_json(draft)?, config.read()?.person_id()?))
            }
            Self::Sign(sign) => sign.run(say),
        }
    }
}

impl Sign {
    fn run(&self, say: &mut CliOutput<'_>) -> Result<()> {
        let resumption: Resumption = read_json(&self.draft)?;
        let config = self.config.read()?;
        let person = config.person_id()?;
        let key = config.approval_key()?;
        let signed = ResumptionSignature {
            person,
            key: key.public().public().clone(),
            signature: key.sign(&statement::resumption(&resumption, person))?,
        };
        write_durably(&self.out, &serde_json::to_vec_pretty(&signed)?, IfExists::Keep)?;
        say.text(&statement::resumption(&resumption, person))
    }
}
