//! Rules for attestations, scans, discrepancies and proofs of reserves.

pub(crate) mod evidence;
pub(crate) mod gate;
pub(crate) mod observers;
pub(crate) mod reconciliation;
pub(crate) mod reserves;
pub(crate) mod scans;
