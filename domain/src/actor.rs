//! The human or program that caused an entry. The server writes it for auditors, and no rule
//! trusts it.

use crate::{SignerId, UserId};
use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Actor {
    Genesis,
    /// A user or service account that called the API.
    User(UserId),
    /// The server's background worker.
    Worker,
    /// The server's watcher of deposits.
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
