//! Proofs of reserves, and users' remarks on them.

use crate::{ApplyError, LoggedEvent, Rows};
use serde_json::json;
use strongroom_domain::{Event, reserves::ReservesEvent};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let Event::Reserves(event) = logged.event else { return Ok(()) };
    match event {
        ReservesEvent::Opened(opened) => rows.insert(json!({
            "epoch": opened.epoch, "opened_at": logged.time, "proposal": opened.proposal,
            "state": "open",
        })),
        ReservesEvent::Committed(committed) => {
            rows.update(&[&committed.epoch], json!({ "state": "committed" }))
        }
        ReservesEvent::Counted(_)
        | ReservesEvent::Proven(_)
        | ReservesEvent::Hidden(_)
        | ReservesEvent::Remarked(_) => Ok(()),
        ReservesEvent::Sealed(sealed) => rows.update(
            &[&sealed.epoch],
            json!({
                "state": "sealed", "closed_at": logged.time, "closed_by": sealed.user,
                "closed_entry": logged.head.position,
                "totals": sealed.totals, "root": sealed.root,
            }),
        ),
        ReservesEvent::Aborted(aborted) => rows.update(
            &[&aborted.epoch],
            json!({
                "state": "aborted", "closed_at": logged.time, "closed_by": aborted.user,
                "closed_entry": logged.head.position,
                "reason": aborted.reason,
            }),
        ),
    }
}

pub(super) fn apply_remark(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let Event::Reserves(ReservesEvent::Remarked(remarked)) = logged.event else {
        return Ok(());
    };
    rows.insert(json!({
        "epoch": remarked.epoch, "remarked_at": logged.time, "remarked_by": remarked.user,
        "remark": remarked.remark, "reason": remarked.reason,
    }))
}
