//! Who must approve changes to the institution itself. The policy says who approves payments.

use crate::policy::Requirement;
use serde::{Deserialize, Serialize};

/// The approvals that each kind of change needs. Distinct users must meet all requirements of a
/// list.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GovernanceQuorums {
    /// For a new policy, for crediting a client with a discrepancy that no transaction explains, and
    /// for proofs of reserves. Needs no fewer approvals than the policy's strictest rule.
    pub policy: Vec<Requirement>,
    /// For changes of users, service accounts, signers, witnesses, rights and quorums.
    pub users: Vec<Requirement>,
    /// For key ceremonies, changes of key shares, wallet rotations, and other labels of wallets and signers.
    pub keys: Vec<Requirement>,
    /// For releasing what an officer stopped: freezes, quarantined keys and signers. Also for
    /// abandoning a transfer that has no quorum of its own.
    pub release: Vec<Requirement>,
    /// For clearing a transfer or deposit by hand. If it is empty, nobody can.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub compliance: Vec<Requirement>,
    /// How long every officer can veto a new policy before it is in force, in seconds.
    pub policy_delay_s: u64,
}

/// 30 days, in seconds.
pub(super) const MAX_DELAY_S: u64 = 30 * 86_400;

impl GovernanceQuorums {
    /// Every list that somebody must meet, and its name in refusals.
    pub(super) fn lists(&self) -> Vec<(&'static str, &Vec<Requirement>)> {
        let mut lists = vec![
            ("the policy", &self.policy),
            ("users", &self.users),
            ("keys", &self.keys),
            ("releases", &self.release),
        ];
        if !self.compliance.is_empty() {
            lists.push(("compliance", &self.compliance));
        }
        lists
    }
}
