//! Differences that reconciliation found.

use crate::{Column, Projection};
use serde_json::json;
use strongroom_domain::{Event, reconciliation::ReconciliationEvent};

pub static DIFFERENCES: Projection = Projection {
    name: "differences",
    row: "difference",
    description: "Differences. The server regularly compares its log with the blockchains and with \
                  its own reports. A user must explain each difference.",
    key: &["difference"],
    owner: None,
    columns: &[
        Column::id("difference", "The difference's id."),
        Column::time("found_at", "When the server compared the two records."),
        Column::text(
            "about",
            "litecoin-regtest/ltc in wallet 0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f",
            "What differs, in words.",
        ),
        Column::json(
            "kind",
            r#"{"balance":{"wallet":"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f","asset":"litecoin-regtest/ltc","ledger":"5","chain":"4"}}"#,
            "What each of the two records says.",
        ),
        Column::id("owner", "The user who must explain the difference."),
        Column::time("resolved_at", "When the difference was explained or credited.").optional(),
        Column::id("resolved_by", "The user who explained the difference.").optional(),
        Column::text("reason", "The node was behind by a block.", "The explanation.").optional(),
        Column::id(
            "proposal",
            "The proposal by which a quorum credited a client with the difference.",
        )
        .optional(),
    ],
    fold: |rows, happened| {
        let Event::Reconciliation(event) = happened.event else { return Ok(()) };
        match event {
            ReconciliationEvent::DifferenceFound(difference) => rows.insert(json!({
                "difference": difference.difference, "found_at": happened.time,
                "about": difference.kind.about().to_string(), "kind": difference.kind,
                "owner": difference.owner,
            })),
            ReconciliationEvent::DifferenceResolved(resolved) => rows.update(
                &[&resolved.difference],
                json!({
                    "resolved_at": happened.time, "resolved_by": resolved.user,
                    "reason": resolved.reason,
                }),
            ),
            ReconciliationEvent::DifferenceCredited(credited) => rows.update(
                &[&credited.difference],
                json!({ "resolved_at": happened.time, "proposal": credited.proposal }),
            ),
            ReconciliationEvent::Observed(_) => Ok(()),
        }
    },
};
