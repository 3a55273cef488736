//! Identifies the user or component that caused a log entry.
//!
//! The server records the actor for auditors. It is informational only: no rule relies on it.

use crate::{SignerId, TextError, UserId};
use std::{fmt, str::FromStr};

/// The user or component that caused a log entry, as reported by the server.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Actor {
    /// The administrative command that initializes the log or rolls it back.
    Genesis,
    /// A user or service account that called the API.
    User(UserId),
    /// The server's background worker.
    Worker,
    /// The server's deposit watcher.
    Watcher,
    /// A signer, whose response the server recorded.
    Signer(SignerId),
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Genesis => f.write_str("genesis"),
            Self::User(id) => write!(f, "user:{id}"),
            Self::Worker => f.write_str("worker"),
            Self::Watcher => f.write_str("watcher"),
            Self::Signer(id) => write!(f, "signer:{id}"),
        }
    }
}

impl FromStr for Actor {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        let actor = match text.split_once(':') {
            Some(("user", id)) => id.parse().ok().map(Self::User),
            Some(("signer", id)) => id.parse().ok().map(Self::Signer),
            _ => [Self::Genesis, Self::Worker, Self::Watcher]
                .into_iter()
                .find(|actor| actor.to_string() == text),
        };
        actor.ok_or_else(|| TextError(format!("invalid actor `{text}`")))
    }
}
