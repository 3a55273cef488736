//! Proofs of reserves, reconciliation, exposure and audit controls.

pub(crate) mod discrepancy;
pub(crate) mod exposure;
pub(crate) mod report;
pub(crate) mod reserves;
