//! API tokens. Users create and revoke their own in the console, and security officers and
//! administrators can revoke anyone's.
//!
//! A token outlives the session that creates it, so creating one takes a step-up, and a token can't
//! create another. Tokens for other users or other roles are issued on the server's host.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use strongroom_domain::{ClientId, Timestamp, UserId, governance::Role, policy::Label};
use utoipa::ToSchema;

use crate::{
    access::{
        ApiTokenError, ApiTokenScope, ApiTokens, AuthenticationEvent, AuthenticationEventKind,
        Grant, ListedToken, MonitorItem, Threat, network,
    },
    application::{
        ApiError, Application, Call, Caller, OnMirror, Operation,
        operation::{delete, get, post},
    },
    authorization::{LoadShedding, NAME_READERS, Permission},
    op::{Audience, Op},
};

/// The roles that a token from the console can have.
const CONSOLE_TOKEN_ROLES: [Role; 3] = [Role::Viewer, Role::Initiator, Role::Auditor];
/// The longest lifetime of a token from the console, in days.
const MAX_DAYS: u64 = 365;
/// The most tokens that a user can create in a year, which bounds the server's state.
const MAX_TOKENS_PER_YEAR: usize = 100;
/// The most IP ranges, and the most clients, that a token can name.
const MAX_RESTRICTIONS: usize = 100;

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    let own = Permission::sessions().after_step_up();
    vec![
        get(
            Op::ReadApiTokens,
            "/api/v1/api-tokens",
            Audience::Admin,
            OnMirror::NotServed,
            |application, call| async move { application.api_tokens(&call.caller).await },
        )
        .describe(
            "Lists the API tokens that aren't revoked, without their secrets.",
            "Security officers, auditors and administrators get all. Other callers get their own.",
        )
        .roles(NAME_READERS)
        .pages(&["/developers"])
        .list_of::<ApiTokenView>(),
        delete(
            Op::RevokeApiToken,
            "/api/v1/api-tokens/{id}",
            Audience::Admin,
            OnMirror::NotServed,
            |application, call| async move { application.revoke_api_token(&call, None).await },
        )
        .describe("Revokes an API token, with immediate effect.", "")
        .roles(&[Role::SecurityOfficer, Role::Administrator])
        .step_up()
        .under_load(LoadShedding::NeverRefused),
        post(
            Op::CreateOwnApiToken,
            "/api/v1/session/api-tokens",
            Audience::Internal,
            OnMirror::NotServed,
            Application::create_api_token,
        )
        .describe("Creates an API token for the caller.", "Only this response has its secret.")
        .permission(own)
        .without_key()
        .status(201),
        delete(
            Op::RevokeOwnApiToken,
            "/api/v1/session/api-tokens/{id}",
            Audience::Internal,
            OnMirror::NotServed,
            |application, call| async move {
                application.revoke_api_token(&call, Some(call.caller.user)).await
            },
        )
        .describe("Revokes one of the caller's API tokens.", "")
        .permission(own),
    ]
}

/// The API token to create.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateApiToken {
    /// What the token is for.
    #[schema(value_type = String, example = "finance-export")]
    pub name: Label,
    /// Some of `viewer`, `initiator` and `auditor`. The caller must have them.
    #[schema(value_type = Vec<String>, example = json!(["viewer"]))]
    pub roles: BTreeSet<Role>,
    /// The IP ranges from which the token can be used. Default: any address.
    #[serde(default)]
    #[schema(example = json!(["10.20.4.0/24"]))]
    pub ip_ranges: Vec<String>,
    /// The clients to whose data the token is limited. Default: all clients.
    #[serde(default)]
    #[schema(value_type = Vec<uuid::Uuid>, example = json!(["0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"]))]
    pub clients: BTreeSet<ClientId>,
    /// The number of days after which the token expires: 1 to 365.
    pub days: u64,
}

/// An API token.
#[derive(Serialize, ToSchema)]
pub struct ApiTokenView {
    /// The token's ID: the part between its underscores.
    #[schema(example = "11900205f89e86f4")]
    pub id: String,
    /// What the token is for, if it was given a name.
    #[schema(example = "finance-export")]
    pub name: Option<String>,
    /// The user on whose behalf it acts.
    #[schema(value_type = uuid::Uuid)]
    pub owner: UserId,
    /// Its roles. It loses those that its owner loses.
    #[schema(example = json!(["viewer"]))]
    pub roles: Vec<String>,
    /// The IP ranges from which it can be used. Empty: any address.
    #[schema(example = json!(["10.20.4.0/24"]))]
    pub ip_ranges: Vec<String>,
    /// The clients to whose data it is limited. Null: all clients.
    #[schema(value_type = Option<Vec<uuid::Uuid>>, example = json!(["0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"]))]
    pub clients: Option<BTreeSet<ClientId>>,
    /// When it was created.
    #[schema(value_type = String, format = DateTime)]
    pub created_at: Timestamp,
    /// When it expires. Null: never.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub expires_at: Option<Timestamp>,
    /// When it was last accepted, to the minute. Null if not within 90 days.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub last_used_at: Option<Timestamp>,
    /// The IP address of that request.
    #[schema(example = "10.20.4.18")]
    pub last_used_from: Option<String>,
}

/// A new API token.
#[derive(Serialize, ToSchema)]
struct NewApiToken {
    /// The token's ID.
    #[schema(example = "11900205f89e86f4")]
    id: String,
    /// The token, for the header `Authorization: Bearer`. It can't be retrieved later.
    #[schema(example = "sr1_11900205f89e86f4_…")]
    secret: String,
}

// The console's `strongroom.js` reads this field.
strongroom_api_types::pin_fields! { NewApiToken { secret } }

impl From<ApiTokenError> for ApiError {
    fn from(error: ApiTokenError) -> Self {
        match error {
            ApiTokenError::State(error) => error.into(),
            ApiTokenError::Unknown(id) => Self::NotFound { what: "API token", id },
            ApiTokenError::NoRole => Self::invalid_field("roles", "choose at least one role"),
        }
    }
}

/// Returns the roles that the caller can give a token of their own.
pub fn console_token_roles(caller: &Caller) -> BTreeSet<Role> {
    crate::authorization::token_roles(&CONSOLE_TOKEN_ROLES.into(), &caller.roles)
}

impl CreateApiToken {
    fn into_grant(self, caller: &Caller) -> Result<Grant, ApiError> {
        let Self { roles, ip_ranges, clients, days, .. } = self;
        if !roles.iter().all(|role| console_token_roles(caller).contains(role)) {
            let problem = "expected some of viewer, initiator and auditor, and only roles that you \
                           have. Administrators and regulators can choose only viewer";
            return Err(ApiError::invalid_field("roles", problem));
        }
        if !(1..=MAX_DAYS).contains(&days) {
            return Err(ApiError::invalid_field("days", format!("expected 1 to {MAX_DAYS}")));
        }
        if ip_ranges.len().max(clients.len()) > MAX_RESTRICTIONS {
            let problem =
                format!("a token can name at most {MAX_RESTRICTIONS} IP ranges and clients");
            return Err(ApiError::Malformed(problem));
        }
        let networks = ip_ranges.iter().map(|range| network(range)).collect::<Result<_, _>>();
        let bounds = ApiTokenScope {
            clients: (!clients.is_empty()).then_some(clients),
            networks: networks.map_err(|error| ApiError::invalid_field("ip_ranges", error))?,
            expires_at: Some(caller.at.plus_seconds(days.saturating_mul(86_400))),
        };
        Ok(Grant { user: caller.user, roles, bounds })
    }
}

impl Application {
    /// Returns the tokens that aren't revoked and that the caller may see, oldest first.
    pub async fn api_tokens(&self, caller: &Caller) -> Result<Vec<ApiTokenView>, ApiError> {
        let sees_all = self.authorization().permits(caller, Op::ReadAuthenticationEvents);
        let mut tokens = self.token_store().list().await?;
        tokens.retain(|ListedToken { record, .. }| {
            record.revoked_at.is_none() && (sees_all || record.grant.user == caller.user)
        });
        tokens.into_iter().map(|token| self.token_view(token)).collect()
    }

    fn token_store(&self) -> ApiTokens {
        ApiTokens(self.0.parts.state.clone())
    }

    fn token_view(&self, listed: ListedToken) -> Result<ApiTokenView, ApiError> {
        let ListedToken { token: id, record } = listed;
        let Grant { user, roles, bounds } = record.grant;
        let last_use = self.authentication_log()?.last_use(&id);
        Ok(ApiTokenView {
            id,
            name: record.name.map(|name| name.to_string()),
            owner: user,
            roles: roles.iter().map(|role| role.name().to_owned()).collect(),
            ip_ranges: bounds.networks.iter().map(ToString::to_string).collect(),
            clients: bounds.clients,
            created_at: record.issued_at,
            expires_at: bounds.expires_at,
            last_used_at: last_use.map(|used| used.at),
            last_used_from: last_use.map(|used| used.address.to_string()),
        })
    }

    async fn create_api_token(self, call: Call<CreateApiToken>) -> Result<NewApiToken, ApiError> {
        let Call { caller, request, .. } = call;
        let name = request.name.clone();
        let grant = request.into_grant(&caller)?;
        let mut recent = self.token_store().list().await?;
        recent.retain(|ListedToken { record, .. }| {
            record.grant.user == caller.user
                && caller.at < record.issued_at.plus_seconds(MAX_DAYS * 86_400)
        });
        if recent.len() >= MAX_TOKENS_PER_YEAR {
            return Err(ApiError::Malformed(format!(
                "you have had {MAX_TOKENS_PER_YEAR} API tokens within a year: ask an administrator to issue one"
            )));
        }
        let (text, id) = self.token_store().issue(grant, Some(name), caller.at).await?;
        self.record_token_change(AuthenticationEventKind::TokenCreated, &caller, id.as_str())?;
        Ok(NewApiToken { id: id.to_string(), secret: text.expose().to_owned() })
    }

    /// Revokes the token in the path. If `owner` is given, the token must be that user's.
    async fn revoke_api_token(
        &self,
        call: &Call,
        owner: Option<UserId>,
    ) -> Result<ApiTokenView, ApiError> {
        let id = &call.id::<String>()?;
        let record = self.token_store().unrevoked(id).await?;
        let record = record.filter(|record| owner.is_none_or(|owner| owner == record.grant.user));
        let record = record.ok_or_else(|| ApiTokenError::Unknown(id.clone()))?;
        self.token_store().revoke(id, call.caller.at).await?;
        self.record_token_change(AuthenticationEventKind::TokenRevoked, &call.caller, id)?;
        self.authentication_log()?.wake(MonitorItem::Threat(Threat::LeakedToken(id.clone())));
        self.token_view(ListedToken { token: id.clone(), record })
    }

    fn record_token_change(
        &self,
        kind: AuthenticationEventKind,
        caller: &Caller,
        token: &str,
    ) -> Result<(), ApiError> {
        self.authentication_log()?.record(AuthenticationEvent {
            user: Some(caller.user),
            token: Some(token.to_owned()),
            ..AuthenticationEvent::new(kind, caller.at)
        });
        Ok(())
    }
}
