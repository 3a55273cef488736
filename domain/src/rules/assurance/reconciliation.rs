//! Authorizes opening and resolving discrepancies.
//!
//! A *discrepancy* is a mismatch that reconciliation found between the log and a chain or a
//! projection. Each one is assigned to an *owner*, the user responsible for explaining it.

use crate::{
    aggregates::assurance::reconciliation::{
        self, DiscrepancyFound, DiscrepancyKind, DiscrepancyResolved,
    },
    rules::{DecisionResult, decide_on},
    state::{State, Stream},
};
use strongroom_primitives::{ErrorCode, Role, reasons};

/// Records a discrepancy. Its owner must be an enrolled user, and its wallet, if any, must be
/// active.
pub(in crate::rules) fn find(state: &State, discrepancy: DiscrepancyFound) -> DecisionResult {
    let governance = state.governance.in_force()?;
    if !governance.users.contains_key(&discrepancy.owner) {
        return ErrorCode::RoleMissing
            .refuse(reasons::discrepancy_owner_not_enrolled(discrepancy.owner));
    }
    if let DiscrepancyKind::Balance { wallet, .. } = &discrepancy.kind {
        state.active_wallet(*wallet)?;
    }
    decide_on(
        Stream::Reconciliation,
        &state.reconciliation,
        reconciliation::Command::Find(discrepancy),
    )
}

/// Resolves a discrepancy. Only its owner or a security officer may do so.
pub(in crate::rules) fn resolve(state: &State, resolved: DiscrepancyResolved) -> DecisionResult {
    let owner = state.reconciliation.get(resolved.discrepancy).map(|discrepancy| discrepancy.owner);
    let governance = state.governance.in_force()?;
    governance.suspensions.check(resolved.user)?;
    // A security officer can stand in, because the owner may have left the institution.
    if owner.is_some_and(|owner| owner != resolved.user)
        || !governance.users.contains_key(&resolved.user)
    {
        governance.require_role(resolved.user, Role::SecurityOfficer)?;
    }
    decide_on(
        Stream::Reconciliation,
        &state.reconciliation,
        reconciliation::Command::Resolve(resolved),
    )
}
