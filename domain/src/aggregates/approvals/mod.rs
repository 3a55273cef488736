//! Proposals, the votes on them, and the keys and messages with which they are signed.

pub mod approval_key;
pub(crate) mod message;
pub mod proposal;
pub(crate) mod signature;
pub(crate) mod vote;
