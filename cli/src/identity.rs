//! `strongroom identity`: proposes the log keys that `strongroom-server identity renew` created.

use std::path::PathBuf;

use anyhow::Result;
use clap::Subcommand;
use serde::Deserialize;
use serde_json::json;
use strongroom_domain::{Bytes, governance::UserChange, proposal::Subject};
use strongroom_terminal::{CliOutput, read_json};

use crate::UserConfigFile;

#[derive(Subcommand)]
pub(crate) enum IdentityCommand {
    /// Propose new log keys to the quorum that governs users. Restart the server first.
    Propose {
        /// A copy of `server.json` from the server's data directory. It contains only public keys.
        file: PathBuf,
        #[command(flatten)]
        user: UserConfigFile,
    },
}

/// The log's public keys in `server.json`.
#[derive(Deserialize)]
struct PublicLogKeys {
    log_key: Bytes,
    log_key_ml_dsa_44: Bytes,
}

impl IdentityCommand {
    pub(crate) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let Self::Propose { file, user } = self;
        let PublicLogKeys { log_key, log_key_ml_dsa_44 } = read_json(file)?;
        let subject = Subject::Users(UserChange::ChangeLogKeys { log_key, log_key_ml_dsa_44 });
        stdout.json(&user.propose(&json!(subject))?)
    }
}
