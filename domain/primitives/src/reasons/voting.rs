//! Reasons for refusing to open, vote on, cancel or expire a proposal.

use crate::{FreezeId, ProposalId, Reason, Timestamp, UserId};

crate::define_reasons! {
    proposal_not_found() =
        "the proposal doesn't exist, or was closed more than a week ago";
    proposal_wrong_state(state: &str) =
        "the proposal is {state}";
    proposal_voting_ended(expired_at: Timestamp) =
        "the proposal expired at {expired_at}",
        next "Submit a new proposal";
    initiator_cannot_vote() =
        "the initiator of a proposal can't vote on it";
    approver_not_eligible(user: UserId) =
        "user {user} is not in any of the proposal's approver groups";
    approver_already_voted(user: UserId) =
        "user {user} has already voted on the proposal";
    proposal_expiry_out_of_range(now: Timestamp, latest: Timestamp) =
        "the expiry time must be after {now} and no later than {latest}";
    quorum_depends_on_initiator() =
        "the quorum can't be reached without the initiator, who is not allowed to vote",
        next "Have a different user submit the proposal";
    proposal_id_taken() =
        "a proposal with this ID already exists";
    proposal_cancel_requires_initiator() =
        "only the initiator can cancel a proposal";
    proposal_not_expired(expires_at: Timestamp) =
        "the proposal is open until {expires_at}";
    approval_not_expired(expires_at: Timestamp) =
        "the approval is valid until {expires_at}";
    open_proposal_limit_reached(user: UserId, limit: usize) =
        "user {user} has reached the limit of {limit} open proposals",
        next "Cancel some of them first";
    open_policy_proposal_limit_reached(user: UserId, limit: usize) =
        "user {user} has reached the limit of {limit} open policy changes",
        next "Cancel some of them first";
    proposal_kind_has_own_request() =
        "transfers, key ceremonies and key changes can't be proposed directly",
        next "Request the operation itself, which opens its proposal";
    auto_approver_not_eligible(user: UserId) =
        "{user} is an auto-approver, which can vote only on transfers and book transfers";
    policy_proposal_outdated(base_version: u32, current_version: u32) =
        "the policy change is based on version {base_version}, but version {current_version} is \
         now in force",
        next "Propose it again, based on the current policy";
    proposal_not_open(proposal: ProposalId) =
        "proposal {proposal} is not open";
    proposal_has_no_veto_period() =
        "the proposal has no veto period";
    change_not_approved() =
        "the change has not reached its quorum";
    change_time_locked(until: Timestamp) =
        "the change is time-locked until {until}, so that any security officer can veto it";
    bulk_approval_kind_unsupported(limit: usize) =
        "only transfers, and book transfers with up to {limit} accounts, can be approved in bulk",
        next "Vote on this proposal individually";
    bulk_approval_size_out_of_range(count: usize, limit: usize) =
        "a bulk approval must list 1 to {limit} proposals, but this one lists {count}";
    bulk_approval_duplicate(proposal: ProposalId) =
        "the bulk approval lists proposal {proposal} twice";
    bulk_approval_blocked(proposal: ProposalId, cause: Reason) =
        "nothing was approved, because proposal {proposal} can't be included: {cause}",
        next "Sign the bulk approval again without it";
    bulk_approval_balances_changed() =
        "the book transfer was skipped, because the balances allow it only after the rest of the \
         bulk approval",
        next "Approve it again";
    unfreeze_count_out_of_range(count: usize, limit: usize) =
        "the proposal must list 1 to {limit} freezes, but lists {count}";
    unfreeze_not_in_force(freeze: FreezeId) =
        "freeze {freeze} is not in force",
        next "Remove it from the proposal";
}
