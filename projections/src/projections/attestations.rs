//! The columns of transfers and deposits that count the observers who agree with the log.

use std::fmt::Display;

use serde_json::{Value, json};
use strongroom_domain::{
    Event, UserId,
    attestation::{AttestedFact, Observed, ObservedBy},
    reconciliation::ReconciliationEvent,
};

use crate::{ApplyError, Column, Rows};

pub(super) const ATTESTATIONS: Column = Column::integer(
    "attestations",
    "How many observers have attested that the payment is in this block. They attest only until there are \
     as many as the policy requires, and a reorg resets the count. A confirmation by compliance officers \
     replaces the observers, but isn't counted.",
);

pub(super) const ATTESTED_BY: Column =
    Column::ids("attested_by", "The observers that `attestations` counts.");

/// Returns both columns for a claim that no observer has attested yet.
pub(super) fn unattested() -> Value {
    json!({ ATTESTATIONS.name: 0, ATTESTED_BY.name: [] })
}

/// Returns the facts that an observer attests in `event`, each with that observer.
pub(super) fn attested_facts(event: &Event) -> Vec<(AttestedFact, UserId)> {
    let Event::Reconciliation(ReconciliationEvent::Observed(Observed {
        author: ObservedBy::Observer(observer),
        facts,
    })) = event
    else {
        return Vec::new();
    };
    facts.iter().map(|fact| (*fact, *observer)).collect()
}

/// Counts an observer once, although it attests again after each governance change.
pub(super) fn attest(
    rows: &Rows<'_>,
    id: &dyn Display,
    observer: UserId,
) -> Result<(), ApplyError> {
    let (row, observer) = (rows.get(&[id])?, observer.to_string());
    let mut observers = row.texts(ATTESTED_BY.name);
    if observers.contains(&observer.as_str()) {
        return Ok(());
    }
    observers.push(&observer);
    rows.update(&[id], json!({ ATTESTATIONS.name: observers.len(), ATTESTED_BY.name: observers }))
}
