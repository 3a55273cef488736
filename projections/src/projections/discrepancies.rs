//! Discrepancies that reconciliation found.

use crate::{Column, Projection};
use serde_json::json;
use strongroom_domain::{Event, reconciliation::ReconciliationEvent};

/// Reconciliation discrepancies, with their explanations once resolved.
pub static DISCREPANCIES: Projection = Projection {
    name: "discrepancies",
    row: "discrepancy",
    description: "Discrepancies. The server regularly compares its log with the blockchains and with \
                  its own projections. A user must explain each discrepancy.",
    key: &["discrepancy"],
    owner: None,
    columns: &[
        Column::id("discrepancy", "The discrepancy's id."),
        Column::time("found_at", "When the server compared the two records."),
        Column::text(
            "about",
            "litecoin-regtest/ltc in wallet 0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f",
            "What differs, in words.",
        ),
        Column::json(
            "kind",
            r#"{"balance":{"wallet":"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f","asset":"litecoin-regtest/ltc","ledger":"5","chain":"4"}}"#,
            "Both values. For a wallet, `largest` names the addresses or UTXOs that lack the most.",
        ),
        Column::id("owner", "The user who must explain the discrepancy."),
        Column::time("resolved_at", "When the discrepancy was explained.").optional(),
        Column::id("resolved_by", "The user who explained the discrepancy.").optional(),
        Column::text("reason", "The node was behind by a block.", "The explanation.").optional(),
    ],
    apply: |rows, logged| {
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
    },
};
