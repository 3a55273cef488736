//! `strongroom log rollback`: lets an approver sign a rollback of the log. It works offline,
//! because the server is stopped during a rollback. `strongroom-server log recover` writes the
//! draft, and `strongroom-server log rollback apply` applies the signatures.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use serde_json::json;
use strongroom_domain::{
    approval_message,
    governance::{Rollback, RollbackSignature},
};
use strongroom_secrets::{IfExists, write_durably};
use strongroom_terminal::{CliOutput, Lines, read_json};

use crate::UserConfigFile;

#[derive(Subcommand)]
pub(crate) enum LogCommand {
    /// Approve continuing the log from an earlier entry.
    ///
    /// `strongroom-server log recover` drafts the rollback if one is needed.
    #[command(subcommand)]
    Rollback(RollbackCommand),
}

#[derive(Subcommand)]
pub(crate) enum RollbackCommand {
    /// Print the message that you would sign.
    #[command(after_help = "Example:\n  strongroom log rollback show rollback.draft")]
    Show {
        /// The draft file.
        draft: PathBuf,
    },
    /// Show a draft, and sign it once you confirm.
    #[command(after_help = "Example:\n  \
        strongroom log rollback sign rollback.draft --out anna.signature")]
    Sign(Sign),
}

#[derive(Args)]
pub(crate) struct Sign {
    /// The draft file.
    draft: PathBuf,
    /// Where to write the signature.
    #[arg(long)]
    out: PathBuf,
    /// Don't ask for confirmation. Only for scripts: read the message before you sign.
    #[arg(long)]
    yes: bool,
}

impl RollbackCommand {
    pub(crate) fn run(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Show { draft } => {
                let message =
                    approval_message::rollback(&read_json(draft)?, config.read()?.user_id()?);
                stdout.report(&json!({ "message": message }), Lines::split(&message))
            }
            Self::Sign(sign) => sign.run(config, stdout),
        }
    }
}

impl Sign {
    fn run(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        let rollback: Rollback = read_json(&self.draft)?;
        let config = config.read()?;
        let user = config.user_id()?;
        let message = approval_message::rollback(&rollback, user);
        if self.yes {
            stdout.text(Lines::split(&message))?;
        } else {
            stdout.confirm(&message, "sign")?;
        }
        let key = config.approval_key()?;
        let signed = RollbackSignature {
            user,
            key: key.public().public().clone(),
            signature: key.sign(&message)?,
        };
        write_durably(&self.out, &serde_json::to_vec_pretty(&signed)?, IfExists::Keep)?;
        let text = format!("Wrote {}. Give it to the server's operator.", self.out.display());
        stdout.report(&json!({ "signature_file": self.out }), Lines::blank().and(text))
    }
}
