//! `strongroom-compliance case`: attaches files to cases, exports cases for an authority, and
//! verifies the access log.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Subcommand;
use serde_json::json;
use strongroom_domain::UserId;
use strongroom_secrets::{IfExists, make_private_directory, write_durably};
use strongroom_service::clock;
use strongroom_terminal::{CliOutput, read_file};
use uuid::Uuid;

use crate::{
    cases::{CaseEvent, Cases},
    server::Config,
};

#[derive(Subcommand)]
pub(super) enum CaseCommand {
    /// Attach a file to a case. Only the case's assignees can see it.
    Attach {
        /// The case ID, as shown in the console.
        case: Uuid,
        /// The file to attach.
        file: PathBuf,
        /// Your user ID. You must have the compliance role and be assigned to the case.
        #[arg(long)]
        user: UserId,
    },
    /// Export a case for an authority, with its timeline, files and the client's data.
    Export {
        /// The case ID, as shown in the console.
        case: Uuid,
        /// Your user ID. You must have the compliance role and be assigned to the case.
        #[arg(long)]
        user: UserId,
        /// The directory to create.
        #[arg(long)]
        out: PathBuf,
    },
    /// Verify that the access log, which records who read personal data, is unaltered.
    CheckAccessLog,
}

impl CaseCommand {
    pub(super) fn run(&self, config: &Config, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Attach { case, file, user } => {
                let store = config.store(Some(&config.log_for(*user)?))?;
                let cases = Cases { store: &store, user: *user, now: clock::now() };
                let name = file.file_name().unwrap_or_default().to_string_lossy();
                stdout.json(&json!({ "record": cases.attach(*case, &name, read_file(file)?)? }))
            }
            Self::Export { case, user, out } => export(config, *case, *user, out, stdout),
            Self::CheckAccessLog => {
                let store = config.store(None)?;
                let days = config.log_copy()?.read(|state| store.check_access_log(state))?;
                stdout.json(&json!({ "days": days }))
            }
        }
    }
}

fn export(
    config: &Config,
    case_id: Uuid,
    user: UserId,
    out: &Path,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let store = config.store(Some(&config.log_for(user)?))?;
    let private_store = &store.private;
    let case = Cases { store: &store, user, now: clock::now() }.read(case_id)?;
    make_private_directory(out)?;
    let write_file =
        |name: &str, bytes: &[u8]| write_durably(&out.join(name), bytes, IfExists::Keep);
    for (_at, _commitment, entry) in &case.entries {
        if let CaseEvent::Attached { document, .. } = &entry.event
            && let Some(record) = private_store.find(*document)?
        {
            write_file(&format!("{document}.document"), &record.content)?;
        }
    }

    // Each of the client's data subjects gets a directory with its documents and the messages about
    // its payments.
    let client = private_store.subjects_of(case.client)?;
    for subject in &client {
        private_store.export_for_authority(*subject, &out.join(subject.to_string()))?;
    }

    // Written last. A directory without this file is incomplete: delete it and start again.
    write_file("case.json", &serde_json::to_vec_pretty(&case)?)?;
    stdout.json(&json!({ "subjects": client.len() }))
}
