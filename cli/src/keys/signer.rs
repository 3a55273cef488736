//! `strongroom signer`: lists and quarantines signers, and proposes to release, enroll or retire them.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::{Args, Subcommand};
use serde::Deserialize;
use serde_json::{Map, Value};
use strongroom_api_types::{SignerRow, requests::StatedReason, responses::SignerQuarantined};
use strongroom_domain::{
    Bytes, IdOrLabel, SignerId,
    governance::{Enrollment, SignerChange, SignerConnectivity},
    labels::LabelTarget,
    policy::Label,
    proposal::ReleaseSigner,
    signer::SignerBuild,
};
use strongroom_terminal::{CliOutput, cant_read, parse_label, read_json};

use crate::{
    Received,
    display::{label_or_id, optional, short_id},
    keys::airgap::AirgapCommand,
    session::{Session, report_list},
};

#[derive(Subcommand)]
pub(crate) enum SignerCommand {
    /// List signers, and whether the server reaches them.
    #[command(after_help = "Example:\n  strongroom signer list")]
    List,
    /// Propose to enroll a new signer.
    ///
    /// If it is connected, each security officer must also run `strongroom halt add`.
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
            Self::List => list(session, stdout),
            Self::Enroll { enrollment } => {
                let enrollment = read_enrollment(enrollment)?;
                let name = label_or_id(enrollment.label.as_ref(), enrollment.id);
                let change = SignerChange::Enroll(enrollment);
                session.propose(change, &format!("enroll signer {name}"), stdout)
            }
            Self::Quarantine { signer: SignerArgument { signer }, reason } => {
                let path = format!("/signers/{}/quarantine", session.find::<SignerRow>(signer)?);
                let request = StatedReason { reason: reason.clone() };
                let response = session.post::<SignerQuarantined>(&path, &request)?;
                stdout.report(&response, format_args!("Quarantined signer {signer}."))
            }
            Self::Release(SignerArgument { signer }) => {
                let release = ReleaseSigner { signer: session.find::<SignerRow>(signer)? };
                session.propose(release, &format!("release signer {signer}"), stdout)
            }
            Self::Retire(SignerArgument { signer }) => {
                let change = SignerChange::Retire { signer: session.find::<SignerRow>(signer)? };
                session.propose(change, &format!("retire signer {signer}"), stdout)
            }
            Self::Rename { signer, label } => {
                session.rename::<SignerRow>(&signer.signer, LabelTarget::Signer, label, stdout)
            }
            Self::Airgap(airgap) => airgap.run(session, stdout),
        }
    }
}

fn list(session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
    let rows: Vec<Received<SignerRow>> = session.all_rows("/signers", &[])?;
    let headings = ["ID", "LABEL", "KEYS", "ENTRIES BEHIND", "BUILD", "STATE"];
    report_list(stdout, &rows, "signers", headings, |signer| {
        let short_hash = || format!("{:.12}", optional(signer.build));
        [
            short_id(signer.signer),
            optional(signer.label.as_ref()),
            signer.keys.len().to_string(),
            optional(signer.behind),
            signer.build_name.as_ref().map_or_else(short_hash, ToString::to_string),
            describe_condition(signer),
        ]
    })
}

/// Describes a signer's condition with its cause.
pub(crate) fn describe_condition(signer: &SignerRow) -> String {
    let cause = optional(signer.condition_cause().map(|cause| format!(": {cause}")));
    format!("{}{cause}", signer.condition(None).words())
}

/// The public data that `strongroom-signer` writes or shows for its enrollment.
#[derive(Deserialize)]
struct SignerEnrollment {
    signer: SignerId,
    name: Label,
    identity_key: Bytes,
    /// An air-gapped signer has none.
    witness_key: Option<Bytes>,
    #[serde(default)]
    simulated_air_gap: bool,
    running: Option<SignerBuild>,
}

/// An enrollment file, whose `signer` is the whole enrollment. In a bare enrollment, it is the ID.
#[derive(Deserialize)]
struct EnrollmentFile {
    signer: Map<String, Value>,
}

pub(crate) fn read_enrollment(path: &Path) -> Result<Enrollment> {
    let file: Value = read_json(path)?;
    let fields = EnrollmentFile::deserialize(&file).map(|file| Value::Object(file.signer));
    let fields = fields.unwrap_or(file);
    let own = SignerEnrollment::deserialize(fields).map_err(|error| cant_read(path, error))?;
    Ok(Enrollment {
        id: own.signer,
        identity_key: own.identity_key,
        link: SignerConnectivity::new(own.witness_key, own.simulated_air_gap),
        label: Some(own.name),
        running: own.running,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// An unreachable signer may not have received the halt.
    #[test]
    fn only_a_signer_that_responds_is_shown_as_halted() {
        for (connected, halted, expected) in
            [(true, false, "active"), (true, true, "halted"), (false, true, "unreachable")]
        {
            let signer = json!({
                "position": 1, "signer": "0193a5b0-0000-7000-8000-000000000001", "identity_key": "07",
                "offline": false, "simulated_air_gap": false, "retired": false, "admitted": true,
                "keys": [], "unusable": [], "changed_at": "2026-01-31T12:00:00.000000Z",
                "state": "active", "connected": connected, "halted": halted, "status": expected,
            });
            assert_eq!(describe_condition(&serde_json::from_value(signer).unwrap()), expected);
        }
    }
}
