//! The subcommands of `strongroom user` that suspend users and service accounts, and propose to
//! reinstate them or to demote the suspending officer.

use anyhow::{Context as _, Result};
use clap::Subcommand;
use strongroom_api_types::{
    requests::StatedReason,
    responses::{Suspension, UserSuspended},
};
use strongroom_domain::{IdOrLabel, UserId, proposal::Reinstate};
use strongroom_terminal::{CliOutput, counted};

use crate::{
    Received,
    display::{joined, time},
    governance::user::UserArgument,
    session::{Session, report_list},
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
                let request = StatedReason { reason: reason.clone() };
                let suspended = session.post::<UserSuspended>(&path, &request)?;
                stdout.report(&suspended, format_args!("Suspended {user}."))
            }
            Self::Suspensions => {
                // The requests' IDs are complete, because a suspended user can't search for them.
                let headings =
                    ["USER", "SINCE", "SUSPENDED BY", "REASON", "REINSTATEMENTS", "DEMOTIONS"];
                let rows: Vec<Received<Suspension>> = session.get("/suspensions")?;
                report_list(stdout, &rows, "suspensions", headings, |row| {
                    [
                        session.user_name(row.user),
                        time(row.suspended_at),
                        session.user_name(row.officer),
                        row.reason.clone(),
                        joined(&row.reinstatements),
                        joined(&row.officer_removals),
                    ]
                })
            }
            Self::Reinstate { users, keep_credentials } => {
                let ids = users.iter().map(|user| {
                    let found = find_suspension(session, user, |suspension| suspension.user)?;
                    Ok(found.with_context(|| format!("{user} is not suspended"))?.suspension)
                });
                let reinstate = Reinstate {
                    suspensions: ids.collect::<Result<_>>()?,
                    keep_credentials: *keep_credentials,
                };
                let action = format!("lift {}", counted(reinstate.suspensions.len(), "suspension"));
                session.propose(reinstate, &action, stdout)
            }
            Self::Demote(UserArgument { user }) => {
                let found = find_suspension(session, user, |suspension| suspension.officer)?;
                let change = found.and_then(|found| found.officer_demotion).with_context(|| {
                    format!("{user} is not a security officer with a suspension in force")
                })?;
                session.propose(change, &format!("demote {user}"), stdout)
            }
        }
    }
}

/// Returns the first suspension whose `party` is `user`.
fn find_suspension(
    session: &Session,
    user: &IdOrLabel,
    party: fn(&Suspension) -> UserId,
) -> Result<Option<Suspension>> {
    let listed: Vec<Suspension> = session.get("/suspensions")?;
    // A suspended user can't list users, but can abbreviate the IDs in this list.
    let listed_id = user.resolve("user", listed.iter().map(|row| (party(row), None::<&str>)));
    let id = session.find_user(user).or_else(|error| listed_id.map_err(|_| error))?;
    Ok(listed.into_iter().find(|suspension| party(suspension) == id))
}
