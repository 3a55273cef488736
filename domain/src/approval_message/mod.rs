//! The texts that users and signers sign, and the check of their signatures. A signature always
//! covers the whole text as it is shown. All of them are built with the writer in `message.rs`.

mod approval;
mod attestations;
mod bulk_approval;
mod genesis;
pub(crate) mod governance;
mod message;
pub(crate) mod policy;
mod signer;

pub(crate) use approval::duration;
pub use approval::{approval, question};
pub use attestations::{
    attestation, client_status, evidence, list_read, ownership, personal_data, price, screening,
};
pub use bulk_approval::{ListedProposal, bulk_approval};
pub use genesis::{genesis, rollback};
pub(crate) use message::{Message, MessageValue, Phrase, phrase};
pub use policy::{PolicyDifference, policy_differences, policy_facts};
pub use signer::{
    abstention, backup, build_report, confirmation, drill, epoch_confirmation, offline_session,
    proof_of_possession, reserve_proof,
};

use crate::{
    Amount, Asset, Bytes, ErrorCode, Head, LogId, ProposalId, Refusal, State, Tokens, UserId,
    approval_key::VoteEvidence,
    labels::{LabelTarget, Labels},
    proposal::Votes,
};
use ed25519_dalek::{Signature, VerifyingKey};

#[derive(Clone, Copy, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Vote {
    Approve,
    Reject,
}

/// A vote on a proposal, and what shall prove that the approver gave it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SignedVote {
    pub vote: Vote,
    pub approver: UserId,
    /// The approver's public key.
    pub key: Bytes,
    pub evidence: VoteEvidence,
}

/// A vote whose signature was verified, over the proposal's statement and with a key that the
/// governance configuration lists for this user. Only this module creates one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct VerifiedVote {
    signed: SignedVote,
    is_auto_approver: bool,
    is_bulk: bool,
}

impl VerifiedVote {
    /// Whether the statement was about several proposals.
    pub(crate) const fn is_bulk(&self) -> bool {
        self.is_bulk
    }

    /// Returns the vote, and whether its approver is an auto-approver.
    pub(crate) fn into_parts(self) -> (SignedVote, bool) {
        (self.signed, self.is_auto_approver)
    }
}

/// What an approver's signature is bound to, besides the question itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProposalContext {
    pub log: LogId,
    pub proposal: ProposalId,
    /// The entry that opened the proposal. Its hash covers everything before.
    pub opened_at: Head,
}

/// What the server signs when it sends entries to a signer. No checkpoint begins like this, because a checkpoint's first
/// line is the log's name.
pub fn head(log: LogId, name_number: u32, head: Head) -> String {
    Message::titled("Strongroom log head, version 1")
        .line(phrase!("Log: {}", log))
        .line(phrase!("Name: {}", name_number))
        .line(phrase!("Entry: {}", head))
        .to_string()
}

/// Whether `key` is an Ed25519 public key that is not of small order (RFC 8032 §5.1.3).
pub fn is_public_key(key: &Bytes) -> bool {
    key.array()
        .and_then(|bytes| VerifyingKey::from_bytes(&bytes).ok())
        .is_some_and(|key| !key.is_weak())
}

/// Whether `signature` is one of `key` over exactly `text`. Refuses malleable signatures and keys
/// of small order.
pub fn verify(key: &Bytes, text: &str, signature: &Bytes) -> bool {
    let Some(key) = key.array().and_then(|bytes| VerifyingKey::from_bytes(&bytes).ok()) else {
        return false;
    };
    let Some(signature) = signature.array().map(|bytes| Signature::from_bytes(&bytes)) else {
        return false;
    };
    key.verify_strict(text.as_bytes(), &signature).is_ok()
}

/// Verifies a vote with a key that the governance configuration lists for this user.
pub(crate) fn verify_vote(
    state: &State,
    context: &ProposalContext,
    votes: &Votes,
    signed: &SignedVote,
) -> Result<VerifiedVote, Refusal> {
    let text = approval(state, context, votes, signed.vote, signed.approver);
    verify_message(state, &text, signed)
}

/// Verifies an approval of several proposals. `text` is their statement.
pub(crate) fn verify_bulk_approval(
    state: &State,
    text: &str,
    signed: &SignedVote,
) -> Result<VerifiedVote, Refusal> {
    Ok(VerifiedVote { is_bulk: true, ..verify_message(state, text, signed)? })
}

fn verify_message(state: &State, text: &str, signed: &SignedVote) -> Result<VerifiedVote, Refusal> {
    let SignedVote { approver, ref key, ref evidence, .. } = *signed;
    let user =
        state.governance.in_force()?.require_role(approver, crate::governance::Role::Approver)?;
    let Some(key) = user.approval_key(key) else {
        let reason = format!("{key} is not an approval key of {approver}");
        return ErrorCode::ApprovalKeyUnknown.refuse(reason);
    };
    if !key.verify(text, evidence) {
        let reason = "this key did not sign this vote on the proposal's present approval message";
        return ErrorCode::ApprovalSignature.refuse(reason);
    }
    Ok(VerifiedVote {
        signed: signed.clone(),
        is_auto_approver: user.auto_approver,
        is_bulk: false,
    })
}

/// What things were called when a proposal was opened.
#[derive(Clone, Copy)]
pub(crate) struct Names<'a> {
    labels: &'a Labels,
    /// The number of the last change of a label by then.
    last: Option<u64>,
}

impl Names<'_> {
    /// The id, and then the label. The id comes first, because a label can contain any words.
    pub(crate) fn id(self, what: LabelTarget) -> Phrase {
        phrase!("{}{}", what.id(), self.label(what))
    }

    /// The label as an addition to the id, if there is one.
    pub(crate) fn label(self, what: LabelTarget) -> Option<Phrase> {
        self.labels.after(self.last, what).map(|label| phrase!(", known as {}", label))
    }
}

/// Formats an amount for humans. The policy in force knows every token that was ever admitted.
pub(crate) fn quantity(state: &State, amount: Amount, asset: Asset) -> Phrase {
    let tokens = state.policy().map(|policy| &policy.tokens);
    Phrase::quantity(tokens.unwrap_or(&Tokens::default()), amount, asset)
}
