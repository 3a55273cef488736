//! The deployment's components, and whether the server is in contact with them.

use serde::Serialize;
use strongroom_domain::governance::Role;
use utoipa::ToSchema;

use crate::{
    application::{
        ApiError, Application, Call, Caller, Host, OnMirror, Operation,
        operation::{delete, get, post_without_body},
        views::Component,
    },
    authorization::{LoadShedding, OPERATORS},
    components::SelfDescription,
    op::{Audience, Op},
};

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        get(
            Op::ReadComponents,
            "/api/v1/components",
            Audience::Admin,
            OnMirror::NotServed,
            |application, _| async move { application.components() },
        )
        .describe(
            "Lists the deployment's components, with their version, lag, last contact and expiry.",
            "One that is `down` has an alert, which closes when it is in contact again.",
        )
        .roles(OPERATORS)
        .under_load(LoadShedding::BeforeOthers)
        .pages(&["/security/components"])
        .list_of::<Component>(),
        post_without_body(
            Op::ExpectMirror,
            "/api/v1/approvals/{id}/mirror",
            Audience::Admin,
            OnMirror::NotServed,
            Application::expect_mirror,
        )
        .describe(
            "Marks the service account that the caller proposes to enroll as a backend's mirror.",
            "The proposal must be open. Once it is enrolled, an alert opens unless the mirror connects.",
        )
        .roles(&[Role::Initiator, Role::SecurityOfficer, Role::Administrator])
        .without_key(),
        delete(
            Op::RemoveComponent,
            "/api/v1/components/{id}",
            Audience::Admin,
            OnMirror::NotServed,
            Application::remove_component,
        )
        .describe(
            "Stops expecting a standby or a service that is gone for good, which closes its alert.",
            "It is expected again after its next contact. This doesn't revoke its credentials.",
        )
        .roles(&[Role::SecurityOfficer, Role::Administrator]),
    ]
}

/// A mirror that the server expects once its service account is enrolled.
#[derive(Serialize, ToSchema)]
struct ExpectedMirror {
    /// The ID that it will have among the components.
    id: String,
}

impl Application {
    /// Returns the deployment's components. Fails with "not found" on a mirror, which tracks none.
    pub fn components(&self) -> Result<Vec<Component>, ApiError> {
        Ok(self.custody()?.components.list(&self.0.parts.expiries))
    }

    /// Records an authorized request as a contact, if a component has sent it.
    pub(crate) fn note_contact(
        &self,
        caller: &Caller,
        operation: Op,
        described: SelfDescription<'_>,
    ) {
        if let Host::Custody(custody) = &self.0.parts.host {
            custody.components.note_request(caller, operation, described);
        }
    }

    async fn expect_mirror(self, call: Call) -> Result<ExpectedMirror, ApiError> {
        let account = self.proposed_user(&call.caller, call.id()?)?;
        Ok(ExpectedMirror { id: self.custody()?.components.expect_mirror(account).await? })
    }

    async fn remove_component(self, call: Call) -> Result<Component, ApiError> {
        let id: String = call.id()?;
        let component = self.components()?.into_iter().find(|component| component.id == id);
        let component = component.ok_or(ApiError::NotFound { what: "component", id })?;
        if !component.removable {
            let problem = "a configuration names this component: remove it there";
            return Err(ApiError::invalid_field("id", problem));
        }
        self.custody()?.components.remove(&component.id).await?;
        tracing::warn!(id = component.id, user = %call.caller.user, "a component was removed");
        Ok(component)
    }
}
