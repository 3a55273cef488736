//! The subcommands of `strongroom user` that suspend users and service accounts, and propose to
//! reinstate them or to demote the suspending officer.

use anyhow::{Context as _, Result};
use clap::Subcommand;
use serde_json::{Value, json};
use strongroom_domain::IdOrLabel;
use strongroom_terminal::{CliOutput, counted};

use crate::{
    fields::Fields as _,
    session::{Session, report_list},
    user::UserArgument,
};

#[derive(Subcommand)]
pub(crate) enum SuspensionCommand {
    /// Suspend a user or service account at once.
    ///
    /// Their sessions, API tokens and votes stop counting. Requires the security officer role.
    #[command(after_help = "Example:\n  \
        strongroom user suspend anna --reason \"Her laptop was stolen\"")]
    Suspend {
        #[command(flatten)]
        user: UserArgument,
        /// The reason. Omit personal data: it can't be deleted from the log.
        #[arg(long)]
        reason: String,
    },
    /// List the suspensions in force.
    ///
    /// It also lists the approval requests that would end them, and works while you are suspended.
    #[command(after_help = "Example:\n  strongroom user suspensions")]
    Suspensions,
    /// Propose to lift suspensions.
    ///
    /// Replace stolen keys and passkeys first.
    #[command(after_help = "Example:\n  strongroom user reinstate anna")]
    Reinstate {
        /// The names or IDs of the suspended users or service accounts.
        #[arg(value_name = "USER", required = true)]
        users: Vec<IdOrLabel>,
        /// Let their sessions and API tokens work again, because nothing was stolen.
        #[arg(long)]
        keep_credentials: bool,
    },
    /// Propose to demote a security officer who abuses suspensions.
    ///
    /// A security officer who is also an approver only loses that role. Suspended approvers can vote
    /// on it.
    #[command(after_help = "Example:\n  strongroom user demote mallory")]
    Demote(UserArgument),
}

impl SuspensionCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Suspend { user: UserArgument { user }, reason } => {
                let id = session.find_user(user)?;
                let (path, user) = (format!("/users/{id}/suspend"), session.describe_user(id));
                let suspended = session.post(&path, json!({ "reason": reason }))?;
                stdout.report(&suspended, format_args!("Suspended {user}."))
            }
            Self::Suspensions => {
                // The requests' IDs are complete, because a suspended user can't search for them.
                let headings =
                    ["USER", "SINCE", "SUSPENDED BY", "REASON", "REINSTATEMENTS", "DEMOTIONS"];
                report_list(
                    stdout,
                    session.get("/suspensions")?.items(""),
                    "suspensions",
                    headings,
                    |row| {
                        [
                            session.user_name(row.at("user")),
                            row.time("suspended_at"),
                            session.user_name(row.at("officer")),
                            row.text("reason"),
                            row.text("reinstatements"),
                            row.text("officer_removals"),
                        ]
                    },
                )
            }
            Self::Reinstate { users, keep_credentials } => {
                let ids = users.iter().map(|user| {
                    let id = suspension_field(session, "user", user, "suspension")?;
                    id.with_context(|| format!("{user} is not suspended"))
                });
                let ids: Vec<_> = ids.collect::<Result<_>>()?;
                let action = format!("lift {}", counted(ids.len(), "suspension"));
                let reinstate = json!({ "suspensions": ids, "keep_credentials": keep_credentials });
                session.propose(&json!({ "reinstate": reinstate }), &action, stdout)
            }
            Self::Demote(UserArgument { user }) => {
                let change = suspension_field(session, "officer", user, "officer_demotion")?;
                let change = change.with_context(|| {
                    format!("{user} is not a security officer with a suspension in force")
                })?;
                session.propose(&json!({ "users": change }), &format!("demote {user}"), stdout)
            }
        }
    }
}

/// Returns `field` of the first suspension whose `key` is `user`, unless it is null.
fn suspension_field(
    session: &Session,
    key: &str,
    user: &IdOrLabel,
    field: &str,
) -> Result<Option<Value>> {
    let listed = session.get("/suspensions")?;
    // A suspended user can't list users, but can abbreviate the IDs in this list.
    let ids = listed.items("").iter().filter_map(|suspension| suspension.parse(key).ok());
    let listed_id = user.resolve("user", ids.map(|id| (id, None::<&str>)));
    let id = json!(session.find_user(user).or_else(|error| listed_id.map_err(|_| error))?);
    let found = listed.items("").iter().find(|suspension| *suspension.at(key) == id);
    Ok(found.map(|suspension| suspension.at(field).clone()).filter(|value| !value.is_null()))
}
