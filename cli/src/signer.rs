//! `strongroom signer`: quarantines signers, and proposes to release, enroll or retire them.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Subcommand;
use serde_json::{Value, json};
use strongroom_domain::SignerId;
use strongroom_terminal::{CliOutput, cant_read, read_json};

use crate::UserConfigFile;

/// The subcommands of `strongroom signer`.
#[derive(Subcommand)]
pub enum SignerCommand {
    /// Quarantine a signer, so that no other signer works with it. A security officer can do this
    /// without a quorum.
    Quarantine {
        /// The signer's ID.
        signer: SignerId,
        /// The reason. Omit personal data: it can't be deleted from the log.
        #[arg(long)]
        reason: String,
    },
    /// Propose to release a quarantined signer.
    Release {
        /// The signer's ID.
        signer: SignerId,
    },
    /// Propose to enroll a new signer.
    Enroll {
        /// The signer's enrollment file, or the enrollment that an air-gapped signer shows.
        enrollment: PathBuf,
    },
    /// Propose to retire a signer that holds no keys.
    Retire {
        /// The signer's ID.
        signer: SignerId,
    },
}

impl SignerCommand {
    /// Sends the request, and prints the server's response.
    pub fn run(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        stdout.json(&match self {
            Self::Quarantine { signer, reason } => {
                config.post(&format!("/signers/{signer}/quarantine"), &json!({"reason": reason}))?
            }
            Self::Release { signer } => {
                config.propose(&json!({"release_signer": {"signer": signer}}))?
            }
            Self::Retire { signer } => {
                config.propose(&json!({"signers": {"retire": {"signer": signer}}}))?
            }
            Self::Enroll { enrollment } => {
                config.propose(&json!({"signers": {"enroll": read_enrollment(enrollment)?}}))?
            }
        })
    }
}

fn read_enrollment(path: &Path) -> Result<Value> {
    let fields: Value = read_json(path)?;
    // In an enrollment file, `signer` holds the whole enrollment. In a bare enrollment, it holds
    // the ID.
    let fields = fields.get("signer").filter(|inner| inner.is_object()).unwrap_or(&fields);
    let field = |name: &str| {
        fields.get(name).ok_or_else(|| cant_read(path, format!("`{name}` is missing")))
    };
    // An air-gapped signer has no witness key.
    Ok(json!({
        "id": field("signer")?,
        "identity_key": field("identity_key")?,
        "sealing_key": field("sealing_key")?,
        "witness_key": fields.get("witness_key"),
        "label": field("name")?,
        "running": fields.get("running"),
    }))
}
