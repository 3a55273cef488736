//! `strongroom halt setup`: writes the `[halt]` table from the signers' enrollment files.

use std::{collections::BTreeMap, path::PathBuf};

use anyhow::{Result, ensure};
use clap::Args;
use serde::Deserialize;
use strongroom_api_types::GovernanceRow;
use strongroom_domain::{Bytes, LogId, SignerId, policy::Label};
use strongroom_secrets::{IfExists, write_durably};

use super::{HaltConfig, HaltTarget};
use strongroom_terminal::{CliOutput, Lines, read_json, read_text};

use crate::session::Session;

#[derive(Args)]
pub(super) struct HaltSetup {
    /// The enrollment file (NAME.enrollment) of every connected signer. Get them from the signers'
    /// operators, not from the server.
    #[arg(required = true)]
    enrollment_files: Vec<PathBuf>,
    /// The log's ID, which every approval message shows. Default: as the server reports it.
    #[arg(long)]
    log: Option<LogId>,
}

#[derive(Deserialize)]
struct SignerEnrollmentFile {
    signer: SignerIdentity,
    halt_address: String,
}

#[derive(Deserialize)]
struct SignerIdentity {
    signer: SignerId,
    name: Label,
    identity_key: Bytes,
}

impl HaltSetup {
    pub(super) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let config = &session.config;
        let path = config.path()?;
        ensure!(
            config.read()?.halt.is_none(),
            "{} already has a [halt] table: edit it, or delete it and its signers first",
            path.display()
        );
        let mut signers = BTreeMap::new();
        for file in &self.enrollment_files {
            let SignerEnrollmentFile { signer, halt_address: address } = read_json(file)?;
            let SignerIdentity { signer: id, name, identity_key } = signer;
            let earlier = signers.insert(name.clone(), HaltTarget { address, id, identity_key });
            ensure!(earlier.is_none(), "two enrollment files have the name {name}");
        }
        let log = self.log.map_or_else(|| reported_log(session), Ok)?;
        let table = toml::to_string(&BTreeMap::from([("halt", HaltConfig { log, signers })]))?;
        let text = format!("{}\n{table}", read_text(&path)?);
        write_durably(&path, text.as_bytes(), IfExists::Replace)?;
        stdout.report(
            &serde_json::json!({ "log": log, "config": path }),
            Lines::split(format_args!(
                "Added {} signers of the log {log} to {}.\nNow run `strongroom halt drill`.\n",
                self.enrollment_files.len(),
                path.display()
            )),
        )
    }
}

/// Fetches the log's ID from the server. A wrong ID can't go unnoticed, because the signers would
/// refuse the drill.
fn reported_log(session: &Session) -> Result<LogId> {
    Ok(session.get::<GovernanceRow>("/governance")?.governance.log)
}
