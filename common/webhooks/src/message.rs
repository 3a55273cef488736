//! The messages that are queued for endpoints. The body of each is an event in JSON.

use serde_json::{Value, json};
use strongroom_api_types::responses::Event;
use strongroom_domain::{Digest, Timestamp};
use uuid::Uuid;

/// A message for the outbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewMessage {
    /// The event's ID, which is also the `webhook-id` header.
    pub id: String,
    /// The event's type.
    pub kind: String,
    /// The position of the event's log entry. 0 if there is none, or if the message is sent out of
    /// order.
    pub position: u64,
    /// Messages in the same lane are delivered in order.
    pub lane: String,
    /// The event, in JSON.
    pub body: String,
}

/// An event that isn't derived from the log, such as an alert.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Announcement {
    /// Determines the event's ID. An announcement whose key is in the outbox isn't sent again.
    pub key: String,
    /// The event's type, such as `alert.updated`.
    pub kind: &'static str,
    /// When it happened.
    pub at: Timestamp,
    /// The ID of the object. Events about the same object are delivered in order.
    pub object_id: Uuid,
    /// The object that the event is about.
    pub data: Value,
}

/// Derives a UUIDv8 from the strings that identify something, so that its ID survives a restart.
pub fn derive_id(parts: &[&str]) -> Uuid {
    let mut bytes = [0; 16];
    for (to, from) in bytes.iter_mut().zip(Digest::tagged("strongroom/webhooks/v1", parts).0) {
        *to = from;
    }
    uuid::Builder::from_custom_bytes(bytes).into_uuid()
}

impl Announcement {
    pub(crate) fn message(&self) -> NewMessage {
        let event = Event {
            id: derive_id(&[self.kind, &self.key]),
            object: Event::OBJECT,
            kind: self.kind.to_owned(),
            created_at: self.at,
            log_position: None,
            cursor: None,
            data: self.data.clone(),
            previous_attributes: None,
        };
        NewMessage {
            body: json!(event).to_string(),
            id: event.id.to_string(),
            kind: event.kind,
            position: 0,
            lane: self.object_id.to_string(),
        }
    }
}
