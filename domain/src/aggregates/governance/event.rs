//! The events of the [`Governance`](super::Governance) aggregate. Each records what authorized it:
//! a quorum's proposal, a security officer, or approvers' signatures.

use super::{
    GenesisSignature, GovernanceConfig, Rollback, RollbackSignature, SignerChange, UserChange,
};
use crate::aggregates::{events, policy::Policy};
use strongroom_primitives::{ProposalId, SuspensionId, UserId};

events! {
    GovernanceEvent:

    /// The log was initialized. This is entry 1, the genesis entry.
    pub struct Initialized = "governance.initialized" {
        /// The initial governance configuration.
        pub governance: Box<GovernanceConfig>,
        /// A signature of the genesis message from every approver except auto-approvers. Only
        /// Ed25519 and P-256 keys can sign, because no console exists yet to prompt for a passkey.
        pub signatures: Vec<GenesisSignature>,
    }

    /// A new policy took effect: a quorum approved it and no security officer vetoed it.
    pub struct PolicyChanged = "governance.policy_changed" {
        /// The proposal that the quorum approved.
        pub proposal: ProposalId,
        /// The new policy. The cooling-off period of the destinations that it adds starts with this
        /// entry.
        pub policy: Policy,
    }

    /// A security officer put a stricter policy in force, which needs no quorum.
    pub struct PolicyTightened = "governance.policy_tightened" {
        /// The security officer.
        pub user: UserId,
        /// The new policy, which allows nothing that the previous one did not.
        pub policy: Policy,
    }

    /// A quorum changed users, service accounts, quorums or the settings of the log.
    pub struct UsersChanged = "governance.users_changed" {
        /// The proposal that the quorum approved.
        pub proposal: ProposalId,
        /// The change that took effect.
        pub change: UserChange,
    }

    /// A security officer suspended a user or service account, with immediate effect.
    pub struct UserSuspended = "governance.user_suspended" {
        /// The new suspension's ID.
        pub suspension: SuspensionId,
        /// The user or service account that is suspended.
        pub user: UserId,
        /// The security officer.
        pub officer: UserId,
        /// Why. Must not contain personal data, because the log is never erased.
        pub reason: String,
    }

    /// A quorum lifted a suspension.
    pub struct UserReinstated = "governance.user_reinstated" {
        /// The suspension that was lifted.
        pub suspension: SuspensionId,
        /// The user or service account that was suspended.
        pub user: UserId,
        /// The proposal that the quorum approved.
        pub proposal: ProposalId,
        /// Whether their earlier sessions and API tokens work again.
        pub keep_credentials: bool,
    }

    /// A quorum enrolled or retired a signer.
    pub struct SignersChanged = "governance.signers_changed" {
        /// The proposal that the quorum approved.
        pub proposal: ProposalId,
        /// The change that took effect.
        pub change: SignerChange,
    }

    /// A quorum rolled the log back to an earlier entry, after a fork or a loss of entries.
    ///
    /// This struct is also the rollback certificate: `strongroom-signer rollback` reads it as JSON,
    /// and the log continues with an event that contains the same bytes.
    pub struct LogRolledBack = "governance.log_rolled_back" {
        /// Where the log continues, and what it abandons.
        pub rollback: Rollback,
        /// Signatures from approvers who together meet the quorum for rollbacks.
        pub signatures: Vec<RollbackSignature>,
        /// Signatures from approvers, or with keys, that only the abandoned entries enrolled. Only
        /// those who have these entries can verify them.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub later_signatures: Vec<RollbackSignature>,
    }
}

impl GovernanceEvent {
    /// Whether the event only renews service accounts.
    pub(crate) const fn is_renewal(&self) -> bool {
        matches!(
            self,
            Self::UsersChanged(UsersChanged {
                change: UserChange::RenewServiceAccounts { .. },
                ..
            })
        )
    }
}
