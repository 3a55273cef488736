//! The events of proposals.

use super::Subject;
use crate::{
    Bytes, Command, Timestamp, UserId, approval_key::VoteEvidence, event::events, policy::Quorums,
};
use std::collections::BTreeSet;

events! {
    ProposalEvent:

    pub struct Opened = "proposal.opened" {
        pub subject: Subject,
        /// The user who asks. They can't vote on the proposal.
        pub initiator: UserId,
        /// The version of the policy that was in force when the proposal was opened.
        pub policy_version: u32,
        /// The number of the last change of a label before the proposal was opened. The statement shows the labels as they
        /// were after it, so that its text doesn't change.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub last_label: Option<u64>,
        /// All must be reached, by different users.
        pub quorums: Quorums,
        /// How long the subject waits after its approval.
        pub delay_s: u64,
        /// No vote counts from then on.
        pub expires_at: Timestamp,
    }

    /// Signed by the approver.
    pub struct Approved = "proposal.approved" {
        pub approver: UserId,
        /// One of the approver's keys.
        pub key: Bytes,
        /// What proves that the key signed the approval message. `None` if that was about several proposals: then only
        /// the entry's command has it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub evidence: Option<VoteEvidence>,
        /// Whether the approver is an auto-approver.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub auto_approver: bool,
    }

    /// Signed by the approver.
    pub struct RejectionRecorded = "proposal.rejection-recorded" {
        pub approver: UserId,
        /// One of the approver's keys.
        pub key: Bytes,
        /// What proves that the key signed the approval message.
        pub evidence: VoteEvidence,
        /// Whether the approver is an auto-approver.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub auto_approver: bool,
    }

    pub struct QuorumReached = "proposal.quorum-reached" {
        pub approvers: BTreeSet<UserId>,
    }

    /// An officer stopped something that a quorum had approved.
    pub struct Vetoed = "proposal.vetoed" {
        /// The officer who stopped it.
        pub user: UserId,
    }

    /// So many users rejected it that the quorum can't be reached any more.
    pub struct Rejected = "proposal.rejected" {}

    pub struct Expired = "proposal.expired" {}

    /// Its initiator withdrew it.
    pub struct Canceled = "proposal.canceled" {}

    /// What was approved has happened, so its approvals are used up.
    pub struct Fulfilled = "proposal.fulfilled" {}

    /// What was approved failed, or too few users can still approve it. Its approvals can
    /// never be used again.
    pub struct Voided = "proposal.voided" {
        pub reason: String,
    }
}

impl Opened {
    /// Returns until when the subject can happen if it is approved. One that must wait after its approval can happen
    /// that much later.
    pub fn approval_ends_at(&self) -> Timestamp {
        self.expires_at.plus_seconds(self.delay_s)
    }
}

impl Approved {
    /// Returns what proves this approval. `command` is that of the event's entry.
    pub const fn evidence_in<'a>(&'a self, command: &'a Command) -> Option<&'a VoteEvidence> {
        if let Command::BulkApprove { evidence, .. } = command {
            return Some(evidence);
        }
        self.evidence.as_ref()
    }
}
