//! The table of proposal kinds: what each is called, who may initiate it and which quorum approves it.

use super::{
    AcceptList, BookTransfer, CancelOnChain, ConfirmOnChain, ExtendWallet, HoldDeposit,
    KeyCeremony, LiftUnrecordedHalts, ProposedScreening, ProposedTransfer, ProveReserves,
    RaiseMaxFee, Reinstate, ReleaseFrozenBalance, ReleaseKey, ReleaseSigner, Rename,
    SetClientStatus, Unfreeze, WriteOffBalance,
};
use crate::aggregates::{
    compliance::counterparties::Counterparty,
    governance::{GovernanceQuorums, SignerChange, UserChange},
    keys::key::KeyChange,
    ledger::wallet::Rotation,
    policy::{Policy, Requirement},
};
use serde::{Deserialize, Serialize};
use strongroom_primitives::{ProposalId, Role};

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

            /// Returns the governance quorum that approves this kind of proposal by default.
            pub(crate) fn requirements<'a>(&self, quorums: &'a GovernanceQuorums) -> &'a [Requirement] {
                match self { $(Self::$variant(_) => &quorums.$decides,)* }
            }
        }

        $(impl $action {
            /// The [name](Subject::name) of a proposal of this action.
            pub const PROPOSAL_KIND: &'static str = $name;
        })*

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
    // quorum's powers in `message/governance.rs`.
    "transfer" = Transfer(ProposedTransfer), [Initiator] => release;
    "book_transfer" = BookTransfer(BookTransfer), [Initiator] => release;
    "key_ceremony" = KeyCeremony(KeyCeremony), [Initiator, KeyCustodian] => keys;
    "policy_change" = PolicyChange(Policy), [Initiator, Compliance, SecurityOfficer] => policy;
    "users" = Users(UserChange), [Administrator, Initiator, SecurityOfficer] => users;
    "reinstate" = Reinstate(Reinstate), [Administrator, Initiator, SecurityOfficer] => users;
    "unfreeze" = Unfreeze(Unfreeze), [SecurityOfficer, Initiator] => release;
    "lift_unrecorded_halts" = LiftUnrecordedHalts(LiftUnrecordedHalts), [SecurityOfficer, Initiator] => release;
    "release_key" = ReleaseKey(ReleaseKey), [SecurityOfficer, Initiator] => release;
    "raise_max_fee" = RaiseMaxFee(RaiseMaxFee), [Initiator] => release;
    "cancel_on_chain" = CancelOnChain(CancelOnChain), [SecurityOfficer, Initiator] => release;
    // Security officers may initiate the next two, because they are the first to learn that a
    // signer is compromised.
    "change_key" = ChangeKey(KeyChange), [Initiator, KeyCustodian, SecurityOfficer] => keys;
    "rotate" = Rotate(Rotation), [Initiator, KeyCustodian, SecurityOfficer] => keys;
    "signers" = Signers(SignerChange), [Administrator, KeyCustodian, Initiator, SecurityOfficer] => users;
    "release_signer" = ReleaseSigner(ReleaseSigner), [SecurityOfficer, Initiator] => release;
    "prove_reserves" = ProveReserves(ProveReserves), [Initiator, Compliance, SecurityOfficer] => policy;
    "screening" = Screening(ProposedScreening), [Compliance] => compliance;
    "confirm_on_chain" = ConfirmOnChain(ConfirmOnChain), [Compliance] => compliance;
    "accept_list" = AcceptList(AcceptList), [Compliance] => compliance;
    "set_client_status" = SetClientStatus(SetClientStatus), [Compliance] => compliance;
    "admit_counterparty" = AdmitCounterparty(Counterparty), [Compliance] => compliance;
    "release_frozen_balance" = ReleaseFrozenBalance(ReleaseFrozenBalance), [SecurityOfficer, Initiator] => release;
    // A write-off can debit any account, so it needs as many approvals as the largest withdrawal.
    "write_off_balance" = WriteOffBalance(WriteOffBalance), [SecurityOfficer, Initiator] => policy;
    "hold_deposit" = HoldDeposit(HoldDeposit), [Compliance] => compliance;
    "rename" = Rename(Rename), [Initiator, KeyCustodian, SecurityOfficer] => keys;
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

impl Subject {
    /// Returns the ID that a proposal with this subject must have. Only book transfers have one;
    /// for other subjects the server chooses.
    pub fn proposal_id(&self) -> Option<ProposalId> {
        let Self::BookTransfer(book_transfer) = self else { return None };
        Some(ProposalId::for_order(&book_transfer.external_id, book_transfer.order_date))
    }
}
