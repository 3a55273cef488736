//! The witness side of the C2SP tlog-witness protocol: the `add-checkpoint` request, and the
//! decision whether to cosign.
//!
//! A witness cosigns a log's checkpoint (signed tree head) only if it extends the last one that it
//! cosigned for that log, so the log can't obtain its cosignature on two forks. This module is
//! stateless: the caller must durably store each log's last cosigned head, and serialize requests
//! with a lock.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::checkpoint::{Checkpoint, CheckpointError, base64_hash, decimal};
use crate::hash::Digest;
use crate::log_keys::{LogSignatureError, LogVerifier};
use crate::note::{Note, NoteError};
use crate::tree::{MAX_PROOF_HASHES, ProofError, TreeHead, verify_consistency};

/// The content type of a 409 Conflict response, whose body is the witness's last cosigned size.
pub const SIZE_CONTENT_TYPE: &str = "text/x.tlog.size";

/// The body of an `add-checkpoint` request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddCheckpoint {
    /// The tree size that the sender believes the witness last cosigned.
    pub old: u64,
    /// The consistency proof from size `old` to the checkpoint.
    pub proof: Vec<Digest>,
    /// The checkpoint with the log's signatures.
    pub checkpoint: Note,
}

/// Why a request body is malformed (HTTP 400).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The first line is not `old` followed by a size.
    #[error("the request must begin with 'old <size>'")]
    Old,
    /// A line of the consistency proof is not a base64-encoded hash.
    #[error("line {line} of the consistency proof is not 32 bytes in base64")]
    Proof {
        /// The line number within the proof, starting at 1.
        line: usize,
    },
    /// The consistency proof has too many hashes.
    #[error("a consistency proof may have at most {MAX_PROOF_HASHES} lines")]
    TooLong,
    /// The blank line after the proof is missing.
    #[error("an empty line must separate the proof from the checkpoint")]
    Shape,
    /// The checkpoint is not a well-formed signed note.
    #[error(transparent)]
    Note(#[from] NoteError),
}

/// Why a witness refuses to cosign. [`Self::status`] and [`Self::body`] give the HTTP response.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WitnessRefusal {
    /// The note's text is not a checkpoint.
    #[error("the request's note is not a checkpoint: {0}")]
    Malformed(CheckpointError),
    /// The checkpoint belongs to a log that this witness doesn't know.
    #[error("this witness does not watch the log {origin}")]
    UnknownOrigin { origin: String },
    /// One of the log's signatures is missing or invalid, or the checkpoint has extension lines.
    #[error("the checkpoint lacks a valid signature of its log: {0}")]
    Signature(LogSignatureError),
    /// The request's `old` size exceeds the checkpoint's size.
    #[error("the proof starts at size {old}, but the checkpoint's size is only {new}")]
    OldLarger { old: u64, new: u64 },
    /// The request's `old` size is not the size that the witness last cosigned. The sender should
    /// retry with a proof from `size`.
    #[error("this witness last cosigned size {size}: prove from there")]
    Conflict {
        /// The last cosigned size, or 0 if the witness has cosigned nothing yet.
        size: u64,
    },
    /// The consistency proof failed. Since the log signed this checkpoint, it may be evidence of a
    /// fork.
    #[error("the checkpoint does not continue the one cosigned before: {0}")]
    Inconsistent(ProofError),
}

/// A checkpoint that the witness may cosign. Only [`accept`] creates one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcceptedCheckpoint {
    checkpoint: Checkpoint,
    note: Note,
}

impl WitnessRefusal {
    /// Returns the HTTP status code that the protocol specifies.
    pub const fn status(&self) -> u16 {
        match self {
            Self::UnknownOrigin { .. } => 404,
            Self::Signature(_) => 403,
            Self::Malformed(_) | Self::OldLarger { .. } => 400,
            Self::Conflict { .. } => 409,
            Self::Inconsistent(_) => 422,
        }
    }

    /// Returns the response body: the last cosigned size for a conflict ([`SIZE_CONTENT_TYPE`]),
    /// and otherwise the error message.
    pub fn body(&self) -> String {
        match self {
            Self::Conflict { size } => format!("{size}\n"),
            Self::Malformed(_)
            | Self::UnknownOrigin { .. }
            | Self::Signature(_)
            | Self::OldLarger { .. }
            | Self::Inconsistent(_) => format!("{self}\n"),
        }
    }
}

impl AcceptedCheckpoint {
    /// Returns the tree head, which the caller must store durably before cosigning.
    pub const fn head(&self) -> TreeHead {
        self.checkpoint.head()
    }

    /// Returns the checkpoint body.
    pub const fn checkpoint(&self) -> &Checkpoint {
        &self.checkpoint
    }

    /// Returns the signed note as it was submitted.
    pub const fn note(&self) -> &Note {
        &self.note
    }
}

/// Decides whether a witness may cosign the request's checkpoint. `last` is the head that it last
/// cosigned for this log.
///
/// The checks run in the order that C2SP tlog-witness specifies, because the order determines the
/// status code. The caller must store the new head before cosigning, and must not handle another
/// request in between.
pub fn accept(
    last: Option<TreeHead>,
    log: &LogVerifier,
    request: &AddCheckpoint,
) -> Result<AcceptedCheckpoint, WitnessRefusal> {
    let last = last.unwrap_or(TreeHead::EMPTY);
    let signed = log.verify(&request.checkpoint).map_err(|error| match error {
        LogSignatureError::Origin { actual, .. } => {
            WitnessRefusal::UnknownOrigin { origin: actual }
        }
        LogSignatureError::Malformed(error) => WitnessRefusal::Malformed(error),
        LogSignatureError::Extensions
        | LogSignatureError::Wrong(_)
        | LogSignatureError::Missing { .. } => WitnessRefusal::Signature(error),
    })?;
    let new = signed.head();
    if request.old > new.size {
        return Err(WitnessRefusal::OldLarger { old: request.old, new: new.size });
    }
    if request.old != last.size {
        return Err(WitnessRefusal::Conflict { size: last.size });
    }
    verify_consistency(last, new, &request.proof).map_err(WitnessRefusal::Inconsistent)?;
    Ok(AcceptedCheckpoint {
        checkpoint: signed.checkpoint().clone(),
        note: request.checkpoint.clone(),
    })
}

impl AddCheckpoint {
    /// Returns the log's name from the first line of the unverified checkpoint, or `None` if that
    /// line is empty.
    pub fn origin(&self) -> Option<&str> {
        self.checkpoint.text().split('\n').next().filter(|origin| !origin.is_empty())
    }
}

impl FromStr for AddCheckpoint {
    type Err = RequestError;

    /// Accepts only the canonical form that `Display` produces.
    fn from_str(body: &str) -> Result<Self, RequestError> {
        let (old, mut rest) = body.split_once('\n').ok_or(RequestError::Old)?;
        let old = old.strip_prefix("old ").and_then(decimal).ok_or(RequestError::Old)?;
        let mut proof = Vec::new();
        loop {
            let (line, next_lines) = rest.split_once('\n').ok_or(RequestError::Shape)?;
            rest = next_lines;
            if line.is_empty() {
                break;
            }
            if proof.len() >= MAX_PROOF_HASHES {
                return Err(RequestError::TooLong);
            }
            let hash = base64_hash(line);
            proof.push(hash.ok_or_else(|| RequestError::Proof { line: proof.len() + 1 })?);
        }
        Ok(Self { old, proof, checkpoint: rest.parse()? })
    }
}

impl fmt::Display for AddCheckpoint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "old {}", self.old)?;
        for hash in &self.proof {
            writeln!(out, "{}", STANDARD.encode(hash.as_bytes()))?;
        }
        write!(out, "\n{}", self.checkpoint)
    }
}
