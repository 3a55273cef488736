//! `strongroom invite`: creates the secrets with which a new user first signs in.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use serde_json::json;
use strongroom_credentials::{Invitation, ServiceKind};
use strongroom_secrets::{IfExists, write_durably};
use strongroom_terminal::CliOutput;

#[derive(Args)]
pub(crate) struct Invite {
    /// A new file for the invitation to the custody server, created with mode 0600.
    #[arg(long)]
    out: PathBuf,
    /// A new file for the user's invitation to the compliance server, if they need one.
    #[arg(long)]
    compliance_out: Option<PathBuf>,
    /// A new file for the user's invitation to a mirror, if they approve on one.
    #[arg(long)]
    mirror_out: Option<PathBuf>,
}

impl Invite {
    pub(crate) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let [custody, compliance, mirror] = Invitation::for_each_service();
        for (out, invitation) in [
            (self.compliance_out.as_ref(), &compliance),
            (self.mirror_out.as_ref(), &mirror),
            (Some(&self.out), &custody),
        ] {
            let Some(out) = out else { continue };
            let line = zeroize::Zeroizing::new(format!("{}\n", invitation.text().expose()));
            write_durably(out, line.as_bytes(), IfExists::Keep)?;
        }
        stdout.json(&json!({ "invitation_sha256": custody.hash(ServiceKind::Custody) }))
    }
}
