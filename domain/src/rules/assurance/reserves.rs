//! Authorizes the steps of a proof of reserves, which shows that the wallets hold what clients are
//! owed.
//!
//! The log records each proof as an *epoch*. A quorum or the policy's schedule opens it, each
//! wallet's key signs for it, and it is then *sealed* with its totals or aborted. The state machine
//! itself is in [`crate::reserves`].

use crate::{
    aggregates::assurance::reserves::{Command, Proven, Remark, Remarked},
    rules::{DecisionResult, decide_on},
    state::{State, Stream},
};
use strongroom_primitives::{ErrorCode, ProposalId, Role, Timestamp, UserId, reasons};

/// Runs a command on the reserves aggregate, with no further checks.
pub(in crate::rules) fn record(state: &State, command: Command) -> DecisionResult {
    decide_on(Stream::Reserves, &state.reserves, command)
}

/// Opens an epoch. `proposal` is the quorum's approval, or `None` if the policy's schedule is due.
pub(crate) fn open(state: &State, proposal: Option<ProposalId>) -> DecisionResult {
    if state.reserves.owed().is_empty() {
        return ErrorCode::ReservesState.refuse(reasons::reserves_no_liabilities());
    }
    record(state, Command::Open(proposal))
}

/// Opens an epoch if the policy's schedule is due at `now`.
pub(in crate::rules) fn open_by_schedule(state: &State, now: Timestamp) -> DecisionResult {
    let Some(every_s) = state.policy()?.reserves_every_s else {
        return ErrorCode::ReservesState.refuse(reasons::reserves_not_scheduled());
    };
    match state.reserves.due_at(every_s) {
        Some(due) if due <= now => open(state, None),
        Some(due) => ErrorCode::ReservesState.refuse(reasons::reserves_not_due(due)),
        None => ErrorCode::ReservesState.refuse(reasons::reserves_in_progress()),
    }
}

/// Records that a wallet's key has signed for the epoch. The caller has verified the signature.
///
/// The wallet then counts toward the reserves, so observers must have attested its balance.
pub(in crate::rules) fn prove(state: &State, proven: Proven) -> DecisionResult {
    let key = state.active_wallet(proven.wallet)?.key;
    state.key(key).active()?;
    record(state, Command::Prove(proven))
}

/// Seals or aborts an epoch. Requires the security officer or initiator role.
pub(in crate::rules) fn close(state: &State, user: UserId, command: Command) -> DecisionResult {
    state.governance.in_force()?.may(user, &[Role::SecurityOfficer, Role::Initiator])?;
    record(state, command)
}

/// Records a remark on an epoch. The institution marks it as delivered, but only an auditor or
/// regulator can confirm or dispute it, because the institution sealed it.
pub(in crate::rules) fn remark(state: &State, remarked: Remarked) -> DecisionResult {
    let roles = match remarked.remark {
        Remark::Delivered => [Role::SecurityOfficer, Role::Initiator],
        Remark::Confirmed | Remark::Disputed => [Role::Auditor, Role::Regulator],
    };
    state.governance.in_force()?.may(remarked.user, &roles)?;
    record(state, Command::Remark(remarked))
}
