//! Bulk approval: one signature approves a list of transfers and book transfers.
//!
//! The signature covers the whole list. An approval that is no longer valid is skipped, and the
//! others still count. The whole list is refused only if one of its proposals is closed: the state
//! no longer has that proposal's content, so the signed text can't be rendered for verification.
//! The approver then signs the remaining proposals. Each retry has a shorter list, so the process
//! terminates.

use super::proposal::{can_vote, proposal_context, record_vote};
use crate::{
    aggregates::approvals::{
        proposal::{BookTransfer, Opened, Subject},
        vote::{SignedVote, VerifiedVote, verify_bulk_approval},
    },
    rules::{
        DecisionResult, Events,
        approval_message::{self, ListedProposal},
        proposal_kinds::{ApprovedProposal, BookedSums},
    },
    state::{Event, State},
};
use std::collections::BTreeSet;
use strongroom_primitives::{ErrorCode, ProposalId, Refusal, Timestamp, UserId, reasons};

/// The maximum number of proposals in one bulk approval. Their events always fit in one log entry.
pub const MAX_BULK_APPROVALS: usize = 100;

/// Looks up a proposal for a bulk approval. Refuses one that is closed or must be voted on
/// individually.
fn listed(state: &State, id: ProposalId) -> Result<ListedProposal<'_>, Refusal> {
    let opened = &state.proposal(id).votes_unless_closed()?.opened;
    let is_short =
        |book_transfer: &BookTransfer| book_transfer.accounts() <= BookTransfer::MAX_LISTED;
    if !matches!(opened.subject, Subject::Transfer(_))
        && !matches!(&opened.subject, Subject::BookTransfer(book_transfer) if is_short(book_transfer))
    {
        return ErrorCode::ProposalKind
            .refuse(reasons::bulk_approval_kind_unsupported(BookTransfer::MAX_LISTED));
    }
    Ok(ListedProposal { context: proposal_context(state, id)?, opened })
}

/// Checks that `user` can include this proposal in a bulk approval now. A withdrawal that its
/// account no longer covers must be reviewed individually, so that the approver sees its warning.
pub fn can_bulk_approve(
    state: &State,
    id: ProposalId,
    user: UserId,
    now: Timestamp,
) -> Result<(), Refusal> {
    listed(state, id)?;
    can_vote(state, id, user, now)?;
    crate::rules::check_proposal_funded(state, id)
}

/// Returns the message that `approver` signs to approve these proposals, in this order.
///
/// # Errors
///
/// Refuses a list that is empty or too long, has a duplicate, or contains a proposal that is closed
/// or can't be approved in bulk.
pub fn bulk_approval_message(
    state: &State,
    proposals: &[ProposalId],
    approver: UserId,
) -> Result<String, Refusal> {
    if !(1..=MAX_BULK_APPROVALS).contains(&proposals.len()) {
        let count = proposals.len();
        return ErrorCode::CountLimit
            .refuse(reasons::bulk_approval_size_out_of_range(count, MAX_BULK_APPROVALS));
    }
    let mut seen = BTreeSet::new();
    let mut list = Vec::new();
    for &id in proposals {
        // All approvals are decided against the same state, so a duplicate would be counted twice.
        if !seen.insert(id) {
            return ErrorCode::AlreadyVoted.refuse(reasons::bulk_approval_duplicate(id));
        }
        list.push(listed(state, id).map_err(|Refusal { code, reason }| {
            Refusal::new(code, reasons::bulk_approval_blocked(id, reason))
        })?);
    }
    Ok(approval_message::bulk_approval(state, &list, approver))
}

/// Verifies the signature, and records each approval that is still valid. The events are those of
/// individual votes, in list order.
pub(in crate::rules) fn approve(
    state: &State,
    proposals: &[ProposalId],
    signed: &SignedVote,
    now: Timestamp,
) -> DecisionResult {
    let text = bulk_approval_message(state, proposals, signed.approver)?;
    let verified = verify_bulk_approval(&state.governance, &text, signed)?;
    let mut booked = BookedSums::default();
    let approve_next = |id: &ProposalId| approve_one(state, *id, &verified, &mut booked, now).ok();
    Ok(proposals.iter().filter_map(approve_next).collect::<Events>())
}

/// Decides one approval against the state before the list.
///
/// That is safe for transfers, whose funds and share of each limit were reserved when they were
/// requested. But an approved book transfer changes balances, so `booked` tracks those that earlier
/// items in the list have executed.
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
        let Opened { initiator, .. } = &votes.opened;
        booked.add(state, &ApprovedProposal { id, initiator: *initiator, now }, book_transfer)?;
    }
    Ok(events)
}

/// Explains why a bulk approval skipped proposal `id`. `state` must be the state after that bulk
/// approval.
pub fn explain_skipped(state: &State, id: ProposalId, user: UserId, now: Timestamp) -> Refusal {
    let check = || {
        can_vote(state, id, user, now)?;
        let Opened { subject, initiator, .. } = &state.proposal(id).votes_unless_closed()?.opened;
        subject.action().check(state, &ApprovedProposal { id, initiator: *initiator, now })
    };
    check().err().unwrap_or_else(|| {
        let reason = reasons::bulk_approval_balances_changed();
        Refusal::new(ErrorCode::BookTransferInvalid, reason)
    })
}
