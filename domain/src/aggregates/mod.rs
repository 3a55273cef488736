//! The aggregates and the policy engine, grouped by subject.
//!
//! Each aggregate enforces only its own invariants. The modules here may use each other's types, but
//! none of them sees [`State`](crate::State).

mod aggregate;
pub(crate) mod approvals;
pub(crate) mod assurance;
pub(crate) mod compliance;
pub mod governance;
pub(crate) mod keys;
pub(crate) mod ledger;
mod packed;
pub mod policy;
pub(crate) mod transfers;

pub use aggregate::{Aggregate, Corrupt};
pub(crate) use aggregate::{EventMismatch, events};
pub(crate) use packed::packed;
