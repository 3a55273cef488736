//! Discrepancies that reconciliation found.

use crate::{ApplyError, LoggedEvent, Rows};
use serde_json::json;
use strongroom_domain::{Event, reconciliation::ReconciliationEvent};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let Event::Reconciliation(event) = logged.event else { return Ok(()) };
    match event {
        ReconciliationEvent::DiscrepancyFound(discrepancy) => rows.insert(json!({
            "discrepancy": discrepancy.discrepancy, "found_at": logged.time,
            "about": discrepancy.kind.about().to_string(), "kind": discrepancy.kind,
            "owner": discrepancy.owner,
        })),
        ReconciliationEvent::DiscrepancyResolved(resolved) => rows.update(
            &[&resolved.discrepancy],
            json!({
                "resolved_at": logged.time, "resolved_by": resolved.user,
                "reason": resolved.reason,
            }),
        ),
        ReconciliationEvent::Observed(_)
        | ReconciliationEvent::ClaimRecorded(_)
        | ReconciliationEvent::ClaimWithdrawn(_) => Ok(()),
    }
}
