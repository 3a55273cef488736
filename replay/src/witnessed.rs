//! Reads checkpoints, policies and receipts from files, and verifies their signatures.

use crate::finding::{Fault, LogFinding};
use crate::stored_event::StoredEvent;
use serde::Serialize;
use serde_json::Value;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use strongroom_eventlog::{
    CheckedReceipt, NOTE_LIMIT, Note, NoteError, PolicyTextError, RECEIPT_LIMIT, Receipt, TreeHead,
    WitnessPolicy, WitnessedCheckpoint,
};

/// The receipts of a transfer are shorter.
const MAX_RECEIPTS_BYTES: usize = 64 * RECEIPT_LIMIT;
/// No policy is longer.
const MAX_POLICY_BYTES: usize = 256 * 1024;

/// Reads a file of at most `limit` bytes.
pub(crate) fn read_text(path: &Path, limit: usize) -> Result<String, LogFinding> {
    let file = File::open(path).map_err(|error| LogFinding::io(path, error))?;
    let bound = u64::try_from(limit).unwrap_or(u64::MAX).saturating_add(1);
    let mut text = String::new();
    file.take(bound).read_to_string(&mut text).map_err(|error| LogFinding::io(path, error))?;
    if text.len() > limit {
        return Err(LogFinding::io(path, format!("it has more than {limit} bytes")));
    }
    Ok(text)
}

/// Reads a C2SP tlog-policy.
pub fn read_policy(path: &Path) -> Result<WitnessPolicy, LogFinding> {
    let text = read_text(path, MAX_POLICY_BYTES)?;
    let policy = text.parse();
    policy.map_err(|error: PolicyTextError| LogFinding::in_file(Fault::BadCheckpoint, path, error))
}

/// Reads a checkpoint, and checks its signatures with a policy.
pub fn read_checkpoint(
    path: &Path,
    policy: &WitnessPolicy,
) -> Result<WitnessedCheckpoint, LogFinding> {
    let text = read_text(path, NOTE_LIMIT)?;
    let note: Note = text
        .parse()
        .map_err(|error: NoteError| LogFinding::in_file(Fault::BadCheckpoint, path, error))?;
    policy
        .witnessed_checkpoint(&note)
        .map_err(|error| LogFinding::in_file(Fault::BadCheckpoint, path, error))
}

/// What a receipt proves.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Proven {
    pub origin: String,
    pub position: u64,
    /// By the server's clock.
    pub time: String,
    pub actor: String,
    /// Whether the receipt shows the command and all its events, not only one of them.
    pub is_whole: bool,
    pub command: Option<Value>,
    pub events: Vec<ProvenEvent>,
    /// The checkpoint's tree, which contains the entry.
    pub tree: TreeHead,
    /// The witnesses that cosigned the checkpoint.
    pub cosigners: Vec<ReceiptCosigner>,
}

#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct ProvenEvent {
    pub stream: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub fields: Value,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ReceiptCosigner {
    pub witness: String,
    /// When it cosigned, by its own clock, in POSIX seconds.
    pub at: u64,
}

/// Reads a file with one receipt after the other, such as all about a transfer.
pub fn read_receipts(path: &Path, policy: &WitnessPolicy) -> Result<Vec<Proven>, LogFinding> {
    let receipts = Receipt::read_all(&read_text(path, MAX_RECEIPTS_BYTES)?);
    let receipts = receipts.map_err(|error| LogFinding::in_file(Fault::BadReceipt, path, error))?;
    let checked = receipts.iter().map(|receipt| receipt.verify(policy).map(|valid| proven(&valid)));
    let checked: Result<_, _> = checked.collect();
    checked.map_err(|error| LogFinding::in_file(Fault::BadReceipt, path, error))
}

/// Reads a file with exactly one receipt.
pub fn read_receipt(path: &Path, policy: &WitnessPolicy) -> Result<Proven, LogFinding> {
    let receipts = <[Proven; 1]>::try_from(read_receipts(path, policy)?);
    let [receipt] = receipts
        .map_err(|_| LogFinding::in_file(Fault::BadReceipt, path, "expected one receipt"))?;
    Ok(receipt)
}

fn proven(checked: &CheckedReceipt) -> Proven {
    let entry = checked.entry();
    let checkpoint = checked.checkpoint();
    let cosigners = checkpoint.cosigners().iter();
    let mut command = None;
    let mut events = Vec::new();
    for element in checked.elements() {
        if let Some(StoredEvent { stream, kind, fields }) = StoredEvent::read(element) {
            events.push(ProvenEvent {
                stream: stream.to_owned(),
                kind: kind.to_owned(),
                fields: parse_json(fields.as_bytes()),
            });
        } else {
            command = Some(parse_json(element));
        }
    }
    Proven {
        origin: checkpoint.origin().to_owned(),
        position: entry.position.get(),
        time: entry.time.to_string(),
        actor: entry.actor.clone(),
        is_whole: checked.is_fully_disclosed(),
        command,
        events,
        tree: checkpoint.head(),
        cosigners: cosigners
            .map(|cosigner| ReceiptCosigner { witness: cosigner.name.to_string(), at: cosigner.at })
            .collect(),
    }
}

/// Parses JSON. Anything else becomes a text.
fn parse_json(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into())
}

impl Proven {
    /// The fields of the event of this type.
    pub(crate) fn fields(&self, kind: &str) -> Option<&Value> {
        self.events.iter().find(|event| event.kind == kind).map(|event| &event.fields)
    }
}
