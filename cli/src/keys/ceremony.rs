//! Follows a key ceremony from its approval request to the end of the DKG, refresh or reshare.

use std::{thread::sleep, time::Duration};

use anyhow::Result;
use strongroom_api_types::{ApprovalState, KeyRow, KeyState, objects::Approval};
use strongroom_domain::{KeyId, ProposalId};
use strongroom_terminal::ProgressMeter;

use crate::{Received, approvals::approval::tally, session::Session};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Approval, the signers' protocol, and the proof of possession.
const STEPS: u64 = 3;

/// Waits while an approval request is pending, and returns it.
pub(crate) fn await_decision(session: &Session, id: ProposalId) -> Result<Approval> {
    let progress = ProgressMeter::start("Waiting for approvers", "", None);
    loop {
        let approval: Approval = session.get(&format!("/approvals/{id}"))?;
        if approval.state != ApprovalState::Pending {
            return Ok(approval);
        }
        progress.set_note(&tally(&approval));
        sleep(POLL_INTERVAL);
    }
}

/// Shows the signers' progress with a key until `is_done` returns true for it, and returns the key.
pub(crate) fn await_key(
    session: &Session,
    id: KeyId,
    mut is_done: impl FnMut(&KeyRow) -> Result<bool>,
) -> Result<Received<KeyRow>> {
    let progress = ProgressMeter::start("Key ceremony", "steps", Some(STEPS));
    loop {
        let key: Received<KeyRow> = session.get(&format!("/keys/{id}"))?;
        if is_done(&key)? {
            return Ok(key);
        }
        progress.set_position(if key.state == KeyState::Unproven { 2 } else { 1 });
        let reason = key.state_reason.as_ref().map(|reason| reason.message.as_str());
        progress.set_note(reason.unwrap_or("This usually takes under 5 seconds."));
        sleep(POLL_INTERVAL);
    }
}
