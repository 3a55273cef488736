//! Maintains the columns of transfers and deposits that count their attestations. An *observer* is
//! an independent service that checks a payment in the log against its own nodes, and signs an
//! attestation if the log is right.

use crate::{ApplyError, Cells, DepositRow, Rows, TransferRow, TypedColumn, TypedRow};
use std::fmt::Display;

use strongroom_domain::{
    Event, UserId,
    attestation::{AttestedFact, Observed, ObservedBy},
    reconciliation::ReconciliationEvent,
};

/// A row of a payment that observers attest.
pub(super) trait Attested: TypedRow {
    const COUNT: TypedColumn<Self, usize>;
    const OBSERVERS: TypedColumn<Self, Vec<UserId>>;
}

impl Attested for DepositRow {
    const COUNT: TypedColumn<Self, usize> = Self::attestations;
    const OBSERVERS: TypedColumn<Self, Vec<UserId>> = Self::attested_by;
}

impl Attested for TransferRow {
    const COUNT: TypedColumn<Self, usize> = Self::attestations;
    const OBSERVERS: TypedColumn<Self, Vec<UserId>> = Self::attested_by;
}

/// Returns both columns for a payment that no observer has attested yet.
pub(super) fn unattested<R: Attested>() -> Cells<R> {
    attested_by(Vec::new())
}

fn attested_by<R: Attested>(observers: Vec<UserId>) -> Cells<R> {
    Cells::default().with(R::COUNT, observers.len()).with(R::OBSERVERS, observers)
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

/// Returns the fact whose attestations `event` voids, by replacing or withdrawing its claim.
pub(super) const fn voided_fact(event: &Event) -> Option<AttestedFact> {
    if let Event::Reconciliation(ReconciliationEvent::ClaimRecorded(recorded)) = event {
        Some(recorded.claim.fact())
    } else if let Event::Reconciliation(ReconciliationEvent::ClaimWithdrawn(withdrawn)) = event {
        Some(withdrawn.fact)
    } else {
        None
    }
}

/// Counts an observer once, although it attests again after each governance change.
pub(super) fn attest<R: Attested>(
    rows: &Rows<'_, R>,
    id: &dyn Display,
    observer: UserId,
) -> Result<(), ApplyError> {
    let mut observers = rows.get(&[id])?.get(R::OBSERVERS)?;
    if observers.contains(&observer) {
        return Ok(());
    }
    observers.push(observer);
    rows.update(&[id], attested_by(observers))
}
