//! Labels of wallets, signers, clients and accounts. Approvers rely on those of wallets and
//! signers. So only a quorum can change them once they are given, and no two in use have the same.

use super::{DecisionResult, decide_on};
use crate::{
    ErrorCode, Refusal, State, Stream, UserId,
    governance::Role,
    labels::{LabelChanged, LabelTarget},
    policy::Label,
};

/// Gives a label that needs no quorum, and so names no proposal.
pub(super) fn change(
    state: &State,
    labeled: LabelTarget,
    label: Label,
    initiator: UserId,
) -> DecisionResult {
    state.governance.in_force()?.may(initiator, &[Role::Initiator])?;
    record(state, LabelChanged { labeled, label, proposal: None })
}

/// Gives a label, as its proposal or an initiator asks.
pub(crate) fn record(state: &State, changed: LabelChanged) -> DecisionResult {
    match changed.labeled {
        LabelTarget::Wallet(id) => {
            state.active_wallet(id)?;
        }
        LabelTarget::Account(id) => {
            state.active_account(id)?;
        }
        LabelTarget::Signer(id) => {
            if !is_in_use(state, changed.labeled) {
                return ErrorCode::SignerState.refuse(format!("no signer is enrolled as {id}"));
            }
        }
        // A client can have a label before it has an account.
        LabelTarget::Client(_) => {}
    }
    decide(state, changed)
}

pub(super) fn decide(state: &State, changed: LabelChanged) -> DecisionResult {
    check(state, changed.labeled, &changed.label)?;
    decide_on(Stream::Labels, &state.labels, changed)
}

/// Refuses the label of another wallet or signer that is in use, because approvers could take one for the other.
pub fn check(state: &State, labeled: LabelTarget, label: &Label) -> Result<(), Refusal> {
    let is_other = |(other, other_label): &(LabelTarget, &Label)| {
        *other_label == label
            && *other != labeled
            && other.kind() == labeled.kind()
            && is_in_use(state, *other)
    };
    // Clients and accounts come last, and there can be a million.
    let mut wallets_and_signers = state.labels.all().take_while(|(other, _)| other.is_relied_on());
    if labeled.is_relied_on()
        && let Some((other, _)) = wallets_and_signers.find(is_other)
    {
        let reason = format!("{label} is the label of {} {}", other.kind(), other.id());
        return ErrorCode::LabelState.refuse(reason);
    }
    Ok(())
}

fn is_in_use(state: &State, labeled: LabelTarget) -> bool {
    match labeled {
        LabelTarget::Wallet(id) => {
            state.active_wallet(id).is_ok_and(|wallet| wallet.rotation.is_none())
        }
        LabelTarget::Signer(id) => {
            state.governance.in_force().is_ok_and(|governance| governance.signers.contains_key(&id))
        }
        LabelTarget::Client(_) | LabelTarget::Account(_) => true,
    }
}
