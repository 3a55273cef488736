//! Evidence that the ledger matches the chains: attestations, reconciliation and proofs of reserves.

pub mod attestation;
pub mod reconciliation;
pub(crate) mod reserves;
