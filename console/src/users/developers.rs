//! `/developers`: the service accounts and API tokens that can call the API, and the webhook
//! endpoints with their deliveries.

use askama::Template;
use axum::extract::Path;
use serde::Deserialize;
use serde_json::json;
use strongroom_api::{
    access::CredentialUse,
    application::{
        ApiTokenView, WebhookDelivery, WebhookEndpoint, WebhookEndpointState, console_token_roles,
    },
    failure::ApiError,
    op::Op,
    rest::Problem,
    webhooks::{Delivery, api_event_types},
};
use strongroom_domain::{
    Timestamp, UserId,
    governance::{Role, ServiceAccount, UserChange},
};
use strongroom_projections::ClientRow;
use uuid::Uuid;

use crate::{
    escape::{Markup, markup},
    format::{self, Tone, plain, seconds_between, state_as, words},
    frame::{Page, PageContext},
    list::datalist,
    users::quorum,
};

/// A credential that expires within this many seconds is highlighted.
const EXPIRY_WARNING_S: u64 = 30 * 86_400;
/// The most deliveries that a page lists.
const MAX_DELIVERIES: u32 = 100;
/// The roles that the form offers for a service account.
const SERVICE_ACCOUNT_ROLES: [Role; 6] =
    [Role::Viewer, Role::Initiator, Role::Auditor, Role::Compliance, Role::Observer, Role::Relay];

#[derive(Template)]
#[template(path = "developers.html")]
struct DevelopersPage<'a> {
    context: &'a PageContext,
    service_accounts: Vec<ServiceAccount>,
    tokens: Vec<ApiTokenView>,
    /// The roles that the user can give a new token.
    token_roles: Vec<Role>,
    clients: Markup,
    /// `None` if the user may not read them.
    endpoints: Option<Vec<WebhookEndpoint>>,
    /// The ID for a new service account.
    new_id: Uuid,
}

#[derive(Template)]
#[template(path = "revoke-token.html")]
struct RevokeDialog<'a> {
    context: &'a PageContext,
    token: &'a ApiTokenView,
    path: &'static str,
}

#[derive(Template)]
#[template(path = "webhook.html")]
struct WebhookPage<'a> {
    context: &'a PageContext,
    endpoint: WebhookEndpoint,
    deliveries: Vec<WebhookDelivery>,
    /// The state by which deliveries are filtered, or empty.
    state: &'static str,
    is_creator: bool,
}

#[derive(Deserialize)]
struct DeliveryQuery {
    state: Option<Delivery>,
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let mut service_accounts: Vec<_> = context.state(|state| {
        let governance = state.governance.in_force().into_iter();
        governance.flat_map(|governance| governance.service_accounts.values()).cloned().collect()
    });
    service_accounts.sort_by_cached_key(|account| context.name(account.id));
    let mut token_roles = Vec::from_iter(console_token_roles(&context.caller));
    token_roles.retain(|_| context.may(Op::CreateOwnApiToken));
    let endpoints = context.may(Op::ReadWebhookEndpoints);
    let page = DevelopersPage {
        context: &context,
        service_accounts,
        tokens: context.application.api_tokens(&context.caller).await?,
        token_roles,
        // Tokens must stay revocable while the projections lag.
        clients: datalist("clients", &context.named::<ClientRow>().await.unwrap_or_default()),
        endpoints: endpoints
            .then(|| context.application.webhook_endpoints(&context.caller))
            .transpose()?,
        new_id: Uuid::now_v7(),
    };
    context.page("Developers", &page)
}

pub(crate) async fn webhook(context: PageContext, Path(id): Path<String>) -> Result<Page, Problem> {
    let DeliveryQuery { state } = context.query()?;
    let endpoints = context.application.webhook_endpoints(&context.caller)?;
    let endpoint = endpoints.into_iter().find(|endpoint| endpoint.id == id);
    let endpoint = endpoint.ok_or(ApiError::NotFound { what: "webhook endpoint", id })?;
    let page = WebhookPage {
        context: &context,
        deliveries: context.application.newest_deliveries(&endpoint.id, state, MAX_DELIVERIES)?,
        state: state.map_or("", Delivery::name),
        is_creator: endpoint.creator_id == Some(context.caller.user.0),
        endpoint,
    };
    context.page("Webhook endpoint", &page)
}

impl WebhookPage<'_> {
    /// Returns every event type, and the patterns that the endpoint subscribes to.
    fn event_choices(&self) -> std::collections::BTreeSet<String> {
        let types = api_event_types().into_iter().map(ToString::to_string);
        types.chain(self.endpoint.events.iter().cloned()).collect()
    }

    fn can_manage(&self) -> bool {
        self.context.may(Op::ResendEvent)
            && (self.is_creator || self.context.caller.roles.contains(&Role::Administrator))
    }
}

/// Returns the route below which the user can revoke this token, if there is one.
fn revocation_path(context: &PageContext, token: &ApiTokenView) -> Option<&'static str> {
    if context.may(Op::RevokeApiToken) {
        return Some("/api/v1/api-tokens");
    }
    let is_own = token.owner == context.caller.user && context.may(Op::RevokeOwnApiToken);
    is_own.then_some("/api/v1/session/api-tokens")
}

/// Renders the dialog `revoke-{id}`, or nothing if the user can't revoke the token.
pub(crate) fn revoke_dialog(context: &PageContext, token: &ApiTokenView) -> Markup {
    let dialog = |path| markup(&RevokeDialog { context, token, path });
    revocation_path(context, token).map_or_else(|| plain(""), dialog)
}

fn token_name(token: &ApiTokenView) -> &str {
    token.name.as_deref().unwrap_or(&token.id)
}

fn user_name(context: &PageContext, user: &UserId) -> String {
    context.name(user)
}

fn last_use(context: &PageContext, account: &ServiceAccount) -> Option<CredentialUse> {
    context.application.authentication_log().ok()?.last_use(&account.id.to_string())
}

fn is_suspended(context: &PageContext, account: &ServiceAccount) -> bool {
    context.state(|state| {
        state.governance.in_force().is_ok_and(|rules| rules.suspensions.get(account.id).is_some())
    })
}

fn expiry(context: &PageContext, at: Timestamp) -> Markup {
    match seconds_between(context.now, at) {
        0 => state_as(Tone::Ended, "Expired"),
        left @ ..EXPIRY_WARNING_S => {
            state_as(Tone::Warning, &format!("In {}", format::duration(left)))
        }
        _ => format::time(at, context.now),
    }
}

fn in_days(context: &PageContext, days: u64) -> Timestamp {
    context.now.plus_seconds(days.saturating_mul(86_400))
}

fn removal(account: &ServiceAccount) -> String {
    json!(UserChange::RemoveServiceAccount { service_account: account.id }).to_string()
}

fn endpoint_health(endpoint: &WebhookEndpoint) -> Markup {
    match endpoint.state {
        WebhookEndpointState::Disabled => state_as(Tone::Stopped, "Disabled"),
        WebhookEndpointState::Deleted => state_as(Tone::Ended, "Deleted"),
        WebhookEndpointState::Enabled if endpoint.failed_deliveries > 0 => {
            state_as(Tone::Warning, "Has failed deliveries")
        }
        WebhookEndpointState::Enabled if endpoint.pending_deliveries > 0 => {
            state_as(Tone::InProgress, "Delivering")
        }
        WebhookEndpointState::Enabled => state_as(Tone::Success, "Up to date"),
    }
}

fn delivery_state(delivery: &WebhookDelivery) -> Markup {
    match delivery.state {
        Delivery::Delivered => state_as(Tone::Success, "Delivered"),
        Delivery::Failed => state_as(Tone::Stopped, "Failed"),
        Delivery::Pending if delivery.attempts > 0 => state_as(Tone::Warning, "Retrying"),
        Delivery::Pending => state_as(Tone::InProgress, "Queued"),
    }
}

/// Returns the title of the role with this name in the API.
fn role_title(name: &str) -> String {
    let role = Role::ALL.into_iter().find(|role| role.name() == name);
    role.map_or_else(|| words(name), |role| role.title().to_owned())
}
