//! `strongroom user invite`: creates the secrets with which a user first signs in.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use serde_json::json;
use strongroom_credentials::{Invitation, ServiceKind};
use strongroom_domain::{IdOrLabel, governance::UserChange};
use strongroom_secrets::{IfExists, write_durably};
use strongroom_terminal::CliOutput;

use crate::session::Session;

#[derive(Args)]
pub(crate) struct Invite {
    /// An enrolled user who has lost their passkey. The invitation is then proposed for them.
    user: Option<IdOrLabel>,
    /// A new file for the invitation to the custody server, created with mode 0600.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// A new file for the user's invitation to the compliance server, if they need one.
    #[arg(long, value_name = "FILE")]
    compliance_out: Option<PathBuf>,
    /// A new file for the user's invitation to a mirror, if they approve on one.
    #[arg(long, value_name = "FILE")]
    mirror_out: Option<PathBuf>,
}

impl Invite {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let user = self.user.as_ref().map(|user| session.find_user(user)).transpose()?;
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
        let invitation = custody.hash(ServiceKind::Custody);
        match user.zip(self.user.as_ref()) {
            Some((user, name)) => {
                let subject = UserChange::Invite { user, invitation };
                session.propose(subject, &format!("invite {name} again"), stdout)
            }
            None => {
                stdout.report(&json!({ "invitation_sha256": invitation }), invitation.to_string())
            }
        }
    }
}
