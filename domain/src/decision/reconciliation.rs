//! Discrepancies between the log and other records, and who resolves them.

use super::{DecisionResult, decide_on};
use crate::{
    ErrorCode, State, Stream,
    governance::Role,
    reconciliation::{self, DiscrepancyFound, DiscrepancyKind, DiscrepancyResolved},
};

pub(super) fn find(state: &State, discrepancy: DiscrepancyFound) -> DecisionResult {
    let governance = state.governance.in_force()?;
    if !governance.users.contains_key(&discrepancy.owner) {
        let reason =
            format!("its owner {} is not in the governance configuration", discrepancy.owner);
        return ErrorCode::RoleMissing.refuse(reason);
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

pub(super) fn resolve(state: &State, resolved: DiscrepancyResolved) -> DecisionResult {
    let owner = state.reconciliation.get(resolved.discrepancy).map(|discrepancy| discrepancy.owner);
    let governance = state.governance.in_force()?;
    // The owner may have left the institution.
    if owner.is_some_and(|owner| owner != resolved.user)
        || !governance.users.contains_key(&resolved.user)
    {
        governance.require_role(resolved.user, Role::Officer)?;
    }
    decide_on(
        Stream::Reconciliation,
        &state.reconciliation,
        reconciliation::Command::Resolve(resolved),
    )
}
