//! `strongroom key refresh`, `replace` and `add`, and `strongroom signer`.
//!
//! The first three send the same request, which names the signers that stop holding a key, and the one that starts to.
//! A quorum must agree. The key itself stays the same, and so do its addresses.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use strongroom_domain::{KeyId, SignerId};

use crate::{Say, UserConfigFile, cant_read, wait_for};

#[derive(Args)]
pub struct KeyRefresh {
    /// The key's id.
    pub key: KeyId,
    /// A signer that stops holding the key. Can be repeated.
    #[arg(long = "without", value_name = "SIGNER")]
    pub without: Vec<SignerId>,
    #[command(flatten)]
    config: UserConfigFile,
}

#[derive(Args)]
pub struct KeyReplace {
    /// The key's id.
    pub key: KeyId,
    /// The signer that stops holding the key.
    #[arg(long)]
    pub old: SignerId,
    /// The signer that holds the key instead. It must be enrolled. With `--restore` it can be the same
    /// one.
    #[arg(long)]
    pub new: SignerId,
    /// Restore the share from the officers' pieces of its backup. Default: the other holders generate a
    /// new one.
    #[arg(long)]
    pub restore: bool,
    #[command(flatten)]
    config: UserConfigFile,
}

#[derive(Args)]
pub struct KeyAdd {
    /// The key's id.
    pub key: KeyId,
    /// The signer that also holds the key. It must be enrolled.
    #[arg(long)]
    pub signer: SignerId,
    #[command(flatten)]
    config: UserConfigFile,
}

#[derive(Subcommand)]
pub enum SignerCommand {
    /// Quarantine a signer: no other signer works with it any more. Officers can do this alone.
    Quarantine {
        /// The signer's id.
        signer: SignerId,
        /// The reason. Don't name people: nobody can delete it from the log.
        #[arg(long)]
        reason: String,
        #[command(flatten)]
        config: UserConfigFile,
    },
    /// Propose to release a quarantined signer.
    Release {
        /// The signer's id.
        signer: SignerId,
        #[command(flatten)]
        config: UserConfigFile,
    },
    /// Propose a new signer.
    Enrol {
        /// The signer's card, or the enrolment that a signer without a network shows.
        enrolment: PathBuf,
        #[command(flatten)]
        config: UserConfigFile,
    },
    /// Propose to retire a signer that holds no keys.
    Retire {
        /// The signer's id.
        signer: SignerId,
        #[command(flatten)]
        config: UserConfigFile,
    },
}

impl KeyRefresh {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        post(&self.config, &changes(self.key), &json!({"dropped": self.without}), say)
    }
}

impl KeyReplace {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let body = json!({"dropped": [self.old], "joining": self.new, "restore": self.restore});
        post(&self.config, &changes(self.key), &body, say)
    }
}

impl KeyAdd {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        post(&self.config, &changes(self.key), &json!({"joining": self.signer}), say)
    }
}

fn changes(key: KeyId) -> String {
    format!("/keys/{key}/changes")
}

impl SignerCommand {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        match self {
            Self::Quarantine { signer, reason, config } => {
                let body = json!({"reason": reason});
                post(config, &format!("/signers/{signer}/quarantine"), &body, say)
            }
            Self::Release { signer, config } => {
                let release = json!({"subject": {"release-signer": {"signer": signer}}});
                post(config, "/proposals", &release, say)
            }
            Self::Retire { signer, config } => {
                let retire = json!({"subject": {"signers": {"retire": {"signer": signer}}}});
                post(config, "/proposals", &retire, say)
            }
            Self::Enrol { enrolment, config } => {
                let wrong = |reason: String| cant_read(enrolment, reason);
                let text = std::fs::read(enrolment).map_err(|error| wrong(error.to_string()))?;
                let fields: Value =
                    serde_json::from_slice(&text).map_err(|error| wrong(error.to_string()))?;
                // A card has the enrolment under `signer`, where an enrolment has its id.
                let fields =
                    fields.get("signer").filter(|inner| inner.is_object()).unwrap_or(&fields);
                let field = |name: &str| {
                    let missing = || wrong(format!("`{name}` is missing"));
                    fields.get(name).cloned().ok_or_else(missing)
                };
                // An offline signer has no witness key.
                let witness_key = fields.get("witness_key");
                let enrol = json!({
                    "id": field("signer")?,
                    "identity_key": field("identity_key")?,
                    "sealing_key": field("sealing_key")?,
                    "witness_key": witness_key,
                    "label": field("name")?,
                    "running": fields.get("running"),
                });
                post(config, "/proposals", &json!({"subject": {"signers": {"enrol": enrol}}}), say)
            }
        }
    }
}

/// Sends a request, and prints the answer.
pub(crate) fn post(
    config: &UserConfigFile,
    path: &str,
    body: &Value,
    say: &mut Say<'_>,
) -> Result<()> {
    let server_client = config.connect()?;
    say.json(&wait_for(server_client.post(path, body))?)
}
