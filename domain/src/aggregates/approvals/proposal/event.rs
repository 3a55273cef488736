//! The events of the [`Proposal`](super::Proposal) aggregate, from opening through voting to
//! closing.
//!
//! A proposal's *subject* is the action that it would authorize. The *approval message* is the text
//! describing that subject, which approvers sign.

use super::{BookTransfer, Subject};
use crate::aggregates::{approvals::approval_key::VoteEvidence, events, policy::Quorums};
use std::collections::BTreeSet;
use strongroom_primitives::{Bytes, ErrorCode, Reason, Timestamp, UserId, reason::FiatAmount};

events! {
    ProposalEvent:

    /// A user submitted a proposal for approval.
    pub struct Opened = "proposal.opened" {
        /// The action to approve.
        pub subject: Subject,
        /// The user who submitted the proposal. They can't vote on it.
        pub initiator: UserId,
        /// Whether the subject is an order that the initiator has signed.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub is_signed: bool,
        /// The version of the policy that was in force when the proposal was opened.
        pub policy_version: u32,
        /// The sequence number of the last label change before the proposal was opened. The
        /// approval message shows labels as of that change, so that later renames don't alter the
        /// signed text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub last_label: Option<u64>,
        /// What a book transfer was worth when it was proposed, if each asset had a current price.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub value: Option<FiatAmount>,
        /// The quorums that must all be reached, by distinct users.
        pub quorums: Quorums,
        /// The time lock between approval and execution, in seconds.
        pub delay_s: u64,
        /// The time from which votes are rejected.
        pub expires_at: Timestamp,
    }

    /// A book transfer that the institution's own system ordered was refused, so its proposal was
    /// never opened. The order's external ID is used up, so the order can never be posted.
    pub struct Blocked = "proposal.blocked" {
        /// What was ordered.
        pub order: BookTransfer,
        /// The user who placed the order.
        pub initiator: UserId,
        /// The refusal's error code.
        pub code: ErrorCode,
        /// Why the order was refused, according to the server.
        pub reason: Reason,
    }

    /// An approver cast a signed vote in favor.
    pub struct Approved = "proposal.approved" {
        /// The user who voted.
        pub approver: UserId,
        /// The approval key that signed the vote.
        pub key: Bytes,
        /// The proof that the key signed the approval message. `None` for a bulk approval, whose
        /// evidence is stored only in the entry's command; see [`Approved::evidence_in`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub evidence: Option<VoteEvidence>,
        /// Whether the approver is an auto-approver rather than a human.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub auto_approver: bool,
    }

    /// An approver cast a signed vote against. The proposal stays open unless [`Rejected`] follows.
    pub struct RejectionRecorded = "proposal.rejection_recorded" {
        /// The user who voted.
        pub approver: UserId,
        /// The approval key that signed the vote.
        pub key: Bytes,
        /// The proof that the key signed the approval message.
        pub evidence: VoteEvidence,
        /// Whether the approver is an auto-approver rather than a human.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub auto_approver: bool,
    }

    /// The approvals reached every required quorum.
    pub struct QuorumReached = "proposal.quorum_reached" {
        /// The users whose approvals counted.
        pub approvers: BTreeSet<UserId>,
    }

    /// The approved withdrawal waits for a refill, so its approval lasts longer.
    pub struct Extended = "proposal.extended" {
        /// The new deadline for carrying it out.
        pub until: Timestamp,
    }

    /// A security officer vetoed an approved proposal.
    pub struct Vetoed = "proposal.vetoed" {
        /// The officer who vetoed it.
        pub user: UserId,
    }

    /// So many approvers rejected the proposal that its quorum can no longer be reached.
    pub struct Rejected = "proposal.rejected" {}

    /// The proposal wasn't approved in time, or wasn't carried out before its approval expired.
    pub struct Expired = "proposal.expired" {}

    /// The initiator withdrew the proposal.
    pub struct Canceled = "proposal.canceled" {}

    /// The approved action was carried out, which consumes the approvals.
    pub struct Fulfilled = "proposal.fulfilled" {}

    /// The proposed action failed, or too few eligible approvers remain. The approvals can never be
    /// used again.
    pub struct Voided = "proposal.voided" {
        /// Why the proposal can no longer be carried out.
        pub reason: Reason,
    }
}

impl Opened {
    /// Whether the proposal takes effect only with [`crate::Command::EnactProposal`], and can be
    /// vetoed until then. A transfer's time lock is separate: it is stopped, not vetoed.
    pub const fn has_veto_period(&self) -> bool {
        matches!(self.subject, Subject::PolicyChange(_))
            || (self.delay_s > 0 && !matches!(self.subject, Subject::Transfer(_)))
    }
}
