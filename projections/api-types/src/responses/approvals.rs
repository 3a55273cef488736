//! Approval messages, and the outcome of a bulk approval.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use strongroom_domain::{ProposalId, UserId, approval_message::Vote};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::RenderedReason;

/// The message that an approver signs to cast one vote.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ApprovalMessage {
    /// Always `approval_message`.
    #[schema(example = "approval_message")]
    pub object: String,
    /// The approval request.
    pub approval_id: Uuid,
    /// The only approver for whom the message is valid.
    pub approver_id: Uuid,
    /// The vote that the message casts: `approve` or `reject`.
    #[schema(value_type = String)]
    pub vote: Vote,
    /// The message, whose UTF-8 bytes are signed. Null once the request is no longer pending.
    #[schema(example = "Strongroom asks you to approve a transfer.\n…")]
    pub message: Option<String>,
    /// Why the withdrawal's account can't fund it now, if the caller can vote. Show this to the
    /// approver. It isn't signed.
    pub warning: Option<RenderedReason>,
}

/// The message that approves several proposals with one signature.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BulkApprovalMessage {
    /// The user who would sign the message.
    #[schema(value_type = String)]
    pub approver: UserId,
    /// The proposals that the message lists, in the same order.
    pub proposals: Vec<String>,
    /// The exact message to sign. Null if it would list no proposal.
    pub approval_message: Option<String>,
    /// The requested proposals that the message omits.
    pub left_out: Vec<LeftOutProposal>,
}

/// The outcome for each proposal of a bulk approval.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BulkApprovalResult {
    /// The user who approved.
    #[schema(value_type = String)]
    pub approver: UserId,
    /// The proposals whose approval was recorded.
    #[schema(value_type = Vec<String>)]
    pub approved: BTreeSet<ProposalId>,
    /// The proposals in `approved` that have now reached their quorum.
    #[schema(value_type = Vec<String>)]
    pub quorums_reached: BTreeSet<ProposalId>,
    /// The proposals whose approval was not recorded.
    pub left_out: Vec<LeftOutProposal>,
    /// The position of the log entry that records this. Null if all proposals were left out.
    pub position: Option<u64>,
}

/// A proposal that the caller can't approve together with the others.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LeftOutProposal {
    /// The proposal's ID.
    #[schema(value_type = String)]
    pub proposal: ProposalId,
    /// The error code of the refusal.
    pub code: String,
    /// Why the approval is refused.
    pub reason: RenderedReason,
}
