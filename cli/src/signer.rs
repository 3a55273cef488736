//! `strongroom signer`: lists and quarantines signers, and proposes to release, enroll or retire them.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use strongroom_domain::{IdOrLabel, policy::Label};
use strongroom_terminal::{CliOutput, cant_read, parse_label, read_json};

use crate::{
    airgap::AirgapCommand,
    fields::{Fields as _, unless_empty},
    lookup::SIGNER,
    session::{Session, report_list},
};

#[derive(Subcommand)]
pub(crate) enum SignerCommand {
    /// List signers, and whether the server reaches them.
    #[command(after_help = "Example:\n  strongroom signer list")]
    List,
    /// Propose to enroll a new signer.
    #[command(after_help = "Example:\n  strongroom signer enroll oslo-2.enrollment")]
    Enroll {
        /// The signer's enrollment file, or the enrollment that an air-gapped signer shows.
        enrollment: PathBuf,
    },
    /// Quarantine a signer, so that no other works with it.
    ///
    /// It takes effect at once. Requires the security officer role.
    #[command(after_help = "Example:\n  \
        strongroom signer quarantine oslo-1 --reason \"Its host was breached\"")]
    Quarantine {
        #[command(flatten)]
        signer: SignerArgument,
        /// The reason. Omit personal data: it can't be deleted from the log.
        #[arg(long)]
        reason: String,
    },
    /// Propose to release a quarantined signer.
    #[command(after_help = "Example:\n  strongroom signer release oslo-1")]
    Release(SignerArgument),
    /// Propose to retire a signer that holds no keys.
    #[command(after_help = "Example:\n  strongroom signer retire oslo-1")]
    Retire(SignerArgument),
    /// Propose to change a signer's label.
    #[command(after_help = "Example:\n  strongroom signer rename oslo-1 bergen-1")]
    Rename {
        #[command(flatten)]
        signer: SignerArgument,
        /// The new label.
        #[arg(value_parser = parse_label)]
        label: Label,
    },
    /// Exchange data with air-gapped signers.
    #[command(subcommand)]
    Airgap(AirgapCommand),
}

#[derive(Args)]
pub(crate) struct SignerArgument {
    /// The signer's label or ID.
    signer: IdOrLabel,
}

impl SignerCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::List => {
                let rows = session.all_rows("/signers", &[])?;
                let headings = ["ID", "LABEL", "KEYS", "ENTRIES BEHIND", "BUILD", "STATE"];
                report_list(stdout, &rows, "signers", headings, |signer| {
                    let build = match signer.text("build_name") {
                        name if name.is_empty() => format!("{:.12}", signer.text("build")),
                        name => name,
                    };
                    let (id, keys) =
                        (signer.short_id("signer"), signer.items("keys").len().to_string());
                    [
                        id,
                        signer.text("label"),
                        keys,
                        signer.text("behind"),
                        build,
                        condition(signer),
                    ]
                })
            }
            Self::Enroll { enrollment } => {
                let enrollment = read_enrollment(enrollment)?;
                let action = format!("enroll signer {}", enrollment.name("id"));
                session.propose(&json!({ "signers": { "enroll": enrollment } }), &action, stdout)
            }
            Self::Quarantine { signer: SignerArgument { signer }, reason } => {
                let path = format!("/signers/{}/quarantine", session.find(&SIGNER, signer)?);
                let response = session.post(&path, json!({ "reason": reason }))?;
                stdout.report(&response, format_args!("Quarantined signer {signer}."))
            }
            Self::Release(SignerArgument { signer }) => {
                let subject =
                    json!({ "release_signer": { "signer": session.find(&SIGNER, signer)? } });
                session.propose(&subject, &format!("release signer {signer}"), stdout)
            }
            Self::Retire(SignerArgument { signer }) => {
                let change = json!({ "retire": { "signer": session.find(&SIGNER, signer)? } });
                session.propose(
                    &json!({ "signers": change }),
                    &format!("retire signer {signer}"),
                    stdout,
                )
            }
            Self::Rename { signer, label } => {
                session.rename(&SIGNER, &signer.signer, label, stdout)
            }
            Self::Airgap(airgap) => airgap.run(session, stdout),
        }
    }
}

/// Returns `active` if a connected signer can sign with all its keys, and otherwise why it can't.
pub(crate) fn condition(signer: &Value) -> String {
    let because = |text: String| unless_empty(&text, |text| format!(": {text}"));
    if signer.is("retired") {
        "retired".to_owned()
    } else if signer.at("quarantined_by").is_string() {
        format!("quarantined{}", because(signer.text("quarantined_reason")))
    } else if !signer.is("admitted") {
        "its build isn't admitted".to_owned()
    } else if signer.is("simulated_air_gap") {
        "simulated air gap".to_owned()
    } else if signer.is("offline") {
        "air-gapped".to_owned()
    } else if signer.is("halted") && signer.at("state") == "active" {
        "halted".to_owned()
    } else if let Some(unusable) = signer.items("unusable").first() {
        format!(
            "can't use key {}{}",
            unusable.short_id("key"),
            because(unusable.text("reason.message"))
        )
    } else {
        signer.text("state") + &because(signer.text("reason.message"))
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
        "witness_key": fields.get("witness_key"),
        "simulated_air_gap": fields.is("simulated_air_gap"),
        "label": field("name")?,
        "running": fields.get("running"),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An unreachable signer may not have received the halt.
    #[test]
    fn only_a_signer_that_responds_is_shown_as_halted() {
        for (state, halted, expected) in [
            ("active", false, "active"),
            ("active", true, "halted"),
            ("unreachable", true, "unreachable"),
        ] {
            let signer = json!({ "admitted": true, "state": state, "halted": halted });
            assert_eq!(condition(&signer), expected);
        }
    }
}
