//! The kinds of proposals. Each has a file with everything about it: its fields, who decides, what follows, and what
//! approvers read.

mod accept_list;
mod admit_counterparty;
mod book_transfer;
mod cancel_on_chain;
mod change_key;
mod confirm_on_chain;
mod credit_discrepancy;
mod hold_deposit;
mod key_ceremony;
mod policy_change;
mod prove_reserves;
mod raise_max_fee;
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
pub(crate) use book_transfer::{BookedSums, book_transfer_quorums};
pub use cancel_on_chain::{CancelOnChain, ForeignTransaction};
pub use confirm_on_chain::ConfirmOnChain;
pub use credit_discrepancy::CreditDiscrepancy;
pub use hold_deposit::HoldDeposit;
pub use key_ceremony::KeyCeremony;
pub use prove_reserves::ProveReserves;
pub use raise_max_fee::RaiseMaxFee;
pub use release_key::ReleaseKey;
pub use release_signer::ReleaseSigner;
pub use rename::Rename;
pub use screening::ProposedScreening;
pub use set_client_status::SetClientStatus;
pub use transfer::{ProposedTransfer, TransferAnomaly};
pub use unfreeze::Unfreeze;

use crate::{
    ProposalId, Refusal, State, Timestamp, UserId,
    approval_message::{Message, Names},
    counterparties::Counterparty,
    decision::{DecisionResult, Events},
    governance::{ActiveGovernance, Role, SignerChange, UserChange},
    key::KeyChange,
    policy::{Policy, Quorums},
    transfer::Command,
    wallet::Rotation,
};
use serde::{Deserialize, Serialize};

/// What most kinds need.
mod prelude {
    pub(super) use super::{ApprovedProposal, ProposalAction};
    pub(super) use crate::{
        ErrorCode, Refusal, State, Stream,
        approval_message::{Message, Names, Phrase, phrase, quantity},
        decision::{DecisionResult, Events, decide_on},
        labels::LabelTarget,
        policy::Quorums,
    };
    pub(super) use serde::{Deserialize, Serialize};
}

macro_rules! proposal_kinds {
    ($($name:literal = $variant:ident($question:ty), [$($role:ident),+] => $decides:ident;)*) => {
        /// What a quorum is asked to approve.
        #[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub enum Subject {
            $(#[serde(rename = $name)] $variant($question),)*
        }

        impl Subject {
            pub const KINDS: &'static [ProposalKind] =
                &[$(ProposalKind { name: $name, initiator_roles: &[$(Role::$role),+] },)*];

            /// The names of all kinds in the log.
            pub const NAMES: &'static [&'static str] = &[$($name),*];

            /// The name of its kind in the log.
            pub const fn name(&self) -> &'static str {
                match self { $(Self::$variant(_) => $name,)* }
            }

            /// The roles that may ask it.
            pub const fn initiator_roles(&self) -> &'static [Role] {
                match self { $(Self::$variant(_) => &[$(Role::$role),+],)* }
            }

            /// Returns who decides about it, by the governance configuration in force.
            pub(crate) fn quorums(&self, state: &State) -> Result<Quorums, Refusal> {
                let governance = state.governance.in_force()?;
                let requirements = match self {
                    $(Self::$variant(_) => &governance.quorums.$decides,)*
                };
                self.question().quorums(state, governance.quorums(requirements))
            }

            pub(crate) fn question(&self) -> &dyn ProposalAction {
                match self { $(Self::$variant(question) => question,)* }
            }
        }

        $(impl From<$question> for Subject {
            fn from(question: $question) -> Self {
                Self::$variant(question)
            }
        })*
    };
}

proposal_kinds! {
    // The name in the log, the type of the question, the roles that may ask it, and the list of the governance
    // quorums that says who decides. The policy says who decides about transfers and book transfers, so the list in their
    // rows isn't used.
    "transfer" = Transfer(ProposedTransfer), [Initiator] => release;
    "book-transfer" = BookTransfer(BookTransfer), [Initiator] => release;
    "key-ceremony" = KeyCeremony(KeyCeremony), [Initiator, KeyCustodian] => keys;
    "policy-change" = PolicyChange(Policy), [Initiator, Compliance, Officer] => policy;
    "users" = Users(UserChange), [Administrator, Initiator, Officer] => users;
    "unfreeze" = Unfreeze(Unfreeze), [Officer, Initiator] => release;
    "release-key" = ReleaseKey(ReleaseKey), [Officer, Initiator] => release;
    "raise-max-fee" = RaiseMaxFee(RaiseMaxFee), [Initiator] => release;
    "cancel-on-chain" = CancelOnChain(CancelOnChain), [Officer, Initiator] => release;
    // Officers may ask for the next two, because they learn first that a signer can't be trusted.
    "change-key" = ChangeKey(KeyChange), [Initiator, KeyCustodian, Officer] => keys;
    "rotate" = Rotate(Rotation), [Initiator, KeyCustodian, Officer] => keys;
    "signers" = Signers(SignerChange), [Administrator, KeyCustodian, Initiator, Officer] => users;
    "release-signer" = ReleaseSigner(ReleaseSigner), [Officer, Initiator] => release;
    // A client can withdraw what was credited, so a credit needs as many approvals as the largest payment.
    "credit-discrepancy" = CreditDiscrepancy(CreditDiscrepancy), [Officer, Initiator] => policy;
    "prove-reserves" = ProveReserves(ProveReserves), [Initiator, Compliance, Officer] => policy;
    "screening" = Screening(ProposedScreening), [Compliance] => compliance;
    "confirm-on-chain" = ConfirmOnChain(ConfirmOnChain), [Compliance] => compliance;
    "accept-list" = AcceptList(AcceptList), [Compliance] => compliance;
    "set-client-status" = SetClientStatus(SetClientStatus), [Compliance] => compliance;
    "admit-counterparty" = AdmitCounterparty(Counterparty), [Compliance] => compliance;
    "hold-deposit" = HoldDeposit(HoldDeposit), [Compliance] => compliance;
    "rename" = Rename(Rename), [Initiator, KeyCustodian, Officer] => keys;
}

/// What is known about a kind of proposal before anybody makes one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProposalKind {
    /// In the log.
    pub name: &'static str,
    /// The roles that may make such a proposal.
    pub initiator_roles: &'static [Role],
}

/// A proposal whose quorum was reached.
pub(crate) struct ApprovedProposal<'a> {
    pub(crate) id: ProposalId,
    pub(crate) initiator: UserId,
    /// Those that were asked.
    pub(crate) quorums: &'a Quorums,
    /// The date of the entry that is being decided.
    pub(crate) now: Timestamp,
}

/// What all kinds of proposals have in common.
pub(crate) trait ProposalAction {
    /// Returns who decides. `default_quorums` are the quorums that the governance configuration names for this kind.
    fn quorums(&self, _state: &State, default_quorums: Quorums) -> Result<Quorums, Refusal> {
        Ok(default_quorums)
    }

    /// Refuses what couldn't be carried out if it were approved now, so that nobody is asked about it.
    fn check(&self, state: &State, if_approved: &ApprovedProposal<'_>) -> Result<(), Refusal> {
        self.execute(state, if_approved).map(drop)
    }

    /// How many seconds it waits after its approval.
    fn delay_s(&self, _governance: &ActiveGovernance) -> u64 {
        0
    }

    /// Returns what follows at once from a reached quorum.
    fn execute(&self, state: &State, approved: &ApprovedProposal<'_>) -> DecisionResult;

    /// Whether more must happen after [`Self::execute`]. The proposal stays approved until then.
    fn stays_approved(&self) -> bool {
        false
    }

    /// Ends the transfer, the new key or the key change that a closed proposal was about. `end` is the command to a
    /// transfer.
    fn on_abort(&self, _state: &State, _end: Command, _reason: &str) -> DecisionResult {
        Ok(Events::default())
    }

    /// Returns what approvers read and sign. It must show every field, and be understandable without the log.
    fn text(&self, state: &State, names: Names<'_>) -> Message;
}
