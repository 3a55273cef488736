//! The names and e-mail addresses of users. They aren't in the log, so they need no quorum and
//! grant no permissions.

use serde::{Deserialize, Serialize};
use strongroom_api_types::requests::SetContact;
use strongroom_domain::{
    ProposalId, UserId,
    governance::{Role, ServiceAccount, User, UserChange},
    proposal::{Proposal, Subject},
};
use utoipa::ToSchema;

use crate::{
    application::{
        ApiError, Application, Call, Caller, OnMirror, Operation,
        operation::{get, post},
    },
    authorization::NAME_READERS,
    names::{self, Contact, EmailAddress},
    op::{Audience, Op},
};

/// The roles that can receive notifications. The others are read-only.
const RECIPIENTS: &[Role] = &[
    Role::Initiator,
    Role::Approver,
    Role::SecurityOfficer,
    Role::KeyCustodian,
    Role::Compliance,
    Role::Administrator,
];

/// Beyond this many stored contacts, only administrators can add one. Every console page reads them
/// all, and a withdrawn proposal leaves its contact behind.
const MAX_CONTACTS: usize = 1_000;

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        get(
            Op::ReadContacts,
            "/api/v1/contacts",
            Audience::Admin,
            OnMirror::NotServed,
            |application, call| async move { application.contacts(&call.caller).await },
        )
        .describe(
            "Returns the caller's name and e-mail address.",
            "An administrator gets those of all users, including former ones.",
        )
        .roles(NAME_READERS)
        .list_of::<ContactView>(),
        post(
            Op::SetOwnEmail,
            "/api/v1/me/email",
            Audience::Admin,
            OnMirror::NotServed,
            Application::set_own_email,
        )
        .describe("Sets the caller's e-mail address for notifications.", "")
        .roles(RECIPIENTS)
        .step_up()
        .without_key(),
        post(
            Op::SetContact,
            "/api/v1/contacts/{id}",
            Audience::Admin,
            OnMirror::Local,
            Application::set_contact,
        )
        .describe(
            "Sets a user's name and e-mail address, or a service account's name.",
            "A field that is left out is erased.",
        )
        .roles(&[Role::Administrator])
        .step_up()
        .without_key(),
        post(
            Op::NameInvitedUser,
            "/api/v1/approvals/{id}/contact",
            Audience::Admin,
            OnMirror::NotServed,
            Application::name_invited,
        )
        .describe(
            "Sets the name and e-mail address of a user or service account that the caller proposes to enroll.",
            "The proposal must be open. Only an administrator can change them later.",
        )
        .roles(&[Role::Initiator, Role::SecurityOfficer, Role::Administrator])
        .step_up()
        .without_key(),
    ]
}

/// The caller's new address.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetOwnEmail {
    /// The e-mail address. Omit it to stop notifications.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    pub email: Option<EmailAddress>,
}

/// A user's name and e-mail address.
#[derive(PartialEq, Eq, Serialize, ToSchema)]
pub struct ContactView {
    /// The user's ID.
    pub user: String,
    /// The name that the console shows instead of the user's ID.
    pub name: Option<String>,
    /// The e-mail address for notifications.
    pub email: Option<String>,
}

impl ContactView {
    fn new(user: UserId, contact: Contact) -> Self {
        Self {
            user: user.to_string(),
            name: contact.name.as_ref().map(ToString::to_string),
            email: contact.email.map(String::from),
        }
    }
}

fn read_contact(SetContact { name, email }: SetContact) -> Result<Contact, ApiError> {
    let email = email.map(EmailAddress::try_from).transpose();
    Ok(Contact { name, email: email.map_err(|error| ApiError::invalid_field("email", error))? })
}

impl Application {
    /// Returns the caller's own name and address, or those of all users to an administrator.
    pub async fn contacts(&self, caller: &Caller) -> Result<Vec<ContactView>, ApiError> {
        let mut contacts = names::contacts(&self.0.parts.state).await?;
        if !caller.roles.contains(&Role::Administrator) {
            contacts.retain(|user, _| *user == caller.user);
        }
        Ok(contacts.into_iter().map(|(user, contact)| ContactView::new(user, contact)).collect())
    }

    async fn set_own_email(self, call: Call<SetOwnEmail>) -> Result<ContactView, ApiError> {
        let Call { caller, request, .. } = call;
        self.require_member(caller.user)?;
        let edit = |contact: &mut Contact| contact.email.clone_from(&request.email);
        self.change_contact(&caller, caller.user, edit).await
    }

    async fn set_contact(self, call: Call<SetContact>) -> Result<ContactView, ApiError> {
        let user: UserId = call.id()?;
        let new_contact = read_contact(call.request)?;
        // The data of a former user can still be erased.
        if new_contact.email.is_some()
            || (new_contact.name.is_some() && !self.is_service_account(user))
        {
            self.require_member(user)?;
        }
        self.change_contact(&call.caller, user, |contact| contact.clone_from(&new_contact)).await
    }

    async fn name_invited(self, call: Call<SetContact>) -> Result<ContactView, ApiError> {
        let proposal = call.id()?;
        let new_contact = read_contact(call.request)?;
        let user = self.proposed_user(&call.caller, proposal)?;
        if names::contacts(&self.0.parts.state).await?.len() >= MAX_CONTACTS {
            let reason = "too many names are stored: ask an administrator to erase unused ones";
            return Err(ApiError::Malformed(reason.to_owned()));
        }
        // The proposal can reuse the ID of a former user, whose name must stay attached to their
        // past actions.
        let edit = |contact: &mut Contact| {
            if contact.name.is_none() && contact.email.is_none() {
                contact.clone_from(&new_contact);
            }
        };
        let stored = self.change_contact(&call.caller, user, edit).await?;
        if stored != ContactView::new(user, new_contact) {
            let reason = "this user has a name or an address: ask an administrator to change it";
            return Err(ApiError::Malformed(reason.to_owned()));
        }
        Ok(stored)
    }

    /// Returns the user whom an open proposal of the caller enrolls, if they aren't enrolled yet.
    pub(in crate::application) fn proposed_user(
        &self,
        caller: &Caller,
        proposal: ProposalId,
    ) -> Result<UserId, ApiError> {
        let user = self.bus().read(|state| {
            let Proposal::Open(votes) = state.proposals.get(&proposal)? else { return None };
            let Subject::Users(
                UserChange::Enroll(User { id, .. })
                | UserChange::EnrollServiceAccount(ServiceAccount { id, .. }),
            ) = &votes.opened.subject
            else {
                return None;
            };
            let governance = state.governance.in_force().ok()?;
            let is_new =
                !governance.users.contains_key(id) && !governance.service_accounts.contains_key(id);
            (is_new && votes.opened.initiator == caller.user).then_some(*id)
        });
        let what = "open enrollment of yours";
        user.ok_or_else(|| ApiError::NotFound { what, id: proposal.to_string() })
    }

    async fn change_contact(
        &self,
        caller: &Caller,
        user: UserId,
        edit: impl Fn(&mut Contact) + Send + Sync,
    ) -> Result<ContactView, ApiError> {
        let state = &self.0.parts.state;
        let mut contacts =
            names::change(state, |contacts| edit(contacts.entry(user).or_default())).await?;
        // The event log has no entry for this, so this message is the only record of who did it.
        tracing::info!(%user, caller = %caller.user, "a name or an e-mail address was set");
        Ok(ContactView::new(user, contacts.remove(&user).unwrap_or_default()))
    }

    fn is_service_account(&self, id: UserId) -> bool {
        self.bus().read(|state| {
            state.governance.in_force().is_ok_and(|it| it.service_accounts.contains_key(&id))
        })
    }

    /// Refuses service accounts, and IDs that the governance configuration doesn't have.
    fn require_member(&self, user: UserId) -> Result<(), ApiError> {
        let is_member = self.bus().read(|state| {
            state.governance.in_force().is_ok_and(|governance| governance.users.contains_key(&user))
        });
        if is_member {
            return Ok(());
        }
        Err(ApiError::NotFound { what: "user", id: user.to_string() })
    }
}
