//! The parameters, results and errors of an append, shared by all log backends.
//!
//! Appends use optimistic concurrency. Each entry contains the hash of its predecessor, so an
//! append implicitly states the head on which its caller based the decision. If another append came
//! first, the result is a conflict and nothing is stored.
//!
//! An append can also store an *outcome*: the response to a request with an idempotency key. A
//! retry of that request gets the stored response instead of a second entry.

use strongroom_eventlog::export::RawEntry;
use strongroom_eventlog::{Digest, Head, PAYLOAD_LIMIT, Position};

/// The maximum number of entries in one append.
pub const ENTRIES_LIMIT: usize = 1024;
// Maximum lengths in bytes.
const CALLER_LIMIT: usize = 128;
const KEY_LIMIT: usize = 255;

/// An idempotency key, with the response to replay when the request is retried.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Idempotency {
    /// The caller that chose the key, 1 to 128 bytes. Keys are scoped to their caller.
    pub caller: String,
    /// The idempotency key, 1 to 255 bytes.
    pub key: String,
    /// The hash of the request body, which distinguishes a retry from a different request with the
    /// same key.
    pub request_sha256: Digest,
    /// The response, at most 2 MiB. A refused request has one too, although it has no entry.
    pub outcome: Vec<u8>,
}

/// Entries to append atomically. An append without entries stores only the response to a refused
/// request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Append {
    /// The entries, which are stored byte for byte. The first must link to the log's current head.
    ///
    /// At most [`ENTRIES_LIMIT`], or at most one if there is an idempotency key.
    pub entries: Vec<RawEntry>,
    /// The key and response to store, if the caller may retry the request.
    pub idempotency: Option<Idempotency>,
}

/// The acknowledgment that an append is durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Appended {
    /// The append's last entry or, if it has no entries, the log's head when it was accepted.
    pub head: Head,
}

/// The stored response for an idempotency key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredOutcome {
    /// The hash of the original request's body.
    pub request_sha256: Digest,
    /// The response to replay.
    pub outcome: Vec<u8>,
    /// The position of the request's entry. `None` if the request was refused.
    pub position: Option<Position>,
}

/// Why an append failed. Except after [`Self::Stopped`], nothing was appended.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// Conflict: another append came first. Catch up with the log and decide again.
    #[error("the append follows entry {follows}, but the log ends with entry {head}")]
    Conflict { follows: Head, head: Head },
    /// This is a retry of a request that was already processed. Contains the response to replay.
    #[error("this request was already processed, and its response is stored")]
    KeyUsed(StoredOutcome),
    /// Refused: the key was already used for a request with a different body.
    #[error("idempotency key {key} of {caller} was used for another request: choose a new key")]
    KeyReused { caller: String, key: String },
    /// Unavailable: nothing was appended. Retry later.
    #[error("the log accepts no appends now: {reason}")]
    Unavailable { reason: String },
    /// Corrupt: the log has stopped permanently, and it is unknown whether this append is durable.
    /// Reopen the log, which verifies it.
    #[error("the log has stopped: {reason}; reopen it, which verifies it")]
    Stopped { reason: String },
    /// A bug in the caller: no log would accept this append.
    #[error("this append can never be accepted: {reason}")]
    Invalid { reason: String },
}

impl AppendError {
    pub(crate) fn invalid(reason: impl Into<String>) -> Self {
        Self::Invalid { reason: reason.into() }
    }
}

impl Idempotency {
    /// Returns the caller and key, which together identify the stored response.
    pub fn name(&self) -> (String, String) {
        (self.caller.clone(), self.key.clone())
    }

    /// Returns the response as it is stored with the entry at `position`, or for a refusal if
    /// `None`.
    pub fn stored(&self, position: Option<Position>) -> StoredOutcome {
        StoredOutcome {
            request_sha256: self.request_sha256,
            outcome: self.outcome.clone(),
            position,
        }
    }

    /// Checks that the key is unused. `stored` is the response already stored for it, if any.
    ///
    /// # Errors
    ///
    /// [`AppendError::KeyUsed`] for a retry of the same request, or [`AppendError::KeyReused`] if
    /// the request body differs.
    pub fn check(&self, stored: Option<StoredOutcome>) -> Result<(), AppendError> {
        match stored {
            None => Ok(()),
            Some(stored) if stored.request_sha256 == self.request_sha256 => {
                Err(AppendError::KeyUsed(stored))
            }
            Some(_) => {
                Err(AppendError::KeyReused { caller: self.caller.clone(), key: self.key.clone() })
            }
        }
    }

    /// Checks the lengths of the caller, key and outcome, and returns [`AppendError::Invalid`] if
    /// one is out of range.
    pub fn validate(&self) -> Result<(), AppendError> {
        let bounded = [
            ("caller", self.caller.len(), 1, CALLER_LIMIT),
            ("key", self.key.len(), 1, KEY_LIMIT),
            ("outcome", self.outcome.len(), 0, PAYLOAD_LIMIT),
        ];
        for (field, len, min, max) in bounded {
            if !(min..=max).contains(&len) {
                return Err(AppendError::invalid(format!(
                    "the idempotency {field} has {len} bytes, but must have {min} to {max}"
                )));
            }
        }
        Ok(())
    }
}
