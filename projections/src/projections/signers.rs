//! Signers, the builds that they run, and whether they are reachable.

use crate::{ApplyError, Column, LoggedEvent, Lookup, Projection, Rows};
use serde_json::{Value, json};
use strongroom_domain::{
    Event, SignerId, Stream,
    governance::{GovernanceEvent, SignerChange},
    labels::LabelTarget,
    signer::{SignerBuild, SignerEvent as E},
};

/// Enrolled signers, including quarantined and retired ones.
pub static SIGNERS: Projection = Projection {
    name: "signers",
    row: "signer",
    description: "Signers: programs on separate hosts that hold keys. They check the log \
                  themselves, and sign only what it shows as approved.",
    key: &["signer"],
    owner: None,
    columns: &[
        Column::id("signer", "The signer's id.").found_by(Lookup::ShortId),
        Column::text("label", "Zurich 1", "What users call the signer.")
            .found_by(Lookup::Part)
            .optional()
            .sortable(),
        Column::hash(
            "identity_key",
            "The public key by which the server and other signers know this one, in hex (Ed25519).",
        ),
        Column::boolean(
            "offline",
            "Whether the signer is air-gapped, so that custodians carry the log to it.",
        ),
        Column::boolean(
            "simulated_air_gap",
            "Whether its air gap is only simulated, which bars it from wallets with real funds.",
        ),
        Column::one_of(
            "state",
            &["enrolled", "active", "unreachable"],
            "`enrolled`: the server has never reached the signer. `active`: it responds. \
             `unreachable`: it doesn't respond.",
        ),
        Column::reason("reason", "Why the server can't reach the signer.")
            .optional(),
        Column::id(
            "quarantined_by",
            "The officer who quarantined the signer. No other signer works with it.",
        )
        .optional(),
        Column::text("quarantined_reason", "The host was stolen.", "Why it was quarantined.")
            .optional(),
        Column::boolean("retired", "Whether a quorum retired the signer."),
        Column::hash("build", "The SHA-256 of the build that the signer last said it runs.")
            .optional(),
        Column::text(
            "build_name",
            "1.0.0",
            "The name under which a quorum admitted the build.",
        )
        .optional()
        .computed(
            "SELECT listed.value FROM governance, json_each(governance.builds) AS listed
                 WHERE listed.key = signers.build",
        ),
        Column::boolean(
            "admitted",
            "Whether the governance configuration lists the signer's build, or lists none. Otherwise the signer \
             gets no new work.",
        )
        .computed(
            "SELECT count(*) = 0 OR total(listed.key = signers.build) > 0
             FROM governance, json_each(governance.builds) AS listed",
        ),
        Column::text(
            "hsm",
            "SoftHSM project SoftHSM v2 firmware 2.6",
            "The manufacturer, model and firmware of the signer's HSM, as the signer last said.",
        )
        .optional(),
        Column::json(
            "sealing_waivers",
            r#"["unproven_origin"]"#,
            "The guarantees that the key that encrypts the signer's files may lack in its HSM, as \
             the signer last reported. Null if it has no waivers.",
        )
        .optional(),
        Column::ids("keys", "The keys of which the signer has a share, or all.").computed(
            "SELECT json_group_array(key ORDER BY row) FROM keys
             WHERE state IN ('unproven', 'active', 'quarantined') AND EXISTS
             (SELECT 1 FROM json_each(keys.participants) WHERE value = signers.signer)",
        ),
        Column::time("changed_at", "When the state last changed."),
    ],
    apply,
};

fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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
