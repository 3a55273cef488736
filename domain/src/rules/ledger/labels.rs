//! Rules for labels: the display names of wallets, signers, clients and accounts.
//!
//! Approvers rely on the labels of wallets and signers in approval messages. So once such a label
//! is set, only a quorum can change it, and no two wallets or signers in use may share one.

use crate::{
    aggregates::ledger::labels::LabelChanged,
    rules::{DecisionResult, decide_on},
    state::{State, Stream},
};
use strongroom_primitives::{
    ErrorCode, Label, LabelTarget, Refusal, Role, UserId, WalletId, reasons,
};

/// Sets a label on the authority of a single initiator, without a proposal.
pub(in crate::rules) fn change(
    state: &State,
    labeled: LabelTarget,
    label: Label,
    initiator: UserId,
) -> DecisionResult {
    state.governance.in_force()?.may(initiator, &[Role::Initiator])?;
    record(state, LabelChanged { labeled, label, proposal: None })
}

/// Checks that the target exists, and sets its label. Used both with and without a proposal.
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
                return ErrorCode::SignerState.refuse(reasons::signer_not_enrolled(id));
            }
        }
        // A client can have a label before it has an account.
        LabelTarget::Client(_) => {}
    }
    decide(state, changed)
}

/// Sets a label without checking that its target exists.
pub(in crate::rules) fn decide(state: &State, changed: LabelChanged) -> DecisionResult {
    check(state, changed.labeled, &changed.label)?;
    decide_on(Stream::Labels, &state.labels, changed)
}

/// Refuses a label that another wallet or signer in use already has, because approvers could
/// confuse the two. A planned wallet counts as in use.
pub fn check(state: &State, labeled: LabelTarget, label: &Label) -> Result<(), Refusal> {
    let is_other = |(other, other_label): &(LabelTarget, &Label)| {
        *other_label == label
            && *other != labeled
            && other.kind() == labeled.kind()
            && is_in_use(state, *other)
    };
    // Stop before clients and accounts, which sort last and can number a million.
    let mut wallets_and_signers =
        state.labels.all().take_while(|(other, _)| other.needs_quorum_to_edit());
    if labeled.needs_quorum_to_edit()
        && let Some((other, _)) = wallets_and_signers.find(is_other)
    {
        return ErrorCode::LabelState.refuse(reasons::label_in_use(
            label,
            other.kind(),
            other.id(),
        ));
    }
    let named = state.planned_wallets.iter().filter(|(_, plan)| plan.label.as_ref() == Some(label));
    let mut planned = named.map(|(key, _)| LabelTarget::Wallet(WalletId::planned(*key)));
    if let Some(other) = planned.find(|other| *other != labeled && other.kind() == labeled.kind()) {
        let reason = reasons::label_in_use(label, other.kind(), other.id());
        return ErrorCode::LabelState.refuse(reason);
    }
    Ok(())
}

/// Returns `false` for a wallet that is rotated or unknown and for a signer that is not enrolled,
/// whose labels may be reused.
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
