//! The envelope of events, which the event feed and webhooks share.

use serde::Serialize;
use serde_json::{Map, Value};
use strongroom_domain::Timestamp;
use utoipa::ToSchema;
use uuid::Uuid;

/// A placeholder for the union of the objects that an event can carry, which the OpenAPI document
/// describes separately.
#[derive(ToSchema)]
pub struct EventData;

/// A change of an object. The feed returns it, and it is the body of a webhook.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Event {
    /// The event's ID, which is also the `webhook-id` header. Use it to ignore redeliveries.
    pub id: Uuid,
    /// Always `event`.
    #[schema(example = "event")]
    pub object: &'static str,
    /// What happened. `updated` includes the object's creation. Only webhooks carry
    /// `alert.updated`.
    #[serde(rename = "type")]
    #[schema(example = "deposit.updated")]
    pub kind: String,
    /// When the object changed.
    #[schema(value_type = String, format = DateTime)]
    pub created_at: Timestamp,
    /// The position of the log entry that changed the object. Null for an alert.
    pub log_position: Option<u64>,
    /// The value of `cursor` that continues the feed after this event. Null for an alert.
    pub cursor: Option<String>,
    /// The object as of that log entry. Its `unverified` is null.
    #[schema(value_type = EventData)]
    pub data: Value,
    /// The earlier values of the fields that changed. Null if the object is new.
    #[schema(value_type = Option<Object>)]
    pub previous_attributes: Option<Map<String, Value>>,
}

impl Event {
    /// The value of every event's `object` field.
    pub const OBJECT: &'static str = "event";
}
