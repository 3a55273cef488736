//! Follows a key ceremony from its approval request to the end of the DKG, refresh or reshare.

use std::{thread::sleep, time::Duration};

use anyhow::Result;
use serde_json::Value;
use strongroom_terminal::ProgressMeter;
use uuid::Uuid;

use crate::{approval::tally, fields::Fields as _, session::Session};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Approval, the signers' protocol, and the proof of possession.
const STEPS: u64 = 3;

/// Waits while an approval request is pending, and returns it.
pub(crate) fn await_decision(session: &Session, id: Uuid) -> Result<Value> {
    let progress = ProgressMeter::start("Waiting for approvers", "", None);
    loop {
        let approval = session.get(&format!("/approvals/{id}"))?;
        if approval.at("state") != "pending" {
            return Ok(approval);
        }
        progress.set_note(&tally(&approval));
        sleep(POLL_INTERVAL);
    }
}

/// Shows the signers' progress with a key until `is_done` returns true for it, and returns the key.
pub(crate) fn await_key(
    session: &Session,
    id: Uuid,
    mut is_done: impl FnMut(&Value) -> Result<bool>,
) -> Result<Value> {
    let progress = ProgressMeter::start("Key ceremony", "steps", Some(STEPS));
    loop {
        let key = session.get(&format!("/keys/{id}"))?;
        if is_done(&key)? {
            return Ok(key);
        }
        progress.set_position(if key.at("state") == "unproven" { 2 } else { 1 });
        let reason = key.text("state_reason.message");
        progress.set_note(if reason.is_empty() {
            "This usually takes under 5 seconds."
        } else {
            &reason
        });
        sleep(POLL_INTERVAL);
    }
}
