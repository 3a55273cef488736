//! Decides whether a witness cosigns a checkpoint (C2SP tlog-witness). It cosigns only what continues
//! the last checkpoint that it cosigned of the same log, so a log can't get its cosignature for two
//! histories. The caller must store the last cosigned head of each log on disk, under a lock.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::checkpoint::{Checkpoint, CheckpointError, base64_hash, decimal};
use crate::hash::Digest;
use crate::log_keys::{LogSignatureError, LogVerifier};
use crate::note::{Note, NoteError};
use crate::tree::{MAX_PROOF_HASHES, ProofError, TreeHead, verify_consistency};

/// The content type of the response to a conflict.
pub const SIZE_CONTENT_TYPE: &str = "text/x.tlog.size";

/// The body of the request `add-checkpoint`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddCheckpoint {
    /// The size that the witness cosigned last, as far as the sender knows.
    pub old: u64,
    /// The consistency proof from `old` to the checkpoint.
    pub proof: Vec<Digest>,
    /// The checkpoint with the log's signatures.
    pub checkpoint: Note,
}

/// Why a request is malformed (status 400).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    #[error("the request begins with 'old <size>'")]
    Old,
    #[error("line {line} of the consistency proof is not the base64 of 32 bytes")]
    Proof {
        /// Counted from 1.
        line: usize,
    },
    #[error("a consistency proof has at most {MAX_PROOF_HASHES} lines")]
    TooLong,
    #[error("an empty line stands between the proof and the checkpoint")]
    Shape,
    #[error(transparent)]
    Note(#[from] NoteError),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WitnessRefusal {
    #[error("the request's note is not a checkpoint: {0}")]
    Malformed(CheckpointError),
    #[error("this witness does not watch the log {origin}")]
    UnknownOrigin { origin: String },
    /// A signature of the log is missing or invalid.
    #[error("the checkpoint lacks a valid signature of its log: {0}")]
    Signature(LogSignatureError),
    #[error("the proof starts at size {old}, the checkpoint has only {new}")]
    OldLarger { old: u64, new: u64 },
    #[error("this witness last cosigned size {size}: prove from there")]
    Conflict {
        /// 0 if it hasn't cosigned anything yet.
        size: u64,
    },
    /// If the log signed this checkpoint, it is evidence of a fork.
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
    /// The HTTP status that the protocol defines.
    pub const fn status(&self) -> u16 {
        match self {
            Self::UnknownOrigin { .. } => 404,
            Self::Signature(_) => 403,
            Self::Malformed(_) | Self::OldLarger { .. } => 400,
            Self::Conflict { .. } => 409,
            Self::Inconsistent(_) => 422,
        }
    }

    /// The response's body: the size after a conflict ([`SIZE_CONTENT_TYPE`]), otherwise the error.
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
    /// The caller must store this before it cosigns.
    pub const fn head(&self) -> TreeHead {
        self.checkpoint.head()
    }

    pub const fn checkpoint(&self) -> &Checkpoint {
        &self.checkpoint
    }

    pub const fn note(&self) -> &Note {
        &self.note
    }
}

/// Checks whether a witness may cosign. `last` is what it cosigned last for this log.
///
/// The order of checks is that of C2SP tlog-witness, because it determines the status code. The
/// caller must store the new head before it cosigns, and must not handle another request in
/// between.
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
    /// The log's name. `None` if the note is not a checkpoint.
    pub fn origin(&self) -> Option<&str> {
        self.checkpoint.text().split('\n').next().filter(|origin| !origin.is_empty())
    }
}

impl FromStr for AddCheckpoint {
    type Err = RequestError;

    /// Accepts only what `Display` prints.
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
