//! Keys, the steps of their ceremonies, and the backups of their shares.

use crate::{ApplyError, KEY_BACKUP_HISTORY, LoggedEvent, RowMisfit, Rows};
use serde_json::{Value, json};
use strongroom_domain::{Event, KeyId, Stream, WalletId, key::KeyEvent as E, reasons};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let (Stream::Key(id), Event::Key(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    // Also changes `changed_at`.
    let set = |changes: Value| {
        rows.update(&[&id], json!({ "changed_at": logged.time }))?;
        rows.update(&[&id], changes)
    };
    let end_change = |reason: Value| json!({ "change": Value::Null, "change_reason": reason });
    match event {
        E::CeremonyRequested(requested) => rows.insert(json!({
            "key": requested.plan.key, "requested_at": logged.time,
            "protocol": requested.plan.protocol.name(),
            "threshold": requested.plan.threshold, "participants": requested.plan.participants,
            "waivers": Some(&requested.plan.waivers).filter(|waivers| !waivers.is_empty()),
            "proposal": requested.proposal, "initiator": requested.initiator, "state": "awaiting_approval",
            "epoch": 1, "wallets": [],
            "proof": "awaited", "changed_at": logged.time,
        })),
        E::CeremonyApproved(_) => set(json!({ "state": "generating" })),
        E::CeremonyRetried(retried) => set(json!({ "epoch": retried.epoch })),
        E::CeremonyFailed(failed) => set(json!({ "state": "failed", "reason": failed.reason })),
        E::Activated(activated) => {
            set(json!({ "state": "unproven", "public_key": activated.public_key }))
        }
        E::Proven(_) => {
            set(json!({ "proof": "given" }))?;
            // A quarantined key stays quarantined.
            rows.change(&[&id], |row| {
                if row.text("state") == "unproven" {
                    row.set("state", "active");
                }
                Ok(())
            })
        }
        E::Assigned(assigned) => {
// A new sibling wallet puts a retired key back in use.
set(json!({ "state": "active" }))?;
add_wallet(rows, id, assigned.wallet)
}
        E::Retired(_) => set(json!({ "state": "retired" })),
        // A security officer's quarantine blames no signer.
        E::Halted(halted) => set(json!({
            "state": "quarantined", "culprit": Value::Null,
            "reason": reasons::quarantined_by_security_officer(halted.user, &halted.reason),
        })),
        E::Quarantined(quarantined) => set(json!({
            "state": "quarantined", "reason": quarantined.reason, "culprit": quarantined.culprit,
        })),
        E::Released(_) => {
            set(json!({ "reason": Value::Null, "culprit": Value::Null }))?;
            rows.change(&[&id], |row| {
                let is_proven = row.text("proof") == "given";
                row.set("state", if is_proven { "active" } else { "unproven" });
                Ok(())
            })
        }
        E::ChangeRequested(requested) => set(json!({ "change": requested.change })),
        E::ChangeRetried(retried) => set(json!({ "change_reason": retried.reason })),
        E::ChangeFailed(failed) => set(end_change(json!(failed.reason))),
        E::EpochAdvanced(advanced) => {
            let participants: Vec<_> = advanced.participants.values().collect();
            set(json!({ "epoch": advanced.epoch, "participants": participants }))?;
            set(json!({ "refreshed_at": logged.time }))?;
            set(end_change(Value::Null))
        }
        E::ChangeApproved(_) | E::CosignerProven(_) => set(json!({})),
        E::RoundPublished(_)
        | E::Confirmed(_)
        | E::EpochConfirmed(_)
        | E::WalletAbandoned(_)
        | E::BackedUp(_)
        | E::RecoveryDrilled(_) => Ok(()),
    }
}

fn add_wallet(rows: &Rows<'_>, key: KeyId, wallet: WalletId) -> Result<(), ApplyError> {
    rows.change(&[&key], |row| {
        let mut wallets = row.get("wallets").as_array().ok_or(RowMisfit)?.clone();
        wallets.push(json!(wallet));
        row.set("wallets", wallets);
        Ok(())
    })
}

pub(super) fn apply_step(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let (id, signer, step) = match (logged.stream, logged.event) {
        (Stream::Key(id), Event::Key(E::RoundPublished(round))) => (id, round.signer, "round"),
        (Stream::Key(id), Event::Key(E::Confirmed(share))) => (id, share.signer, "confirmed"),
        (Stream::Key(id), Event::Key(E::EpochConfirmed(share))) => {
            (id, share.signer, "epoch_confirmed")
        }
        _ => return Ok(()),
    };
    rows.insert(json!({ "key": id, "taken_at": logged.time, "signer": signer, "step": step }))
}

pub(super) fn apply_backup(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    match (logged.stream, logged.event) {
        (Stream::Key(id), Event::Key(E::BackedUp(backup))) => {
            // Only the latest backup of each signer's share is kept here.
            rows.take(&[&id, &backup.signer])?;
            let row = json!({
                "key": id, "signer": backup.signer, "epoch": backup.epoch,
                "threshold": backup.threshold, "officers": backup.officers,
                "taken_at": backup.taken_at,
            });
            rows.for_projection(&KEY_BACKUP_HISTORY).insert(row.clone())?;
            rows.insert(row)
        }
        (Stream::Key(id), Event::Key(E::RecoveryDrilled(drill))) => {
            rows.update(&[&id, &drill.signer], json!({ "drilled_at": drill.taken_at }))
        }
        _ => Ok(()),
    }
}
