//! Signers, the builds that they run, and whether they are reachable.

use crate::{ApplyError, LoggedEvent, Rows, SignerRow, SignerState, cells};
use strongroom_domain::{
    Event, SignerId, Stream,
    governance::{GovernanceEvent, SignerChange},
    labels::LabelTarget,
    signer::{SignerBuild, SignerEvent as E},
};

pub(super) fn apply(
    rows: &Rows<'_, SignerRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    if let Event::Governance(GovernanceEvent::SignersChanged(changed)) = logged.event {
        return match &changed.change {
            SignerChange::Retire { signer } => {
                rows.update(&[signer], cells!(SignerRow { retired: true }))
            }
            // The same entry contains `Enrolled`, which inserts the row.
            SignerChange::Enroll(_) => Ok(()),
        };
    }
    if let Some((LabelTarget::Signer(id), label)) = logged.new_label() {
        return rows.update(&[&id], cells!(SignerRow { label: Some(label) }));
    }
    let (Stream::Signer(id), Event::Signer(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    let set_state = |state, reason| {
        let change = cells!(SignerRow { state, reason, changed_at: logged.time });
        rows.update(&[&id], change)
    };
    let quarantine = |officer, reason| {
        let change = cells!(SignerRow {
            quarantined_by: officer,
            quarantined_reason: reason,
            changed_at: logged.time
        });
        rows.update(&[&id], change)
    };
    match event {
        E::Enrolled(enrolled) => {
            rows.insert(cells!(SignerRow {
                signer: id,
                identity_key: enrolled.identity_key.clone(),
                offline: enrolled.offline,
                simulated_air_gap: enrolled.simulated_air_gap,
                state: SignerState::Enrolled,
                retired: false,
                changed_at: logged.time
            }))?;
            enrolled.running.as_ref().map_or(Ok(()), |running| set_running(rows, id, running))
        }
        E::Reached(reached) => {
            set_running(rows, id, &reached.report.running)?;
            set_state(SignerState::Active, None)
        }
        E::Lost(lost) => set_state(SignerState::Unreachable, Some(lost.reason.clone())),
        E::Quarantined(quarantined) => {
            quarantine(Some(quarantined.user), Some(quarantined.reason.clone()))
        }
        E::Released(_) => quarantine(None, None),
        E::OfflineSessionCompleted(completed_session) => {
            set_running(rows, id, &completed_session.running)
        }
    }
}

fn set_running(
    rows: &Rows<'_, SignerRow>,
    signer: SignerId,
    running: &SignerBuild,
) -> Result<(), ApplyError> {
    let SignerBuild { build, hsm, sealing_waivers } = running.clone();
    let waivers = Some(sealing_waivers).filter(|waivers| !waivers.is_empty());
    rows.update(&[&signer], cells!(SignerRow { build: Some(build), hsm, sealing_waivers: waivers }))
}
