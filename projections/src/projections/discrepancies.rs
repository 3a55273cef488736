//! Discrepancies that reconciliation found.

use crate::{ApplyError, DiscrepancyRow, LoggedEvent, Rows, cells};
use strongroom_domain::{Event, reconciliation::ReconciliationEvent};

pub(super) fn apply(
    rows: &Rows<'_, DiscrepancyRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let Event::Reconciliation(event) = logged.event else { return Ok(()) };
    match event {
        ReconciliationEvent::DiscrepancyFound(discrepancy) => rows.insert(cells!(DiscrepancyRow {
            discrepancy: discrepancy.discrepancy,
            found_at: logged.time,
            about: discrepancy.kind.about().to_string(),
            kind: discrepancy.kind.clone(),
            owner: discrepancy.owner
        })),
        ReconciliationEvent::DiscrepancyResolved(resolved) => rows.update(
            &[&resolved.discrepancy],
            cells!(DiscrepancyRow {
                resolved_at: Some(logged.time),
                resolved_by: Some(resolved.user),
                reason: Some(resolved.reason.clone())
            }),
        ),
        ReconciliationEvent::Observed(_)
        | ReconciliationEvent::GateEventRecorded(_)
        | ReconciliationEvent::ClaimRecorded(_)
        | ReconciliationEvent::ClaimWithdrawn(_)
        | ReconciliationEvent::Scanned(_) => Ok(()),
    }
}
