//! The checks, effects and approval message of each kind of proposal, one per file.
//!
//! A proposal's [`Subject`] is the action that a quorum votes on. Each kind implements
//! `ProposalAction`, which defines its approvers, its validation, its effect and the approval
//! message that approvers sign. To add a kind, see `docs/internals/add-a-kind-of-proposal.md`.

mod accept_list;
mod admit_counterparty;
mod book_transfer;
mod cancel_on_chain;
mod change_key;
mod confirm_on_chain;
mod extend_wallet;
mod frozen_balance;
mod hold_deposit;
mod key_ceremony;
mod lift_unrecorded_halts;
mod policy_change;
mod prove_reserves;
mod raise_max_fee;
mod reinstate;
mod release_key;
mod release_signer;
mod rename;
mod rotate;
mod screening;
mod set_client_status;
mod signers;
mod transfer;
mod unfreeze;
mod users;

pub(crate) use book_transfer::BookedSums;

use crate::{
    aggregates::{
        approvals::{message::Message, proposal::Subject},
        policy::Quorums,
        transfers::transfer::Command,
    },
    rules::{DecisionResult, Events, approval_message::LabelResolver},
    state::State,
};
use strongroom_primitives::{ProposalId, Reason, Refusal, Timestamp, UserId};

/// Imports shared by most proposal kinds.
mod prelude {
    pub(super) use super::{ApprovedProposal, ProposalAction};
    pub(super) use crate::{
        aggregates::{
            approvals::message::{Message, Phrase, phrase},
            policy::Quorums,
        },
        rules::{
            DecisionResult, Events,
            approval_message::{LabelResolver, quantity, value_line},
            decide_on,
        },
        state::{State, Stream},
    };
    pub(super) use strongroom_primitives::{ErrorCode, LabelTarget, Refusal, reasons};
}

impl Subject {
    /// Returns the quorums that must approve this subject under the governance configuration in
    /// force.
    pub(crate) fn quorums(&self, state: &State) -> Result<Quorums, Refusal> {
        let governance = state.governance.in_force()?;
        let requirements = self.requirements(&governance.quorums);
        self.action().quorums(state, governance.quorums(requirements))
    }

    /// Returns the implementation of this kind of proposal.
    pub(crate) fn action(&self) -> &dyn ProposalAction {
        match self {
            Self::Transfer(action) => action,
            Self::BookTransfer(action) => action,
            Self::KeyCeremony(action) => action,
            Self::PolicyChange(action) => action,
            Self::Users(action) => action,
            Self::Reinstate(action) => action,
            Self::Unfreeze(action) => action,
            Self::LiftUnrecordedHalts(action) => action,
            Self::ReleaseKey(action) => action,
            Self::RaiseMaxFee(action) => action,
            Self::CancelOnChain(action) => action,
            Self::ChangeKey(action) => action,
            Self::Rotate(action) => action,
            Self::Signers(action) => action,
            Self::ReleaseSigner(action) => action,
            Self::ProveReserves(action) => action,
            Self::Screening(action) => action,
            Self::ConfirmOnChain(action) => action,
            Self::AcceptList(action) => action,
            Self::SetClientStatus(action) => action,
            Self::AdmitCounterparty(action) => action,
            Self::ReleaseFrozenBalance(action) => action,
            Self::WriteOffBalance(action) => action,
            Self::HoldDeposit(action) => action,
            Self::Rename(action) => action,
            Self::ExtendWallet(action) => action,
        }
    }
}

/// Warns approvers that a proposal rests on a statement about a chain that observers don't attest.
fn unverified_grounds() -> Message {
    Message::default().field(
        "UNVERIFIED:",
        "no observer has checked this; the custody server could have made it up",
    )
}

/// The context for executing a proposal that has reached its quorum, or for a dry run when it is
/// opened.
pub(crate) struct ApprovedProposal {
    pub(crate) id: ProposalId,
    pub(crate) initiator: UserId,
    /// The timestamp of the entry being decided.
    pub(crate) now: Timestamp,
}

/// The behavior of one kind of proposal.
pub(crate) trait ProposalAction {
    /// Returns the quorums that must approve. `default_quorums` are those that the governance
    /// configuration assigns to this kind.
    fn quorums(&self, _state: &State, default_quorums: Quorums) -> Result<Quorums, Refusal> {
        Ok(default_quorums)
    }

    /// Refuses an action that would fail if it were approved now, so that it never reaches
    /// approvers. The default is a dry run of [`Self::execute`].
    fn check(&self, state: &State, if_approved: &ApprovedProposal) -> Result<(), Refusal> {
        self.execute(state, if_approved).map(drop)
    }

    /// Returns whether the action must wait for the veto period after its approval.
    fn needs_veto_period(&self, _state: &State) -> bool {
        false
    }

    /// Returns the events that follow when the quorum is reached and any veto period has passed.
    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult;

    /// Returns whether further steps follow [`Self::execute`]. If so, the proposal stays approved
    /// until they finish; otherwise it is fulfilled immediately.
    fn stays_approved(&self) -> bool {
        false
    }

    /// Ends the transfer, key ceremony or key change of a proposal that closed without being
    /// fulfilled. `end` is the command to apply if the subject is a transfer.
    fn on_abort(&self, _state: &State, _end: Command, _reason: &Reason) -> DecisionResult {
        Ok(Events::default())
    }

    /// Returns the approval message that approvers read and sign. It must show every field, and be
    /// understandable without the log.
    fn text(&self, state: &State, names: LabelResolver<'_>) -> Message;
}
