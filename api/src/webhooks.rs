//! The webhook settings of the custody server, and the event types that it emits.

use serde::Deserialize;
use strongroom_projections::EVENT_TYPES;
pub use strongroom_webhooks::Delivery;
use strongroom_webhooks::{
    ALERT_UPDATED, AllowedOrigin, Endpoint, EndpointError, REMINDER_DUE, WebhookConfig,
};

/// Webhook endpoints, and the origins that endpoints created through the API may use.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct WebhookSettings {
    /// The origins to which endpoints created through the API may point. Default: `[]`.
    pub allowed_origins: Vec<AllowedOrigin>,
    /// Static endpoints that no API caller can change, such as a paging service. Default: `[]`.
    pub endpoints: Vec<WebhookConfig>,
}

impl WebhookSettings {
    /// Opens [`Self::endpoints`]. Fails if one has an unusable URL or secret, or an unknown event
    /// type.
    pub fn open_endpoints(&self) -> Result<Vec<Endpoint>, EndpointError> {
        Endpoint::all(&self.endpoints, &[api_event_types(), vec![REMINDER_DUE]].concat())
    }
}

/// Returns the event types to which endpoints that are created through the API can subscribe.
pub fn api_event_types() -> Vec<&'static str> {
    [EVENT_TYPES, &[ALERT_UPDATED]].concat()
}
