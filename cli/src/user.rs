//! `strongroom user`: suspends users and service accounts, and proposes to reinstate them or
//! to demote the suspending officer.

use anyhow::{Context as _, Result};
use clap::Subcommand;
use serde_json::{Value, json};
use strongroom_domain::UserId;
use strongroom_terminal::CliOutput;

use crate::UserConfigFile;

#[derive(Subcommand)]
pub(crate) enum UserCommand {
    /// Suspend a user or service account at once: their sessions, API tokens and votes stop
    /// counting. Requires the security officer role.
    Suspend {
        /// The ID of the user or service account.
        user: UserId,
        /// The reason. Omit personal data: it can't be deleted from the log.
        #[arg(long)]
        reason: String,
    },
    /// List the suspensions in force, with the proposals that would end them. Works while you are
    /// suspended.
    Suspensions,
    /// Propose to lift suspensions. Replace stolen keys and passkeys first.
    Reinstate {
        /// The IDs of the suspended users or service accounts.
        #[arg(required = true)]
        users: Vec<UserId>,
    },
    /// Propose to remove a security officer who has abused suspensions. An officer who is also an
    /// approver only loses that role. Suspended approvers can vote on it.
    Demote {
        /// The officer's ID.
        user: UserId,
    },
}

impl UserCommand {
    pub(crate) fn run(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        stdout.json(&match self {
            Self::Suspend { user, reason } => {
                config.post(&format!("/users/{user}/suspend"), &json!({ "reason": reason }))?
            }
            Self::Suspensions => config.get("/suspensions")?,
            Self::Reinstate { users } => {
                let listed = config.get("/suspensions")?;
                let ids = users.iter().map(|user| {
                    let id = field_where(&listed, "user", *user, "suspension");
                    id.with_context(|| format!("{user} is not suspended"))
                });
                let ids: Vec<_> = ids.collect::<Result<_>>()?;
                config.propose(&json!({ "reinstate": { "suspensions": ids } }))?
            }
            Self::Demote { user } => {
                let listed = config.get("/suspensions")?;
                let change = field_where(&listed, "officer", *user, "officer_demotion");
                let change = change.with_context(|| {
                    format!("{user} is not a security officer with a suspension in force")
                })?;
                config.propose(&json!({ "users": change }))?
            }
        })
    }
}

/// Returns `field` of the first listed suspension whose `key` is `user`, unless it is null.
fn field_where<'a>(listed: &'a Value, key: &str, user: UserId, field: &str) -> Option<&'a Value> {
    let id = json!(user);
    let found = listed.as_array()?.iter().find(|suspension| suspension.get(key) == Some(&id));
    found?.get(field).filter(|value| !value.is_null())
}
