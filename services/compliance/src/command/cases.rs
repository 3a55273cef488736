//! `strongroom-compliance case`: attaches files to cases, exports cases for an authority, and
//! verifies the access log.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Subcommand;
use serde_json::json;
use strongroom_domain::{IdOrLabel, UserId};
use strongroom_service::clock;
use strongroom_terminal::{CliOutput, read_file};
use uuid::Uuid;

use crate::{cases::Cases, private::write_export, server::Config};

#[derive(Subcommand)]
pub(super) enum CaseCommand {
    /// Attach a file to a case.
    ///
    /// Only the case's assignees can see it.
    #[command(after_help = "Example:\n  \
        strongroom-compliance case attach CASE_ID invoice.pdf --user 6d0e7a11")]
    Attach {
        /// The case ID, as shown in the console.
        case: Uuid,
        /// The file to attach.
        file: PathBuf,
        /// Your user ID. You must have the compliance role and be assigned to the case.
        #[arg(long)]
        user: IdOrLabel,
    },
    /// Export a case for an authority.
    ///
    /// It includes the timeline, the files and the client's data.
    #[command(after_help = "Example:\n  \
        strongroom-compliance case export CASE_ID --user 6d0e7a11 --out case-114")]
    Export {
        /// The case ID, as shown in the console.
        case: Uuid,
        /// Your user ID. You must have the compliance role and be assigned to the case.
        #[arg(long)]
        user: IdOrLabel,
        /// The directory to create.
        #[arg(long)]
        out: PathBuf,
    },
    /// Verify that the access log is unaltered.
    ///
    /// It records who read personal data.
    #[command(after_help = "Example:\n  strongroom-compliance case check-access-log")]
    CheckAccessLog,
}

impl CaseCommand {
    pub(super) fn run(&self, config: &Config, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Attach { case, file, user } => {
                let user = config.find_user(user)?;
                let store = config.store(Some(&config.log_for(user)?))?;
                let cases = Cases { store: &store, user, now: clock::now() };
                let name = file.file_name().unwrap_or_default().to_string_lossy();
                stdout.report_fields(
                    &json!({ "record": cases.attach(*case, &name, read_file(file)?)? }),
                )
            }
            Self::Export { case, user, out } => {
                export(config, *case, config.find_user(user)?, out, stdout)
            }
            Self::CheckAccessLog => {
                let store = config.store(None)?;
                let days = config.log_copy()?.read(|state| store.check_access_log(state))?;
                stdout.report_fields(&json!({ "days": days }))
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
    // Only the custody server has names, and this command works without it.
    let files = Cases { store: &store, user, now: clock::now() }.export(case_id, |_| None)?;
    write_export(out, &files)?;
    let subjects = files.iter().filter(|(name, _)| name.ends_with("/subject.json")).count();
    stdout.report_fields(&json!({ "subjects": subjects }))
}
