//! Clients of the institution.

use super::{
    accounts::ACCOUNT_KINDS,
    former_labels::{self, FORMER_LABELS},
};
use crate::{
    ApplyError, Column, LoggedEvent, Lookup, Owner, Projection, Rows,
    objects::{LOG_POSITION, UPDATED_AT},
};
use serde_json::{Value, json};
use strongroom_domain::{
    Event,
    account::AccountEvent,
    clients::{ClientEvent, ClientStatus},
    labels::LabelTarget,
};

/// Clients with their due diligence status. A client's row is created by the first event that
/// refers to it.
pub static CLIENTS: Projection = Projection {
    name: "clients",
    row: "client",
    description: "Clients of the institution. The log contains no personal names.",
    key: &["client"],
    owner: Some(Owner::Client),
    columns: &[
        Column::id("client", "The client's ID.").found_by(Lookup::ShortId).filterable(),
        Column::text("external_id", "user-17", "The client's ID in the institution's own systems. Null if it was created with its first account.")
            .filterable()
            .optional(),
        Column::text("label", "Example Ltd", "What users call the client.").found_by(Lookup::Part).optional().sortable(),
        FORMER_LABELS,
        Column::time("created_at", "When the client was created.").found_by(Lookup::Days),
        Column::one_of(
            "kind",
            ACCOUNT_KINDS,
            "The kind of all its accounts. `house`: this ID is the institution itself. Null until it is created or has an account.",
        )
        .filterable()
        .optional(),
        Column::one_of(
            "status",
            &["pending", "active", "closed"],
            "The result of due diligence. `pending`: there is none yet, which restricts the client only \
             if the policy requires one. `active`: it has passed. `closed`: the relationship has ended.",
        )
        .filterable(),
        Column::text("class", "basic", "The client's class, to which rules of the policy can apply.")
            .filterable()
            .optional(),
        Column::time("review_by", "When the client must be reviewed. From then on, new transfers are refused.")
            .optional(),
        Column::time("left_at", "When the relationship ended.").optional(),
        Column::integer("account_count", "How many accounts the client has.")
            .computed("SELECT count(*) FROM accounts WHERE accounts.client = clients.client"),
        Column::json(
            "totals",
            r#"[["litecoin-regtest/ltc","50000000"]]"#,
            "The `asset` and the `total` of each account that isn't empty.",
        )
        .computed(
            "SELECT json_group_array(json_array(asset, total)) FROM accounts
             WHERE accounts.client = clients.client AND total <> '0'",
        ),
        UPDATED_AT,
        LOG_POSITION,
    ],
    apply,
};

fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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
