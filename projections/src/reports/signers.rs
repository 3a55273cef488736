//! Signers, and whether the server could last reach them.

use crate::{Column, FoldError, LoggedEvent, Lookup, Report, Rows};
use serde_json::{Value, json};
use strongroom_domain::{
    Event, Stream,
    charter::{CharterEvent, SignerChange},
    labels::{LabelChanged, LabelEvent, Labelled},
    signer::SignerEvent as E,
};

pub static SIGNERS: Report = Report {
    name: "signers",
    row: "signer",
    description: "Signers: programs on separate machines that hold keys. They check the log \
                  themselves, and sign only what it shows as approved.",
    key: &["signer"],
    owner: None,
    columns: &[
        Column::id("signer", "The signer's id.").found_by(Lookup::ShortId),
        Column::text("label", "Zurich 1", "What people call the signer.")
            .found_by(Lookup::Part)
            .optional()
            .sortable(),
        Column::text(
            "identity_key",
            "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a",
            "The public key by which other signers know this one, in hex (Ed25519).",
        ),
        Column::text(
            "tls_certificate_sha256",
            "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08",
            "The hash of the certificate with which the server recognises the signer. An offline \
             signer has none.",
        )
        .optional(),
        Column::boolean(
            "offline",
            "Whether the signer has no network, so that custodians carry the log to it.",
        )
        .computed("signers.tls_certificate_sha256 IS NULL"),
        Column::one_of(
            "state",
            &["enrolled", "active", "unreachable"],
            "`enrolled`: the server has never reached the signer. `active`: it answers. \
             `unreachable`: it doesn't answer.",
        ),
        Column::text("reason", "connection refused", "Why the server can't reach the signer.")
            .optional(),
        Column::id(
            "quarantined_by",
            "The officer who quarantined the signer. No other signer works with it.",
        )
        .optional(),
        Column::text("quarantined_reason", "The machine was stolen.", "Why it was quarantined.")
            .optional(),
        Column::boolean("retired", "Whether a quorum retired the signer."),
        Column::ids("keys", "The keys of which the signer has a share, or all.").computed(
            "SELECT json_group_array(key ORDER BY row) FROM keys
             WHERE state IN ('unproven', 'active', 'quarantined') AND EXISTS
             (SELECT 1 FROM json_each(keys.participants) WHERE value = signers.signer)",
        ),
        Column::time("changed_at", "When the state last changed."),
    ],
    fold,
};

fn fold(rows: &Rows<'_>, happened: &LoggedEvent<'_>) -> Result<(), FoldError> {
    if let Event::Charter(CharterEvent::SignersChanged(changed)) = happened.event {
        return match &changed.change {
            SignerChange::Retire { signer } => rows.update(&[signer], json!({ "retired": true })),
            // The same entry has `Enrolled`, which adds the row.
            SignerChange::Enrol(_) => Ok(()),
        };
    }
    if let Event::Label(LabelEvent::LabelChanged(LabelChanged {
        labelled: Labelled::Signer(id),
        label,
        ..
    })) = happened.event
    {
        return rows.update(&[id], json!({ "label": label }));
    }
    let (Stream::Signer(id), Event::Signer(event)) = (happened.stream, happened.event) else {
        return Ok(());
    };
    let set_state = |state: &str, reason: Value| {
        let change = json!({ "state": state, "reason": reason, "changed_at": happened.time });
        rows.update(&[&id], change)
    };
    let quarantine = |officer: Value, reason: Value| {
        let change = json!({
            "quarantined_by": officer, "quarantined_reason": reason, "changed_at": happened.time,
        });
        rows.update(&[&id], change)
    };
    match event {
        E::Enrolled(enrolled) => rows.insert(json!({
            "signer": id, "identity_key": enrolled.identity_key,
            "tls_certificate_sha256": enrolled.tls_certificate_sha256, "state": "enrolled",
            "retired": false, "changed_at": happened.time,
        })),
        E::Reached(_) => set_state("active", Value::Null),
        E::Lost(lost) => set_state("unreachable", json!(lost.reason)),
        E::Quarantined(quarantined) => {
            quarantine(json!(quarantined.person), json!(quarantined.reason))
        }
        E::Released(_) => quarantine(Value::Null, Value::Null),
        E::Visited(_) => Ok(()),
    }
}
