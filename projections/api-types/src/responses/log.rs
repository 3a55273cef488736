//! The log's entries and checkpoints.

use std::fmt;

use serde::{Deserialize, Serialize};
use strongroom_domain::Timestamp;
use utoipa::ToSchema;

use crate::RenderedReason;

/// The log's newest entry.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LogHead {
    /// The entry's number in the log, starting at 1.
    pub position: u64,
    /// The entry's hash in the log's Merkle tree (SHA-256).
    pub leaf: String,
}

/// An entry of the log. Its hash is SHA-256 over a zero byte and the bytes of `entry`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LogEntry {
    /// The entry's number in the log, starting at 1.
    pub position: u64,
    /// When the server wrote the entry.
    pub time: String,
    /// The entry's hash in the log's Merkle tree (SHA-256).
    pub leaf: String,
    /// The entry, exactly as it is stored and hashed.
    pub entry: String,
    /// A JSON array, exactly as it is stored and hashed: the command, followed by each
    /// resulting event with its stream, type and fields.
    pub payload: String,
}

/// A page of log entries.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LogEntryPage {
    /// The entries, oldest first.
    pub items: Vec<LogEntry>,
    /// The value of `after` for the next page, if more entries are already available.
    pub next: Option<u64>,
    /// The value of `after` with which to continue, now or later.
    pub cursor: u64,
}

/// A witnessed checkpoint.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CheckpointNote {
    /// The signed note (C2SP tlog-checkpoint), as `GET /checkpoint` returns it.
    #[schema(example = "strongroom/0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f\n412\n…")]
    pub note: String,
}

/// The newest checkpoint. A checkpoint is a hash of all entries so far, signed by several
/// witnesses.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Checkpoint {
    /// The log's name in the checkpoint.
    pub origin: String,
    /// How many entries the checkpoint covers.
    pub size: u64,
    /// The root of the log's Merkle tree at this size.
    pub root: String,
    /// How many entries the log has.
    pub entries: u64,
    /// How many seconds ago enough witnesses had signed the checkpoint.
    pub age_s: u64,
    /// The witnesses that signed the checkpoint.
    pub cosigned_by: Vec<String>,
    /// The witnesses that failed to sign at the last request.
    pub silent: Vec<SilentWitness>,
    /// When each witness last signed, if it has since the server started.
    pub responses: Vec<LastWitnessResponse>,
    /// Why there is no newer checkpoint, if the last attempt failed.
    pub trouble: Option<RenderedReason>,
}

/// How far observers have compared a network's blocks with the log. Deposits and transfers are
/// finalized only in blocks that enough of them have scanned.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NetworkScan {
    /// The scanned network.
    pub network: String,
    /// How many observers must scan each block.
    pub required_observers: u32,
    /// The time since which that many have each signed a scan. They sign at least every ten
    /// minutes. Null if too few ever have.
    #[schema(value_type = Option<String>)]
    pub scanned_at: Option<Timestamp>,
    /// The blocks that they have scanned. The last one is the network's cursor. Null until their
    /// scans have a final block in common.
    pub blocks: Option<BlockRange>,
    /// The blocks within that range that they couldn't read, or that disagree with the log.
    pub gaps: Vec<BlockRange>,
}

/// Consecutive blocks of a network.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct BlockRange {
    /// The height of the first block.
    pub first: u64,
    /// The height of the last block.
    pub last: u64,
}

impl fmt::Display for BlockRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { first, last } = self;
        if first == last { write!(f, "{first}") } else { write!(f, "{first} to {last}") }
    }
}

/// When a witness last signed a checkpoint.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LastWitnessResponse {
    /// The witness's name.
    pub name: String,
    /// The time since its last signature, in seconds.
    pub age_s: u64,
}

/// A witness that failed to sign at the last request.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SilentWitness {
    /// The witness's name.
    pub name: String,
    /// The witness's error, or why it couldn't be reached.
    pub reason: RenderedReason,
}
