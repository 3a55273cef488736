//! Creates clients under the institution's own IDs for them.

use serde::Deserialize;
use strongroom_domain::{ClientId, Command, account::AccountKind, governance::Role, policy::Label};
use strongroom_projections::objects;
use utoipa::ToSchema;

use super::{
    ApiError, Application, Call, Caller, OnMirror, Operation, WriteKind, objects::Rendered,
    operation::post,
};
use crate::op::{Audience, Op};

/// Declares the operations of this module.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        post(
            Op::CreateClient,
            "/api/v1/clients",
            Audience::Public,
            OnMirror::Forward(WriteKind::Creation, |mirror, write| {
                Box::pin(mirror.forward_client(write))
            }),
            Application::create_client,
        )
        .says(
            "Creates a client.",
            "The client's ID is derived from `external_id`, which is unique forever. An \
             identical request returns the original client, and a different one is refused \
             with `external_id_conflict`.",
        )
        .roles(&[Role::Initiator])
        .status(201),
    ]
}

/// The client to create.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct CreateClient {
    /// Your own ID for the client, in 1 to 200 characters. Omit personal data: it can't be deleted
    /// from the log.
    #[schema(value_type = String, example = "user-17")]
    external_id: Label,
    /// `client` (the default), or `house` for the institution's own funds. It applies to all
    /// accounts of the client, and can never be changed.
    #[schema(value_type = Option<String>, example = "client")]
    kind: Option<AccountKind>,
    /// The client's display name: a company name or a number, never a person's name.
    #[schema(value_type = Option<String>, example = "Example Ltd")]
    label: Option<Label>,
}

impl Application {
    async fn create_client(
        self,
        call: Call<CreateClient>,
    ) -> Result<Rendered<objects::Client>, ApiError> {
        let Call { caller, request, idempotency, .. } = call;
        let CreateClient { external_id, kind, label } = request;
        if external_id == Label::default_house_client() {
            let problem = "it is reserved for the owner of omnibus addresses, so choose another";
            return Err(ApiError::invalid_field("external_id", problem));
        }
        let kind = kind.unwrap_or(AccountKind::Client);
        let client = ClientId::derive(&external_id);
        let command = Command::CreateClient { external_id, kind, label, user: caller.user };
        let client = self.create(&caller, idempotency, command, client).await?;
        self.written(&caller, client).await
    }

    /// Fails with "not found" for a client that doesn't exist or that the caller may not access.
    /// Otherwise, a typo would create a new client, whose deposits would go unnoticed.
    pub(super) fn require_known_client(
        &self,
        caller: &Caller,
        client: ClientId,
    ) -> Result<(), ApiError> {
        let missing = || ApiError::NotFound { what: "client", id: client.to_string() };
        Self::require_client(caller, Some(client), missing)?;
        let is_known = self.bus().read(|state| {
            state.account_kind(client).is_some() || state.clients.status(client).is_some()
        });
        if is_known { Ok(()) } else { Err(missing()) }
    }
}
