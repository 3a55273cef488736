//! The events of proposals.

use super::Subject;
use crate::{Bytes, PersonId, Timestamp, approval_key::Evidence, event::events, policy::Quorums};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

events! {
    ProposalEvent {
        Opened = "proposal.opened";
        /// Signed by the approver.
        Approved = "proposal.approved";
        /// Signed by the approver.
        Declined = "proposal.declined";
        QuorumReached = "proposal.quorum-reached";
        /// An officer stopped something that a quorum had approved.
        Vetoed = "proposal.vetoed";
        /// So many people declined that the quorum can't be reached any more.
        Rejected = "proposal.rejected";
        Expired = "proposal.expired";
        /// Its maker withdrew it.
        Cancelled = "proposal.cancelled";
        /// What was approved has happened, so its approvals are used up.
        Fulfilled = "proposal.fulfilled";
        /// What was approved failed, or too few people can still approve it. Its approvals can
        /// never be used again.
        Burnt = "proposal.burnt";
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Opened {
    pub subject: Subject,
    /// The person who asks. They can't answer the proposal.
    pub maker: PersonId,
    /// The version of the policy that was in force when the proposal was opened.
    pub policy_version: u32,
    /// The number of the last change of a label before the proposal was opened. The statement shows the labels as they
    /// were after it, so that its text doesn't change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_label: Option<u64>,
    /// All must be reached, by different people.
    pub quorums: Quorums,
    /// How long the subject waits after its approval.
    pub delay_s: u64,
    /// No answer counts from then on.
    pub expires_at: Timestamp,
}

impl Opened {
    /// Returns until when the subject can happen if it is approved. One that must wait after its approval can happen
    /// that much later.
    pub fn approval_ends_at(&self) -> Timestamp {
        self.expires_at.plus_seconds(self.delay_s)
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Approved {
    pub approver: PersonId,
    /// One of the approver's keys.
    pub key: Bytes,
    /// What proves that the key signed the approval statement.
    pub evidence: Evidence,
    /// Whether the approver is a program.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub program: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Declined {
    pub approver: PersonId,
    /// One of the approver's keys.
    pub key: Bytes,
    /// What proves that the key signed the approval statement.
    pub evidence: Evidence,
    /// Whether the approver is a program.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub program: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QuorumReached {
    pub approvers: BTreeSet<PersonId>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Vetoed {
    /// The officer who stopped it.
    pub person: PersonId,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rejected {}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Expired {}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cancelled {}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fulfilled {}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Burnt {
    pub reason: String,
}
