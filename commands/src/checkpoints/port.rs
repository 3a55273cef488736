//! The traits that checkpoint publishing depends on: the log's private keys, witnesses, and
//! storage. A *checkpoint* is the event log's signed size and Merkle root.

use crate::PortError;
use strongroom_domain::Reason;
use strongroom_eventlog::{Digest, LogVerifier, TreeHead};
use strongroom_store::BoxFuture;

/// Signs checkpoints with the log's private keys. Calls block the thread.
pub trait CheckpointSigner: Send + Sync {
    /// Returns a checkpoint with both of the log's signatures (C2SP tlog-checkpoint). `log` has the
    /// origin and the public keys currently in force.
    fn sign(&self, log: &LogVerifier, head: TreeHead) -> Result<String, PortError>;
}

/// Persists the newest checkpoint, which lets a restart detect that an older copy of the log was
/// restored. Calls block until the write is durable.
pub trait CheckpointStore: Send + Sync {
    /// Atomically replaces the saved checkpoint: a crash leaves either the old or the new one.
    fn save(&self, checkpoint: &str) -> Result<(), PortError>;

    /// Replaces the saved earlier checkpoints. They only prove how old entries are.
    fn save_earlier(&self, checkpoints: &[&str]) -> Result<(), PortError>;
}

/// A request to a witness for a cosignature.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Submission {
    /// The size of the checkpoint that the witness cosigned last, or 0. The proof starts there.
    pub old: u64,
    /// The consistency proof from `old` to `size` (RFC 6962 §2.1.2).
    pub proof: Vec<Digest>,
    /// The number of entries that the new checkpoint covers.
    pub size: u64,
    /// The note, signed by the log.
    pub checkpoint: String,
}

/// A witness's response.
#[derive(Clone, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "each variant documents its fields")]
pub enum CosignOutcome {
    /// Signature lines of a note, each ended by a line feed. Not verified yet.
    Cosigned(String),
    /// The witness last cosigned a checkpoint of `size` entries, not [`Submission::old`].
    Conflict { size: u64 },
    /// The witness is unreachable or temporarily unable to cosign.
    Unavailable(Reason),
    /// The witness refuses to cosign, for a reason unrelated to the log's contents.
    Refused(Reason),
    /// The witness has seen a different history of this log. An operator must investigate.
    Fork(Reason),
}

/// A witness of the log, which cosigns only checkpoints that are consistent with those it has seen
/// (C2SP tlog-witness). Implementations must time out, so that every submission gets a response.
pub trait Witness: Send + Sync {
    /// Returns the witness's key name, which identifies it in the witness policy.
    fn name(&self) -> &str;

    /// Submits a checkpoint for cosigning.
    fn cosign<'a>(&'a self, submission: &'a Submission) -> BoxFuture<'a, CosignOutcome>;
}
