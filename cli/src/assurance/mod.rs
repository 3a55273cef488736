//! Proofs of reserves, reconciliation and audit controls.

pub(crate) mod discrepancy;
pub(crate) mod report;
pub(crate) mod reserves;
