//! The parameters, results and errors of an append.
//!
//! Each entry has the hash of the entry before, so an append names the last entry on which its caller
//! decided. If another append came first, it is a conflict, and nothing is stored. An append can also
//! store the response to its request. If the request is repeated, it gets that response and no second entry.

use strongroom_eventlog::export::RawEntry;
use strongroom_eventlog::{Digest, Head, PAYLOAD_LIMIT, Position};

/// The most entries in one append.
pub const ENTRIES_LIMIT: usize = 1024;
// In bytes.
const CALLER_LIMIT: usize = 128;
const KEY_LIMIT: usize = 255;

/// An idempotency key, and the response for repetitions of the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Idempotency {
    /// Who chose the key: 1 to 128 bytes. Different callers can use the same key.
    pub caller: String,
    /// 1 to 255 bytes.
    pub key: String,
    /// The hash of the request's body. It distinguishes a repetition from another request.
    pub request_sha256: Digest,
    /// The response, at most 2 MiB. A refusal also has one, but no entry.
    pub outcome: Vec<u8>,
}

/// Entries that are appended together or not at all. An append without entries only stores the response
/// to a request that was refused.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Append {
    /// Their bytes are stored unchanged, and the first one names the log's last entry. At most
    /// [`ENTRIES_LIMIT`], and at most one if there is an idempotency key.
    pub entries: Vec<RawEntry>,
    /// For requests that the caller may repeat.
    pub idempotency: Option<Idempotency>,
}

/// A durable append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Appended {
    /// The append's last entry. If it has no entries, the log's head when it was accepted.
    pub head: Head,
}

/// The stored response for an idempotency key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredOutcome {
    /// The hash of the first request's body.
    pub request_sha256: Digest,
    pub outcome: Vec<u8>,
    /// The request's entry. `None` if it was refused.
    pub position: Option<Position>,
}

/// Why nothing was appended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// Conflict: another append came first. Read the log and decide again.
    #[error("the append follows entry {follows}, but the log ends with entry {head}")]
    Conflict { follows: Head, head: Head },
    /// The same request got a response before.
    #[error("this request got a response before")]
    KeyUsed(StoredOutcome),
    /// Refused: the key belongs to a request with another body.
    #[error("idempotency key {key} of {caller} was used for another request: choose a new key")]
    KeyReused { caller: String, key: String },
    /// Unavailable: nothing was appended. Try again later.
    #[error("the log accepts no appends now: {reason}")]
    Unavailable { reason: String },
    /// Corrupt: the log stopped for good, and nobody knows whether this append is durable. Reopen
    /// and verify the log.
    #[error("the log has stopped: {reason}; reopen it, which verifies it")]
    Stopped { reason: String },
    /// A bug of the caller: no log accepts this append.
    #[error("this append can never be accepted: {reason}")]
    Invalid { reason: String },
}

impl AppendError {
    pub(crate) fn invalid(reason: impl Into<String>) -> Self {
        Self::Invalid { reason: reason.into() }
    }
}

impl Idempotency {
    /// The caller and the key, under which the response is stored.
    pub fn name(&self) -> (String, String) {
        (self.caller.clone(), self.key.clone())
    }

    /// The response as it is stored with the entry at `position`.
    pub fn stored(&self, position: Option<Position>) -> StoredOutcome {
        StoredOutcome {
            request_sha256: self.request_sha256,
            outcome: self.outcome.clone(),
            position,
        }
    }

    /// Refuses a repeated request. `stored` is the stored response for this key.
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

    /// Checks the lengths, because nothing can be appended with a wrong one.
    pub fn validate(&self) -> Result<(), AppendError> {
        let bounded = [
            ("caller", self.caller.len(), 1, CALLER_LIMIT),
            ("key", self.key.len(), 1, KEY_LIMIT),
            ("outcome", self.outcome.len(), 0, PAYLOAD_LIMIT),
        ];
        for (field, len, min, max) in bounded {
            if !(min..=max).contains(&len) {
                return Err(AppendError::invalid(format!(
                    "the idempotency {field} has {len} bytes, allowed are {min} to {max}"
                )));
            }
        }
        Ok(())
    }
}
