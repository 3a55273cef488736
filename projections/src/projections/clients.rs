//! Clients of the institution.

use super::former_labels::relabel;
use crate::{ApplyError, Cells, ClientRow, ClientState, LoggedEvent, Rows, cells};
use strongroom_domain::{
    ClientId, Event, PoolKind,
    account::AccountEvent,
    clients::{ClientEvent, ClientStatus},
    labels::LabelTarget,
};

pub(super) fn apply(
    rows: &Rows<'_, ClientRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let (client, changes) = if let Event::Account(AccountEvent::Opened(opened)) = logged.event {
        (opened.client, cells!(ClientRow { kind: Some(opened.kind) }))
    } else if let Event::Client(ClientEvent::ClientCreated(created)) = logged.event {
        (
            created.client,
            cells!(ClientRow {
                external_id: Some(created.external_id.clone()),
                kind: Some(created.kind),
                pool: created.pool
            }),
        )
    } else if let Event::Client(ClientEvent::ClientStatusSet(set)) = logged.event {
        (set.client, status_columns(&set.status))
    } else if let Some((LabelTarget::Client(client), label)) = logged.new_label() {
        (client, relabel(rows, &client, label)?)
    } else {
        return Ok(());
    };
    if rows.find(&[&client])?.is_some() {
        return rows.update(&[&client], changes);
    }
    // The house pool's default client is in that pool even if no event creates it.
    let pool = if client == ClientId::house_pool() { PoolKind::House } else { PoolKind::Omnibus };
    let new =
        cells!(ClientRow { client, pool, created_at: logged.time, status: ClientState::Pending });
    rows.insert(new.and(changes))
}

fn status_columns(status: &ClientStatus) -> Cells<ClientRow> {
    match status {
        ClientStatus::Active { class, review_by } => cells!(ClientRow {
            status: ClientState::Active,
            class: Some(class.clone()),
            review_by: Some(*review_by),
            left_at: None
        }),
        ClientStatus::Closed { since } => cells!(ClientRow {
            status: ClientState::Closed,
            class: None,
            review_by: None,
            left_at: Some(*since)
        }),
    }
}
