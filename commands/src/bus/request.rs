//! A request to the command bus: a command, and who gives it. The bus decides the command and appends its entry to the
//! log, or responds with one of the errors below.

use strongroom_domain::{Actor, Command, Digest, Refusal};
use strongroom_store::ReadError;

/// A command, and who gives it.
#[derive(Clone, Debug)]
pub struct Request {
    pub command: Command,
    pub actor: Actor,
    /// Set if the caller may repeat the request.
    pub idempotency: Option<IdempotencyKey>,
    /// Comes back unchanged with the outcome, such as the ids that were chosen for this request. A repeated request gets
    /// those of the first one.
    pub subject: serde_json::Value,
}

impl Request {
    /// Creates a request that its caller doesn't repeat.
    pub const fn new(command: Command, actor: Actor) -> Self {
        Self { command, actor, idempotency: None, subject: serde_json::Value::Null }
    }
}

/// A caller's id for a request. If the caller sends the same request again, it gets the first
/// response again, even if that was a refusal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IdempotencyKey {
    pub caller: String,
    pub key: String,
    /// Over the request's method, path and body.
    pub request_sha256: Digest,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CommandError {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error("idempotency key {key} was used for another request: choose a new one")]
    KeyReused { key: String },
    /// Try again now.
    #[error("conflict: {reason}")]
    Conflict { reason: String },
    /// Nothing happened. Try again later.
    #[error("unavailable: {reason}")]
    Unavailable { reason: String },
    /// The server must stop. Only a restart shows whether the command was executed.
    #[error("stopped: {reason}")]
    Corrupt { reason: String },
}

impl From<ReadError> for CommandError {
    fn from(error: ReadError) -> Self {
        let reason = error.to_string();
        match error {
            ReadError::Unavailable { .. } => Self::Unavailable { reason },
            ReadError::Corrupt { .. } | ReadError::Chain(_) | ReadError::Closed => {
                Self::Corrupt { reason }
            }
        }
    }
}
