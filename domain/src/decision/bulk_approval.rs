//! Approvals of several transfers and book transfers with one signature.
//!
//! The signature covers the whole list. If one of the approvals can't count any more, it is left out, and the others
//! count. Only if a proposal is closed is the whole list refused: the state has forgotten what that proposal asked, so
//! nobody can write the signed text again. The approver then signs the rest. That list is shorter, so this ends.

use super::{
    DecisionResult, Events,
    proposal::{can_vote, proposal_context, record_vote},
};
use crate::{
    ErrorCode, Event, ProposalId, Refusal, State, Timestamp, UserId,
    approval_message::{self, ListedProposal, SignedVote, VerifiedVote},
    proposal::{ApprovedProposal, BookTransfer, BookedSums, Opened, Subject},
};
use std::collections::BTreeSet;

/// The most proposals that one signature can approve. Their events always fit into one entry.
pub const MAX_BULK_APPROVALS: usize = 100;

/// Refuses a proposal that is closed, or that can't be part of any list.
fn listed(state: &State, id: ProposalId) -> Result<ListedProposal<'_>, Refusal> {
    let opened = &state.proposal(id).votes_unless_closed()?.opened;
    let is_short =
        |book_transfer: &BookTransfer| book_transfer.accounts() <= BookTransfer::MAX_LISTED;
    if !matches!(opened.subject, Subject::Transfer(_))
        && !matches!(&opened.subject, Subject::BookTransfer(book_transfer) if is_short(book_transfer))
    {
        return ErrorCode::ProposalKind.refuse(format!(
            "only transfers, and book transfers of up to {} accounts, can be approved in bulk: vote on it alone",
            BookTransfer::MAX_LISTED
        ));
    }
    Ok(ListedProposal { context: proposal_context(state, id)?, opened })
}

/// Refuses if the user can't approve this proposal together with others now.
pub fn can_bulk_approve(
    state: &State,
    id: ProposalId,
    user: UserId,
    now: Timestamp,
) -> Result<(), Refusal> {
    listed(state, id)?;
    can_vote(state, id, user, now)
}

/// Returns the statement that approves these proposals, in this order.
pub fn bulk_approval_message(
    state: &State,
    proposals: &[ProposalId],
    approver: UserId,
) -> Result<String, Refusal> {
    if !(1..=MAX_BULK_APPROVALS).contains(&proposals.len()) {
        let count = proposals.len();
        let reason = format!("the list has {count} proposals: name 1 to {MAX_BULK_APPROVALS}");
        return ErrorCode::CountLimit.refuse(reason);
    }
    let mut seen = BTreeSet::new();
    let mut list = Vec::new();
    for &id in proposals {
        // All approvals are decided on the same state, so the second one wouldn't know of the first.
        if !seen.insert(id) {
            return ErrorCode::AlreadyVoted.refuse(format!("the list names proposal {id} twice"));
        }
        list.push(listed(state, id).map_err(|Refusal { code, reason }| {
            let advice = "Nothing is approved: sign the list again without it";
            Refusal::new(code, format!("proposal {id}: {reason}. {advice}"))
        })?);
    }
    Ok(approval_message::bulk_approval(state, &list, approver))
}

/// Records each approval of the list that counts. The events are those of single votes, one after the other.
pub(super) fn approve(
    state: &State,
    proposals: &[ProposalId],
    signed: &SignedVote,
    now: Timestamp,
) -> DecisionResult {
    let text = bulk_approval_message(state, proposals, signed.approver)?;
    let verified = approval_message::verify_bulk_approval(state, &text, signed)?;
    let mut booked = BookedSums::default();
    let approve_next = |id: &ProposalId| approve_one(state, *id, &verified, &mut booked, now).ok();
    Ok(proposals.iter().filter_map(approve_next).collect::<Events>())
}

/// Decides one approval on the state before the list. An approved transfer changes nothing that another approval
/// depends on, because its money and its part of each limit were reserved when it was requested. But a book transfer changes
/// balances, so `booked` has those that the list has carried out so far.
fn approve_one(
    state: &State,
    id: ProposalId,
    verified: &VerifiedVote,
    booked: &mut BookedSums,
    now: Timestamp,
) -> DecisionResult {
    let votes = state.proposal(id).votes_unless_closed()?;
    let events = record_vote(state, id, verified.clone(), now)?;
    if let Subject::BookTransfer(book_transfer) = &votes.opened.subject
        && events.any(|event| matches!(event, Event::Account(_)))
    {
        let Opened { initiator, quorums, .. } = &votes.opened;
        booked.add(
            state,
            &ApprovedProposal { id, initiator: *initiator, quorums, now },
            book_transfer,
        )?;
    }
    Ok(events)
}

/// Explains why an approval in a list didn't count. `state` is the log after that list.
pub fn why_left_out(state: &State, id: ProposalId, user: UserId, now: Timestamp) -> Refusal {
    let check = || {
        can_vote(state, id, user, now)?;
        let Opened { subject, initiator, quorums, .. } =
            &state.proposal(id).votes_unless_closed()?.opened;
        subject
            .question()
            .check(state, &ApprovedProposal { id, initiator: *initiator, quorums, now })
    };
    check().err().unwrap_or_else(|| {
        let reason = "it didn't fit the balances before the list, but does now: approve it again";
        Refusal::new(ErrorCode::BookTransferInvalid, reason)
    })
}
