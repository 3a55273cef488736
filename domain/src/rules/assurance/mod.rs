//! Rules for attestations, discrepancies and proofs of reserves.

pub(crate) mod evidence;
pub(crate) mod observers;
pub(crate) mod reconciliation;
pub(crate) mod reserves;
