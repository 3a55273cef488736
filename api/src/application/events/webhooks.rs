//! Webhook endpoints and their deliveries.
//!
//! An endpoint's signing secret lets its holder forge events, such as a deposit's posting. So only
//! the caller that created an endpoint ever gets its secrets.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use strongroom_domain::{ErrorCode, Refusal, State, Timestamp, governance::Role};
use strongroom_webhooks::{
    Delivery, Endpoint, EndpointError, EndpointSource, ManagedEndpoint, Message, NewMessage,
    OutboxError, SigningSecret, check_event_types,
};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use crate::{
    application::{
        ApiError, Application, Call, Caller, LIST_OBJECT, ListCursor, ListOrder, OnMirror,
        Operation, Paging,
        events::outbox,
        operation::{delete, get, get_with_query, post, post_without_body},
    },
    op::{Audience, Op},
    reasons, webhooks,
};

/// The roles that may inspect endpoints. They see no event's content there.
const READERS: &[Role] =
    &[Role::Initiator, Role::SecurityOfficer, Role::Auditor, Role::Administrator];
/// The maximum number of endpoints that can be created through the API. Each stores its own copy of
/// undelivered events.
const MAX_ENDPOINTS: usize = 16;
/// The most failed deliveries that one request resends.
const MAX_RESENT: u32 = 500;
const MAX_URL_BYTES: usize = 2048;
/// The longest time for which a rotated secret keeps signing, and the default.
const MAX_OVERLAP_S: u64 = 24 * 60 * 60;

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    [reading_operations(), changing_operations(), resending_operations()].concat()
}

fn reading_operations() -> Vec<Operation> {
    vec![
        get(
            Op::ReadWebhookEndpoints,
            "/api/v1/webhook-endpoints",
            Audience::Public,
            OnMirror::Local,
            |application, call| async move {
                Ok(WebhookEndpointList::from_iter(application.webhook_endpoints(&call.caller)?))
            },
        )
        .describe("Lists the webhook endpoints, including those of the configuration file.", "")
        .roles(READERS),
        get(
            Op::ReadWebhookEndpoint,
            "/api/v1/webhook-endpoints/{id}",
            Audience::Public,
            OnMirror::Local,
            |application, call| async move {
                application.endpoint_view(
                    &call.caller,
                    application.endpoint(&call.id::<String>()?)?.as_ref(),
                )
            },
        )
        .describe("Returns a webhook endpoint.", "")
        .roles(READERS),
        get_with_query(
            Op::ReadWebhookDeliveries,
            "/api/v1/webhook-endpoints/{id}/deliveries",
            Audience::Public,
            OnMirror::Local,
            |application, call: Call<DeliveryQuery>| async move { application.deliveries(&call) },
        )
        .describe(
            "Lists an endpoint's deliveries, oldest first.",
            "Of the successful ones, the newest 10,000 are kept.",
        )
        .roles(READERS)
        .pages(&["/developers/webhooks/{id}"]),
    ]
}

fn changing_operations() -> Vec<Operation> {
    vec![
        post(
            Op::CreateWebhookEndpoint,
            "/api/v1/webhook-endpoints",
            Audience::Public,
            OnMirror::Local,
            Application::create_endpoint,
        )
        .describe(
            "Creates a webhook endpoint.",
            "It gets the events from now on. Only this response contains its `secret`, with which \
             the header `webhook-signature` is verified (Standard Webhooks). The URL's \
             origin must be in `webhooks.allowed_origins` of the server's configuration file.",
        )
        .roles(&[Role::Initiator])
        .step_up()
        .without_key()
        .status(201),
        post(
            Op::UpdateWebhookEndpoint,
            "/api/v1/webhook-endpoints/{id}",
            Audience::Admin,
            OnMirror::Local,
            Application::update_endpoint,
        )
        .describe(
            "Replaces an endpoint's URL and event types.",
            "Only the endpoint's creator can. It keeps its secret, and its pending deliveries go to the \
             new URL.",
        )
        .roles(&[Role::Initiator])
        .step_up()
        .without_key(),
        post(
            Op::RotateWebhookSecret,
            "/api/v1/webhook-endpoints/{id}/rotate-secret",
            Audience::Public,
            OnMirror::Local,
            Application::rotate_secret,
        )
        .describe(
            "Replaces an endpoint's signing secret.",
            "Only the endpoint's creator can. Webhooks carry signatures by both secrets until the old \
             one expires.",
        )
        .roles(&[Role::Initiator])
        .step_up()
        .without_key(),
        delete(
            Op::DeleteWebhookEndpoint,
            "/api/v1/webhook-endpoints/{id}",
            Audience::Public,
            OnMirror::Local,
            Application::delete_endpoint,
        )
        .describe(
            "Deletes a webhook endpoint with its pending deliveries.",
            "Only the endpoint's creator or an administrator can.",
        )
        .roles(&[Role::Initiator, Role::Administrator])
        .step_up(),
    ]
}

fn resending_operations() -> Vec<Operation> {
    vec![
        post(
            Op::ResendEvent,
            "/api/v1/events/{id}/resend",
            Audience::Public,
            OnMirror::Local,
            Application::resend_event,
        )
        .describe(
            "Sends an event to an endpoint again.",
            "The event keeps its ID. The endpoint's creator can send any event, even one that is older \
             than the endpoint. An administrator can repeat those in its deliveries.",
        )
        .roles(&[Role::Initiator, Role::Administrator])
        .without_key()
        .status(202),
        post_without_body(
            Op::ResendFailedEvents,
            "/api/v1/webhook-endpoints/{id}/resend-failed",
            Audience::Admin,
            OnMirror::Local,
            Application::resend_failed,
        )
        .describe(
            "Sends the oldest 500 of an endpoint's failed deliveries again.",
            "Only the endpoint's creator or an administrator can.",
        )
        .roles(&[Role::Initiator, Role::Administrator])
        .without_key()
        .status(202),
    ]
}

/// An endpoint's settings.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateWebhookEndpoint {
    /// The URL to which events are posted.
    #[schema(example = "https://erp.example/hooks/strongroom")]
    pub url: String,
    /// The event types to send. A trailing `*` matches any suffix. Default, or if it is empty: all.
    #[serde(default)]
    #[schema(example = json!(["posting.created"]))]
    pub events: Vec<String>,
}

impl CreateWebhookEndpoint {
    fn checked(mut self) -> Result<Self, ApiError> {
        if self.url.len() > MAX_URL_BYTES {
            let problem = format!("expected at most {MAX_URL_BYTES} bytes");
            return Err(ApiError::invalid_field("url", problem));
        }
        self.events.sort();
        self.events.dedup();
        check_event_types(&self.events, &webhooks::api_event_types())
            .map_err(|error| ApiError::invalid_field("events", error))?;
        Ok(self)
    }
}

/// How to rotate a secret.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RotateWebhookSecret {
    /// For how many seconds the old secret keeps signing: 0 to 86,400 (the default).
    #[schema(maximum = 86_400)]
    pub expires_in_s: Option<u64>,
}

/// Where to send an event.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ResendEvent {
    /// The endpoint, which must subscribe to the event's type.
    #[schema(example = "0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f")]
    pub webhook_endpoint_id: String,
}

/// Selects deliveries.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct DeliveryQuery {
    /// Returns only deliveries that are `pending`, `delivered` or `failed`.
    #[param(value_type = Option<String>, example = "failed")]
    state: Option<Delivery>,
    /// The maximum number of deliveries to return: 1 to 500. Default: 100.
    limit: Option<u32>,
    /// Continues the list: `next_cursor` of the previous response.
    #[param(value_type = Option<String>)]
    cursor: Option<ListCursor>,
}

/// A URL to which the server posts events.
#[derive(Serialize, ToSchema)]
pub struct WebhookEndpoint {
    /// A UUID, or the name that the configuration file gives the endpoint.
    #[schema(example = "0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f")]
    pub id: String,
    /// Always `webhook_endpoint`.
    #[schema(example = "webhook_endpoint")]
    pub object: &'static str,
    /// `enabled`, `deleted`, or `disabled` if its origin is no longer allowed or its creator has lost
    /// access. An alert then has the reason.
    #[schema(value_type = String, example = "enabled")]
    pub state: WebhookEndpointState,
    /// The URL. Callers other than the creator get only its origin, because the rest can be a
    /// secret.
    #[schema(example = "https://erp.example/hooks/strongroom")]
    pub url: String,
    /// The subscribed event types. Empty: all.
    #[schema(example = json!(["posting.created"]))]
    pub events: Vec<String>,
    /// The signing secret, for a Standard Webhooks library. Null unless this request generated it.
    #[schema(example = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")]
    pub secret: Option<String>,
    /// The number of events that await delivery.
    pub pending_deliveries: u64,
    /// The number of events for which all attempts have failed.
    pub failed_deliveries: u64,
    /// The user or service account that created it. Null for an endpoint in the configuration file.
    pub creator_id: Option<Uuid>,
    /// When it was created. Null for an endpoint in the configuration file.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub created_at: Option<Timestamp>,
    /// When it was created, or its secret was last rotated.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub updated_at: Option<Timestamp>,
}

/// Whether a webhook endpoint gets events.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum WebhookEndpointState {
    /// It gets the events that it subscribes to.
    Enabled,
    /// Its origin is no longer allowed, or its creator has lost access.
    Disabled,
    /// This request has deleted it.
    Deleted,
}

/// The delivery of one event to one endpoint.
#[derive(Serialize, ToSchema)]
pub struct WebhookDelivery {
    /// Always `webhook_delivery`.
    #[schema(example = "webhook_delivery")]
    pub object: &'static str,
    /// The endpoint.
    #[schema(example = "0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f")]
    pub webhook_endpoint_id: String,
    /// The event.
    #[schema(value_type = Uuid)]
    pub event_id: String,
    /// The event's type.
    #[schema(example = "posting.created")]
    pub event_type: String,
    /// `pending`, `delivered`, or `failed` after the last attempt.
    #[schema(value_type = String, example = "delivered")]
    pub state: Delivery,
    /// The number of attempts since the event was queued or resent.
    pub attempts: u32,
    /// The last attempt's HTTP status, or its error.
    #[schema(example = "200")]
    pub last_result: Option<String>,
    /// When a delivery that has failed is retried.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub next_attempt_at: Option<Timestamp>,
}

crate::application::paging::list_of! {
    /// All webhook endpoints, on a single page.
    WebhookEndpointList: WebhookEndpoint
}

/// A page of deliveries.
#[derive(Serialize, ToSchema)]
struct WebhookDeliveryPage {
    /// Always `list`.
    #[schema(example = "list")]
    object: &'static str,
    /// The deliveries, oldest first.
    data: Vec<WebhookDelivery>,
    /// Whether more deliveries are already available.
    has_more: bool,
    /// The value of `cursor` that continues the list, now or later.
    #[schema(value_type = String)]
    next_cursor: ListCursor,
}

impl From<Message> for WebhookDelivery {
    fn from(message: Message) -> Self {
        let is_retried = message.delivery == Delivery::Pending && message.next_at > 0;
        Self {
            object: "webhook_delivery",
            webhook_endpoint_id: message.webhook,
            event_id: message.id,
            event_type: message.kind,
            state: message.delivery,
            attempts: message.attempts,
            last_result: message.last,
            next_attempt_at: is_retried.then(|| Timestamp::from_micros(message.next_at)),
        }
    }
}

impl From<OutboxError> for ApiError {
    fn from(error: OutboxError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

const fn managed(endpoint: &Endpoint) -> Option<&ManagedEndpoint> {
    match &endpoint.source {
        EndpointSource::Api(managed) => Some(managed),
        EndpointSource::Config(_) => None,
    }
}

fn require_managed(endpoint: &Endpoint) -> Result<&ManagedEndpoint, ApiError> {
    managed(endpoint).ok_or_else(|| {
        ApiError::invalid_field("id", "this endpoint is in the configuration file: change it there")
    })
}

fn is_creator(caller: &Caller, endpoint: &Endpoint) -> bool {
    managed(endpoint).is_some_and(|managed| managed.created_by == caller.user)
}

fn require_creator(caller: &Caller, endpoint: &Endpoint) -> Result<(), Refusal> {
    if is_creator(caller, endpoint) {
        return Ok(());
    }
    Err(Refusal::new(ErrorCode::RoleMissing, reasons::webhook_endpoint_of_other_caller()))
}

fn require_creator_or_administrator(caller: &Caller, endpoint: &Endpoint) -> Result<(), Refusal> {
    if caller.roles.contains(&Role::Administrator) {
        Ok(())
    } else {
        require_creator(caller, endpoint)
    }
}

impl Application {
    fn endpoint(&self, id: &str) -> Result<Arc<Endpoint>, ApiError> {
        let missing = || ApiError::NotFound { what: "webhook endpoint", id: id.to_owned() };
        self.0.parts.webhooks.endpoint(id).ok_or_else(missing)
    }

    fn endpoint_view(
        &self,
        caller: &Caller,
        endpoint: &Endpoint,
    ) -> Result<WebhookEndpoint, ApiError> {
        let queue = self.0.parts.webhooks.outbox().queue_status(&endpoint.id)?;
        let managed = managed(endpoint);
        let is_enabled = self.0.parts.webhooks.disabled_reason(endpoint).is_none();
        let origin = endpoint.url.origin().ascii_serialization();
        Ok(WebhookEndpoint {
            id: endpoint.id.clone(),
            object: "webhook_endpoint",
            state: if is_enabled {
                WebhookEndpointState::Enabled
            } else {
                WebhookEndpointState::Disabled
            },
            url: if is_creator(caller, endpoint) { endpoint.url.to_string() } else { origin },
            events: endpoint.events.clone(),
            secret: None,
            pending_deliveries: queue.pending,
            failed_deliveries: queue.failed,
            creator_id: managed.map(|managed| managed.created_by.0),
            created_at: managed.map(|managed| managed.created_at),
            updated_at: managed.map(|managed| managed.updated_at),
        })
    }

    /// Returns all webhook endpoints, without their secrets.
    pub fn webhook_endpoints(&self, caller: &Caller) -> Result<Vec<WebhookEndpoint>, ApiError> {
        let endpoints = self.0.parts.webhooks.endpoints();
        endpoints.iter().map(|endpoint| self.endpoint_view(caller, endpoint)).collect()
    }

    async fn create_endpoint(
        self,
        call: Call<CreateWebhookEndpoint>,
    ) -> Result<WebhookEndpoint, ApiError> {
        let CreateWebhookEndpoint { url, events } = call.request.checked()?;
        let _turn = self.0.changing_webhooks.lock().await;
        let now = self.bus().now();
        let endpoint = self.open_endpoint(ManagedEndpoint {
            id: Uuid::now_v7(),
            url,
            events,
            after: self.bus().log().head().position.get(),
            created_by: call.caller.user,
            created_at: now,
            updated_at: now,
            secret: SigningSecret::generate(),
            previous_secret: None,
        })?;
        self.check_new_endpoint(&endpoint)?;
        // No other server has delivered anything to it.
        self.0.parts.webhooks.mark_ready(&endpoint.id);
        self.store_endpoint(&call.caller, endpoint).await
    }

    async fn update_endpoint(
        self,
        call: Call<CreateWebhookEndpoint>,
    ) -> Result<WebhookEndpoint, ApiError> {
        let _turn = self.0.changing_webhooks.lock().await;
        let endpoint = self.endpoint(&call.id::<String>()?)?;
        let stored = require_managed(&endpoint)?.clone();
        require_creator(&call.caller, &endpoint)?;
        let CreateWebhookEndpoint { url, events } = call.request.checked()?;
        // `updated_at` stays, because it tells whether the secret predates a suspension of its creator.
        let updated = self.open_endpoint(ManagedEndpoint { url, events, ..stored })?;
        self.check_new_endpoint(&updated)?;
        Ok(WebhookEndpoint { secret: None, ..self.store_endpoint(&call.caller, updated).await? })
    }

    fn open_endpoint(&self, managed: ManagedEndpoint) -> Result<Endpoint, ApiError> {
        Endpoint::managed(managed, &self.0.parts.webhook_origins).map_err(|error| {
            let EndpointError::Url { reason, .. } = error else {
                return ApiError::Malformed(error.to_string());
            };
            ApiError::invalid_field("url", reason)
        })
    }

    fn check_new_endpoint(&self, endpoint: &Endpoint) -> Result<(), ApiError> {
        let others = self.0.parts.webhooks.endpoints();
        let others: Vec<_> = others
            .iter()
            .filter(|other| managed(other).is_some() && other.id != endpoint.id)
            .collect();
        let problem = if !endpoint.is_origin_allowed() {
            format!(
                "its origin isn't allowed: ask the operator to add {} to `webhooks.allowed_origins` in \
                 strongroom.toml, with `allow_private` if it is in a private network or uses http://",
                endpoint.url.origin().ascii_serialization()
            )
        } else if let Some(same) = others.iter().find(|other| other.url == endpoint.url) {
            // This also keeps a retried request from creating a duplicate.
            format!("endpoint {} has it already: rotate its secret, or delete it", same.id)
        } else if others.len() >= MAX_ENDPOINTS {
            format!("there are {MAX_ENDPOINTS} endpoints already: delete one")
        } else {
            return Ok(());
        };
        Err(ApiError::invalid_field("url", problem))
    }

    /// Stores an endpoint and starts to use it. The response has its secret.
    async fn store_endpoint(
        &self,
        caller: &Caller,
        endpoint: Endpoint,
    ) -> Result<WebhookEndpoint, ApiError> {
        let secret = managed(&endpoint).map(|managed| managed.secret.expose().to_owned());
        let view = WebhookEndpoint { secret, ..self.endpoint_view(caller, &endpoint)? };
        self.0.parts.state.put(&outbox::endpoint_key(&endpoint.id), &managed(&endpoint)).await?;
        self.0.parts.webhooks.set_endpoint(Arc::new(endpoint));
        Ok(view)
    }

    async fn rotate_secret(
        self,
        call: Call<RotateWebhookSecret>,
    ) -> Result<WebhookEndpoint, ApiError> {
        let overlap_s = call.request.expires_in_s.unwrap_or(MAX_OVERLAP_S);
        if overlap_s > MAX_OVERLAP_S {
            let problem = format!("expected 0 to {MAX_OVERLAP_S}, but got {overlap_s}");
            return Err(ApiError::invalid_field("expires_in_s", problem));
        }
        let _turn = self.0.changing_webhooks.lock().await;
        let endpoint = self.endpoint(&call.id::<String>()?)?;
        let mut stored = require_managed(&endpoint)?.clone();
        require_creator(&call.caller, &endpoint)?;
        let now = self.bus().now();
        let old = std::mem::replace(&mut stored.secret, SigningSecret::generate());
        let is_revoked = self.bus().read(|state| outbox::creator_problem(state, &stored).is_some());
        stored.previous_secret =
            (overlap_s > 0 && !is_revoked).then(|| (old, now.plus_seconds(overlap_s)));
        stored.updated_at = now;
        self.store_endpoint(&call.caller, self.open_endpoint(stored)?).await
    }

    async fn delete_endpoint(self, call: Call) -> Result<WebhookEndpoint, ApiError> {
        let _turn = self.0.changing_webhooks.lock().await;
        let endpoint = self.endpoint(&call.id::<String>()?)?;
        require_managed(&endpoint)?;
        require_creator_or_administrator(&call.caller, &endpoint)?;
        let view = self.endpoint_view(&call.caller, &endpoint)?;
        outbox::delete_stored(&self.0.parts.state, &endpoint.id).await?;
        self.0.parts.webhooks.remove_endpoint(&endpoint.id)?;
        Ok(WebhookEndpoint { state: WebhookEndpointState::Deleted, ..view })
    }

    fn deliveries(&self, call: &Call<DeliveryQuery>) -> Result<WebhookDeliveryPage, ApiError> {
        let (query, id) = (&call.request, &call.id::<String>()?);
        self.endpoint(id)?;
        let cursor = query.cursor.clone().unwrap_or_default();
        let page = Paging { limit: query.limit, cursor, order: ListOrder::Asc }.page()?;
        let (after, limit) = (page.after.unwrap_or(0), page.and_one_more().limit);
        let mut messages = self.0.parts.webhooks.outbox().list(id, query.state, after, limit)?;
        let has_more = page.cut(&mut messages);
        let next_cursor = ListCursor::after_row(page, messages.last().map(|message| message.place));
        let data = messages.into_iter().map(Into::into).collect();
        Ok(WebhookDeliveryPage { object: LIST_OBJECT, data, has_more, next_cursor })
    }

    /// Returns an endpoint's newest deliveries, newest first, optionally only those in one state.
    pub fn newest_deliveries(
        &self,
        endpoint: &str,
        state: Option<Delivery>,
        limit: u32,
    ) -> Result<Vec<WebhookDelivery>, ApiError> {
        let messages = self.0.parts.webhooks.outbox().newest(endpoint, state, limit)?;
        Ok(messages.into_iter().map(Into::into).collect())
    }

    /// Returns the endpoint, if the caller may resend its deliveries.
    fn endpoint_to_resend_to(&self, caller: &Caller, id: &str) -> Result<Arc<Endpoint>, ApiError> {
        let endpoint = self.endpoint(id)?;
        if let Some(problem) = self.0.parts.webhooks.disabled_reason(&endpoint) {
            return Err(ApiError::invalid_field("webhook_endpoint_id", problem));
        }
        require_creator_or_administrator(caller, &endpoint)?;
        Ok(endpoint)
    }

    async fn resend_failed(self, call: Call) -> Result<WebhookEndpoint, ApiError> {
        let endpoint = self.endpoint_to_resend_to(&call.caller, &call.id::<String>()?)?;
        let sender = &self.0.parts.webhooks;
        for message in sender.outbox().list(&endpoint.id, Some(Delivery::Failed), 0, MAX_RESENT)? {
            sender.resend(&endpoint.id, &message.id)?;
            // Each is a write to the disk.
            tokio::task::yield_now().await;
        }
        self.endpoint_view(&call.caller, &endpoint)
    }

    async fn resend_event(self, call: Call<ResendEvent>) -> Result<WebhookDelivery, ApiError> {
        let id: Uuid = call.id()?;
        let invalid = |problem| ApiError::invalid_field("webhook_endpoint_id", problem);
        let endpoint =
            self.endpoint_to_resend_to(&call.caller, &call.request.webhook_endpoint_id)?;
        let sender = &self.0.parts.webhooks;
        if let Some(message) = sender.resend(&endpoint.id, &id.to_string())? {
            return Ok(message.into());
        }
        // The outbox doesn't have the event, so it may predate the endpoint. Only the creator may
        // send it: a receiver that started from a snapshot of the balances would book an older
        // posting twice.
        require_creator(&call.caller, &endpoint)?;
        let event = self.object_event(&call.caller, id).await?;
        let message = outbox::message(&event, &self.bus().read(State::tokens));
        if !endpoint.wants(&message.kind) {
            return Err(invalid("this endpoint doesn't subscribe to the event's type"));
        }
        // With position 0, the message doesn't count toward the endpoint's progress.
        sender.put(&endpoint.id, NewMessage { position: 0, ..message })?;
        let queued = sender.outbox().message(&endpoint.id, &id.to_string())?;
        queued.map(Into::into).ok_or_else(|| invalid("it was deleted meanwhile"))
    }
}
