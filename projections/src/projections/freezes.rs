//! Freezes, which stop transfers.

use crate::{ApplyError, FreezeRow, FreezeState, LoggedEvent, Rows, cells};
use strongroom_domain::{
    Event,
    freeze::{FreezeEvent, Set},
};

pub(super) fn apply(
    rows: &Rows<'_, FreezeRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let Event::Freeze(event) = logged.event else { return Ok(()) };
    let row = |set: &Set| {
        cells!(FreezeRow {
            freeze: set.freeze,
            set_at: logged.time,
            state: FreezeState::InForce,
            covers: set.scope.to_string(),
            scope: set.scope.clone(),
            set_by: set.user,
            reason: set.reason.clone(),
            emergency_halt: set.freeze.is_halt()
        })
    };
    match event {
        FreezeEvent::Set(set) => rows.insert(row(set)),
        FreezeEvent::HaltRecorded(recorded) => rows.insert(row(&recorded.to_freeze())),
        FreezeEvent::Lifted(lifted) => rows.update(
            &[&lifted.freeze],
            cells!(FreezeRow {
                state: FreezeState::Lifted,
                lifted_at: Some(logged.time),
                proposal: Some(lifted.proposal)
            }),
        ),
    }
}
