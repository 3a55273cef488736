//! Freezes, which stop transfers.

use crate::{ApplyError, LoggedEvent, Rows};
use serde_json::json;
use strongroom_domain::{
    Event,
    freeze::{FreezeEvent, Set},
};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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
}
