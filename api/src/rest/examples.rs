//! Adds examples to the OpenAPI document. Projections have their own; here are those of everything
//! else.

#![expect(clippy::indexing_slicing, reason = "a missing field of JSON is null, or is created")]

use serde_json::{Map, Value, json};
use strongroom_projections::PROJECTIONS;

use super::{
    document::{has_type, reference, values_mut},
    projections::{CURSOR_EXAMPLE, ID, example},
};
use crate::application::columns;

/// Examples, by the name of the field or parameter. An ambiguous name is prefixed with its schema
/// or operation. `response` stands for a response that isn't JSON. Strings are written verbatim,
/// and everything else as JSON.
static EXAMPLES: &[(&str, &str)] = &[
    ("AccountStatement.closing", "50000000"),
    ("AccountStatement.from", "2026-01-01"),
    ("AccountStatement.kind", "client"),
    ("AccountStatement.object", "list"),
    ("AccountStatement.opening", "0"),
    ("AccountStatement.to", "2026-01-31"),
    ("CastVote.key", PUBLIC_KEY),
    ("BulkApprove.key", PUBLIC_KEY),
    ("BulkApprove.proposals", PROPOSAL_IDS),
    ("BulkApprovalResult.approved", PROPOSAL_IDS),
    ("BulkApprovalResult.quorums_reached", PROPOSAL_IDS),
    ("LeftOutProposal.code", "proposal_not_open"),
    ("BulkApprovalMessage.proposals", PROPOSAL_IDS),
    ("RelayVote.bulk", PROPOSAL_IDS),
    ("RelayVote.key", PUBLIC_KEY),
    ("RelayPasskey.key", PUBLIC_KEY),
    ("Alert.subject", "0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"),
    ("Comparison.subject", "litecoin-regtest"),
    ("Event.previous_attributes", r#"{"state":"confirming"}"#),
    ("ExcludedBy.transaction", TRANSACTION),
    ("Idempotency-Key", "withdrawal-2026-01-31-17"),
    ("KeyCosigner.key", COSIGNER),
    ("ChangeLabel.labeled", "wallet-0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"),
    ("LabelChanged.labeled", "wallet-0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"),
    ("LimitUsed.subject", ID),
    ("LimitUsed.per", "wallet"),
    ("LimitUsed.rule", "daily-limit"),
    ("Me.token", "0193a5b0-7d3e"),
    ("MirrorReport.as_of", "2026-01-31T12:00:00Z"),
    ("MirrorReport.problem", "the custody server doesn't respond"),
    ("MoveChannel.max_fee", "10000"),
    ("MoveChannel.with", NODE),
    ("NewCosigner.key", COSIGNER),
    ("OfflineWorkItem.kind", "transaction"),
    ("OfflineWorkItem.signers", r#"["0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"]"#),
    ("OfflineWorkItem.state", "ready"),
    ("OfflineWorkItem.subject", ID),
    ("PayeeRequest.contact", "Example Exchange Ltd"),
    ("PayeeRequest.travel_address", "ta2W2HPKfHxgSgrzY178knqXHg1H3jfeQrwQ9JrKBs9wv"),
    ("Person.lives_at", r#"["12 St James's Square","London"]"#),
    ("ProblemDocument.book_transfer_id", ID),
    ("ProblemDocument.transaction_id", ID),
    ("ProblemDocument.code", "wallet_single_address"),
    ("ProblemDocument.params", r#"{"wallet":"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"}"#),
    ("ProblemDocument.reason_code", "single_address_taken"),
    ("ProblemDocument.request_id", "req_0193a5b07d3e7c498f215a6b7c8d9e0f"),
    ("ProblemDocument.type", "/problems/refused/wallet_single_address"),
    ("Reason.params", r#"{"available":1,"threshold":2}"#),
    ("RecordBackup", BACKUP),
    ("RecordDrill", DRILL),
    ("RecordOfflineSession", OFFLINE_SESSION),
    ("RequestedCall.values", r#"{"least":"80000000000000000000"}"#),
    (
        "RecordScreening.result",
        r#"{"about":{"transfer":"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"},"check":"travel_rule"}"#,
    ),
    ("ScreeningRecorded.about", "transfer 0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"),
    ("ScreeningRecorded.verdict", "clear"),
    ("ScreeningRecorded.check", "travel_rule"),
    ("ReadList.read", r#"{"list":"ofac-sdn","entries":18000,"added":[],"removed":[],"rest":0}"#),
    ("RecordErasure.done", r#"{"destroy_key":{"oldest_backup":"2026-12-13T00:00:00.000000Z"}}"#),
    (
        "RecordAttestation.attestation",
        r#"{"facts":[{"deposit":"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"}],"signed":{"service_account":"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e10","at":"2026-01-31T12:00:00.000000Z","signature":"e5564300c360ac72"}}"#,
    ),
    (
        "RecordScans.scans",
        r#"{"scans":{},"log":1234,"signed":{"service_account":"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e10","at":"2026-01-31T12:00:00.000000Z","signature":"e5564300c360ac72"}}"#,
    ),
    ("EmergencyHalt.officer", ID),
    ("halt", ID),
    (
        "EmergencyHalt.unrecorded",
        r#"{"halt":{"officer":"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f","signed_at":"2026-01-31T12:00:00.000000Z","reason":"Unknown withdrawals."},"signature":"e5564300c360ac72"}"#,
    ),
    ("Suspension.officer", ID),
    (
        "Suspension.officer_demotion",
        r#"{"remove":{"user":"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"}}"#,
    ),
    ("Suspension.officer_removals", PROPOSAL_IDS),
    ("Suspension.reinstatements", PROPOSAL_IDS),
    ("suspension", ID),
    ("SafeCall.data", "0x6a761202…"),
    ("SafeCall.safe_tx_hash", "0x9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"),
    ("SafeOwner.address", "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed"),
    ("SafeOwner.derivation_path", "m/44'/60'/1234'/0/0"),
    ("SafeWallet.address", "0xfB6916095ca1df60bB79Ce92cE3Ea74c37c5d359"),
    ("SafeWallet.deployment_data", "0x1688f0b9…"),
    ("SafeWallet.factory", "0x14F2982D601c9458F93bd70B218933A6f8165e7b"),
    ("SafeCall.transaction_id", ID),
    ("SafeOwner.signer_id", ID),
    ("SafeWallet.threshold", "2"),
    ("SafeWallet.wallet_id", ID),
    ("SearchResult.id", ID),
    ("SearchResult.kind", "wallet"),
    ("SetClientStatus.signed", r#"{"service_account":"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"}"#),
    ("ClientStatusSet.status", "active"),
    ("SessionView.address", "203.0.113.7"),
    ("WalletDescriptor.change", "wsh(sortedmulti(2,[d34db33f/48h]xpub6E…/1/*))#5v8c4ncq"),
    ("WalletDescriptor.deposit", "wsh(sortedmulti(2,[d34db33f/48h]xpub6E…/0/*))#x7lsdy3g"),
    ("cancel_on_chain", "{}"),
    ("account_statement.response", "time (UTC),client_label,asset,received,paid,fee,…"),
    ("account_statement.from", "2026-01-01"),
    ("account_statement.to", "2026-01-31"),
    ("action", "Restart the signer"),
    ("can_receive", "20000000"),
    ("can_send", "29000000"),
    ("ceremony", "8Yt0cWqVhZ3m"),
    ("client_label", "Example Ltd"),
    (
        "checkpoints",
        r#"["strongroom/0193a5b0\n1200\nn4bQgYhMfWWaL+qgxVrQFaO/TxsrC4Is0V1sFbDwCgg=\n\n— …"]"#,
    ),
    ("utxos", r#"["6f1c0f5d0f7f6a5b8c9d2e3f4a5b6c7d8e9f0a1b2c3d4e5f60718293a4b5c6d7:0"]"#),
    ("contract", "0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359"),
    (
        "checkpoint.response",
        "strongroom/0193a5b0\n1200\nn4bQgYhMfWWaL+qgxVrQFaO/TxsrC4Is0V1sFbDwCgg=\n\n— …",
    ),
    ("cosigned_by", r#"["signer-1","witness.example.org"]"#),
    ("cursor", CURSOR_EXAMPLE),
    ("credential", r#"{"id":"AbCd","type":"public-key","response":{}}"#),
    ("credits", "50000000"),
    ("csrf", "b2xkIGxldHRlcnM"),
    ("debits", "50000000"),
    ("descriptor", "wsh(sortedmulti(2,[d34db33f/48h]xpub6E…/<0;1>/*))#0rzgsqxa"),
    ("detail", "the destination isn't on the allowlist"),
    ("dropped", r#"["0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"]"#),
    ("email", "anna@example.com"),
    ("end_session.id", "0193a5b0-7d3e"),
    (
        "entry",
        r#"{"position":1200,"time":"2026-01-31T12:00:00.000000Z","actor":"worker","payload_root":"9f86…","prev":"4e07…"}"#,
    ),
    ("funding", "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"),
    ("groups", r#"["treasury"]"#),
    ("healthz.response", "ok\n"),
    ("hidden", "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"),
    ("id", "accounting"),
    ("in_channels", "30000000"),
    ("in_limbo", "0"),
    ("index", "x001/234"),
    ("invitation", "inv1_8Yt0cWqVhZ3m"),
    ("job", "transfers"),
    ("label", "Main treasury"),
    ("limit", "100"),
    ("service_account", ID),
    ("method", "passkey"),
    ("max", "500000000"),
    ("name", "ada"),
    ("networks", r#"["203.0.113.0/24"]"#),
    ("next_cursor", CURSOR_EXAMPLE),
    ("node", NODE),
    ("order", "asc"),
    ("origin", "strongroom.example.com/log"),
    ("passkey", r#"{"publicKey":{"challenge":"8Yt0cWqVhZ3m"}}"#),
    (
        "payload",
        r#"[{"finalize_transfers":["0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"]},["transfer-0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f","transfer.finalized",{}]]"#,
    ),
    ("user", ID),
    ("place", "1"),
    ("posting_receipt.response", "c2sp.org/tlog-proof@v1\n…"),
    ("psbt", "cHNidP8BAHECAAAAAQ=="),
    ("readyz.response", "ready\n"),
    ("reason", "Suspicious activity, under investigation"),
    ("receipt.response", "c2sp.org/tlog-proof@v1\n…"),
    ("recovery_code", "7k2m-9qxd-4hvt"),
    ("recovery_codes", r#"["7k2m-9qxd-4hvt"]"#),
    ("role", "security_officer"),
    ("roles", r#"["initiator"]"#),
    ("root", "n4bQgYhMfWWaL+qgxVrQFaO/TxsrC4Is0V1sFbDwCgg="),
    ("scopes", r#"["read_accounts"]"#),
    ("session", "0193a5b0-7d3e"),
    ("since", "2026-01-31T12:00:00Z"),
    ("approval_message", "Strongroom asks you to approve a transfer.\n…"),
    ("status", "422"),
    ("text", "Main treasury"),
    ("title", "Refused by a rule"),
    ("transaction_receipts.response", "c2sp.org/tlog-proof@v1\n…"),
    ("unit", "litecoin-regtest/ltc"),
    ("used", "50000000"),
    ("via", "token"),
    ("witness_policy.response", "log …\nwitness …\ngroup witnesses 2 w1 w2 w3\nquorum witnesses\n"),
];

const PUBLIC_KEY: &str = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";
const PROPOSAL_IDS: &str = r#"["0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"]"#;
const NODE: &str = "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798";
const TRANSACTION: &str = "6f1c0f5d0f7f6a5b8c9d2e3f4a5b6c7d8e9f0a1b2c3d4e5f60718293a4b5c6d7";
const BACKUP: &str = "{\"signer\":\"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f\",\"epoch\":1,\
                      \"taken_at\":\"2026-01-31T12:00:00.000000Z\",\"threshold\":1,\
                      \"officers\":[\"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f\"],\
                      \"commitment\":[\"0279be667ef9dcbb\"],\"signature\":\"e5564300c360ac72\"}";
const DRILL: &str = "{\"signer\":\"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f\",\"epoch\":1,\
                     \"taken_at\":\"2026-01-31T12:00:00.000000Z\",\
                     \"officers\":[\"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f\"],\
                     \"signature\":\"e5564300c360ac72\"}";
const OFFLINE_SESSION: &str = "{\"signer\":\"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f\",\"number\":1,\
                     \"head\":{\"position\":1200,\"leaf\":\"9f86d081884c7d65\"},\
                     \"at\":\"2026-01-31T12:00:00.000000Z\",\
                     \"custodians\":[\"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f\"],\
                     \"seal\":\"004417\",\"responses\":[],\"signature\":\"e5564300c360ac72\"}";
const COSIGNER: &str = "[d34db33f/48h/2h/0h/2h]xpub6E…";

/// An example of each kind of proposal.
const PROPOSALS: &str = include_str!("proposals.json");

/// Adds an example to each field, parameter and plain-text response that has none.
pub(super) fn add(document: &mut Value) {
    add_kinds_of_proposals(document);
    for (name, schema) in document["components"]["schemas"].as_object_mut().into_iter().flatten() {
        add_to_fields(name, schema);
        // A signer wrote these files, so their fields aren't documented here.
        if let Some(file) = listed_example(name).and_then(|file| file.parse::<Value>().ok()) {
            schema["examples"] = json!([file]);
        }
    }
    for operation in values_mut(&mut document["paths"]).flat_map(values_mut) {
        let id = operation["operationId"].as_str().unwrap_or_default().to_owned();
        let parameters = operation.get_mut("parameters").and_then(Value::as_array_mut);
        for parameter in parameters.into_iter().flatten() {
            if parameter.get("example").is_none() {
                let name = parameter["name"].as_str().unwrap_or_default();
                parameter["example"] = example_of(&id, name, &parameter["schema"]);
            }
        }
        add_to_texts(&id, operation);
    }
}

/// Documents the `subject` of `OpenProposal` as a choice between the kinds of proposals, each with
/// its example.
fn add_kinds_of_proposals(document: &mut Value) {
    let examples: Map<String, Value> = serde_json::from_str(PROPOSALS).unwrap_or_default();
    let kinds = examples.into_iter().map(|(kind, example)| {
        let mut question = match kind.as_str() {
            "policy_change" => reference("PolicyDocument"),
            _ => json!({ "type": "object" }),
        };
        question["examples"] = json!([example]);
        json!({ "type": "object", "required": [kind], "properties": { kind: question } })
    });
    let subject = &mut document["components"]["schemas"]["OpenProposal"]["properties"]["subject"];
    *subject = json!({ "description": subject["description"], "oneOf": kinds.collect::<Value>() });
}

/// Adds an example to each plain-text response. JSON responses have examples in their schemas.
fn add_to_texts(id: &str, operation: &mut Value) {
    let Some(example) = listed_example(&format!("{id}.response")) else { return };
    for body in values_mut(&mut operation["responses"]["200"]["content"]) {
        if has_type(&body["schema"], "string") {
            body["example"] = example.into();
        }
    }
}

fn listed_example(name: &str) -> Option<&'static str> {
    EXAMPLES.iter().find(|(example_name, _)| *example_name == name).map(|(_, example)| *example)
}

fn add_to_fields(owner: &str, schema: &mut Value) {
    if let Some(Value::Object(fields)) = schema.get_mut("properties") {
        for (name, field) in fields {
            add_to_fields(owner, field);
            let example = example_of(owner, name, field);
            // The target of a reference has its own examples.
            let example_keys = ["\"example\"", "\"examples\"", "\"$ref\""];
            let has_some = example_keys.iter().any(|key| field.to_string().contains(key));
            if let Some(field) = field.as_object_mut().filter(|_| !has_some && !example.is_null()) {
                field.insert("examples".to_owned(), json!([example]));
            }
        }
    }
    let variants = schema.get_mut("oneOf").and_then(Value::as_array_mut);
    for variant in variants.into_iter().flatten() {
        add_to_fields(owner, variant);
    }
}

/// Returns an example that fits the schema, or null if there is none.
fn example_of(owner: &str, name: &str, schema: &Value) -> Value {
    let is = |wanted: &str| has_type(schema, wanted);
    let typed = |name: &str| -> Option<Value> {
        let example = listed_example(name)?;
        if is("string") { Some(example.into()) } else { serde_json::from_str(example).ok() }
    };
    let fits = |value: &Value| match value {
        Value::String(_) => is("string"),
        Value::Number(_) => is("integer"),
        Value::Bool(_) => is("boolean"),
        Value::Array(_) => is("array"),
        Value::Object(_) => is("object"),
        Value::Null => false,
    };
    let is_id = schema.get("format").is_some_and(|format| format == "uuid");
    let columns = PROJECTIONS.iter().flat_map(|projection| columns(projection));
    let same = columns.filter(|column| column.name == name);
    let candidates = [
        typed(&format!("{owner}.{name}")),
        is_id.then(|| ID.into()),
        typed(name),
        same.filter_map(example).find(fits),
        name.ends_with("_at").then(|| "2026-01-31T12:00:00Z".into()),
        is("boolean").then(|| true.into()),
        is("integer").then(|| 1.into()),
    ];
    candidates.into_iter().flatten().find(fits).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use strongroom_domain::proposal::Subject;

    use super::{Map, PROPOSALS, Value, json};

    #[test]
    fn each_kind_of_proposal_has_an_example() {
        let examples: Map<String, Value> = serde_json::from_str(PROPOSALS).unwrap();
        for (kind, _) in crate::application::proposal_kinds() {
            let example = examples.get(kind.name);
            assert!(example.is_some(), "add `{}` to api/src/rest/proposals.json", kind.name);
            serde_json::from_value::<Subject>(json!({ kind.name: example })).unwrap();
        }
    }
}
