//! The human-readable messages that users, signers and services sign, and the verification of their
//! signatures.
//!
//! The main one is the *approval message*, which an approver signs to vote on a *proposal* (a
//! request that needs a quorum's approval). A signature always covers the whole text, exactly as
//! displayed. Verifiers render the text again from the log, so any change to the wording
//! invalidates existing signatures. All messages use the builder in `message.rs`, which escapes
//! untrusted strings.

mod approval;
mod attestations;
mod bulk_approval;
mod genesis;
pub(crate) mod governance;
mod halt;
mod message;
pub(crate) mod policy;
mod signer;

pub(crate) use approval::duration;
pub use approval::{approval, describe_action};
pub use attestations::{
    attestation, client_status, evidence, list_read, ownership, personal_data, price, screening,
};
pub use bulk_approval::{ListedProposal, bulk_approval};
pub use genesis::{genesis, rollback};
pub use halt::{halt, halt_drill, halt_receipt};
pub(crate) use message::{Message, MessageValue, Phrase, phrase};
pub use policy::{PolicyDifference, policy_differences, policy_facts};
pub use signer::{
    abstention, backup, build_report, ceremony_round, confirmation, drill, epoch_confirmation,
    offline_session, proof_of_possession, reserve_proof,
};

use crate::{
    Amount, Asset, Bytes, ErrorCode, Head, LogId, ProposalId, Refusal, State, Tokens, UserId,
    account::{AccountKind, ActiveAccount},
    approval_key::VoteEvidence,
    governance::{Role, SignaturePurpose},
    labels::LabelTarget,
    proposal::Votes,
    reasons,
};
use ed25519_dalek::{Signature, VerifyingKey};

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

    /// Returns whether the vote is part of a bulk approval.
    pub(crate) const fn is_bulk(&self) -> bool {
        self.is_bulk
    }

    /// Returns the vote, and whether its approver is an auto-approver.
    pub(crate) fn into_parts(self) -> (SignedVote, bool) {
        (self.signed, self.is_auto_approver)
    }
}

/// Binds an approver's signature to one proposal in one log, so that it can't be replayed
/// elsewhere.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProposalContext {
    /// The log that contains the proposal.
    pub log: LogId,
    /// The proposal being voted on.
    pub proposal: ProposalId,
    /// The entry that opened the proposal. Its hash commits to all earlier entries.
    pub opened_at: Head,
}

/// Returns the message that the server signs with the log's key when it sends entries to a signer.
///
/// `name_number` is the number in the log's origin (its name in checkpoints), which increases with
/// each rollback and each change of the log's keys. The message can't be mistaken for a checkpoint,
/// whose first line is the origin.
pub fn head(log: LogId, name_number: u32, head: Head) -> String {
    Message::titled("Strongroom log head, version 1")
        .line(phrase!("Log: {}", log))
        .line(phrase!("Name: {}", name_number))
        .line(phrase!("Entry: {}", head))
        .to_string()
}

/// Returns whether `key` is a valid Ed25519 public key (RFC 8032 §5.1.3) that is not of small
/// order.
pub fn is_public_key(key: &Bytes) -> bool {
    key.array()
        .and_then(|bytes| VerifyingKey::from_bytes(&bytes).ok())
        .is_some_and(|key| !key.is_weak())
}

/// Returns whether `signature` is `key`'s Ed25519 signature over exactly `text`. Rejects malleable
/// signatures and keys of small order.
pub fn verify(key: &Bytes, text: &str, signature: &Bytes) -> bool {
    let Some(key) = key.array().and_then(|bytes| VerifyingKey::from_bytes(&bytes).ok()) else {
        return false;
    };
    let Some(signature) = signature.array().map(|bytes| Signature::from_bytes(&bytes)) else {
        return false;
    };
    key.verify_strict(text.as_bytes(), &signature).is_ok()
}

/// Renders a proposal's approval message, and verifies the vote's signature over it.
pub(crate) fn verify_vote(
    state: &State,
    context: &ProposalContext,
    votes: &Votes,
    signed: &SignedVote,
) -> Result<VerifiedVote, Refusal> {
    let text = approval(state, context, votes, signed.vote, signed.approver);
    verify_message(state, &text, signed, SignaturePurpose::for_subject(&votes.opened.subject))
}

/// Verifies a vote's signature over `text`, the message of a bulk approval.
pub(crate) fn verify_bulk_approval(
    state: &State,
    text: &str,
    signed: &SignedVote,
) -> Result<VerifiedVote, Refusal> {
    let verified = verify_message(state, text, signed, SignaturePurpose::General)?;
    Ok(VerifiedVote { is_bulk: true, ..verified })
}

/// Checks that the voter has the approver role, that the key is enrolled for them and may sign for
/// `purpose`, and that it signed `text`. Whether a suspension excludes the vote depends on the
/// proposal, so the caller checks that.
fn verify_message(
    state: &State,
    text: &str,
    signed: &SignedVote,
    purpose: SignaturePurpose,
) -> Result<VerifiedVote, Refusal> {
    let SignedVote { approver, ref key, ref evidence, .. } = *signed;
    let governance = state.governance.in_force()?;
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

/// Resolves labels (display names) as they were when a proposal was opened, so that a later rename
/// doesn't change its approval message.
#[derive(Clone, Copy)]
pub(crate) struct LabelResolver<'a> {
    state: &'a State,
    /// The sequence number of the last label change before the proposal was opened.
    last: Option<u64>,
}

impl LabelResolver<'_> {
    /// Renders an ID followed by its [`house_mark`], if any, and its label. The label comes last,
    /// because its wording is arbitrary.
    pub(crate) fn id(self, what: LabelTarget) -> Phrase {
        let account = match what {
            LabelTarget::Account(id) => self.state.active_account(id).ok(),
            LabelTarget::Wallet(_) | LabelTarget::Signer(_) | LabelTarget::Client(_) => None,
        };
        let mark = account.and_then(|account| house_mark(self.state, account));
        phrase!("{}{}{}", what.id(), mark, self.label(what))
    }

    /// Renders the label as a suffix for the ID, or returns `None` if there is no label.
    pub(crate) fn label(self, what: LabelTarget) -> Option<Phrase> {
        self.state.labels.after(self.last, what).map(|label| phrase!(", known as {}", label))
    }
}

/// Whether a quorum has confirmed a house account, by making an account of the same client a gas
/// station. The kind alone proves nothing, because any initiator can create a house client.
pub(crate) fn is_confirmed_house(state: &State, account: &ActiveAccount) -> bool {
    let stations = state.policy().into_iter().flat_map(|policy| policy.gas_station.values());
    let mut named = stations.filter_map(|station| state.active_account(station.account).ok());
    account.kind == AccountKind::House && named.any(|named| named.client == account.client)
}

/// Returns the suffix for a house account's ID, or `None` for a client account. It must follow the
/// ID directly, where no label can stand.
pub(crate) fn house_mark(state: &State, account: &ActiveAccount) -> Option<&'static str> {
    match account.kind {
        AccountKind::Client => None,
        AccountKind::House if is_confirmed_house(state, account) => Some(" (HOUSE ACCOUNT)"),
        AccountKind::House => Some(" (UNCONFIRMED: no quorum approved it as a house account)"),
    }
}

const CLIENT_FUNDS_MARK: &str = " (A CLIENT'S FUNDS, not a house account)";

/// Like [`house_mark`], for an account that pays the institution's costs, where a client account is
/// the exception.
pub(crate) fn cost_bearer_mark(state: &State, account: &ActiveAccount) -> Option<&'static str> {
    house_mark(state, account).or(Some(CLIENT_FUNDS_MARK))
}

/// Like [`cost_bearer_mark`], in the policy that makes the account a gas station.
const fn gas_station_mark(account: &ActiveAccount) -> &'static str {
    match account.kind {
        AccountKind::Client => CLIENT_FUNDS_MARK,
        AccountKind::House => " (YOU CONFIRM that its client is the institution itself)",
    }
}

/// Renders an amount with its unit. The current policy suffices, because it lists every token that
/// was ever admitted.
pub(crate) fn quantity(state: &State, amount: Amount, asset: Asset) -> Phrase {
    let tokens = state.policy().map(|policy| &policy.tokens);
    Phrase::quantity(tokens.unwrap_or(&Tokens::default()), amount, asset)
}
