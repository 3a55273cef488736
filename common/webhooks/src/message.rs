//! The messages to webhooks: what happened, when, and ids. A webhook can also ask for the event's fields.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use strongroom_domain::{
    Event, ProposalId, RecordedEvent, Stream, Timestamp, TransferId,
    account::{AccountEvent, Cause},
};
use uuid::Uuid;

/// The fields of events that contain ids, but not of users. Only texts count, so an attempt's number isn't an id.
const IDS: [&str; 11] = [
    "account",
    "asset",
    "batch",
    "deposit",
    "discrepancy",
    "freeze",
    "key",
    "network",
    "proposal",
    "transfer",
    "wallet",
];

/// A new message for the outbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewMessage {
    /// The header `webhook-id`. It never changes.
    pub(crate) id: String,
    pub(crate) kind: String,
    /// The position of the event's entry. 0: the message isn't about an event.
    pub(crate) position: u64,
    /// Messages in the same lane are sent in order: those of a transfer, or of a stream.
    pub lane: String,
    /// JSON.
    pub(crate) body: String,
}

/// A message that isn't about an event of the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Announcement {
    /// Letters, digits, `-` and `_`. A message with a known id isn't sent again.
    pub id: String,
    /// Such as `reminder.proposal_expires`.
    pub kind: String,
    pub at: Timestamp,
    pub transfer: Option<TransferId>,
    /// Names and ids.
    pub ids: Vec<(String, String)>,
}

/// The ids in an event's fields.
fn ids(fields: &Map<String, Value>) -> Map<String, Value> {
    let id = |name: &str| Some((name.to_owned(), json!(fields.get(name)?.as_str()?)));
    IDS.into_iter().filter_map(id).collect()
}

impl NewMessage {
    /// Creates the message for an event. `proposed` contains the transfers that proposals are about.
    pub fn about(
        log: Uuid,
        recorded_event: &RecordedEvent<'_>,
        proposed: &BTreeMap<ProposalId, TransferId>,
        with_payload: bool,
    ) -> Self {
        let RecordedEvent { head, time, number, stream, event } = *recorded_event;
        let position = head.position.get();
        // Every event is an object.
        let fields = event.encode().and_then(|fields| serde_json::from_slice(&fields));
        let fields: Map<String, Value> = fields.unwrap_or_default();
        let mut ids = ids(&fields);
        if let Some((kind, id)) = stream.to_string().split_once('-') {
            ids.insert(kind.to_owned(), id.into());
        }
        if let Stream::Proposal(proposal) = stream
            && let Some(transfer) = proposed.get(&proposal)
        {
            ids.insert("transfer".to_owned(), transfer.to_string().into());
        }
        // The API calls a transfer a transaction.
        let transfer = ids.remove("transfer");
        let lane = transfer.as_ref().and_then(Value::as_str);
        let lane = lane.map_or_else(|| stream.to_string(), |id| format!("transfer-{id}"));
        ids.extend(transfer.map(|id| ("transaction".to_owned(), id)));
        // This id doesn't choose the lane, so that an account's postings keep their order.
        if let Event::Account(AccountEvent::Posted(posted)) = event {
            match &posted.cause {
                Cause::Deposit(id) => ids.insert("deposit".to_owned(), json!(id)),
                Cause::Transfer(id) => ids.insert("transaction".to_owned(), json!(id)),
                Cause::BookTransfer { proposal, .. } | Cause::WriteOff(proposal) => {
                    ids.insert("proposal".to_owned(), json!(proposal))
                }
            };
        }
        let data = if with_payload {
            json!({ "position": position, "ids": ids, "payload": fields })
        } else {
            json!({ "position": position, "ids": ids })
        };
        let body = json!({ "type": event.kind(), "timestamp": time.to_string(), "data": data });
        Self {
            id: format!("msg_{}_{position}_{number}", log.simple()),
            kind: event.kind().to_owned(),
            position,
            lane,
            body: body.to_string(),
        }
    }
}

impl Announcement {
    pub(crate) fn message(&self) -> NewMessage {
        let mut ids: Map<String, Value> =
            self.ids.iter().map(|(name, id)| (name.clone(), id.clone().into())).collect();
        if let Some(transfer) = self.transfer {
            ids.insert("transaction".to_owned(), transfer.to_string().into());
        }
        let body = json!({
            "type": self.kind, "timestamp": self.at.to_string(), "data": { "ids": ids },
        });
        let alone = || format!("announcement-{}", self.id);
        NewMessage {
            id: format!("msg_{}", self.id),
            kind: self.kind.clone(),
            position: 0,
            lane: self.transfer.map_or_else(alone, |id| format!("transfer-{id}")),
            body: body.to_string(),
        }
    }
}
