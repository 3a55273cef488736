//! The interfaces that publishing checkpoints needs: the log's private keys, witnesses, and a place for
//! the newest checkpoint.

use crate::PortError;
use strongroom_domain::Reason;
use strongroom_eventlog::{Digest, LogVerifier, TreeHead};
use strongroom_store::BoxFuture;

/// Signs with the log's private keys, and blocks meanwhile.
pub trait CheckpointSigner: Send + Sync {
    /// Returns a checkpoint with both signatures of the log (C2SP tlog-checkpoint). `log` has the name
    /// and the public keys that are in force.
    fn sign(&self, log: &LogVerifier, head: TreeHead) -> Result<String, PortError>;
}

/// Saves the newest checkpoint, by which a restart recognizes a restored older copy of the log.
/// Blocks until it is durable.
pub trait CheckpointStore: Send + Sync {
    /// Replaces the saved checkpoint. After a crash either the old or the new one is there.
    fn keep(&self, checkpoint: &str) -> Result<(), PortError>;

    /// Replaces the saved earlier checkpoints. They only prove how old entries are.
    fn keep_earlier(&self, checkpoints: &[&str]) -> Result<(), PortError>;
}

/// A request to a witness for a cosignature.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Submission {
    /// The number of entries in the checkpoint that the witness cosigned last, or 0. The proof begins there.
    pub old: u64,
    /// The proof that the log was only extended from `old` to `size` (RFC 6962 §2.1.2).
    pub proof: Vec<Digest>,
    /// The number of entries that the new checkpoint covers.
    pub size: u64,
    /// The note, signed by the log.
    pub checkpoint: String,
}

/// A witness's response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CosignOutcome {
    /// Signature lines of a note, each ended by a line feed. Not verified yet.
    Cosigned(String),
    /// The witness cosigned another size last.
    Conflict { size: u64 },
    /// The witness can't be reached, or can't work now.
    Unavailable(Reason),
    /// The witness doesn't cosign, for a reason that says nothing about the log.
    Refused(Reason),
    /// The witness has another history of this log. A human must find out why.
    Fork(Reason),
}

/// A witness of the log, which cosigns only checkpoints that continue what it saw before (C2SP
/// tlog-witness). Implementations have a time limit, so every submission gets a response.
pub trait Witness: Send + Sync {
    fn name(&self) -> &str;

    fn cosign<'a>(&'a self, submission: &'a Submission) -> BoxFuture<'a, CosignOutcome>;
}
