//! Reads checkpoints, policies and receipts from files, and verifies their signatures.
//!
//! A *checkpoint* is the log's signed size and Merkle root. A *policy* lists the log's keys and the
//! independent *witnesses* that must cosign a checkpoint. A *receipt* proves that one entry is
//! included in such a checkpoint.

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

/// Large enough for all receipts of one transfer.
const MAX_RECEIPTS_BYTES: usize = 64 * RECEIPT_LIMIT;
/// Larger than any real witness policy.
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

/// Reads a witness policy in the C2SP tlog-policy format.
pub fn read_policy(path: &Path) -> Result<WitnessPolicy, LogFinding> {
    let text = read_text(path, MAX_POLICY_BYTES)?;
    let policy = text.parse();
    policy.map_err(|error: PolicyTextError| LogFinding::in_file(Fault::BadCheckpoint, path, error))
}

/// Reads a checkpoint and verifies its signatures against `policy`.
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

/// The content of a verified receipt.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Proven {
    /// The log's name in the checkpoint.
    pub origin: String,
    /// The position of the proven entry.
    pub position: u64,
    /// The entry's timestamp, by the server's clock.
    pub time: String,
    /// Who issued the entry's command.
    pub actor: String,
    /// Whether the receipt discloses the command and all of its events, rather than only a part.
    pub is_whole: bool,
    /// The command's JSON, if the receipt discloses it.
    pub command: Option<Value>,
    /// The events that the receipt discloses.
    pub events: Vec<ProvenEvent>,
    /// The checkpoint's tree, which contains the entry.
    pub tree: TreeHead,
    /// The witnesses that cosigned the checkpoint.
    pub cosigners: Vec<ReceiptCosigner>,
}

/// An event that a receipt discloses. It isn't decoded, so it may be of an unknown type.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct ProvenEvent {
    /// The name of the event's stream, such as `wallet-<id>`.
    pub stream: String,
    /// The event's type, such as `wallet.created`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The event's fields, as stored in the log.
    pub fields: Value,
}

/// A witness that cosigned a receipt's checkpoint.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ReceiptCosigner {
    /// The witness's key name.
    pub witness: String,
    /// When it cosigned, by its own clock, in POSIX seconds.
    pub at: u64,
}

/// Reads a file of concatenated receipts, such as all those of a transfer, and verifies each
/// against `policy`.
pub fn read_receipts(path: &Path, policy: &WitnessPolicy) -> Result<Vec<Proven>, LogFinding> {
    let receipts = Receipt::read_all(&read_text(path, MAX_RECEIPTS_BYTES)?);
    let receipts = receipts.map_err(|error| LogFinding::in_file(Fault::BadReceipt, path, error))?;
    let checked = receipts.iter().map(|receipt| receipt.verify(policy).map(|valid| proven(&valid)));
    let checked: Result<_, _> = checked.collect();
    checked.map_err(|error| LogFinding::in_file(Fault::BadReceipt, path, error))
}

/// Like [`read_receipts`], for a file that must contain exactly one receipt.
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

/// Parses JSON, falling back to a JSON string with the raw content.
fn parse_json(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into())
}

impl Proven {
    /// Returns the fields of the first event of type `kind`.
    pub(crate) fn fields(&self, kind: &str) -> Option<&Value> {
        self.events.iter().find(|event| event.kind == kind).map(|event| &event.fields)
    }
}
