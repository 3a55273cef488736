//! `/people` and `/people/{id}`: who can do what, and the forms that propose changes of it.

use std::collections::BTreeSet;

use askama::Template;
use serde::Deserialize;
use serde_json::json;
use strongroom_api::{
    application::{
        ContactView,
        views::{MachineView, PersonView},
    },
    failure::Failure,
    rest::{Id, Problem},
};
use strongroom_domain::{
    PersonId, State,
    approval_key::ApprovalKey,
    governance::{PeopleChange, Role},
    proposal::{Proposal, Subject},
};

use crate::{
    escape::{Markup, markup},
    format::{self, Tone, address, link, name, plain, state, state_as, time_left, words},
    frame::{Page, PageContext},
};

/// The most changes that a page lists.
const MAX_CHANGES: usize = 100;

/// The roles that a person can have, each with a verb and what it means.
const ROLES: [(Role, &str, &str); 9] = [
    (Role::Viewer, "read", "See everything about funds, and change nothing"),
    (Role::Initiator, "request", "Ask for withdrawals and changes"),
    (Role::Approver, "approve", "Answer for the groups below"),
    (Role::Officer, "freeze", "Stop withdrawals at once, but release nothing"),
    (Role::Compliance, "decide for compliance", "About held payments and clients"),
    (Role::KeyCustodian, "keep keys", "Take part in making keys and backups"),
    (Role::Auditor, "audit", "Read everything, also proofs"),
    (Role::Regulator, "supervise", "Read what a supervisor may read"),
    (Role::Administrator, "run the system", "Without a say over funds"),
];

#[derive(Template)]
#[template(path = "people.html")]
struct PeoplePage<'a> {
    context: &'a PageContext,
    people: Vec<PersonView>,
    machines: Vec<MachineView>,
    program_count: usize,
    /// The names of the approvers who have no approval key.
    keyless: Vec<Markup>,
    changes: Vec<WaitingChange>,
    /// The stored names and addresses of people who have left, or whose invitation wasn't approved.
    leftovers: Vec<ContactView>,
}

#[derive(Template)]
#[template(path = "person.html")]
struct PersonPage<'a> {
    context: &'a PageContext,
    person: &'a PersonView,
    keys: Vec<KeyLine>,
    /// The key that the link to this page asks to propose.
    offered_key: Option<KeyLine>,
    changes: Vec<WaitingChange>,
    /// Empty if there is none, or if the caller may not read it.
    email: String,
    editable: EditableContact,
}

/// The parts of a person's contact that the caller may set.
enum EditableContact {
    NameAndEmail,
    Email,
    Nothing,
}

struct KeyLine {
    kind: &'static str,
    public: Markup,
    /// The change that adds or removes the key, as JSON.
    question: String,
}

/// An open proposal about a person.
struct WaitingChange {
    person: PersonId,
    title: Markup,
    name: String,
    initiator: String,
    left: Markup,
}

/// The checkboxes for roles and groups.
#[derive(Template)]
#[template(path = "rights.html")]
struct RightsFields<'a> {
    /// What the names of the fields begin with.
    prefix: &'static str,
    checked_roles: &'a [String],
    checked_groups: &'a [String],
    groups: BTreeSet<String>,
}

#[derive(Deserialize)]
struct PersonQuery {
    /// An approval key as JSON. `/passkey` gives such a link to people who may not propose their own key.
    key: Option<String>,
}

pub(super) async fn list(context: PageContext) -> Result<Page, Problem> {
    let everybody = context.application.people().await?;
    let mut people = everybody.people;
    people.sort_by_key(|person| (person.name.is_none(), person.name.clone()));
    let changes = waiting_changes(&context, None);
    let mut leftovers = Vec::new();
    if context.may("set-contact") && context.may("read-contacts") {
        leftovers = context.application.contacts(&context.caller).await?;
        leftovers.retain(|contact| people.iter().all(|person| person.person != contact.person));
        leftovers.retain(|contact| {
            changes.iter().all(|change| change.person.to_string() != contact.person)
        });
    }
    let keyless = people.iter().filter(|person| lacks_key(person));
    let page = PeoplePage {
        context: &context,
        program_count: people.iter().filter(|person| person.program).count(),
        keyless: keyless.map(person_name).collect(),
        people,
        machines: everybody.machines,
        changes,
        leftovers,
    };
    context.page("People", &page)
}

pub(super) async fn person(context: PageContext, Id(id): Id<PersonId>) -> Result<Page, Problem> {
    let people = context.application.people().await?.people;
    let person = people.into_iter().find(|person| person.person == id.to_string());
    let person = person.ok_or_else(|| Failure::NotFound { what: "person", id: id.to_string() })?;
    // Only administrators get the addresses of others.
    let mut contacts = Vec::new();
    if context.may("read-contacts") {
        contacts = context.application.contacts(&context.caller).await?;
    }
    let contact = contacts.into_iter().find(|contact| contact.person == person.person);
    let editable = if context.may("set-contact") {
        EditableContact::NameAndEmail
    } else if id == context.caller.person && context.may("set-own-email") {
        EditableContact::Email
    } else {
        EditableContact::Nothing
    };
    // A key that the governance configuration has already isn't offered again.
    let keys = approval_keys(&person);
    let offered_key = offered_key(&context)?.filter(|key| !keys.contains(key));
    let removable = |key: &ApprovalKey| {
        key_line(key, &PeopleChange::RemoveKey { person: id, key: key.public().clone() })
    };
    let page = PersonPage {
        context: &context,
        person: &person,
        keys: keys.iter().map(removable).collect(),
        offered_key: offered_key
            .map(|key| key_line(&key, &PeopleChange::AddKey { person: id, key: key.clone() })),
        changes: waiting_changes(&context, Some(id)),
        email: contact.and_then(|contact| contact.email).unwrap_or_default(),
        editable,
    };
    Ok(context.page(person.name.as_deref().unwrap_or("Person"), &page)?.narrow())
}

fn offered_key(context: &PageContext) -> Result<Option<ApprovalKey>, Failure> {
    let Some(text) = context.query::<PersonQuery>()?.key else { return Ok(None) };
    let reason = "the key in this link is incomplete: ask the person for the whole link";
    serde_json::from_str(&text).map(Some).map_err(|_syntax| Failure::Malformed(reason.to_owned()))
}

fn key_line(key: &ApprovalKey, change: &PeopleChange) -> KeyLine {
    let public = address(&key.public().to_string());
    KeyLine { kind: key.kind(), public, question: json!(change).to_string() }
}

fn approval_keys(person: &PersonView) -> Vec<ApprovalKey> {
    serde_json::from_value(person.approval_keys.clone()).unwrap_or_default()
}

pub(super) fn has_role(person: &PersonView, role: Role) -> bool {
    person.roles.iter().any(|name| name == role.name())
}

fn lacks_key(person: &PersonView) -> bool {
    has_role(person, Role::Approver) && approval_keys(person).is_empty()
}

fn person_name(person: &PersonView) -> Markup {
    name(person.name.as_deref().unwrap_or_default(), &person.person)
}

/// Such as `Request, approve`.
fn role_verbs(roles: &[String]) -> String {
    let verbs = roles.iter().map(|name| {
        let row = ROLES.iter().find(|(role, ..)| role.name() == name.as_str());
        row.map_or(name.as_str(), |(_, verb, _)| *verb)
    });
    words(&verbs.collect::<Vec<_>>().join(", "))
}

fn status(person: &PersonView) -> Markup {
    if person.invited {
        state_as(Tone::Waits, if person.has_passkey { "Invited again" } else { "Invited" })
    } else if lacks_key(person) {
        state_as(Tone::Held, "Can’t approve")
    } else if person.program {
        plain("Program")
    } else if person.has_passkey {
        state("active")
    } else {
        plain("No passkey")
    }
}

fn groups(person: &PersonView) -> String {
    if person.groups.is_empty() { "–".to_owned() } else { person.groups.join(", ") }
}

/// Returns the open proposals about one person, or about anybody. Callers who may not read proposals get only their own.
fn waiting_changes(context: &PageContext, only_about: Option<PersonId>) -> Vec<WaitingChange> {
    let may_read = context.may("read-proposals");
    context.state(|state| {
        let proposals = state.open_proposals.iter();
        let readable =
            proposals.filter(|(initiator, _)| may_read || *initiator == context.caller.person);
        let changes = readable.filter_map(|(initiator, id)| {
            let Proposal::Open(answers) = state.proposals.get(id)? else { return None };
            let Subject::People(change) = &answers.opened.subject else { return None };
            let person = change.person()?;
            let expires_at = answers.opened.expires_at;
            if expires_at <= context.now || only_about.is_some_and(|wanted| wanted != person) {
                return None;
            }
            let title = words(change.name());
            Some(WaitingChange {
                person,
                title: if may_read {
                    link(&format!("/approvals/{id}"), &title)
                } else {
                    plain(&title)
                },
                name: context.person(&person.to_string()),
                initiator: context.person(&initiator.to_string()),
                left: time_left(&expires_at.to_string(), context.now),
            })
        });
        changes.take(MAX_CHANGES).collect()
    })
}

/// Returns the fields with a person's present rights, or those for a new person.
fn rights_fields(context: &PageContext, person: Option<&PersonView>) -> Markup {
    let viewer = [Role::Viewer.name().to_owned()];
    markup(&RightsFields {
        prefix: if person.is_some() { "change-rights." } else { "" },
        checked_roles: person.map_or(&viewer, |person| &person.roles),
        checked_groups: person.map_or(&[], |person| &person.groups),
        groups: context.state(group_names),
    })
}

/// The groups that have a member, or that the policy names.
fn group_names(state: &State) -> BTreeSet<String> {
    let Ok(governance) = state.governance.in_force() else { return BTreeSet::new() };
    let with_members = governance.people.values().flat_map(|person| &person.groups);
    with_members.chain(governance.policy.groups()).map(ToString::to_string).collect()
}

/// Says who must approve a change of people, such as `2 of treasury and 1 of board`.
fn quorum(context: &PageContext) -> String {
    context.state(|state| {
        let Ok(governance) = state.governance.in_force() else { return String::new() };
        let requirements = governance.quorums.people.iter().map(|requirement| {
            format!("{} of the group “{}”", requirement.approvals, requirement.group)
        });
        requirements.collect::<Vec<_>>().join(" and ")
    })
}
