//! The person or program that caused an entry. The server writes it for auditors, and no rule
//! trusts it.

use crate::{PersonId, SignerId};
use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Actor {
    Genesis,
    /// A person or machine that called the API.
    Person(PersonId),
    /// The server's background worker.
    Worker,
    /// The server's watcher of deposits.
    Watcher,
    /// A signer, whose answer the server recorded.
    Signer(SignerId),
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Genesis => f.write_str("genesis"),
            Self::Person(id) => write!(f, "person:{id}"),
            Self::Worker => f.write_str("worker"),
            Self::Watcher => f.write_str("watcher"),
            Self::Signer(id) => write!(f, "signer:{id}"),
        }
    }
}
