//! `/approvals`: the list of open proposals, and a page for each with its approval message.
//!
//! A *proposal* is a request that a quorum must approve, such as a withdrawal or a policy change.
//! Its *approval message* is the text that an approver signs with a passkey to vote on it. The
//! askama templates of these pages call the helper functions in this file.

pub(super) mod approval_message;
pub(super) mod bulk_approval;
pub(super) mod queue;

use std::{cmp::Reverse, collections::BTreeMap};

use askama::Template;
use serde::Serialize;
use sha2::{Digest as _, Sha256};
use strongroom_api::{
    failure::ApiError,
    names::UserNames,
    op::Op,
    rest::{Id, Problem},
};
use strongroom_domain::{
    AccountId, ClientId, ErrorCode, ProposalId, Refusal, State, UserId,
    approval_message::Vote,
    deposit::HeldOutcome,
    freeze::FreezeScope,
    governance::{ServiceAccount, User, UserChange},
    policy::Label,
    proposal::{ProposedScreening, ProposedTransfer, Subject, TransferAnomaly, Unfreeze},
    screening::ScreeningCheck,
};
use strongroom_projections::{ApprovalState, ProposalRow, TransferRow, VoteRow};

use crate::{
    approvals::approval_message::{TransferFacts, summary},
    escape::{Markup, markup},
    format::{self, full_amount, time_left, words},
    frame::{Page, PageContext},
    list::{ListFilter, Listing},
    security::freezes::FreezeNotice,
    transfers::{calls, withdrawals::destination_name},
};

const FILTERS: &[ListFilter] = &[
    ListFilter::Search("Client, address or ID"),
    ListFilter::Column(ProposalRow::kind.name),
    ListFilter::ColumnWithDefault(ProposalRow::state.name, ApprovalState::Pending.name()),
    ListFilter::ORDER,
];

#[derive(Template)]
#[template(path = "approvals.html")]
struct Approvals<'a> {
    context: &'a PageContext,
    listing: &'a Listing<ProposalRow>,
    /// The proposals awaiting this user's vote, largest first.
    mine: Vec<&'a ProposalRow>,
    others: Vec<&'a ProposalRow>,
    earliest_expiry: Option<Markup>,
    /// The number of key shares whose backup is overdue for a recovery drill.
    overdue: usize,
}

pub(super) async fn list(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list::<ProposalRow>(FILTERS).await?;
    let is_shown = |row: &&ProposalRow| listing.is_narrowed || !context.waits_for_me(row.proposal);
    let others: Vec<_> = listing.rows.iter().filter(is_shown).collect();
    let mine = largest_first(&context);
    let earliest_expiry = mine.iter().map(|proposal| proposal.expires_at).min();
    let earliest_expiry = earliest_expiry.map(|until| time_left(until, context.now));
    let (overdue, _missing) = context.application.backup_counts();
    let page =
        Approvals { context: &context, listing: &listing, mine, others, earliest_expiry, overdue };
    context.page("Approvals", &page)
}

/// Returns the proposals awaiting this user's vote, by descending value. Those without a value come
/// last.
pub(super) fn largest_first(context: &PageContext) -> Vec<&ProposalRow> {
    let mut rows = context.proposals_awaiting_vote();
    rows.sort_by_key(|row| (Reverse(row.value), row.position));
    rows
}

/// Returns the proposed transfer, or `None` if the proposal isn't a withdrawal.
const fn proposed_transfer(proposal: &ProposalRow) -> Option<&ProposedTransfer> {
    if let Subject::Transfer(transfer) = &proposal.subject { Some(transfer) } else { None }
}

/// Renders the function and values of a proposed call. Returns `None` for other proposals.
fn call_facts(context: &PageContext, proposal: &ProposalRow) -> Option<Markup> {
    let intent = &proposed_transfer(proposal)?.intent;
    Some(calls::facts(context, intent.call.as_ref()?, intent.network))
}

/// Describes a change of users by named facts, for a closed proposal, which has no approval message
/// anymore. Empty for other proposals.
fn changed_rights(context: &PageContext, proposal: &ProposalRow) -> Vec<(&'static str, String)> {
    let Subject::Users(change) = &proposal.subject else { return Vec::new() };
    let mut facts = vec![("Change", words(change.name()))];
    facts.extend(change.user().map(|user| ("User", context.name(user))));
    let (roles, groups) = match change {
        UserChange::Enroll(User { roles, groups, .. })
        | UserChange::ChangeRights { roles, groups, .. } => (roles, Some(groups)),
        UserChange::EnrollServiceAccount(ServiceAccount { roles, .. }) => (roles, None),
        UserChange::RenewServiceAccounts { service_accounts, expires_at } => {
            facts.extend(service_accounts.iter().map(|id| ("Service account", context.name(*id))));
            facts.push(("Valid until", format!("{:.10}", expires_at.to_string())));
            return facts;
        }
        UserChange::Remove { .. }
        | UserChange::AddKey { .. }
        | UserChange::RemoveKey { .. }
        | UserChange::Invite { .. }
        | UserChange::RemoveServiceAccount { .. }
        | UserChange::ChangeQuorums(_)
        | UserChange::ChangeWitnesses(_)
        | UserChange::ChangeBuilds { .. }
        | UserChange::ChangeApprovalOrigins { .. }
        | UserChange::ChangeLogKeys { .. }
        | UserChange::ChangeProtocolVersion { .. } => return facts,
    };
    let roles: Vec<_> = roles.iter().map(|role| role.title()).collect();
    let groups: Vec<_> = groups.into_iter().flatten().map(Label::as_str).collect();
    for (name, items) in [("Roles", roles), ("Groups", groups)] {
        facts.extend((!items.is_empty()).then(|| (name, items.join(", "))));
    }
    facts
}

/// Lists a withdrawal's anomalies. Empty for other proposals.
pub(super) fn unusual(proposal: &ProposalRow) -> String {
    let facts = proposed_transfer(proposal).into_iter().flat_map(|transfer| &transfer.unusual);
    let words = facts.map(|fact| match fact {
        TransferAnomaly::FirstWithdrawal => "first withdrawal there",
        TransferAnomaly::LargestAmount { .. } => "largest so far",
        TransferAnomaly::NewDestination { .. } => "new address",
    });
    words.collect::<Vec<_>>().join(", ")
}

/// Returns the freezes that block the funds which a proposal would move.
pub(super) fn freezes(context: &PageContext, proposal: &ProposalRow) -> Vec<FreezeNotice> {
    let scopes = context.state(|ledger| {
        let votes = ledger.proposals.get(&proposal.proposal)?.votes()?;
        Some(freeze_scopes(ledger, &votes.opened.subject))
    });
    context.freezes(&scopes.unwrap_or_default())
}

/// Returns the freeze scopes that would block a withdrawal or book transfer. Empty for other
/// proposals.
fn freeze_scopes(ledger: &State, subject: &Subject) -> Vec<FreezeScope> {
    let owner = |account: &AccountId| -> Option<ClientId> {
        Some(ledger.accounts.get(account)?.active().ok()?.client)
    };
    let mut scopes = Vec::new();
    if let Subject::Transfer(ProposedTransfer { intent, .. }) = subject {
        let payers = intent.account.iter().chain(&intent.fee_account);
        scopes.extend(payers.filter_map(owner).map(FreezeScope::Client));
        scopes.push(FreezeScope::Wallet(intent.wallet));
        scopes.push(FreezeScope::Destination {
            network: intent.network(),
            address: intent.destination.clone(),
        });
        scopes.push(FreezeScope::Everything);
    } else if let Subject::BookTransfer(book_transfer) = subject {
        scopes.extend(book_transfer.from.keys().filter_map(owner).map(FreezeScope::Client));
        scopes.push(FreezeScope::Everything);
    }
    scopes
}

/// The most users that are listed by name.
const MAX_NAMES: usize = 4;

/// Returns the names of the approvers who can still vote, or `None` if any has no name or there are
/// too many.
pub(super) fn missing_approvers(names: &UserNames, proposal: &ProposalRow) -> Option<String> {
    let has_voted = |id: UserId| counted_votes(proposal).any(|vote| vote.approver == id);
    let missing = proposal.group.iter().filter(|id| **id != proposal.initiator && !has_voted(**id));
    let users = missing.map(|id| names.get(id).map(Label::as_str));
    let users: Vec<_> = users.collect::<Option<_>>()?;
    (1..=MAX_NAMES).contains(&users.len()).then(|| users.join(", "))
}

/// A button that sends a request without any input.
struct Button {
    /// The API path of the request.
    path: String,
    /// The button's label.
    does: &'static str,
    /// The message shown on success.
    done: &'static str,
}

/// Returns the action available to this user, if any. A security officer can veto an approved
/// change until it comes into force, and an initiator can cancel their open proposal.
fn button(proposal: &ProposalRow, me: UserId, is_officer: bool) -> Option<Button> {
    let ProposalRow { proposal: id, subject, initiator, .. } = proposal;
    let can_be_vetoed = matches!(
        subject,
        Subject::PolicyChange(_) | Subject::Users(_) | Subject::Signers(_) | Subject::Rotate(_)
    );
    // A withdrawal's button is on its own page.
    let can_be_canceled = !matches!(subject, Subject::Transfer(_));
    match proposal.state {
        ApprovalState::Approved => (can_be_vetoed && is_officer).then(|| Button {
            path: format!("/api/v1/approvals/{id}/veto"),
            does: "Veto this change",
            done: "Vetoed. The change won’t come into force.",
        }),
        ApprovalState::Pending => (can_be_canceled && *initiator == me).then(|| Button {
            path: format!("/api/v1/approvals/{id}/cancel"),
            does: "Cancel this proposal",
            done: "Canceled. Voting is closed.",
        }),
        ApprovalState::Rejected
        | ApprovalState::Expired
        | ApprovalState::Canceled
        | ApprovalState::Completed
        | ApprovalState::Failed
        | ApprovalState::Vetoed => None,
    }
}

/// Returns `true` if the proposal would add an approval key for `user`.
fn adds_key(proposal: &ProposalRow, owner: UserId) -> bool {
    matches!(proposal.subject, Subject::Users(UserChange::AddKey { user, .. }) if user == owner)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other kinds' names read well as they are")]
pub(super) fn title(proposal: &ProposalRow) -> String {
    match &proposal.subject {
        Subject::Transfer(ProposedTransfer { intent, known_as, .. }) => match &intent.call {
            Some(call) => format!("Call {} of {known_as}", call.function.name()),
            None => format!("Pay {known_as}"),
        },
        Subject::BookTransfer(order) => format!("Book transfer {}", order.external_id),
        Subject::Unfreeze(Unfreeze { freezes }) => match freezes.first() {
            _ if freezes.len() > 1 => format!("Lift {} freezes", freezes.len()),
            Some(freeze) if freeze.is_halt() => "Lift an emergency halt".to_owned(),
            Some(_) | None => "Lift a freeze".to_owned(),
        },
        Subject::Screening(ProposedScreening { check: ScreeningCheck::Lists, .. }) => {
            "Release from a sanctions hold".to_owned()
        }
        Subject::Screening(_) => "Release after compliance review".to_owned(),
        Subject::HoldDeposit(hold) => match hold.ending {
            HeldOutcome::Returned => "Return a deposit".to_owned(),
            HeldOutcome::Seized => "Seize a deposit".to_owned(),
        },
        Subject::Users(_) => "Change of users".to_owned(),
        Subject::Reinstate(_) => "Reinstate suspended users".to_owned(),
        subject => words(subject.name()),
    }
}

/// Returns a proposal's votes, without those that have lapsed.
fn counted_votes(proposal: &ProposalRow) -> impl Iterator<Item = &VoteRow> {
    proposal.votes.iter().filter(|vote| !has_lapsed(proposal, vote))
}

fn has_lapsed(proposal: &ProposalRow, vote: &VoteRow) -> bool {
    proposal.lapsed_voters.contains(&vote.approver)
}

/// Summarizes the approvals so far, such as `1 of 2 approved.`
pub(super) fn approval_count(proposal: &ProposalRow) -> String {
    // An approver whose key was replaced can vote twice, and only their last vote counts.
    let last_votes: BTreeMap<_, _> =
        counted_votes(proposal).map(|vote| (vote.approver, vote.vote)).collect();
    let approvals = last_votes.values().filter(|vote| **vote == Vote::Approve).count();
    format!("{approvals} of {} approved.", proposal.approvals_needed)
}

#[derive(Template)]
#[template(path = "approval.html")]
struct Approval<'a> {
    context: &'a PageContext,
    row: &'a ProposalRow,
    /// `None` unless this user has voted and can't vote again.
    my_vote: Option<Vote>,
    queue: ApproverQueue,
    /// The facts of an open withdrawal. If `None`, the page shows the approval message's summary
    /// instead.
    facts: Option<TransferFacts>,
    /// The client's other withdrawals.
    earlier: Option<Vec<TransferRow>>,
    /// Why this user can't vote.
    hint: Option<String>,
    /// Why the withdrawal's account can't fund it now.
    warning: Option<&'a str>,
    /// The path of the proposal's page on the compliance server, if votes are cast there.
    review_path: Option<String>,
    /// The approval message. Empty if voting has closed.
    message: &'a str,
    /// The users in the approval message who have a name.
    named: Vec<(&'a UserId, &'a Label)>,
    /// Empty if this user can't vote here.
    forms: Vec<Form<'a>>,
    /// What a proposed policy changes. Empty for other proposals.
    differences: Markup,
    /// The passkeys with which the user can sign, as JSON.
    passkeys: String,
}

/// The grammatical object of `You approved …`: an amount and its destination, or a title.
#[derive(Template)]
#[template(
    ext = "html",
    source = r"{% if let Some(amount) = amount %} <b>{{ amount }}</b> to {{ name }}.{% else %}: <b>{{ name }}</b>{% endif %}"
)]
struct VoteObject {
    amount: Option<Markup>,
    /// The name of a withdrawal's destination, or the title of another proposal.
    name: String,
}

/// Renders the object of the sentence that starts with `You approved`.
fn vote_object(context: &PageContext, proposal: &ProposalRow) -> Markup {
    markup(&match proposed_transfer(proposal).filter(|transfer| transfer.intent.call.is_none()) {
        Some(ProposedTransfer { intent, known_as, .. }) => VoteObject {
            amount: Some(full_amount(&context.tokens, intent.amount, intent.asset)),
            name: known_as.to_string(),
        },
        None => VoteObject { amount: None, name: title(proposal) },
    })
}

/// A proposal's position among those awaiting this user's vote.
struct ApproverQueue {
    /// One-based. `None` if the proposal isn't in the queue.
    place: Option<usize>,
    count: usize,
    /// The length of the queue without this proposal.
    others: usize,
    /// The ID of the next proposal. It wraps around, because the user may have skipped earlier
    /// ones.
    next: Option<ProposalId>,
}

impl ApproverQueue {
    fn new(context: &PageContext, proposal: &ProposalRow) -> Self {
        let id = proposal.proposal;
        let ids: Vec<_> = largest_first(context).into_iter().map(|row| row.proposal).collect();
        let place = ids.iter().position(|other| *other == id).map(|index| index.saturating_add(1));
        let following = ids.iter().skip(place.unwrap_or_default()).chain(&ids);
        let count = context.awaiting_vote.len();
        Self {
            place,
            count,
            others: count.saturating_sub(usize::from(context.waits_for_me(id))),
            next: following.copied().find(|other| *other != id),
        }
    }
}

/// The most withdrawals that are read to show a client's usual activity.
const MAX_EARLIER: u32 = 6;

/// Returns the client's other recent withdrawals, or `None` if the proposal is no client's withdrawal
/// or the user may not read them.
async fn earlier_payments(
    context: &PageContext,
    proposal: &ProposalRow,
) -> Result<Option<Vec<TransferRow>>, ApiError> {
    let Some(client) =
        proposal.transaction.and(proposal.client).filter(|_| context.may(Op::ReadTransfers))
    else {
        return Ok(None);
    };
    let filter = TransferRow::client.equals(client);
    let mut rows: Vec<TransferRow> = context.newest(filter, MAX_EARLIER).await?;
    rows.retain(|row| Some(row.transaction) != proposal.transaction);
    Ok(Some(rows))
}

/// A vote that the user can sign here. Approving and rejecting have different messages, so a
/// signature is bound to its vote.
pub(super) struct Form<'a> {
    vote: Vote,
    pub(super) text: &'a str,
    pub(super) sha256: String,
}

impl<'a> Form<'a> {
    pub(super) fn new(vote: Vote, text: &'a str) -> Self {
        let sha256 = hex::encode(Sha256::digest(text.as_bytes()));
        Self { vote, text, sha256 }
    }
}

/// Serializes the passkeys with which a user can sign, for the page's script.
pub(super) fn passkeys_json(passkeys: &impl Serialize) -> Result<String, ApiError> {
    serde_json::to_string(passkeys).map_err(|error| ApiError::Corrupt(error.to_string()))
}

/// Marks the voter's name if the voter is an auto-approver.
pub(super) fn voter(vote: &VoteRow, name: String) -> String {
    if vote.auto_approver { format!("{name} (an auto-approver)") } else { name }
}

/// Explains to the current user why they can't vote.
fn why_not_allowed(context: &PageContext, refusal: &Refusal) -> String {
    let hints = [
        (ErrorCode::MakerChecker, "You requested this, so another approver must vote."),
        (ErrorCode::ApproverNotInGroup, "You are not among those who can vote."),
        (ErrorCode::RoleMissing, "Only approvers can vote."),
        (ErrorCode::AlreadyVoted, "You have voted."),
    ];
    let hint = hints.iter().find(|(code, _)| *code == refusal.code);
    hint.map_or_else(
        || format!("You can’t vote: {}.", context.presenter.message(&refusal.reason)),
        |(_, hint)| (*hint).to_owned(),
    )
}

/// Explains why the user can't vote. Returns `None` if they can, or if they only lack a passkey.
fn hint(context: &PageContext, id: ProposalId, has_passkey: bool) -> Option<String> {
    let me = context.me();
    match context.application.can_vote(&context.caller, id) {
        Err(refusal) => Some(why_not_allowed(context, &refusal)),
        Ok(()) if !has_passkey && context.proposals.iter().any(|other| adds_key(other, me)) => {
            Some(
                "Others must approve your new approval key first. Then reload this page."
                    .to_owned(),
            )
        }
        Ok(()) => None,
    }
}

fn last_vote(proposal: &ProposalRow, user: UserId) -> Option<Vote> {
    Some(proposal.votes.iter().rfind(|vote| vote.approver == user)?.vote)
}

pub(super) async fn proposal(
    context: PageContext,
    Id(id): Id<ProposalId>,
) -> Result<Page, Problem> {
    let application = &context.application;
    let caller = &context.caller;
    let to_approve = application.vote_request(caller, id, caller.user, Vote::Approve).await?;
    let to_reject = application.vote_request(caller, id, caller.user, Vote::Reject).await?;
    let proposal = &to_approve.proposal;
    let earlier = earlier_payments(&context, proposal).await?;
    // A form is offered only if its vote would count, so that no approver signs in vain.
    let passkeys = application.passkeys_to_use(caller);
    let hint = hint(&context, id, !passkeys.is_empty());
    let review_path = crate::compliance::screenings::review_path(&context, id);
    let can_sign = hint.is_none() && review_path.is_none() && !passkeys.is_empty();
    let forms = match (&to_approve.approval_message, &to_reject.approval_message) {
        (Some(approve), Some(reject)) if can_sign => {
            vec![Form::new(Vote::Approve, approve), Form::new(Vote::Reject, reject)]
        }
        _ => Vec::new(),
    };
    // The facts come from the approval message rather than the projection, because the browser
    // checks them against it.
    let approval_message = to_approve.approval_message.as_deref().unwrap_or_default();
    let named = context.names.iter().filter(|(id, _)| approval_message.contains(&id.to_string()));
    let approval = Approval {
        context: &context,
        row: proposal,
        my_vote: last_vote(proposal, context.me()).filter(|_| hint.is_some()),
        queue: ApproverQueue::new(&context, proposal),
        facts: TransferFacts::read(approval_message),
        earlier,
        hint,
        warning: to_approve.warning.as_ref().map(|reason| reason.message.as_str()),
        review_path,
        message: approval_message,
        named: named.collect(),
        forms,
        differences: crate::policy::proposal_differences(&context, proposal).await?,
        passkeys: passkeys_json(&passkeys)?,
    };
    context.page(title(proposal), &approval)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};
    use strongroom_domain::{Digest, Timestamp};
    use uuid::Uuid;

    use super::*;
    use crate::policy::policy_editor::tests::policy;

    const ID: ProposalId = ProposalId(Uuid::from_u128(1));
    const VOTER: UserId = UserId(Uuid::from_u128(2));
    const JONAS: UserId = UserId(Uuid::from_u128(3));
    const PRIYA: UserId = UserId(Uuid::from_u128(4));
    const INITIATOR: UserId = UserId(Uuid::from_u128(5));

    fn user_change() -> Subject {
        UserChange::Remove { user: VOTER }.into()
    }

    fn proposal(subject: &Subject, state: ApprovalState) -> ProposalRow {
        let at = Timestamp::EPOCH;
        let vote = json!({
            "position": 2, "log_position": 2, "proposal": ID, "voted_at": at, "vote": "approve",
            "approver": VOTER, "auto_approver": false, "key": "00", "signature": "00",
        });
        let row = json!({
            "position": 1, "log_position": 2, "proposal": ID,
            "leaf": Digest::sha256(b""), "leaf_position": 1,
            "kind": subject.name(), "subject": subject, "state": state, "initiator": INITIATOR,
            "group": [VOTER, JONAS, PRIYA], "quorums": [{ "approvals": 2, "group": [VOTER, JONAS, PRIYA] }],
            "approvals_needed": 2, "policy_version": 1, "delay_s": 0,
            "opened_at": at, "expires_at": at, "changed_at": at, "updated_at": at,
            "vote_count": 1, "votes": [vote], "lapsed_voters": [],
        });
        from_value(row).unwrap()
    }

    #[test]
    fn a_proposal_names_whom_it_waits_for_if_all_of_them_have_names() {
        let label = |name: &str| Label::try_from(name.to_owned()).unwrap();
        let mut names = UserNames::from([(JONAS, label("Jonas Brandt"))]);
        let open = proposal(&user_change(), ApprovalState::Pending);
        assert_eq!(missing_approvers(&names, &open), None);
        names.insert(PRIYA, label("Priya Nair"));
        assert_eq!(missing_approvers(&names, &open).as_deref(), Some("Jonas Brandt, Priya Nair"));
    }

    #[test]
    fn only_an_officer_vetoes_and_only_the_initiator_cancels() {
        use ApprovalState::{Approved, Completed, Pending};
        let (policy_change, user_change) = (Subject::from(policy(&json!([]))), user_change());
        let path = |subject, state, me, is_officer| {
            button(&proposal(subject, state), me, is_officer).map(|button| button.path)
        };
        let veto = path(&policy_change, Approved, JONAS, true);
        assert_eq!(veto, Some(format!("/api/v1/approvals/{ID}/veto")));
        assert_eq!(path(&user_change, Approved, JONAS, true), veto);
        assert_eq!(path(&policy_change, Approved, INITIATOR, false), None);
        assert_eq!(path(&policy_change, Completed, JONAS, true), None);
        let cancel = path(&user_change, Pending, INITIATOR, false);
        assert_eq!(cancel, Some(format!("/api/v1/approvals/{ID}/cancel")));
        assert_eq!(path(&user_change, Pending, JONAS, true), None);
    }
}
