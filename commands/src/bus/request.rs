//! Requests to the command bus, and the errors that it can return for them.

use strongroom_domain::{Actor, Command, Digest, Refusal};
use strongroom_store::ReadError;

/// A command, together with the actor that issues it.
#[derive(Clone, Debug)]
pub struct Request {
    /// The command to decide.
    pub command: Command,
    /// The issuer of the command, as recorded in its entry.
    pub actor: Actor,
    /// Set if the caller may retry the request.
    pub idempotency: Option<IdempotencyKey>,
    /// Opaque data that is returned with the outcome, such as the IDs chosen for this request. A
    /// retry gets the subject of the original request.
    pub subject: serde_json::Value,
}

impl Request {
    /// Creates a request without an idempotency key or a subject.
    pub const fn new(command: Command, actor: Actor) -> Self {
        Self { command, actor, idempotency: None, subject: serde_json::Value::Null }
    }
}

/// A caller's ID for a request. A retry with the same key gets the original response, even if that
/// was a refusal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IdempotencyKey {
    /// The caller that the key is scoped to.
    pub caller: String,
    /// The key that the caller chose.
    pub key: String,
    /// The hash of the request's method, path and body, which detects reuse of the key.
    pub request_sha256: Digest,
}

/// Why a command failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant documents its fields")]
pub enum CommandError {
    /// The command violates a rule, and changed nothing.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The idempotency `key` was already used for a different request.
    #[error("idempotency key {key} was used for another request: choose a new one")]
    KeyReused { key: String },
    /// A concurrent request conflicts with this one, as `reason` explains. Retry immediately.
    #[error("conflict: {reason}")]
    Conflict { reason: String },
    /// The command wasn't executed, for a temporary `reason`. Retry later.
    #[error("unavailable: {reason}")]
    Unavailable { reason: String },
    /// This process executes no more commands for this `reason`, such as a lost connection to its
    /// database. Only its successor can tell whether the command was executed.
    #[error("stopped: {reason}")]
    Stopped { reason: String },
    /// Stored data is corrupt, so the server must stop.
    #[error("corrupt: {reason}")]
    Corrupt { reason: String },
}

impl From<ReadError> for CommandError {
    fn from(error: ReadError) -> Self {
        let reason = error.to_string();
        match error {
            ReadError::Unavailable { .. } => Self::Unavailable { reason },
            ReadError::Closed => Self::Stopped { reason },
            ReadError::Corrupt { .. } | ReadError::Chain(_) => Self::Corrupt { reason },
        }
    }
}
