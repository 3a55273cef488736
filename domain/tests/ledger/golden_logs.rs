//! Replays stored logs through the verifier, to detect any change in how commands are decided or in
//! the messages that are signed.
//!
//! Each protocol version has one file, with a line per entry: position, timestamp and payload. The
//! logs in a file share their common prefixes, so it is a tree in depth-first order: an entry's
//! predecessor is the nearest line above it with the previous position.

use crate::{
    calls,
    golden::{golden, histories},
    ledger::{WithoutContentCheck as _, entry_with_payload},
    rules, screenings,
};
use serde_json::Value;
use std::{collections::BTreeMap, fmt::Display, fs};
use strongroom_domain::{
    Reason, RecordedEntry, audit::VerifiedState, governance::NEWEST_PROTOCOL_VERSION,
    policy::EffectKind, proposal::Subject, reasons,
};
use strongroom_testkit::golden::Golden;

/// The fields that may contain spaces, as suffixes of a path that starts with the name of the
/// command or event. Anything else that explains something must be a [`Reason`].
const FREE_TEXT_FIELDS: &[&str] = &[
    // Notes that a user types.
    "/params/note/text",
    "/freeze/reason",
    "/freeze.set/reason",
    "/halt/reason",
    "/suspend_user/reason",
    "/governance.user_suspended/reason",
    "halted/reason",
    "stopped/reason",
    "/quarantine_signer/quarantined/reason",
    "/signer.quarantined/reason",
    "/request_name/requested/reason",
    "/account.name_requested/reason",
    "/resolve_discrepancy/reason",
    "/reconciliation.discrepancy_resolved/reason",
    "/abort_reserves/reason",
    "/reserves.aborted/reason",
    "/remark_reserves/reason",
    "/reserves.remarked/reason",
    // Names that a user chooses. For a refill, `known_as` is `our wallet <id>`, which is a line of
    // the signed approval message.
    "/label",
    "/known_as",
    "counterparty/name",
    "/law",
    // External notations: key expressions and contract function signatures.
    "/cosigners/key",
    "/destinations/calls",
    "/call/function",
];

/// Renders the logs that the current build produces, in the file format described above.
fn logs_of_this_build() -> String {
    let mut logs = histories();
    logs.push(screenings::cleared_by_officers().history);
    logs.push(rules::allowed_and_refused().history);
    logs.push(calls::called().history);
    // Keying each entry by the leaf hashes of its whole prefix sorts it after its predecessors, and
    // deduplicates shared entries.
    let mut lines = BTreeMap::new();
    for log in logs {
        let mut leaves = Vec::new();
        for RecordedEntry { head, time, command, events } in log {
            leaves.push(head.leaf.0);
            let payload =
                String::from_utf8(RecordedEntry::payload(&command, &events).unwrap()).unwrap();
            lines.insert(leaves.clone(), format!("{} {time} {payload}\n", head.position.get()));
        }
    }
    lines.into_values().collect()
}

fn file_name(protocol_version: impl Display) -> String {
    format!("logs-protocol-version-{protocol_version}.txt")
}

/// Returns the contents of each protocol version's file, by file name.
fn stored_logs() -> BTreeMap<String, String> {
    let read = |name: String| {
        let text = fs::read_to_string(golden(&name)).unwrap_or_else(|error| {
            panic!("{name}: {error}. Run `make regenerate` and commit what it writes")
        });
        (name, text)
    };
    (1..=NEWEST_PROTOCOL_VERSION).map(file_name).map(read).collect()
}

/// Verifies every log in a file, and panics at the first violation.
fn audit(name: &str, text: &str) {
    // The state after each entry of the current branch, indexed by position.
    let mut states = vec![VerifiedState::default()];
    for (number, line) in (1..).zip(text.lines()) {
        let (position, rest) = line.split_once(' ').unwrap();
        let (time, payload) = rest.split_once(' ').unwrap();
        states.truncate(position.parse().unwrap());
        let mut verified = states.last().unwrap().clone();
        let entry = entry_with_payload(verified.head(), time.parse().unwrap(), payload.as_bytes());
        if let Err(violation) = verified.extend(&entry) {
            panic!(
                "{name}, line {number}: {violation}. See docs/internals/protocol-versions.md\n{payload}"
            );
        }
        states.push(verified);
    }
}

#[test]
fn golden_logs_still_verify() {
    Golden::stored_format(golden(&file_name(NEWEST_PROTOCOL_VERSION))).record(logs_of_this_build);
    let logs = stored_logs();
    for (name, text) in &logs {
        audit(name, text);
    }
    // Every kind of rule and proposal must occur in a stored log, or its behavior could change
    // unnoticed.
    let rules = EffectKind::ALL.iter().map(|kind| format!("\"{}\"", kind.id()));
    let proposals = Subject::NAMES.iter().map(|name| format!("\"subject\":{{\"{name}\""));
    let is_missing = |part: &String| !logs.values().any(|text| text.contains(part));
    let missing: Vec<_> = rules.chain(proposals).filter(is_missing).collect();
    assert!(
        missing.is_empty(),
        "no stored log has {missing:?}: add a history with it, and run `make regenerate FORMATS=1`"
    );
}

/// Asserts that `value` has spaces only in [`FREE_TEXT_FIELDS`], and only reasons from the catalog.
fn assert_no_prose(path: &str, value: &Value) {
    match value {
        Value::String(text) => assert!(
            !text.contains(' ') || FREE_TEXT_FIELDS.iter().any(|field| path.ends_with(field)),
            "{path} contains {text:?}: store a `Reason` instead"
        ),
        Value::Array(items) => {
            for item in items {
                assert_no_prose(path, item);
            }
        }
        Value::Object(fields) => {
            // A parameter named `reason` wraps its value in a type tag.
            if path.ends_with("/reason") && !path.ends_with("/params/reason") {
                let reason: Reason = serde_json::from_value(value.clone()).unwrap();
                let is_known = reasons::templates().any(|template| template.code == reason.code());
                assert!(
                    is_known,
                    "{path}: define `{}` in domain/primitives/src/reasons",
                    reason.code()
                );
            }
            for (name, field) in fields {
                assert!(!name.contains(' '), "{path} has the key {name:?}");
                assert_no_prose(&format!("{path}/{name}"), field);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Replay compares events byte for byte, so a stored sentence could never be reworded.
#[test]
fn stored_logs_contain_no_generated_prose() {
    for line in stored_logs().values().flat_map(|text| text.lines()) {
        let payload = line.splitn(3, ' ').last().unwrap();
        let elements: Vec<Value> = serde_json::from_str(payload).unwrap();
        let (command, events) = elements.split_first().unwrap();
        assert_no_prose("", command);
        for event in events {
            assert_no_prose(&format!("/{}", event[1].as_str().unwrap()), &event[2]);
        }
    }
}
