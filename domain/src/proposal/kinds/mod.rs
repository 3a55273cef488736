//! The kinds of proposals, one per file.
//!
//! A proposal's [`Subject`] is the action that a quorum votes on. Each kind implements
//! `ProposalAction`, which defines its approvers, its validation, its effect and the approval
//! message that approvers sign. To add a kind, create a file and add a row to `proposal_kinds!`.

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

pub use accept_list::AcceptList;
pub use book_transfer::BookTransfer;
pub(crate) use book_transfer::BookedSums;
pub use cancel_on_chain::{CancelOnChain, ForeignTransaction};
pub use confirm_on_chain::ConfirmOnChain;
pub use extend_wallet::ExtendWallet;
pub use frozen_balance::{ReleaseFrozenBalance, WriteOffFrozenBalance};
pub use hold_deposit::HoldDeposit;
pub use key_ceremony::KeyCeremony;
pub use lift_unrecorded_halts::LiftUnrecordedHalts;
pub use prove_reserves::ProveReserves;
pub use raise_max_fee::RaiseMaxFee;
pub use reinstate::Reinstate;
pub use release_key::ReleaseKey;
pub use release_signer::ReleaseSigner;
pub use rename::Rename;
pub use screening::ProposedScreening;
pub use set_client_status::SetClientStatus;
pub use transfer::{ProposedTransfer, TransferAnomaly};
pub use unfreeze::Unfreeze;

use crate::{
    ProposalId, Reason, Refusal, State, Timestamp, UserId,
    approval_message::{LabelResolver, Message},
    counterparties::Counterparty,
    decision::{DecisionResult, Events},
    governance::{Role, SignerChange, UserChange},
    key::KeyChange,
    policy::{Policy, Quorums},
    transfer::Command,
    wallet::Rotation,
};
use serde::{Deserialize, Serialize};

/// Imports shared by most proposal kinds.
mod prelude {
    pub(super) use super::{ApprovedProposal, ProposalAction};
    pub(super) use crate::{
        ErrorCode, Refusal, State, Stream,
        approval_message::{LabelResolver, Message, Phrase, phrase, quantity},
        decision::{DecisionResult, Events, decide_on},
        labels::LabelTarget,
        policy::Quorums,
        reasons,
    };
    pub(super) use serde::{Deserialize, Serialize};
}

/// Generates [`Subject`] and its dispatch methods from the list of kinds.
macro_rules! proposal_kinds {
    ($($name:literal = $variant:ident($action:ty), [$($role:ident),+] => $decides:ident;)*) => {
        /// The action that a proposal submits to a quorum.
        #[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub enum Subject {
            $(
                /// A kind of proposal, described by the type that it holds.
                #[serde(rename = $name)]
                $variant($action),
            )*
        }

        impl Subject {
            /// Every kind of proposal, with the roles that may initiate it.
            pub const KINDS: &'static [ProposalKind] =
                &[$(ProposalKind { name: $name, initiator_roles: &[$(Role::$role),+] },)*];

            /// The names of all kinds, as stored in the log.
            pub const NAMES: &'static [&'static str] = &[$($name),*];

            /// Returns the name of this kind, as stored in the log.
            pub const fn name(&self) -> &'static str {
                match self { $(Self::$variant(_) => $name,)* }
            }

            /// Returns the roles that may initiate this kind of proposal.
            pub const fn initiator_roles(&self) -> &'static [Role] {
                match self { $(Self::$variant(_) => &[$(Role::$role),+],)* }
            }

            /// Returns the quorums that must approve this subject under the governance
            /// configuration in force.
            pub(crate) fn quorums(&self, state: &State) -> Result<Quorums, Refusal> {
                let governance = state.governance.in_force()?;
                let requirements = match self {
                    $(Self::$variant(_) => &governance.quorums.$decides,)*
                };
                self.action().quorums(state, governance.quorums(requirements))
            }

            /// Returns the implementation of this kind of proposal.
            pub(crate) fn action(&self) -> &dyn ProposalAction {
                match self { $(Self::$variant(action) => action,)* }
            }
        }

        $(impl From<$action> for Subject {
            fn from(action: $action) -> Self {
                Self::$variant(action)
            }
        })*
    };
}

proposal_kinds! {
    // Each row has the name in the log, the variant and its type, the roles that may initiate it,
    // and the governance quorum that approves it. The policy determines the approvers of transfers
    // and book transfers, so the quorum in those two rows is unused. Add each new kind to its
    // quorum's powers in `approval_message/governance.rs`.
    "transfer" = Transfer(ProposedTransfer), [Initiator] => release;
    "book_transfer" = BookTransfer(BookTransfer), [Initiator] => release;
    "key_ceremony" = KeyCeremony(KeyCeremony), [Initiator, KeyCustodian] => keys;
    "policy_change" = PolicyChange(Policy), [Initiator, Compliance, Officer] => policy;
    "users" = Users(UserChange), [Administrator, Initiator, Officer] => users;
    "reinstate" = Reinstate(Reinstate), [Administrator, Initiator, Officer] => users;
    "unfreeze" = Unfreeze(Unfreeze), [Officer, Initiator] => release;
    "lift_unrecorded_halts" = LiftUnrecordedHalts(LiftUnrecordedHalts), [Officer, Initiator] => release;
    "release_key" = ReleaseKey(ReleaseKey), [Officer, Initiator] => release;
    "raise_max_fee" = RaiseMaxFee(RaiseMaxFee), [Initiator] => release;
    "cancel_on_chain" = CancelOnChain(CancelOnChain), [Officer, Initiator] => release;
    // Security officers may initiate the next two, because they are the first to learn that a
    // signer is compromised.
    "change_key" = ChangeKey(KeyChange), [Initiator, KeyCustodian, Officer] => keys;
    "rotate" = Rotate(Rotation), [Initiator, KeyCustodian, Officer] => keys;
    "signers" = Signers(SignerChange), [Administrator, KeyCustodian, Initiator, Officer] => users;
    "release_signer" = ReleaseSigner(ReleaseSigner), [Officer, Initiator] => release;
    "prove_reserves" = ProveReserves(ProveReserves), [Initiator, Compliance, Officer] => policy;
    "screening" = Screening(ProposedScreening), [Compliance] => compliance;
    "confirm_on_chain" = ConfirmOnChain(ConfirmOnChain), [Compliance] => compliance;
    "accept_list" = AcceptList(AcceptList), [Compliance] => compliance;
    "set_client_status" = SetClientStatus(SetClientStatus), [Compliance] => compliance;
    "admit_counterparty" = AdmitCounterparty(Counterparty), [Compliance] => compliance;
    "release_frozen_balance" = ReleaseFrozenBalance(ReleaseFrozenBalance), [Officer, Initiator] => release;
    // A write-off can debit any account, so it needs as many approvals as the largest withdrawal.
    "write_off_frozen_balance" = WriteOffFrozenBalance(WriteOffFrozenBalance), [Officer, Initiator] => policy;
    "hold_deposit" = HoldDeposit(HoldDeposit), [Compliance] => compliance;
    "rename" = Rename(Rename), [Initiator, KeyCustodian, Officer] => keys;
    "extend_wallet" = ExtendWallet(ExtendWallet), [Initiator, KeyCustodian] => keys;
}

/// The static properties of a kind of proposal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProposalKind {
    /// The name, as stored in the log.
    pub name: &'static str,
    /// The roles that may initiate this kind of proposal.
    pub initiator_roles: &'static [Role],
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
