//! Proofs of reserves, which show that wallets hold what clients are owed. The log has each as an
//! epoch: somebody opens it, the wallets' keys sign for it, and it is sealed with its totals or
//! aborted. Here are the rules about who may do that.

use super::{DecisionResult, decide_on, observers};
use crate::{
    ErrorCode, ProposalId, State, Stream, Timestamp, UserId,
    attestation::AttestedFact,
    governance::Role,
    reserves::{Command, Proven, Remark, Remarked},
};

/// Decides commands that concern only the epoch itself.
pub(super) fn record(state: &State, command: Command) -> DecisionResult {
    decide_on(Stream::Reserves, &state.reserves, command)
}

/// Opens an epoch, as a quorum or the policy's schedule asks.
pub(crate) fn open(state: &State, proposal: Option<ProposalId>) -> DecisionResult {
    if state.reserves.owed().is_empty() {
        let reason = "no client is owed anything, so there is nothing to prove";
        return ErrorCode::ReservesState.refuse(reason);
    }
    record(state, Command::Open(proposal))
}

pub(super) fn open_by_schedule(state: &State, now: Timestamp) -> DecisionResult {
    let Some(every_s) = state.policy()?.reserves_every_s else {
        let reason = "the policy has no schedule for proofs of reserves: ask its quorum";
        return ErrorCode::ReservesState.refuse(reason);
    };
    match state.reserves.due_at(every_s) {
        Some(due) if due <= now => open(state, None),
        Some(due) => ErrorCode::ReservesState.refuse(format!("the next epoch is due at {due}")),
        None => ErrorCode::ReservesState.refuse("an epoch is open already"),
    }
}

/// Records that a wallet's key has signed. The caller has verified the signature. Then the wallet
/// counts, so observers must have seen what it holds.
pub(super) fn prove(state: &State, proven: Proven) -> DecisionResult {
    let key = state.active_wallet(proven.wallet)?.key;
    state.key(key).active()?;
    observers::check(state, AttestedFact::Reserve { epoch: proven.epoch, wallet: proven.wallet })?;
    record(state, Command::Prove(proven))
}

/// Seals an epoch or gives it up.
pub(super) fn close(state: &State, user: UserId, command: Command) -> DecisionResult {
    state.governance.in_force()?.may(user, &[Role::Officer, Role::Initiator])?;
    record(state, command)
}

/// Only a supervisor can confirm or dispute an epoch, because the institution has sealed it.
pub(super) fn remark(state: &State, remarked: Remarked) -> DecisionResult {
    let roles = match remarked.remark {
        Remark::Delivered => [Role::Officer, Role::Initiator],
        Remark::Confirmed | Remark::Disputed => [Role::Auditor, Role::Regulator],
    };
    state.governance.in_force()?.may(remarked.user, &roles)?;
    record(state, Command::Remark(remarked))
}
