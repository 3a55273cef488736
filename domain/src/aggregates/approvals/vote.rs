//! An approver's vote on a proposal, and the verification of its signature.

use super::approval_key::VoteEvidence;
use crate::aggregates::governance::{Governance, SignaturePurpose};
use strongroom_primitives::{Bytes, ErrorCode, Refusal, Role, UserId, reasons};

/// An approver's decision on a proposal.
#[derive(Clone, Copy, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Vote {
    /// In favor of the proposal.
    Approve,
    /// Against the proposal.
    Reject,
}

/// A vote on a proposal with its signature, which has not been verified yet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SignedVote {
    /// The approver's decision.
    pub vote: Vote,
    /// The user who claims to have voted.
    pub approver: UserId,
    /// The public key of the approval key that signed.
    pub key: Bytes,
    /// The signature over the approval message.
    pub evidence: VoteEvidence,
}

/// A vote with a verified signature over the approval message, by a key that the governance
/// configuration lists for the approver.
///
/// Only this module can construct one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct VerifiedVote {
    signed: SignedVote,
    is_auto_approver: bool,
    is_bulk: bool,
}

impl VerifiedVote {
    /// Returns who voted, and how.
    pub(crate) const fn cast(&self) -> (UserId, Vote) {
        (self.signed.approver, self.signed.vote)
    }

    /// Returns the public key that signed.
    pub(crate) const fn key(&self) -> &Bytes {
        &self.signed.key
    }

    /// Returns whether the vote is part of a bulk approval.
    pub(crate) const fn is_bulk(&self) -> bool {
        self.is_bulk
    }

    /// Returns the vote, and whether its approver is an auto-approver.
    pub(crate) fn into_parts(self) -> (SignedVote, bool) {
        (self.signed, self.is_auto_approver)
    }
}

/// Verifies a vote's signature over `text`, the message of a bulk approval.
pub(crate) fn verify_bulk_approval(
    governance: &Governance,
    text: &str,
    signed: &SignedVote,
) -> Result<VerifiedVote, Refusal> {
    let verified = verify_message(governance, text, signed, SignaturePurpose::General)?;
    Ok(VerifiedVote { is_bulk: true, ..verified })
}

/// Checks that the voter has the approver role, that the key is enrolled for them and may sign for
/// `purpose`, and that it signed `text`. Whether a suspension excludes the vote depends on the
/// proposal, so the caller checks that.
pub(crate) fn verify_message(
    governance: &Governance,
    text: &str,
    signed: &SignedVote,
    purpose: SignaturePurpose,
) -> Result<VerifiedVote, Refusal> {
    let SignedVote { approver, ref key, ref evidence, .. } = *signed;
    let governance = governance.in_force()?;
    let user = governance.enrolled_with(approver, Role::Approver)?;
    let key = governance.signing_key(user, key, purpose)?;
    if !key.verify(text, evidence) {
        return ErrorCode::ApprovalSignature.refuse(reasons::vote_signature_invalid());
    }
    Ok(VerifiedVote {
        signed: signed.clone(),
        is_auto_approver: user.auto_approver,
        is_bulk: false,
    })
}
