//! `strongroom governance`: proposes changes to the parts of the governance configuration that
//! concern no single user or signer. The `users` quorum approves them all.

use std::{collections::BTreeMap, path::PathBuf};

use anyhow::{Result, bail, ensure};
use clap::Subcommand;
use serde::Deserialize;
use strongroom_api_types::{GovernanceRow, responses::Users};
use strongroom_domain::{
    Bytes, Digest,
    governance::{GovernanceQuorums, OutsideWitness, UserChange, WitnessAlgorithm, Witnessing},
    policy::Label,
};
use strongroom_eventlog::{KeyAlgorithm, VerifierKey};
use strongroom_terminal::{CliOutput, Table, cant_read, parse_label, read_json, read_text};

use crate::session::Session;

#[derive(Subcommand)]
pub(crate) enum GovernanceCommand {
    /// Show the log's identity, witnesses and admitted builds.
    #[command(after_help = "Example:\n  strongroom governance show")]
    Show,
    /// Propose to admit a build of the signer.
    ///
    /// Once any build is admitted, signers that run another get no new work.
    #[command(after_help = "Example:\n  \
        strongroom governance admit-build SHA256 --name \"release 0.9.0\"")]
    AdmitBuild {
        /// The SHA-256 of the `strongroom-signer` binary.
        sha256: Digest,
        /// The name that approvers and auditors see.
        #[arg(long, value_parser = parse_label)]
        name: Label,
    },
    /// Propose to stop admitting a build of the signer.
    ///
    /// If no admitted build remains, signers may run any.
    #[command(after_help = "Example:\n  strongroom governance remove-build \"release 0.9.0\"")]
    RemoveBuild {
        /// The build's name or SHA-256.
        build: String,
    },
    /// Propose to add an outside witness.
    #[command(after_help = "Example:\n  strongroom governance add-witness VERIFIER_KEY")]
    AddWitness {
        /// The key that `strongroom-replay witness init` printed (C2SP signed-note).
        #[arg(value_name = "VERIFIER_KEY", value_parser = parse_witness)]
        witness: OutsideWitness,
    },
    /// Propose to remove an outside witness.
    #[command(after_help = "Example:\n  \
        strongroom governance remove-witness regulator.example/strongroom")]
    RemoveWitness {
        /// The witness's name.
        name: String,
    },
    /// Propose how long a witness's cosignature stays valid.
    #[command(after_help = "Example:\n  strongroom governance set-cosignature-age 600")]
    SetCosignatureAge {
        /// The maximum age. It bounds how long the server can hide a freeze from the signers.
        seconds: u64,
    },
    /// Propose new quorums for governance changes.
    #[command(after_help = "Example:\n  strongroom governance set-quorums governance.toml")]
    SetQuorums {
        /// A TOML file with a complete `[quorums]` table, as in governance.toml.
        file: PathBuf,
    },
    /// Propose the web origins whose passkeys may vote.
    #[command(after_help = "Example:\n  \
        strongroom governance set-approval-origins https://approve.example")]
    SetApprovalOrigins {
        /// The complete new list.
        #[arg(value_name = "ORIGIN", required = true)]
        origins: Vec<String>,
        /// A further origin whose passkeys count only for compliance decisions. Can be repeated.
        #[arg(long = "compliance-origin", value_name = "ORIGIN")]
        compliance_origins: Vec<String>,
    },
    /// Propose the server's new log keys, such as after a breach.
    ///
    /// First run `strongroom-server keys rotate`, and restart the server.
    #[command(after_help = "Example:\n  strongroom governance set-log-keys server.json")]
    SetLogKeys {
        /// A copy of `server.json` from the server's data directory. It contains only public keys.
        file: PathBuf,
    },
    /// Propose a higher protocol version.
    ///
    /// Upgrade every server, signer, observer and mirror first. This can't be undone.
    #[command(after_help = "Example:\n  strongroom governance upgrade 2")]
    Upgrade {
        /// The new protocol version.
        protocol_version: u32,
    },
}

/// The log's public keys in `server.json`.
#[derive(Deserialize)]
struct PublicLogKeys {
    log_key: Bytes,
    log_key_ml_dsa_44: Bytes,
}

/// The part of `governance.toml` that `set-quorums` reads.
#[derive(Deserialize)]
struct QuorumsFile {
    quorums: GovernanceQuorums,
}

fn parse_witness(text: &str) -> Result<OutsideWitness> {
    let key: VerifierKey = text.parse()?;
    let algorithm = match key.algorithm() {
        KeyAlgorithm::Ed25519Cosignature => WitnessAlgorithm::Ed25519,
        KeyAlgorithm::MlDsa44Cosignature => WitnessAlgorithm::MlDsa44,
        KeyAlgorithm::Ed25519 => bail!("this is a log's key, not a witness's"),
    };
    Ok(OutsideWitness {
        name: key.name().as_str().to_owned(),
        algorithm,
        key: Bytes(key.bytes().to_vec()),
    })
}

impl GovernanceCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (change, action) = match self {
            Self::Show => return show(session, stdout),
            Self::AdmitBuild { sha256, name } => {
                let mut builds = admitted_builds(session)?;
                builds.insert(*sha256, name.clone());
                (UserChange::ChangeBuilds { builds }, format!("admit the build {name}"))
            }
            Self::RemoveBuild { build } => {
                let mut builds = admitted_builds(session)?;
                let before = builds.len();
                builds.retain(|hash, name| ![hash.to_string(), name.to_string()].contains(build));
                ensure!(builds.len() < before, not_listed("admitted build", build));
                (UserChange::ChangeBuilds { builds }, format!("stop admitting the build {build}"))
            }
            Self::AddWitness { witness } => {
                let mut witnessing = witnessing(session)?;
                witnessing.outside.push(witness.clone());
                (
                    UserChange::ChangeWitnesses(witnessing),
                    format!("add the witness {}", witness.name),
                )
            }
            Self::RemoveWitness { name } => {
                let mut witnessing = witnessing(session)?;
                let before = witnessing.outside.len();
                witnessing.outside.retain(|witness| witness.name != *name);
                ensure!(witnessing.outside.len() < before, not_listed("outside witness", name));
                (UserChange::ChangeWitnesses(witnessing), format!("remove the witness {name}"))
            }
            Self::SetCosignatureAge { seconds } => {
                let witnessing = Witnessing { max_age_s: *seconds, ..witnessing(session)? };
                (
                    UserChange::ChangeWitnesses(witnessing),
                    format!("accept cosignatures for {seconds} seconds"),
                )
            }
            Self::SetQuorums { file } => {
                let QuorumsFile { quorums } =
                    toml::from_str(&read_text(file)?).map_err(|error| cant_read(file, error))?;
                (UserChange::ChangeQuorums(quorums), "replace the governance quorums".to_owned())
            }
            Self::SetApprovalOrigins { origins, compliance_origins } => {
                let change = UserChange::ChangeApprovalOrigins {
                    approval_origins: origins.iter().cloned().collect(),
                    compliance_origins: compliance_origins.iter().cloned().collect(),
                };
                (change, "replace the approval origins".to_owned())
            }
            Self::SetLogKeys { file } => {
                let PublicLogKeys { log_key, log_key_ml_dsa_44 } = read_json(file)?;
                (
                    UserChange::ChangeLogKeys { log_key, log_key_ml_dsa_44 },
                    "replace the log keys".to_owned(),
                )
            }
            &Self::Upgrade { protocol_version } => {
                let action = format!("upgrade to protocol version {protocol_version}");
                (UserChange::ChangeProtocolVersion { protocol_version }, action)
            }
        };
        session.propose(change, &action, stdout)
    }
}

fn not_listed(kind: &str, name: &str) -> String {
    format!("no {kind} is called \"{name}\": see `strongroom governance show`")
}

// A proposal replaces the whole list. The server reports the current one and isn't trusted, but
// approvers see the complete new list.
fn admitted_builds(session: &Session) -> Result<BTreeMap<Digest, Label>> {
    Ok(session.get::<GovernanceRow>("/governance")?.builds)
}

fn witnessing(session: &Session) -> Result<Witnessing> {
    Ok(session.get::<Users>("/users")?.witnessing)
}

fn show(session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
    let GovernanceRow { genesis, governance, builds, protocol_version, .. } =
        session.get("/governance")?;
    let witnessing = witnessing(session)?;
    let fields = [
        ("Name", governance.name.to_string()),
        ("Log", governance.log.to_string()),
        ("Genesis hash", genesis.to_string()),
        ("Protocol version", protocol_version.to_string()),
        ("Cosignatures valid for", format!("{} seconds", witnessing.max_age_s)),
    ];
    let witnesses =
        witnessing.outside.iter().map(|witness| ("Outside witness", witness.name.clone()));
    let admitted = builds.iter().map(|(hash, name)| ("Admitted build", format!("{name} ({hash})")));
    let table = Table::fields(fields.into_iter().chain(witnesses).chain(admitted));
    let summary = serde_json::json!({
        "name": governance.name, "log": governance.log,
        "genesis": genesis, "protocol_version": protocol_version,
        "witnessing": witnessing, "builds": builds,
    });
    stdout.report(&summary, table)
}
