//! The events of the governance configuration. Each names the proposal or the users that allowed it.

use super::{
    GenesisSignature, GovernanceConfig, Rollback, RollbackSignature, SignerChange, UserChange,
};
use crate::{ProposalId, UserId, event::events, policy::Policy};

events! {
    GovernanceEvent:

    /// Entry 1 of the log.
    pub struct Initialized = "governance.initialized" {
        pub governance: Box<GovernanceConfig>,
        /// Every approver except auto-approvers signs the genesis message, with an Ed25519 or P-256 key. No
        /// page exists yet that could ask for a passkey.
        pub signatures: Vec<GenesisSignature>,
    }

    /// A quorum approved another policy, and no officer vetoed it.
    pub struct PolicyChanged = "governance.policy-changed" {
        pub proposal: ProposalId,
        /// The cooling-off of destinations that this policy adds begins with this entry.
        pub policy: Policy,
    }

    /// An officer put a stricter policy in force.
    pub struct PolicyTightened = "governance.policy-tightened" {
        pub user: UserId,
        pub policy: Policy,
    }

    /// A quorum changed users, service accounts, quorums or witnesses.
    pub struct UsersChanged = "governance.users-changed" {
        pub proposal: ProposalId,
        pub change: UserChange,
    }

    /// A quorum enrolled or retired a signer.
    pub struct SignersChanged = "governance.signers-changed" {
        pub proposal: ProposalId,
        pub change: SignerChange,
    }

    /// A quorum let the log continue from an earlier entry, because later ones were lost.
    ///
    /// The rollback certificate. `strongroom-signer rollback` reads it as JSON, and the log continues
    /// with an event that contains the same bytes.
    pub struct LogRolledBack = "governance.log-rolled-back" {
        pub rollback: Rollback,
        /// From users who approve policies, as many as a policy needs.
        pub signatures: Vec<RollbackSignature>,
    }
}
