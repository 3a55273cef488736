//! `strongroom user`: enrolls users, and proposes changes to their roles and approval keys.

use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use clap::{Args, Subcommand};
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_domain::{
    Bytes, Digest, IdOrLabel, UserId,
    approval_key::ApprovalKey,
    governance::{Role, User, UserChange},
    policy::Label,
    proposal::Subject,
};
use strongroom_terminal::{CliOutput, Table, parse_label, parse_role, read_json};

use crate::{
    approval_key::parse_public_key,
    enrollment_file::{ApproverEnrollment, UserInit, approver_fingerprint, random_user},
    fields::{Fields as _, unless_empty},
    invitation::Invite,
    session::{Session, next_step, report_list},
    suspension::SuspensionCommand,
};

#[derive(Subcommand)]
pub(crate) enum UserCommand {
    /// Set up this computer for approving.
    ///
    /// Creates your approval key, API token, invitation and configuration. Also writes
    /// NAME.enrollment, which the operator adds to the governance configuration.
    #[command(after_help = "Example:\n  \
        strongroom user init anna --server https://custody.example")]
    Init(UserInit),
    /// Create an invitation for a user's first sign-in.
    ///
    /// Prints the invitation's hash, for `user add` or the governance configuration.
    #[command(after_help = "Example:\n  strongroom user invite --out dora.invitation")]
    Invite(Invite),
    /// List users and service accounts.
    #[command(after_help = "Example:\n  strongroom user list")]
    List,
    /// Show a user's roles, groups and approval keys.
    #[command(after_help = "Example:\n  strongroom user show anna")]
    Show(UserArgument),
    /// Propose to enroll a user or an auto-approver.
    #[command(after_help = "Examples:\n  \
        strongroom user add anna --role approver --group treasury --enrollment \
        anna.enrollment\n  \
        strongroom user add dora --role auditor --invitation SHA256")]
    Add(AddUser),
    /// Propose to remove a user.
    #[command(after_help = "Example:\n  strongroom user remove anna")]
    Remove(UserArgument),
    /// Propose to replace a user's roles and groups.
    #[command(after_help = "Example:\n  \
        strongroom user set-roles anna --role approver --role initiator --group treasury")]
    SetRoles {
        #[command(flatten)]
        user: UserArgument,
        #[command(flatten)]
        rights: Rights,
    },
    /// Propose a further approval key for a user.
    #[command(after_help = "Example:\n  strongroom user add-key anna PUBLIC_KEY")]
    AddKey {
        #[command(flatten)]
        user: UserArgument,
        /// The public key in hex, as `strongroom approval-key show` prints it.
        #[arg(value_parser = parse_public_key)]
        key: ApprovalKey,
    },
    /// Propose to remove a lost or stolen approval key.
    #[command(after_help = "Example:\n  strongroom user remove-key anna 2c935ccb")]
    RemoveKey {
        #[command(flatten)]
        user: UserArgument,
        /// The public key in hex or its last 8 characters, as `strongroom user show` prints it.
        key: IdOrLabel,
    },
    /// Set a user's name and email address.
    ///
    /// They stay out of the log. Requires the administrator role.
    #[command(after_help = "Example:\n  \
        strongroom user set-contact 6d0e7a11 --name \"Anna Keller\" --email \
        anna@bank.example")]
    SetContact {
        #[command(flatten)]
        user: UserArgument,
        /// The name that other users see.
        #[arg(long)]
        name: String,
        /// The address for notifications. Without this option, it is erased.
        #[arg(long)]
        email: Option<String>,
    },
    #[command(flatten)]
    Suspension(SuspensionCommand),
}

#[derive(Args)]
pub(crate) struct UserArgument {
    /// The user's name or ID.
    pub(crate) user: IdOrLabel,
}

#[derive(Args)]
pub(crate) struct Rights {
    /// A role. Can be repeated.
    #[arg(long = "role", value_name = "ROLE", required = true, value_parser = parse_role())]
    roles: Vec<Role>,
    /// A group for which the user's approvals count. Can be repeated.
    #[arg(long = "group", value_name = "GROUP", value_parser = parse_label)]
    groups: Vec<Label>,
}

#[derive(Args)]
pub(crate) struct AddUser {
    /// The name that other users see. It stays out of the log.
    #[arg(value_parser = parse_label)]
    name: Label,
    #[command(flatten)]
    rights: Rights,
    /// The file from `strongroom user init`, which has the user's ID, approval key and invitation.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["invitation", "key"])]
    enrollment: Option<PathBuf>,
    /// The hash from `strongroom user invite`, if the user signs in to the console.
    #[arg(long, value_name = "SHA256")]
    invitation: Option<Digest>,
    /// The user's approval key in hex, as `strongroom approval-key show` prints it.
    #[arg(long, value_name = "PUBLIC_KEY", value_parser = parse_public_key)]
    key: Option<ApprovalKey>,
    /// Enroll an auto-approver, which can only vote on transfers and book transfers.
    #[arg(long)]
    auto_approver: bool,
}

impl UserCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (change, action) = match self {
            Self::Init(init) => return init.run(&session.config, stdout),
            Self::Invite(invite) => return invite.run(session, stdout),
            Self::List => return list(session, stdout),
            Self::Show(named) => return show(session, &named.user, stdout),
            Self::Add(add) => return add.run(session, stdout),
            Self::Suspension(command) => return command.run(session, stdout),
            Self::SetContact { user, name, email } => {
                let id = session.find_user(&user.user)?;
                let (path, user) = (format!("/contacts/{id}"), session.describe_user(id));
                let contact = session.post(&path, json!({ "name": name, "email": email }))?;
                return stdout.report(&contact, format_args!("User {user} is now called {name}."));
            }
            Self::Remove(UserArgument { user }) => {
                (UserChange::Remove { user: session.find_user(user)? }, "remove")
            }
            Self::SetRoles { user: UserArgument { user }, rights } => {
                let roles = rights.roles.iter().copied().collect();
                let groups = rights.groups.iter().cloned().collect();
                let change =
                    UserChange::ChangeRights { user: session.find_user(user)?, roles, groups };
                (change, "replace the roles and groups of")
            }
            Self::AddKey { user: UserArgument { user }, key } => {
                let change =
                    UserChange::AddKey { user: session.find_user(user)?, key: key.clone() };
                (change, "add an approval key for")
            }
            Self::RemoveKey { user: UserArgument { user }, key } => {
                let (id, listed) = fetch(session, user)?;
                let suffix = key.as_suffix().unwrap_or(key.as_str()).to_ascii_lowercase();
                let mut keys = approval_keys(&listed)?.into_iter().map(|key| key.public().clone());
                let is_it = |public: &Bytes| {
                    key.as_suffix().is_some() && public.to_string().ends_with(&suffix)
                };
                let found = keys.find(is_it).with_context(|| {
                    format!("{user} has no approval key {key}: see `strongroom user show`")
                })?;
                ensure!(
                    !keys.any(|other| is_it(&other)),
                    "several keys end in {key}: pass a whole one"
                );
                (UserChange::RemoveKey { user: id, key: found }, "remove an approval key of")
            }
        };
        let user = change.user().map(|user| session.describe_user(user)).unwrap_or_default();
        let action = format!("{action} {user}");
        session.propose(&Subject::Users(change), &action, stdout)
    }
}

fn fetch(session: &Session, reference: &IdOrLabel) -> Result<(UserId, Value)> {
    let id = session.find_user(reference)?;
    let listed = session.get("/users")?;
    let user = listed.items("users").iter().find(|user| *user.at("user") == json!(id));
    Ok((
        id,
        user.with_context(|| format!("{reference} isn't a user: see `strongroom user list`"))?
            .clone(),
    ))
}

fn approval_keys(user: &Value) -> Result<Vec<ApprovalKey>> {
    user.parse("approval_keys")
}

/// Returns the flags of a user or service account that deserve attention.
fn remarks(user: &Value) -> String {
    let flags =
        [("suspended", "SUSPENDED"), ("auto_approver", "auto-approver"), ("invited", "invited")];
    let mut remarks: Vec<_> = flags
        .iter()
        .filter(|(flag, _)| user.is(flag))
        .map(|(_, text)| (*text).to_owned())
        .collect();
    remarks.push(unless_empty(&user.time("expires_at"), |time| {
        format!("service account until {time}")
    }));
    remarks.retain(|remark| !remark.is_empty());
    remarks.join(", ")
}

fn list(session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
    let listed = session.get("/users")?;
    let rows = [listed.items("users"), listed.items("service_accounts")].concat();
    report_list(stdout, &rows, "users", ["ID", "NAME", "ROLES", "GROUPS", "REMARKS"], |user| {
        let id = user.short_id("user") + &user.short_id("service_account");
        [id, user.text("name"), user.text("roles"), user.text("groups"), remarks(user)]
    })
}

fn show(session: &Session, reference: &IdOrLabel, stdout: &mut CliOutput<'_>) -> Result<()> {
    let (id, user) = fetch(session, reference)?;
    let fields = [
        ("ID", id.to_string()),
        ("Name", user.text("name")),
        ("Roles", user.text("roles")),
        ("Groups", user.text("groups")),
        ("Remarks", remarks(&user)),
    ];
    let keys = approval_keys(&user)?.into_iter().map(|key| match &key {
        ApprovalKey::Ed25519 { key } => ("Ed25519 key", key.to_string()),
        ApprovalKey::P256 { key } => ("P-256 key", key.to_string()),
        ApprovalKey::WebAuthn { key, origin, .. } => ("Passkey", format!("{key} at {origin}")),
    });
    stdout.report(&user, Table::fields(fields.into_iter().chain(keys)))
}

/// The content of an approver's enrollment file.
#[derive(Deserialize)]
struct EnrollmentFile {
    approver: ApproverEnrollment,
}

impl AddUser {
    fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let file: Option<EnrollmentFile> = self.enrollment.as_deref().map(read_json).transpose()?;
        let (id, key, invitation) = match file.map(|file| file.approver) {
            Some(ApproverEnrollment { id, key, invitation_sha256, .. }) => {
                let fingerprint =
                    approver_fingerprint(id, &[key.public_key.as_slice()], Some(invitation_sha256));
                stdout.hint(format_args!("Compare this fingerprint with its owner: {fingerprint}"));
                (id, Some(ApprovalKey::Ed25519 { key: key.public_key }), Some(invitation_sha256))
            }
            None => (random_user(), self.key.clone(), self.invitation),
        };
        let user = User {
            id,
            roles: self.rights.roles.iter().copied().collect(),
            groups: self.rights.groups.iter().cloned().collect(),
            approval_keys: key.into_iter().collect(),
            invitation,
            auto_approver: self.auto_approver,
        };
        let approval = session.open_approval(&Subject::Users(UserChange::Enroll(user)))?;
        let path = format!("/approvals/{}/contact", approval.parse::<uuid::Uuid>("id")?);
        // The proposal is open by now, so failing here would invite a duplicate.
        if let Err(error) = session.post(&path, json!({ "name": self.name })) {
            stdout.hint(format_args!(
                "The name wasn't stored: {error}. See `strongroom user set-contact`."
            ));
        }
        let text =
            format!("Proposed to enroll {} with the ID {id}.\n{}", self.name, next_step(&approval));
        stdout.report(&approval, text)
    }
}
