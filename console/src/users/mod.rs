//! `/users` and `/users/{id}`: users and their roles, and the forms that propose changes to them.

pub(super) mod developers;
pub(super) mod sessions;
pub mod sign_in;
pub(super) mod suspensions;

use std::collections::BTreeSet;
use strongroom_domain::{
    governance::{ActiveGovernance, GovernanceQuorums},
    policy::Requirement,
};

use askama::Template;
use serde::Deserialize;
use serde_json::json;
use strongroom_api::{
    application::{ContactView, views::UserView},
    failure::ApiError,
    op::Op,
    rest::{Id, Problem},
};
use strongroom_domain::{
    State, UserId,
    approval_key::ApprovalKey,
    governance::{Role, UserChange},
    policy::Label,
    proposal::{Proposal, Subject},
};

use crate::{
    escape::{Markup, markup},
    format::{self, Tone, address, link, name, plain, state_as, time_left, words},
    frame::{Page, PageContext},
};

/// The most changes that a page lists.
const MAX_CHANGES: usize = 100;

/// The roles that a user can have, each with a description.
const ROLES: [(Role, &str); 9] = [
    (Role::Viewer, "Sees everything about funds, and changes nothing"),
    (Role::Initiator, "Requests withdrawals and changes"),
    (Role::Approver, "Votes for the groups below"),
    (Role::SecurityOfficer, "Freezes withdrawals at once, but releases nothing"),
    (Role::Compliance, "Reviews held transactions and clients"),
    (Role::KeyCustodian, "Takes part in key ceremonies and backups"),
    (Role::Auditor, "Reads everything, including proofs"),
    (Role::Regulator, "Reads holdings, proofs of reserves and reports"),
    (Role::Administrator, "Operates the system, with no control over funds"),
];

#[derive(Template)]
#[template(path = "users.html")]
struct UsersPage<'a> {
    context: &'a PageContext,
    users: Vec<UserView>,
    auto_approver_count: usize,
    /// The names of the approvers who have no approval key.
    keyless: Vec<Markup>,
    changes: Vec<WaitingChange>,
    /// The stored contact details of users who have left, or whose invitation wasn't approved.
    leftovers: Vec<ContactView>,
}

#[derive(Template)]
#[template(path = "user.html")]
struct UserPage<'a> {
    context: &'a PageContext,
    user: &'a UserView,
    keys: Vec<KeyLine>,
    /// The approval key in the URL's `key` parameter, which the caller can propose to add.
    offered_key: Option<KeyLine>,
    changes: Vec<WaitingChange>,
    /// Empty if there is none, or if the caller may not read it.
    email: String,
    editable: EditableContact,
}

/// The parts of a user's contact that the caller may set.
enum EditableContact {
    NameAndEmail,
    Email,
    Nothing,
}

struct KeyLine {
    kind: String,
    public: Markup,
    /// The change that adds or removes the key, as JSON.
    question: String,
}

/// An open proposal about a user.
struct WaitingChange {
    user: UserId,
    title: Markup,
    name: String,
    initiator: String,
    left: Markup,
}

/// The checkboxes for roles and groups.
#[derive(Template)]
#[template(path = "rights.html")]
struct RightsFields<'a> {
    /// The prefix of the field names.
    prefix: &'static str,
    checked_roles: &'a [Role],
    checked_groups: &'a [Label],
    groups: BTreeSet<Label>,
}

#[derive(Deserialize)]
struct UserQuery {
    /// An approval key, as JSON. `/passkey` generates such a link for users who may not propose
    /// their own key.
    key: Option<String>,
}

pub(super) async fn list(context: PageContext) -> Result<Page, Problem> {
    let all_users = context.application.users().await?;
    let mut users = all_users.users;
    users.sort_by_key(|user| (user.name.is_none(), user.name.clone()));
    let changes = waiting_changes(&context, None);
    let mut leftovers = Vec::new();
    if context.may(Op::SetContact) && context.may(Op::ReadContacts) {
        leftovers = context.application.contacts(&context.caller).await?;
        leftovers.retain(|contact| users.iter().all(|user| user.user.to_string() != contact.user));
        let accounts = &all_users.service_accounts;
        leftovers.retain(|contact| {
            accounts.iter().all(|own| own.service_account.to_string() != contact.user)
        });
        leftovers
            .retain(|contact| changes.iter().all(|change| change.user.to_string() != contact.user));
    }
    let keyless = users.iter().filter(|user| lacks_key(user));
    let page = UsersPage {
        context: &context,
        auto_approver_count: users.iter().filter(|user| user.auto_approver).count(),
        keyless: keyless.map(user_name).collect(),
        users,
        changes,
        leftovers,
    };
    context.page("Users", &page)
}

pub(super) async fn user(context: PageContext, Id(id): Id<UserId>) -> Result<Page, Problem> {
    let users = context.application.users().await?.users;
    let user = users.into_iter().find(|user| user.user == id);
    let user = user.ok_or_else(|| ApiError::NotFound { what: "user", id: id.to_string() })?;
    // Only administrators can see other users' email addresses.
    let mut contacts = Vec::new();
    if context.may(Op::ReadContacts) {
        contacts = context.application.contacts(&context.caller).await?;
    }
    let contact = contacts.into_iter().find(|contact| contact.user == id.to_string());
    let editable = if context.may(Op::SetContact) {
        EditableContact::NameAndEmail
    } else if id == context.caller.user && context.may(Op::SetOwnEmail) {
        EditableContact::Email
    } else {
        EditableContact::Nothing
    };
    // Don't offer a key that is already in the governance configuration.
    let keys = &user.approval_keys;
    let offered_key = offered_key(&context)?.filter(|key| !keys.contains(key));
    let removable = |key: &ApprovalKey| {
        key_line(key, &UserChange::RemoveKey { user: id, key: key.public().clone() })
    };
    let page = UserPage {
        context: &context,
        user: &user,
        keys: keys.iter().map(removable).collect(),
        offered_key: offered_key
            .map(|key| key_line(&key, &UserChange::AddKey { user: id, key: key.clone() })),
        changes: waiting_changes(&context, Some(id)),
        email: contact.and_then(|contact| contact.email).unwrap_or_default(),
        editable,
    };
    Ok(context.page(user.name.as_deref().unwrap_or("User"), &page)?.narrow())
}

fn offered_key(context: &PageContext) -> Result<Option<ApprovalKey>, ApiError> {
    let Some(text) = context.query::<UserQuery>()?.key else { return Ok(None) };
    let reason = "the key in this link is incomplete: ask the user for the whole link";
    serde_json::from_str(&text).map(Some).map_err(|_syntax| ApiError::Malformed(reason.to_owned()))
}

/// Describes a key, so that its owner can tell it from their others.
fn key_description(key: &ApprovalKey) -> String {
    match key {
        ApprovalKey::WebAuthn { origin, .. } => format!("Passkey for {origin}"),
        ApprovalKey::Ed25519 { .. } => "Ed25519 key for the CLI".to_owned(),
        ApprovalKey::P256 { .. } => "P-256 key for the CLI".to_owned(),
    }
}

fn key_line(key: &ApprovalKey, change: &UserChange) -> KeyLine {
    let public = address(&key.public().to_string());
    KeyLine { kind: key_description(key), public, question: json!(change).to_string() }
}

pub(super) fn has_role(user: &UserView, role: Role) -> bool {
    user.roles.contains(&role)
}

fn lacks_key(user: &UserView) -> bool {
    has_role(user, Role::Approver) && user.approval_keys.is_empty()
}

fn user_name(user: &UserView) -> Markup {
    name(user.name.as_deref().unwrap_or_default(), user.user)
}

/// Lists roles by their titles, such as `Initiator, Approver`.
pub(crate) fn role_titles<'a>(roles: impl IntoIterator<Item = &'a Role>) -> String {
    roles.into_iter().map(|role| role.title()).collect::<Vec<_>>().join(", ")
}

fn status(user: &UserView) -> Markup {
    if user.suspended {
        state_as(Tone::Warning, "Suspended")
    } else if user.invited {
        state_as(Tone::Waiting, if user.has_passkey { "Invited again" } else { "Invited" })
    } else if lacks_key(user) {
        state_as(Tone::Warning, "Can’t approve")
    } else if user.auto_approver {
        plain("Auto-approver")
    } else if user.has_passkey {
        plain("Active")
    } else {
        plain("No passkey")
    }
}

fn groups(user: &UserView) -> String {
    let names: Vec<_> = user.groups.iter().map(Label::as_str).collect();
    if names.is_empty() { "–".to_owned() } else { names.join(", ") }
}

/// Returns the open proposals about one user, or about all users. Callers who may not read
/// proposals get only their own.
fn waiting_changes(context: &PageContext, only_about: Option<UserId>) -> Vec<WaitingChange> {
    let may_read = context.may(Op::ReadProposals);
    context.state(|state| {
        let proposals = state.open_proposals.iter();
        let readable =
            proposals.filter(|(initiator, _)| may_read || *initiator == context.caller.user);
        let changes = readable.filter_map(|(initiator, id)| {
            let Proposal::Open(votes) = state.proposals.get(id)? else { return None };
            let Subject::Users(change) = &votes.opened.subject else { return None };
            let user = change.user()?;
            let expires_at = votes.opened.expires_at;
            if expires_at <= context.now || only_about.is_some_and(|wanted| wanted != user) {
                return None;
            }
            let title = words(change.name());
            Some(WaitingChange {
                user,
                title: if may_read {
                    link(&format!("/approvals/{id}"), &title)
                } else {
                    plain(&title)
                },
                name: context.user(user),
                initiator: context.user(initiator),
                left: time_left(expires_at, context.now),
            })
        });
        changes.take(MAX_CHANGES).collect()
    })
}

/// Renders the checkboxes with a user's current rights, or with the defaults for a new user.
fn rights_fields(context: &PageContext, user: Option<&UserView>) -> Markup {
    let viewer = [Role::Viewer];
    markup(&RightsFields {
        prefix: if user.is_some() { "change_rights." } else { "" },
        checked_roles: user.map_or(&viewer, |user| &user.roles),
        checked_groups: user.map_or(&[], |user| &user.groups),
        groups: context.state(group_names),
    })
}

/// Returns the groups that have a member, or that the policy names.
fn group_names(state: &State) -> BTreeSet<Label> {
    let Ok(governance) = state.governance.in_force() else { return BTreeSet::new() };
    let with_members = governance.users.values().flat_map(|user| &user.groups);
    with_members.chain(governance.policy.groups()).cloned().collect()
}

/// Describes the quorum for changes to users.
pub(super) fn quorum(context: &PageContext) -> String {
    context.governance_quorum(|quorums| &quorums.users)
}

impl PageContext {
    /// Describes a quorum with the current size of its groups: `2 of 3 approvers`, or `2 of 5 in
    /// treasury`.
    pub(crate) fn quorum(&self, requirements: &[Requirement]) -> String {
        let groups = self.state(|state| state.governance.in_force().map(ActiveGovernance::groups));
        let groups = groups.unwrap_or_default();
        let describe = |Requirement { approvals, group }: &Requirement| {
            let size = groups.get(group).map_or(0, BTreeSet::len);
            let preposition = if group.as_str().ends_with("approvers") { "" } else { "in " };
            format!("{approvals} of {size} {preposition}{group}")
        };
        requirements.iter().map(describe).collect::<Vec<_>>().join(" and ")
    }

    /// Like [`Self::quorum`], for one of the governance quorums.
    pub(crate) fn governance_quorum(
        &self,
        select: fn(&GovernanceQuorums) -> &Vec<Requirement>,
    ) -> String {
        let selected =
            self.state(|state| Some(select(&state.governance.in_force().ok()?.quorums).clone()));
        self.quorum(&selected.unwrap_or_default())
    }
}
