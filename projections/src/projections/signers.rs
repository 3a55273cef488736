//! Signers, the builds that they run, and whether they are reachable.

use crate::{ApplyError, LoggedEvent, Rows};
use serde_json::{Value, json};
use strongroom_domain::{
    Event, SignerId, Stream,
    governance::{GovernanceEvent, SignerChange},
    labels::LabelTarget,
    signer::{SignerBuild, SignerEvent as E},
};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    if let Event::Governance(GovernanceEvent::SignersChanged(changed)) = logged.event {
        return match &changed.change {
            SignerChange::Retire { signer } => rows.update(&[signer], json!({ "retired": true })),
            // The same entry contains `Enrolled`, which inserts the row.
            SignerChange::Enroll(_) => Ok(()),
        };
    }
    if let Some((LabelTarget::Signer(id), label)) = logged.new_label() {
        return rows.update(&[&id], label);
    }
    let (Stream::Signer(id), Event::Signer(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    let set_state = |state: &str, reason: Value| {
        let change = json!({ "state": state, "reason": reason, "changed_at": logged.time });
        rows.update(&[&id], change)
    };
    let quarantine = |officer: Value, reason: Value| {
        let change = json!({
            "quarantined_by": officer, "quarantined_reason": reason, "changed_at": logged.time,
        });
        rows.update(&[&id], change)
    };
    match event {
        E::Enrolled(enrolled) => {
            rows.insert(json!({
                "signer": id, "identity_key": enrolled.identity_key,
                "offline": enrolled.offline, "simulated_air_gap": enrolled.simulated_air_gap,
                "state": "enrolled", "retired": false, "changed_at": logged.time,
            }))?;
            enrolled.running.as_ref().map_or(Ok(()), |running| set_running(rows, id, running))
        }
        E::Reached(reached) => {
            set_running(rows, id, &reached.report.running)?;
            set_state("active", Value::Null)
        }
        E::Lost(lost) => set_state("unreachable", json!(lost.reason)),
        E::Quarantined(quarantined) => {
            quarantine(json!(quarantined.user), json!(quarantined.reason))
        }
        E::Released(_) => quarantine(Value::Null, Value::Null),
        E::OfflineSessionCompleted(completed_session) => {
            set_running(rows, id, &completed_session.running)
        }
    }
}

fn set_running(rows: &Rows<'_>, signer: SignerId, running: &SignerBuild) -> Result<(), ApplyError> {
    let SignerBuild { build, hsm, sealing_waivers } = running;
    let waivers = Some(sealing_waivers).filter(|waivers| !waivers.is_empty());
    rows.update(&[&signer], json!({ "build": build, "hsm": hsm, "sealing_waivers": waivers }))
}
