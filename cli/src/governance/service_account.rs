//! `strongroom service-account`: proposes to enroll and remove the services that sign their
//! requests, such as observers, mirrors and the compliance server.

use std::time::SystemTime;

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use strongroom_domain::{
    IdOrLabel, Timestamp, UserId,
    approval_key::ApprovalKey,
    governance::{Role, ServiceAccount, UserChange},
    policy::Label,
};
use strongroom_terminal::{CliOutput, parse_label, parse_role};

use crate::{
    approvals::approval_key::parse_public_key, governance::enrollment_file::random_user,
    session::Session,
};

#[derive(Subcommand)]
pub(crate) enum ServiceAccountCommand {
    /// Propose to enroll a service account, such as an observer.
    ///
    /// Create its key on its own host with `strongroom approval-key create`. `strongroom user list`
    /// shows the enrolled ones.
    #[command(after_help = "Example:\n  \
        strongroom service-account add --role observer --key PUBLIC_KEY")]
    Add(AddServiceAccount),
    /// Propose to remove a service account.
    #[command(after_help = "Example:\n  strongroom service-account remove 000000b1")]
    Remove {
        /// The service account's ID.
        service_account: IdOrLabel,
    },
}

#[derive(Args)]
pub(crate) struct AddServiceAccount {
    /// Its Ed25519 public key in hex.
    #[arg(long, value_name = "PUBLIC_KEY", value_parser = parse_public_key)]
    key: ApprovalKey,
    /// A role: initiator, viewer, auditor, compliance, observer or relay. Can be repeated.
    #[arg(long = "role", value_name = "ROLE", required = true, value_parser = parse_role())]
    #[arg(hide_possible_values = true)]
    roles: Vec<Role>,
    /// An API operation that it may call. Can be repeated. Default: all that its roles allow.
    #[arg(long = "scope", value_name = "OPERATION", value_parser = parse_label)]
    scopes: Vec<Label>,
    /// An IP range from which it may connect, such as 10.1.0.0/16. Can be repeated. Default: any.
    #[arg(long = "ip-range", value_name = "CIDR")]
    networks: Vec<String>,
    /// The number of days after which it expires.
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u16).range(1..))]
    days: u16,
    /// Its ID, if its configuration already has one. Default: a new random ID.
    #[arg(long)]
    id: Option<UserId>,
}

impl ServiceAccountCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (change, action) = match self {
            Self::Add(add) => {
                let account = add.to_service_account()?;
                let action =
                    format!("enroll the service account {} for {} days", account.id, add.days);
                (UserChange::EnrollServiceAccount(account), action)
            }
            Self::Remove { service_account } => {
                let action = format!("remove the service account {service_account}");
                let service_account = session.find_user(service_account)?;
                (UserChange::RemoveServiceAccount { service_account }, action)
            }
        };
        session.propose(change, &action, stdout)
    }
}

impl AddServiceAccount {
    fn to_service_account(&self) -> Result<ServiceAccount> {
        let ApprovalKey::Ed25519 { key } = &self.key else {
            bail!("a service account needs an Ed25519 key, which has 64 hex digits");
        };
        let now = Timestamp::from(SystemTime::now());
        Ok(ServiceAccount {
            id: self.id.unwrap_or_else(random_user),
            key: key.clone(),
            roles: self.roles.iter().copied().collect(),
            scopes: self.scopes.iter().cloned().collect(),
            networks: self.networks.clone(),
            expires_at: now.plus_seconds(u64::from(self.days) * 86_400),
        })
    }
}
