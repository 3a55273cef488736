//! The human-readable messages that users, signers and services sign, and the verification of their
//! signatures.
//!
//! The main one is the *approval message*, which an approver signs to vote on a *proposal* (a
//! request that needs a quorum's approval). A signature always covers the whole text, exactly as
//! displayed. Verifiers render the text again from the log, so any change to the wording
//! invalidates existing signatures. All messages use the builder in `aggregates/approvals/message/`,
//! which escapes untrusted strings.

mod approval;
mod attestations;
mod bulk_approval;

pub use crate::aggregates::approvals::{
    message::{
        PolicyDifference, abstention, backup, build_report, ceremony_round, confirmation, drill,
        epoch_confirmation, exposure_differences, genesis, halt, halt_drill, halt_receipt, head,
        offline_session, policy_differences, policy_facts, proof_of_possession, reserve_proof,
        rollback,
    },
    signature::{is_public_key, verify},
    vote::{SignedVote, VerifiedVote, Vote},
};
pub(crate) use approval::value_line;
pub use approval::{UNSIGNED_ORDER_MARK, approval, describe_action};
pub use attestations::{
    attestation, client_status, evidence, gate_event, list_read, order, ownership, personal_data,
    price, scans, screening,
};
pub use bulk_approval::{ListedProposal, bulk_approval};

use crate::{
    aggregates::{
        approvals::{
            message::{CLIENT_FUNDS_MARK, Phrase, phrase},
            proposal::Votes,
            vote::verify_message,
        },
        governance::SignaturePurpose,
        ledger::account::{AccountKind, ActiveAccount},
    },
    state::State,
};
use strongroom_primitives::{
    Amount, Asset, ClientId, Head, LabelTarget, LogId, Pool, ProposalId, Refusal, Tokens,
};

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

/// Renders a proposal's approval message, and verifies the vote's signature over it.
pub(crate) fn verify_vote(
    state: &State,
    context: &ProposalContext,
    votes: &Votes,
    signed: &SignedVote,
) -> Result<VerifiedVote, Refusal> {
    let text = approval(state, context, votes, signed.vote, signed.approver);
    verify_message(
        &state.governance,
        &text,
        signed,
        SignaturePurpose::for_subject(&votes.opened.subject),
    )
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

    /// Renders an entity's label, or else its ID. The label is always quoted, so that it can't pass
    /// for an ID. The message must also have the ID among its identifiers, because labels aren't unique.
    pub(crate) fn name(self, what: LabelTarget) -> Phrase {
        let label = self.state.labels.after(self.last, what);
        label.map_or_else(|| phrase!("{}", what.id()), |label| Phrase::quoted(label.as_str()))
    }

    /// Describes a pool, or returns `None` for the omnibus pool, which needs no mention.
    pub(crate) fn pool(self, pool: Pool) -> Option<Phrase> {
        match pool {
            Pool::Omnibus => None,
            Pool::House => Some(phrase!("house: only the institution's own funds")),
            Pool::Dedicated(client) => {
                Some(phrase!("dedicated to client {}", self.id(LabelTarget::Client(client))))
            }
        }
    }

    /// Renders the label as a suffix for the ID, or returns `None` if there is no label.
    pub(crate) fn label(self, what: LabelTarget) -> Option<Phrase> {
        self.state.labels.after(self.last, what).map(|label| phrase!(", known as {}", label))
    }
}

/// Whether a quorum has confirmed that a house account really holds the institution's own funds.
///
/// It has if the policy names an account of the same client as a gas station, which pays network
/// fees, or if it is the house pool's own. The account's kind alone proves nothing, because any initiator can create a house client.
pub(crate) fn is_confirmed_house(state: &State, account: &ActiveAccount) -> bool {
    let stations = state.policy().into_iter().flat_map(|policy| policy.gas_station.values());
    let mut named = stations.filter_map(|station| state.active_account(station.account).ok());
    account.kind == AccountKind::House
        && (account.client == ClientId::house_pool()
            || named.any(|named| named.client == account.client))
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

/// Like [`house_mark`], for an account that pays the institution's costs, where a client account is
/// the exception.
pub(crate) fn cost_bearer_mark(state: &State, account: &ActiveAccount) -> Option<&'static str> {
    house_mark(state, account).or(Some(CLIENT_FUNDS_MARK))
}

/// Renders an amount with its unit. The current policy suffices, because a token that is in use is
/// never removed from it.
pub(crate) fn quantity(state: &State, amount: Amount, asset: Asset) -> Phrase {
    let tokens = state.policy().map(|policy| &policy.tokens);
    Phrase::quantity(tokens.unwrap_or(&Tokens::default()), amount, asset)
}
