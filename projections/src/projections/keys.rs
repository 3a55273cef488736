//! Keys, the steps of their ceremonies, and the backups of their shares.

use crate::{ApplyError, Column, LoggedEvent, Lookup, Projection, RowMisfit, Rows};
use serde_json::{Value, json};
use strongroom_domain::{Event, KeyId, Stream, WalletId, key::KeyEvent as E, reasons};

/// Keys with their participants, epoch and state.
pub static KEYS: Projection = Projection {
    name: "keys",
    row: "key",
    description: "Keys. Signers hold a key, usually in shares, so that none of them can sign \
                  alone.",
    key: &["key"],
    owner: None,
    columns: &[
        Column::id("key", "The key's id.").found_by(Lookup::ShortId),
        Column::time("requested_at", "When the key was requested."),
        Column::text("protocol", "frost-secp256k1-tr/1", "How signers generate and use the key."),
        Column::integer("threshold", "How many signers must sign together."),
        Column::ids("participants", "The signers that hold the key."),
        Column::json(
            "waivers",
            r#"["unproven_origin"]"#,
            "The guarantees that the key may lack in its HSMs, as its quorum approved. Null if it \
             has no waivers.",
        )
        .optional(),
        Column::id("proposal", "The proposal by which users approved the key."),
        Column::id("initiator", "The user who requested the key."),
        Column::one_of(
            "state",
            &[
                "awaiting_approval",
                "generating",
                "unproven",
                "active",
                "retired",
                "failed",
                "quarantined",
            ],
            "`unproven`: the key exists, but hasn't shown yet that it can sign, so no wallet can \
             use it. `retired`: its wallets were rotated. `quarantined`: no signer uses the key \
             until a quorum releases it.",
        )
        .filterable(),
        Column::text(
            "public_key",
            "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798",
            "The public key, in hex.",
        )
        .optional(),
        Column::ids("wallets", "The wallets for which the key signs: the original, then its siblings."),
        Column::integer("epoch", "Counts how often the key got new shares. It starts at 1."),
        Column::time("refreshed_at", "When a refresh or reshare last gave the key new shares.")
            .optional(),
        Column::one_of(
            "proof",
            &["awaited", "given"],
            "Whether the key has shown that it can sign.",
        ),
        Column::json(
            "change",
            r#"{"key":"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f","dropped":[],"joining":null,"helpers":[]}"#,
            "A change of the signers that hold the key, if one was requested or is under way.",
        )
        .optional(),
        Column::reason("change_reason", "Why the last attempt to change the signers failed.")
            .optional(),
        Column::reason("reason", "Why the key failed or was quarantined.")
            .optional(),
        Column::id("culprit", "The signer that is proven to have cheated.").optional(),
        Column::time("changed_at", "When something about the key last changed."),
        Column::rows("backups", &KEY_BACKUPS, "The newest backup of each signer's share."),
    ],
    apply,
};

/// Each signer's steps in key generation, refreshes and reshares.
pub static KEY_STEPS: Projection = Projection {
    name: "key_steps",
    row: "key_step",
    description: "What signers did to generate keys or to renew their shares.",
    key: &["position"],
    owner: None,
    columns: &[
        Column::id("key", "The key's id.").filterable(),
        Column::time("taken_at", "When the step was recorded."),
        Column::id("signer", "The signer that took the step."),
        Column::one_of(
            "step",
            &["round", "confirmed", "epoch_confirmed"],
            "`round`: sent a message to the other signers. `confirmed`: has its share of the new \
             key. `epoch_confirmed`: has its new share of an existing key.",
        ),
    ],
    apply: apply_step,
};

/// The latest backup of each signer's share of a key, and its last recovery drill.
pub static KEY_BACKUPS: Projection = Projection {
    name: "key_backups",
    row: "key_backup",
    description: "Backups of key shares. A share is split into shards, and officers keep one each.",
    key: &["key", "signer"],
    owner: None,
    columns: &[
        Column::id("key", "The key's id."),
        Column::id("signer", "The signer whose share was backed up."),
        Column::integer("epoch", "The shares that were backed up, as counted by the key."),
        Column::boolean(
            "in_use",
            "Whether these shares are still in use. Signers refuse to restore older shares, but \
             their shards still rebuild the key.",
        )
        .computed("(SELECT epoch FROM keys WHERE keys.key = key_backups.key) = epoch"),
        Column::integer("threshold", "How many shards restore the share."),
        Column::ids("officers", "The officers who keep a shard, in the order of the shards."),
        Column::time("taken_at", "When the backup was made, by the signer's clock."),
        Column::time(
            "drilled_at",
            "When officers last tested that their shards restore the share.",
        )
        .optional(),
    ],
    apply: apply_backup,
};

/// Every backup ever recorded. [`KEY_BACKUPS`] has only the latest one of each signer.
pub static KEY_BACKUP_HISTORY: Projection = Projection {
    name: "key_backup_history",
    row: "recorded_key_backup",
    description: "Every backup of a key share, including superseded ones. Backup shards never \
                  expire.",
    key: &["position"],
    owner: None,
    columns: &[
        Column::id("key", "The key's id."),
        Column::id("signer", "The signer whose share was backed up."),
        Column::integer("epoch", "The epoch of the share."),
        Column::integer("threshold", "How many shards restore the share."),
        Column::ids("officers", "The officers who received a shard."),
        Column::time("taken_at", "When the backup was made, by the signer's clock."),
    ],
    // Filled by the `apply` function of `KEY_BACKUPS`.
    apply: |_, _| Ok(()),
};

fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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

fn apply_step(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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

fn apply_backup(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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
