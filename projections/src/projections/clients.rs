//! Clients of the institution.

use super::former_labels;
use crate::{ApplyError, LoggedEvent, Rows};
use serde_json::{Value, json};
use strongroom_domain::{
    Event,
    account::AccountEvent,
    clients::{ClientEvent, ClientStatus},
    labels::LabelTarget,
};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let (client, changes) = if let Event::Account(AccountEvent::Opened(opened)) = logged.event {
        (opened.client, json!({ "kind": opened.kind }))
    } else if let Event::Client(ClientEvent::ClientCreated(created)) = logged.event {
        (created.client, json!({ "external_id": created.external_id, "kind": created.kind }))
    } else if let Event::Client(ClientEvent::ClientStatusSet(set)) = logged.event {
        (set.client, status_columns(&set.status))
    } else if let Some((LabelTarget::Client(client), label)) = logged.new_label() {
        (client, former_labels::remember(rows, &client, label)?)
    } else {
        return Ok(());
    };
    if rows.find(&[&client])?.is_none() {
        rows.insert(json!({ "client": client, "created_at": logged.time, "status": "pending" }))?;
    }
    rows.update(&[&client], changes)
}

fn status_columns(status: &ClientStatus) -> Value {
    match status {
        ClientStatus::Active { class, review_by } => json!({
            "status": "active", "class": class, "review_by": review_by, "left_at": null,
        }),
        ClientStatus::Closed { since } => json!({
            "status": "closed", "class": null, "review_by": null, "left_at": since,
        }),
    }
}
