//! The names and e-mail addresses of people. They aren't in the log, so no quorum decides about them, and they give
//! nobody any right.

use serde::{Deserialize, Serialize};
use strongroom_domain::{
    PersonId, ProposalId,
    governance::{PeopleChange, Role},
    policy::Label,
    proposal::{Proposal, Subject},
};
use utoipa::ToSchema;

use super::{
    Application, Call, Caller, Failure, Operation,
    operation::{get, post},
};
use crate::{
    authorisation::NAME_READERS,
    names::{self, Contact, EmailAddress},
};

/// The roles for which something can wait. The others only read.
const RECIPIENTS: &[Role] = &[
    Role::Initiator,
    Role::Approver,
    Role::Officer,
    Role::KeyCustodian,
    Role::Compliance,
    Role::Administrator,
];

/// With so many stored contacts, only administrators can add one. Every page reads them all, and a withdrawn proposal
/// leaves its contact behind.
const MAX_CONTACTS: usize = 1_000;

/// The operations of this file.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        get("read-contacts", "/api/v1/contacts", |application, call| async move {
            application.contacts(&call.caller).await
        })
        .says(
            "Returns the caller's name and e-mail address.",
            "An administrator gets everybody's, also those of people who have left.",
        )
        .roles(NAME_READERS)
        .list_of::<ContactView>(),
        post("set-own-email", "/api/v1/me/email", Application::set_own_email)
            .says("Sets the address at which the caller is told that something waits.", "")
            .roles(RECIPIENTS)
            .step_up()
            .without_key(),
        post("set-contact", "/api/v1/contacts/{id}", Application::set_contact)
            .says("Sets a person's name and e-mail address.", "A field that is left out is erased.")
            .roles(&[Role::Administrator])
            .step_up()
            .without_key(),
        post(
            "name-invited-person",
            "/api/v1/approvals/{proposal}/contact",
            Application::name_invited,
        )
        .says(
            "Sets the name and e-mail address of a person whom the caller proposes to enrol.",
            "The proposal must be open. Only an administrator can change them later.",
        )
        .roles(&[Role::Initiator, Role::Officer, Role::Administrator])
        .step_up()
        .without_key(),
    ]
}

/// The caller's new address.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SetOwnEmail {
    /// The e-mail address. Without one, the caller gets no more messages.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    email: Option<EmailAddress>,
}

/// A person's new name and address.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SetContact {
    /// The name that pages show instead of the person's id.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    name: Option<Label>,
    /// The address at which the person is told that something waits.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    email: Option<EmailAddress>,
}

/// A person's name and e-mail address.
#[derive(PartialEq, Eq, Serialize, ToSchema)]
pub struct ContactView {
    /// The person's id.
    pub person: String,
    /// The name that pages show instead of the id.
    pub name: Option<String>,
    /// The address at which the person is told that something waits.
    pub email: Option<String>,
}

impl ContactView {
    fn new(person: PersonId, contact: Contact) -> Self {
        Self {
            person: person.to_string(),
            name: contact.name.as_ref().map(ToString::to_string),
            email: contact.email.map(String::from),
        }
    }
}

impl Application {
    /// Returns the caller's own name and address, and to an administrator everybody's.
    pub async fn contacts(&self, caller: &Caller) -> Result<Vec<ContactView>, Failure> {
        let mut contacts = names::contacts(&self.0.parts.state).await?;
        if !caller.roles.contains(&Role::Administrator) {
            contacts.retain(|person, _| *person == caller.person);
        }
        Ok(contacts
            .into_iter()
            .map(|(person, contact)| ContactView::new(person, contact))
            .collect())
    }

    async fn set_own_email(self, call: Call<SetOwnEmail>) -> Result<ContactView, Failure> {
        let Call { caller, request, .. } = call;
        self.require_member(caller.person)?;
        let edit = |contact: &mut Contact| contact.email.clone_from(&request.email);
        self.change_contact(&caller, caller.person, edit).await
    }

    async fn set_contact(self, call: Call<SetContact>) -> Result<ContactView, Failure> {
        let person: PersonId = call.id()?;
        let SetContact { name, email } = call.request;
        // The data of somebody who has left can still be erased.
        if name.is_some() || email.is_some() {
            self.require_member(person)?;
        }
        let new_contact = Contact { name, email };
        self.change_contact(&call.caller, person, |contact| contact.clone_from(&new_contact)).await
    }

    async fn name_invited(self, call: Call<SetContact>) -> Result<ContactView, Failure> {
        let person = self.proposed_person(&call.caller, call.id()?)?;
        if names::contacts(&self.0.parts.state).await?.len() >= MAX_CONTACTS {
            let reason = "too many names are stored: ask an administrator to erase unused ones";
            return Err(Failure::Malformed(reason.to_owned()));
        }
        let SetContact { name, email } = call.request;
        let new_contact = Contact { name, email };
        // The proposal can have the id of somebody who has left, whose name must stay beside what they did.
        let edit = |contact: &mut Contact| {
            if contact.name.is_none() && contact.email.is_none() {
                contact.clone_from(&new_contact);
            }
        };
        let stored = self.change_contact(&call.caller, person, edit).await?;
        if stored != ContactView::new(person, new_contact) {
            let reason = "this person has a name or an address: ask an administrator to change it";
            return Err(Failure::Malformed(reason.to_owned()));
        }
        Ok(stored)
    }

    /// Returns the person whom an open proposal of the caller enrols, if they aren't enrolled yet.
    fn proposed_person(&self, caller: &Caller, proposal: ProposalId) -> Result<PersonId, Failure> {
        let person = self.bus().read(|state| {
            let Proposal::Open(answers) = state.proposals.get(&proposal)? else { return None };
            let Subject::People(PeopleChange::Enrol(person)) = &answers.opened.subject else {
                return None;
            };
            let is_new = !state.governance.in_force().ok()?.people.contains_key(&person.id);
            (is_new && answers.opened.initiator == caller.person).then_some(person.id)
        });
        let what = "open enrolment of yours";
        person.ok_or_else(|| Failure::NotFound { what, id: proposal.to_string() })
    }

    async fn change_contact(
        &self,
        caller: &Caller,
        person: PersonId,
        edit: impl Fn(&mut Contact) + Send + Sync,
    ) -> Result<ContactView, Failure> {
        let state = &self.0.parts.state;
        let mut contacts =
            names::change(state, |contacts| edit(contacts.entry(person).or_default())).await?;
        // The log has no entry about this, so only the server's messages say who did it.
        tracing::info!(%person, caller = %caller.person, "a name or an e-mail address was set");
        Ok(ContactView::new(person, contacts.remove(&person).unwrap_or_default()))
    }

    /// Refuses machines, and ids that the governance configuration doesn't have.
    fn require_member(&self, person: PersonId) -> Result<(), Failure> {
        let is_member = self.bus().read(|state| {
            state
                .governance
                .in_force()
                .is_ok_and(|governance| governance.people.contains_key(&person))
        });
        if is_member {
            return Ok(());
        }
        Err(Failure::NotFound { what: "person", id: person.to_string() })
    }
}
