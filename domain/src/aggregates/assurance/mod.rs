//! Evidence that the ledger matches the chains: attestations, scans, reconciliation and proofs of
//! reserves.

pub mod attestation;
pub mod gate;
mod heights;
pub mod reconciliation;
pub(crate) mod reserves;
pub mod scan;
