//! Freezes, which stop transfers.

use crate::{Column, Lookup, Projection};
use serde_json::json;
use strongroom_domain::{
    Event,
    freeze::{FreezeEvent, Set},
};

/// Freezes and emergency halts, both in force and lifted.
pub static FREEZES: Projection = Projection {
    name: "freezes",
    row: "freeze",
    description: "Freezes. An officer can stop transfers at once by a freeze. Only a quorum can \
                  lift it.",
    key: &["freeze"],
    owner: None,
    columns: &[
        Column::id("freeze", "The freeze's id.").found_by(Lookup::ShortId),
        Column::time("set_at", "When the freeze was set."),
        Column::one_of(
            "state",
            &["in_force", "lifted"],
            "Whether the freeze still stops transfers.",
        )
        .filterable(),
        Column::text("covers", "every transfer", "What is frozen, in words."),
        Column::json("scope", r#""everything""#, "What is frozen, as it was requested."),
        Column::boolean(
            "emergency_halt",
            "Whether it is an emergency halt, which also stops key ceremonies and proofs.",
        ),
        Column::id("set_by", "The officer who set the freeze. After a log rollback, the max UUID."),
        Column::text(
            "reason",
            "A client reported a theft.",
            "Why the officer set the freeze, or `log_rolled_back`.",
        ),
        Column::time("lifted_at", "When the freeze was lifted.").optional(),
        Column::id("proposal", "The proposal by which a quorum lifted the freeze.").optional(),
    ],
    apply: |rows, logged| {
        let Event::Freeze(event) = logged.event else { return Ok(()) };
        let row = |set: &Set| {
            json!({
                "freeze": set.freeze, "set_at": logged.time, "state": "in_force",
                "covers": set.scope.to_string(), "scope": set.scope, "set_by": set.user,
                "reason": set.reason, "emergency_halt": set.freeze.is_halt(),
            })
        };
        match event {
            FreezeEvent::Set(set) => rows.insert(row(set)),
            FreezeEvent::HaltRecorded(recorded) => rows.insert(row(&recorded.to_freeze())),
            FreezeEvent::Lifted(lifted) => rows.update(
                &[&lifted.freeze],
                json!({
                    "state": "lifted", "lifted_at": logged.time, "proposal": lifted.proposal,
                }),
            ),
        }
    },
};
