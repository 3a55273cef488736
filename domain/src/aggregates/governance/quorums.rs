//! The quorums that approve governance and other administrative proposals. Quorums for transfers
//! come from the policy instead.
//!
//! A quorum is a list of [`Requirement`]s, each a number of approvals from one group of approvers.

use crate::aggregates::policy::Requirement;
use serde::{Deserialize, Serialize};

/// The approvals that each kind of change requires. Every requirement in a list must be met, and
/// each user counts toward only one of them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GovernanceQuorums {
    /// Approves a new policy, proofs of reserves and write-offs. Must require at least as many
    /// approvals as the policy's strictest rule.
    pub policy: Vec<Requirement>,
    /// Approves changes to users, service accounts, signers, witnesses, roles and quorums. With
    /// real funds, it must require at least as many approvals as every other quorum.
    pub users: Vec<Requirement>,
    /// Approves key ceremonies, share refreshes and reshares, key rotations, and relabeling of
    /// wallets and signers.
    pub keys: Vec<Requirement>,
    /// Approves lifting freezes and releasing quarantined keys and signers. Also approves canceling
    /// a transfer on chain if it has no quorum of its own.
    pub release: Vec<Requirement>,
    /// Approves manually clearing a transfer or deposit. If empty, manual clearing is disabled.
    /// Default: `[]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub compliance: Vec<Requirement>,
    /// The veto period in seconds: how long an approved policy waits before it takes effect, so
    /// that any security officer can veto it. With real funds, it also applies to new approvers,
    /// approval keys, observers, signers and witnesses, and to weaker quorums.
    pub policy_delay_s: u64,
}

/// The upper bound on [`GovernanceQuorums::policy_delay_s`]: 30 days.
pub(super) const MAX_DELAY_S: u64 = 30 * 86_400;

impl GovernanceQuorums {
    /// Returns every quorum that must be satisfiable, with the name of its field.
    pub(super) fn lists(&self) -> Vec<(&'static str, &Vec<Requirement>)> {
        let mut lists = vec![
            ("policy", &self.policy),
            ("users", &self.users),
            ("keys", &self.keys),
            ("release", &self.release),
        ];
        if !self.compliance.is_empty() {
            lists.push(("compliance", &self.compliance));
        }
        lists
    }
}
