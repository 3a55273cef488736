//! The lifecycle of proposals: opening, voting, cancellation and expiry.
//!
//! A *proposal* asks one or more quorums of approvers to approve a [`Subject`], such as a
//! withdrawal or a policy change. Its initiator can't vote (maker-checker). Votes are counted
//! against the current governance configuration, so a vote *lapses* if its approver loses the role
//! or the key that signed it, or is suspended. A proposal that too few users can still approve is *void*.
//!
//! What each kind of subject does once approved is in `proposal_kinds/`.

use crate::{
    aggregates::{
        approvals::{
            proposal::{self, Approvers, Opened, Proposal, ProposalEvent, Subject, Votes},
            vote::{SignedVote, VerifiedVote, Vote},
        },
        governance::{ActiveGovernance, UserChange},
        policy::Quorums,
        transfers::transfer::Command,
    },
    rules::{
        DecisionResult, Events,
        approval_message::{self, ProposalContext},
        mainnet,
        proposal_kinds::ApprovedProposal,
        transfers::request::reevaluate,
    },
    state::{Event, State, Stream},
};
use std::collections::BTreeSet;
use strongroom_primitives::{
    ErrorCode, ProposalId, Reason, Refusal, Role, Timestamp, UserId, reasons,
};
use uuid::Uuid;

/// The maximum number of open proposals per user, excluding transfers. Signers keep them all in
/// memory.
const MAX_OPEN_PROPOSALS: usize = 1_000;
/// The maximum number of open policy proposals per user. Each can take a MiB of memory.
const MAX_OPEN_POLICIES: usize = 10;
/// The maximum number of open recovery proposals per user. These reinstate suspended users, or
/// remove the officer who suspended them. Suspended approvers must find the genuine ones, which an
/// attacker or a hostile officer could otherwise bury among others.
const MAX_OPEN_RECOVERIES: usize = 5;

/// The ID, initiator (a user or the server) and expiry of a proposal that is about to be opened.
#[derive(Clone, Copy)]
pub(in crate::rules) struct NewProposal {
    pub(in crate::rules) id: ProposalId,
    pub(in crate::rules) initiator: UserId,
    pub(in crate::rules) expires_at: Timestamp,
}

/// Opens a proposal for `quorums` to vote on, after checking the initiator's role and open-proposal
/// limits.
pub(in crate::rules) fn open(
    state: &State,
    new_proposal: NewProposal,
    subject: Subject,
    quorums: Quorums,
    now: Timestamp,
) -> DecisionResult {
    let NewProposal { id, initiator, expires_at } = new_proposal;
    let governance = state.governance.in_force()?;
    governance.check_may_propose(initiator, &subject)?;
    check_open_count(state, initiator, &subject)?;
    let delay_s = delay_s(state, &subject)?;
    let policy_version = governance.policy.version;
    let last_label = state.labels.last_change();
    let value =
        if let Subject::BookTransfer(order) = &subject { order.value(state, now) } else { None };
    let opened = Opened {
        subject,
        initiator,
        is_signed: false,
        policy_version,
        last_label,
        value,
        quorums,
        delay_s,
        expires_at,
    };
    let lifetime_s = if let Subject::Transfer(transfer) = &opened.subject {
        state.transfer_lifetime_s(transfer.intent.wallet)?
    } else {
        governance.policy.proposal_lifetime_s
    };
    state.decide_proposal(id, proposal::Command::Open { opened, now, lifetime_s })
}

/// Returns the time between a proposal's approval and its effect, in seconds.
fn delay_s(state: &State, subject: &Subject) -> Result<u64, Refusal> {
    if let Subject::Transfer(transfer) = subject {
        return Ok(transfer.delay_s);
    }
    let veto_period_s = state.governance.in_force()?.quorums.policy_delay_s;
    Ok(if subject.action().needs_veto_period(state) { veto_period_s } else { 0 })
}

/// Refuses a proposal that would get a longer veto period if it were opened now. Otherwise a change
/// that was harmless when it was proposed could undo a later restriction without waiting.
fn check_delay(state: &State, opened: &Opened) -> Result<(), Refusal> {
    if delay_s(state, &opened.subject)? > opened.delay_s {
        return ErrorCode::PolicyDelay.refuse(reasons::veto_period_extended());
    }
    Ok(())
}

/// Enforces the per-user limits on open proposals. Transfers are exempt, because they have a
/// separate per-client limit.
fn check_open_count(state: &State, initiator: UserId, subject: &Subject) -> Result<(), Refusal> {
    if matches!(subject, Subject::Transfer(_)) {
        return Ok(());
    }
    let ids = (initiator, ProposalId(Uuid::nil()))..=(initiator, ProposalId(Uuid::max()));
    let open_proposals = state.open_proposals.range(ids);
    let is_policy = |subject: &Subject| matches!(subject, Subject::PolicyChange(_));
    let subjects = open_proposals.clone().filter_map(|(_, id)| state.proposal(*id).votes());
    let count = |is_counted: &dyn Fn(&Subject) -> bool| {
        subjects.clone().filter(|votes| is_counted(&votes.opened.subject)).count()
    };
    if open_proposals.count() >= MAX_OPEN_PROPOSALS {
        return ErrorCode::CountLimit
            .refuse(reasons::open_proposal_limit_reached(initiator, MAX_OPEN_PROPOSALS));
    }
    if is_policy(subject) && count(&is_policy) >= MAX_OPEN_POLICIES {
        return ErrorCode::CountLimit
            .refuse(reasons::open_policy_proposal_limit_reached(initiator, MAX_OPEN_POLICIES));
    }
    let governance = state.governance.in_force()?;
    if governance.is_recovery(subject)
        && count(&|subject| governance.is_recovery(subject)) >= MAX_OPEN_RECOVERIES
    {
        return ErrorCode::CountLimit
            .refuse(reasons::recovery_proposal_limit_reached(initiator, MAX_OPEN_RECOVERIES));
    }
    Ok(())
}

/// Validates `subject` and opens a proposal for it.
///
/// Refuses transfers, key ceremonies and key changes. They have their own commands, which also
/// start the transfer, key or change.
pub(in crate::rules) fn propose(
    state: &State,
    new_proposal: NewProposal,
    subject: Subject,
    now: Timestamp,
) -> DecisionResult {
    if matches!(subject, Subject::Transfer(_) | Subject::KeyCeremony(_) | Subject::ChangeKey(_)) {
        return ErrorCode::ProposalKind.refuse(reasons::proposal_kind_has_own_request());
    }
    let NewProposal { id, initiator, .. } = new_proposal;
    let quorums = subject.quorums(state)?;
    subject.action().check(state, &ApprovedProposal { id, initiator, now })?;
    open(state, new_proposal, subject, quorums, now)
}

/// Verifies a signed vote and records it.
pub(in crate::rules) fn vote(
    state: &State,
    id: ProposalId,
    signed: &SignedVote,
    now: Timestamp,
) -> DecisionResult {
    let votes = state.proposal(id).votes_unless_closed()?;
    // Checked before the signature, so that an initiator gets this refusal whichever key they used.
    if signed.approver == votes.opened.initiator {
        return ErrorCode::MakerChecker.refuse(reasons::initiator_cannot_vote());
    }
    let governance = state.governance.in_force()?;
    check_auto_approver(governance, &votes.opened.subject, signed.approver)?;
    check_current(governance, &votes.opened)?;
    let context = proposal_context(state, id)?;
    let verified = approval_message::verify_vote(state, &context, votes, signed)?;
    record_vote(state, id, verified, now)
}

/// Records a verified vote. If it decides the proposal, also executes or aborts the subject.
pub(in crate::rules) fn record_vote(
    state: &State,
    id: ProposalId,
    verified: VerifiedVote,
    now: Timestamp,
) -> DecisionResult {
    let votes = state.proposal(id).votes_unless_closed()?;
    let ((user, vote), key) = (verified.cast(), verified.key().clone());
    check_suspensions(state.governance.in_force()?, &votes.opened, user, vote)?;
    check_delay(state, &votes.opened)?;
    let approvers = approvers(state, votes)?;
    let events =
        state.decide_proposal(id, proposal::Command::Vote { vote: verified, approvers, now })?;
    let Opened { subject, initiator, .. } = &votes.opened;
    let action = subject.action();
    if events.any(|event| matches!(event, Event::Proposal(ProposalEvent::Rejected(_)))) {
        return Ok(events.and(action.on_abort(
            state,
            Command::Reject,
            &reasons::rejected_by_approvers(),
        )?));
    }
    if !events.any(|event| matches!(event, Event::Proposal(ProposalEvent::QuorumReached(_)))) {
        return Ok(events);
    }
    // Refusing the deciding vote leaves its approver free to vote with another key.
    mainnet::check_second_origin(state.governance.in_force()?, votes, Some((user, &key)))?;
    if votes.opened.has_veto_period() {
        return Ok(events);
    }
    let approved = ApprovedProposal { id, initiator: *initiator, now };
    let events = events.and(action.execute(state, &approved)?);
    Ok(if action.stays_approved() { events } else { events.and(fulfilled(id)) })
}

/// Refuses a suspended approver's vote, and the approval of what a suspended user requested: either
/// may come from a stolen device. Recovery proposals are exempt.
fn check_suspensions(
    governance: &ActiveGovernance,
    opened: &Opened,
    approver: UserId,
    vote: Vote,
) -> Result<(), Refusal> {
    governance.check_may_act_on(approver, &opened.subject)?;
    match blocking_suspension(governance, opened).filter(|_| vote == Vote::Approve) {
        Some(reason) => ErrorCode::UserSuspended.refuse(reason),
        None => Ok(()),
    }
}

/// Returns why a suspension keeps a proposal from taking effect, whatever its votes.
fn blocking_suspension(governance: &ActiveGovernance, opened: &Opened) -> Option<Reason> {
    let Opened { subject, initiator, .. } = opened;
    if governance.check_may_act_on(*initiator, subject).is_err() {
        return Some(reasons::initiator_suspended(*initiator));
    }
    // A change with a veto period is blocked while any officer is suspended, or one officer could
    // suspend the others to prevent their veto. An officer's own suspension doesn't block the
    // replacement of their stolen key.
    let has_veto = |officer: &UserId| {
        opened.has_veto_period()
            && !matches!(subject, Subject::Users(UserChange::AddKey { user, .. }) if user == officer)
    };
    governance.suspended_officers().find(has_veto).map(reasons::officer_cannot_veto)
}

/// Returns the event that closes a proposal whose approved action has been carried out.
pub(in crate::rules) fn fulfilled(id: ProposalId) -> Events {
    Events::one(Stream::Proposal(id), ProposalEvent::from(proposal::Fulfilled {}))
}

/// Voids a proposal that can no longer be carried out.
pub(in crate::rules) fn void(state: &State, id: ProposalId, reason: &Reason) -> DecisionResult {
    state.decide_proposal(id, proposal::Command::Void { reason: reason.clone() })
}

/// Returns whose votes count and which quorums apply under the current governance and policy.
fn approvers(state: &State, votes: &Votes) -> Result<Approvers, Refusal> {
    let governance = state.governance.in_force()?;
    let users = votes.opened.quorums.users();
    let eligible_approvers =
        users.into_iter().filter(|user| governance.can_approve(*user)).collect();
    Ok(Approvers {
        eligible_approvers,
        invalidated: invalidated(governance, votes),
        required: required(state, votes),
    })
}

/// Returns the users whose votes no longer count, because they are suspended, or have lost the
/// approver role or the key that they signed with.
fn invalidated(governance: &ActiveGovernance, votes: &Votes) -> BTreeSet<UserId> {
    let approved = votes.approvals.values().map(|vote| (vote.approver, &vote.key));
    let rejections = votes.rejections.values().map(|vote| (vote.approver, &vote.key));
    let invalidated = approved
        .chain(rejections)
        .filter(|(user, key)| !governance.counts(*user, key, &votes.opened.subject));
    invalidated.map(|(user, _)| user).collect()
}

/// Returns the users whose votes on a proposal still count, or `None` if it is closed.
pub fn counted_voters(state: &State, id: ProposalId) -> Option<BTreeSet<UserId>> {
    let votes = state.proposal(id).votes()?;
    let invalidated = invalidated(state.governance.in_force().ok()?, votes);
    let users = votes.approvals.keys().chain(votes.rejections.keys());
    Some(users.filter(|user| !invalidated.contains(user)).copied().collect())
}

/// Checks that `user` is eligible to approve the proposal at `now`. They may still lack an approval
/// key to sign with.
///
/// # Errors
///
/// Returns the reason why the user can't vote.
pub fn can_vote(
    state: &State,
    id: ProposalId,
    user: UserId,
    now: Timestamp,
) -> Result<(), Refusal> {
    let proposal = state.proposal(id);
    let Proposal::Open(votes) = proposal else { return proposal.not_open() };
    let governance = state.governance.in_force()?;
    check_auto_approver(governance, &votes.opened.subject, user)?;
    votes.check_approver(user, invalidated(governance, votes).contains(&user), now)?;
    governance.check_role(user, &[Role::Approver])?;
    check_suspensions(governance, &votes.opened, user, Vote::Approve)?;
    check_delay(state, &votes.opened)?;
    check_current(governance, &votes.opened)
}

/// Returns the quorums that the proposal would need if it were opened now, so that opening it early
/// escapes neither a stricter quorum nor a change of its groups.
///
/// Returns `None` if the subject would now be refused. In that case the signers or the final
/// approval report the refusal.
fn required(state: &State, votes: &Votes) -> Option<Quorums> {
    let subject = &votes.opened.subject;
    let Subject::Transfer(transfer) = subject else { return subject.quorums(state).ok() };
    let request = state.transfers.get(&transfer.intent.transfer)?.request()?;
    let decided = reevaluate(state, &request.intent, request).ok()?;
    decided.allowed().ok().cloned()
}

/// Whether a proposal can no longer reach or keep its quorum, because users or their keys have
/// changed since it was opened, or would now need a longer veto period.
///
/// An approved proposal needs its approvals to stay valid, and its initiator to stay active, until
/// it is carried out. The exception is a cancellation, whose transaction may be in flight.
pub fn is_void(state: &State, proposal: &Proposal) -> bool {
    void_reason(state, proposal).is_some()
}

/// Checks that the approval of a key ceremony or key change still stands. A compromised server
/// wouldn't close a [void](is_void) proposal, so signers call this before each round.
///
/// # Errors
///
/// [`ErrorCode::SignerQuorum`], with the reason why the proposal is void.
pub fn check_still_approved(state: &State, id: ProposalId) -> Result<(), Refusal> {
    let reason = void_reason(state, state.proposal(id));
    reason.map_or(Ok(()), |reason| ErrorCode::SignerQuorum.refuse(reason))
}

/// Returns why a proposal [is void](is_void).
pub(in crate::rules) fn void_reason(state: &State, proposal: &Proposal) -> Option<Reason> {
    let votes = proposal.votes()?;
    if let Err(refusal) = check_delay(state, &votes.opened) {
        return Some(refusal.reason);
    }
    let approvers = approvers(state, votes).ok()?;
    if matches!(proposal, Proposal::Open(_)) {
        return (!votes.can_be_approved(&approvers)).then(reasons::approvers_no_longer_eligible);
    }
    if matches!(votes.opened.subject, Subject::CancelOnChain(_)) {
        return None;
    }
    if !votes.is_approved(&approvers) {
        return Some(reasons::approvers_no_longer_eligible());
    }
    let governance = state.governance.in_force().ok()?;
    if let Err(refusal) = mainnet::check_second_origin(governance, votes, None) {
        return Some(refusal.reason);
    }
    blocking_suspension(governance, &votes.opened)
}

/// Refuses votes of auto-approvers on anything but transfers and book transfers.
fn check_auto_approver(
    governance: &ActiveGovernance,
    subject: &Subject,
    user: UserId,
) -> Result<(), Refusal> {
    if matches!(subject, Subject::Transfer(_) | Subject::BookTransfer(_))
        || !governance.is_auto_approver(user)
    {
        return Ok(());
    }
    ErrorCode::ApproverNotInGroup.refuse(reasons::auto_approver_not_eligible(user))
}

/// Refuses votes on a policy change whose base version, against which approvers compared it, is no
/// longer in force.
fn check_current(governance: &ActiveGovernance, opened: &Opened) -> Result<(), Refusal> {
    let version = governance.policy.version;
    let compared_version = opened.policy_version;
    if matches!(opened.subject, Subject::PolicyChange(_)) && version != compared_version {
        return ErrorCode::PolicyInvalid
            .refuse(reasons::policy_proposal_outdated(compared_version, version));
    }
    Ok(())
}

/// Returns the context that votes on a proposal are bound to: the log, the proposal, and the entry
/// that opened it.
///
/// # Errors
///
/// [`ErrorCode::ProposalNotOpen`] if the proposal is unknown or closed.
pub fn proposal_context(state: &State, id: ProposalId) -> Result<ProposalContext, Refusal> {
    let opened_at =
        state.opened_at.get(&id).copied().ok_or_else(|| {
            Refusal::new(ErrorCode::ProposalNotOpen, reasons::proposal_not_open(id))
        })?;
    Ok(ProposalContext { log: state.governance.in_force()?.log, proposal: id, opened_at })
}

/// Cancels a proposal at its initiator's request, and aborts any transfer, key ceremony or key
/// change that it was for.
pub(in crate::rules) fn cancel(state: &State, id: ProposalId, user: UserId) -> DecisionResult {
    let votes = state.proposal(id).votes_unless_closed()?;
    let events = state.decide_proposal(id, proposal::Command::Cancel { user })?;
    let action = votes.opened.subject.action();
    let cancel = Command::Cancel { user };
    Ok(events.and(action.on_abort(state, cancel, &reasons::canceled_by_initiator())?))
}

/// Expires a proposal that has timed out or is void, and aborts any transfer, key ceremony or key
/// change that it was for.
pub(in crate::rules) fn expire(state: &State, id: ProposalId, now: Timestamp) -> DecisionResult {
    let votes = state.proposal(id).votes_unless_closed()?;
    let reason = void_reason(state, state.proposal(id));
    let events =
        state.decide_proposal(id, proposal::Command::Expire { void: reason.clone(), now })?;
    let reason = reason.unwrap_or_else(reasons::not_approved_in_time);
    let action = votes.opened.subject.action();
    Ok(events.and(action.on_abort(state, Command::Expire, &reason)?))
}
