//! `/approvals`: the list of open proposals, and a page for each with its approval message.

use std::{cmp::Reverse, collections::BTreeMap};

use askama::Template;
use sha2::{Digest as _, Sha256};
use strongroom_api::{
    failure::ApiError,
    names::UserNames,
    rest::{Id, Problem},
};
use strongroom_domain::{
    AccountId, Amount, ClientId, ErrorCode, ProposalId, Refusal, State, UserId,
    approval_message::Vote,
    freeze::FreezeScope,
    policy::Label,
    proposal::{ProposedTransfer, Subject, TransferAnomaly},
};
use strongroom_projections::{Filter, PROPOSALS, Row, TRANSFERS};

use crate::{
    approval_message::{TransferFacts, summary},
    calls, cells,
    escape::{Markup, markup},
    format::{self, full_amount, untyped_time_left, words},
    frame::{Page, PageContext},
    freezes::FreezeNotice,
    list::{ListFilter, UntypedListing},
    withdrawals::untyped_destination_name,
};

const FILTERS: &[ListFilter] = &[
    ListFilter::Search("Client, address or ID"),
    ListFilter::Column("kind"),
    ListFilter::ColumnWithDefault("state", "pending"),
    ListFilter::ORDER,
];

#[derive(Template)]
#[template(path = "approvals.html")]
struct Approvals<'a> {
    context: &'a PageContext,
    listing: &'a UntypedListing,
    /// The proposals awaiting this user's vote, largest first.
    mine: Vec<&'a Row>,
    others: Vec<&'a Row>,
    earliest_expiry: Option<Markup>,
    /// The number of key shares whose backup is overdue for a recovery drill.
    overdue: usize,
}

pub(super) async fn list(context: PageContext) -> Result<Page, Problem> {
    let listing = context.untyped_list(&PROPOSALS, FILTERS).await?;
    let is_shown = |proposal: &&Row| listing.is_narrowed || !context.waits_for_me(proposal);
    let others: Vec<_> = listing.rows.iter().filter(is_shown).collect();
    let mine = largest_first(&context);
    let earliest_expiry = mine.iter().map(|proposal| proposal.text("expires_at")).min();
    let earliest_expiry = earliest_expiry.map(|until| untyped_time_left(until, context.now));
    let (overdue, _missing) = context.application.backup_counts();
    let page =
        Approvals { context: &context, listing: &listing, mine, others, earliest_expiry, overdue };
    context.page("Approvals", &page)
}

/// Returns the proposals awaiting this user's vote, by descending value. Those without a value come
/// last.
pub(super) fn largest_first(context: &PageContext) -> Vec<&Row> {
    let mut rows = context.proposals_awaiting_vote();
    rows.sort_by_cached_key(|row| (Reverse(row.read::<Amount>("value").ok()), row.position()));
    rows
}

/// Returns the proposed transfer, or `None` if the proposal isn't a withdrawal.
fn proposed_transfer(proposal: &Row) -> Option<ProposedTransfer> {
    serde_json::from_value(proposal.get("subject").get("transfer")?.clone()).ok()
}

/// Renders the function and values of a proposed call. Returns `None` for other proposals.
fn call_facts(context: &PageContext, proposal: &Row) -> Option<Markup> {
    let intent = proposed_transfer(proposal)?.intent;
    Some(calls::facts(context, intent.call.as_ref()?, intent.network))
}

/// Describes a change of users by named facts, for a closed proposal, which has no approval message
/// anymore. Empty for other proposals.
fn changed_rights(context: &PageContext, proposal: &Row) -> Vec<(&'static str, String)> {
    let Ok(Subject::Users(change)) = proposal.read("subject") else { return Vec::new() };
    let mut facts = vec![("Change", crate::format::words(change.name()))];
    facts.extend(change.user().map(|user| ("User", context.untyped_name(&user.to_string()))));
    let details = proposal.get("subject").get("users").and_then(|users| users.get(change.name()));
    let details = details.map(Row::from_json).unwrap_or_default();
    for (name, field) in [("Roles", "roles"), ("Groups", "groups")] {
        let items = details.texts(field);
        facts.extend((!items.is_empty()).then(|| (name, items.join(", "))));
    }
    facts
}

/// Lists a withdrawal's anomalies. Empty for other proposals.
pub(super) fn unusual(proposal: &Row) -> String {
    let facts = proposed_transfer(proposal).map(|transfer| transfer.unusual).unwrap_or_default();
    let words = facts.iter().map(|fact| match fact {
        TransferAnomaly::FirstWithdrawal => "first withdrawal there",
        TransferAnomaly::LargestAmount { .. } => "largest so far",
        TransferAnomaly::UnknownAmounts => "earlier amounts unknown",
        TransferAnomaly::NewDestination { .. } => "new address",
    });
    words.collect::<Vec<_>>().join(", ")
}

/// Returns the freezes that block the funds which a proposal would move.
pub(super) fn freezes(context: &PageContext, proposal: &Row) -> Vec<FreezeNotice> {
    let scopes = context.state(|ledger| {
        let votes = ledger.proposals.get(&proposal.read("proposal").ok()?)?.votes()?;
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
        let payers = [&intent.account, &intent.fee_account];
        scopes.extend(payers.into_iter().filter_map(owner).map(FreezeScope::Client));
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
pub(super) fn missing_approvers(names: &UserNames, proposal: &Row) -> Option<String> {
    let votes = counted_votes(proposal);
    let has_voted = |id: &str| votes.iter().any(|vote| vote.text("approver") == id);
    let group = proposal.texts("group").into_iter();
    let missing = group.filter(|id| *id != proposal.text("initiator") && !has_voted(id));
    let users = missing.map(|id| Some(names.get(&id.parse::<UserId>().ok()?)?.to_string()));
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
fn button(proposal: &Row, me: &str, is_officer: bool) -> Option<Button> {
    let kind = proposal.text("kind");
    let state = proposal.text("state");
    let id = proposal.text("proposal");
    match (kind, state) {
        ("policy_change" | "users" | "signers" | "rotate", "approved") if is_officer => {
            Some(Button {
                path: format!("/api/v1/approvals/{id}/veto"),
                does: "Veto this change",
                done: "Vetoed. The change won’t come into force.",
            })
        }
        // A withdrawal's button is on its own page.
        ("transfer", _) => None,
        (_, "pending") if proposal.text("initiator") == me => Some(Button {
            path: format!("/api/v1/approvals/{id}/cancel"),
            does: "Cancel this proposal",
            done: "Canceled. Voting is closed.",
        }),
        _ => None,
    }
}

/// Returns `true` if the proposal would add an approval key for `user`.
fn adds_key(proposal: &Row, user: &str) -> bool {
    let key_owner = proposal.get("subject").pointer("/users/add_key/user");
    key_owner.is_some_and(|key_owner| key_owner == user)
}

pub(super) fn title(proposal: &Row) -> String {
    if let Some(transfer) = proposed_transfer(proposal) {
        return match transfer.intent.call {
            Some(call) => format!("Call {} of {}", call.function.name(), transfer.known_as),
            None => format!("Pay {}", transfer.known_as),
        };
    }
    match proposal.text("kind") {
        "book_transfer" => format!("Book transfer {}", proposal.text("external_id")),
        "unfreeze" => match proposal.get("subject").pointer("/unfreeze/freezes") {
            Some(serde_json::Value::Array(ids)) if ids.len() > 1 => {
                format!("Lift {} freezes", ids.len())
            }
            Some(ids) if is_halt(ids.get(0)) => "Lift an emergency halt".to_owned(),
            Some(_) | None => "Lift a freeze".to_owned(),
        },
        "screening" => "Release after compliance review".to_owned(),
        "hold_deposit" => "Return or seizure of a deposit".to_owned(),
        "users" => "Change of users".to_owned(),
        "reinstate" => "Reinstate suspended users".to_owned(),
        kind => words(kind),
    }
}

fn is_halt(id: Option<&serde_json::Value>) -> bool {
    id.and_then(|id| id.as_str()?.parse().ok()).is_some_and(strongroom_domain::FreezeId::is_halt)
}

/// Returns a proposal's votes, without those that have lapsed.
fn counted_votes(proposal: &Row) -> Vec<Row> {
    let mut votes = proposal.rows("votes");
    votes.retain(|vote| !has_lapsed(proposal, vote));
    votes
}

fn has_lapsed(proposal: &Row, vote: &Row) -> bool {
    proposal.texts("lapsed_voters").contains(&vote.text("approver"))
}

/// Summarizes the approvals so far, such as `1 of 2 approved.`
pub(super) fn approval_count(proposal: &Row) -> String {
    // An approver whose key was replaced can vote twice, and only their last vote counts.
    let votes = counted_votes(proposal);
    let last_votes: BTreeMap<_, _> =
        votes.iter().map(|vote| (vote.text("approver"), vote.text("vote"))).collect();
    let approvals = last_votes.values().filter(|vote| **vote == "approve").count();
    format!("{approvals} of {} approved.", proposal.get("approvals_needed"))
}

#[derive(Template)]
#[template(path = "approval.html")]
struct Approval<'a> {
    context: &'a PageContext,
    row: &'a Row,
    /// `approve` or `reject` if this user has voted and can't vote again, and empty otherwise.
    my_vote: String,
    queue: ApproverQueue<'a>,
    /// The facts of an open withdrawal. If `None`, the page shows the approval message's summary
    /// instead.
    facts: Option<TransferFacts>,
    /// The client's other withdrawals.
    earlier: Option<Vec<Row>>,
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
    approver: &'a str,
    /// The passkeys with which the user can sign, as JSON.
    passkeys: String,
}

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
fn vote_object(context: &PageContext, proposal: &Row) -> Markup {
    markup(&match proposed_transfer(proposal).filter(|transfer| transfer.intent.call.is_none()) {
        Some(ProposedTransfer { intent, known_as, .. }) => VoteObject {
            amount: Some(full_amount(&context.tokens, intent.amount, intent.asset)),
            name: known_as.to_string(),
        },
        None => VoteObject { amount: None, name: title(proposal) },
    })
}

/// A proposal's position among those awaiting this user's vote.
struct ApproverQueue<'a> {
    /// One-based. `None` if the proposal isn't in the queue.
    place: Option<usize>,
    count: usize,
    /// The length of the queue without this proposal.
    others: usize,
    /// The ID of the next proposal. It wraps around, because the user may have skipped earlier
    /// ones.
    next: Option<&'a str>,
}

impl<'a> ApproverQueue<'a> {
    fn new(context: &'a PageContext, proposal: &Row) -> Self {
        let id = proposal.text("proposal");
        let ids: Vec<_> =
            largest_first(context).into_iter().map(|row| row.text("proposal")).collect();
        let place = ids.iter().position(|other| *other == id).map(|index| index.saturating_add(1));
        let following = ids.iter().skip(place.unwrap_or_default()).chain(&ids);
        let count = context.awaiting_vote.len();
        Self {
            place,
            count,
            others: count.saturating_sub(usize::from(context.waits_for_me(proposal))),
            next: following.copied().find(|other| *other != id),
        }
    }
}

/// The most withdrawals that are read to show a client's usual activity.
const MAX_EARLIER: u32 = 6;

/// Returns the client's other recent withdrawals, or `None` if the proposal has no client or the
/// user may not read them.
async fn earlier_payments(
    context: &PageContext,
    proposal: &Row,
) -> Result<Option<Vec<Row>>, ApiError> {
    let client = proposal.text("client");
    if client.is_empty() || !context.may("read_transfers") {
        return Ok(None);
    }
    let mut rows =
        context.untyped_newest(&TRANSFERS, Filter::equals("client", client), MAX_EARLIER).await?;
    rows.retain(|row| row.text("transaction") != proposal.text("transaction"));
    Ok(Some(rows))
}

/// A vote that the user can sign here. Approving and rejecting have different messages, so a
/// signature is bound to its vote.
pub(super) struct Form<'a> {
    vote: &'static str,
    pub(super) text: &'a str,
    pub(super) sha256: String,
}

impl<'a> Form<'a> {
    pub(super) fn new(vote: &'static str, text: &'a str) -> Self {
        let sha256 = hex::encode(Sha256::digest(text.as_bytes()));
        Self { vote, text, sha256 }
    }
}

/// Marks the voter's name if the voter is an auto-approver.
pub(super) fn voter(vote: &Row, name: String) -> String {
    if vote.get("auto_approver") == true { format!("{name} (an auto-approver)") } else { name }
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
    let me = context.untyped_me();
    match context.application.can_vote(&context.caller, id) {
        Err(refusal) => Some(why_not_allowed(context, &refusal)),
        Ok(()) if !has_passkey && context.proposals.iter().any(|other| adds_key(other, &me)) => {
            Some(
                "Others must approve your new approval key first. Then reload this page."
                    .to_owned(),
            )
        }
        Ok(()) => None,
    }
}

/// Returns the user's last vote, or an empty string.
fn last_vote(proposal: &Row, user: &str) -> String {
    let last = proposal.rows("votes").into_iter().rfind(|vote| vote.text("approver") == user);
    last.unwrap_or_default().text("vote").to_owned()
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
    let review_path = crate::screenings::review_path(&context, id);
    let can_sign = hint.is_none() && review_path.is_none() && !passkeys.is_empty();
    let forms = match (&to_approve.approval_message, &to_reject.approval_message) {
        (Some(approve), Some(reject)) if can_sign => {
            vec![Form::new("approve", approve), Form::new("reject", reject)]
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
        my_vote: if hint.is_some() {
            last_vote(proposal, &context.untyped_me())
        } else {
            String::new()
        },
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
        approver: &caller.user.to_string(),
        passkeys: serde_json::to_string(&passkeys).unwrap_or_default(),
    };
    context.page(title(proposal), &approval)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const USERS: [&str; 3] = [
        "00000000-0000-4000-8000-000000000001",
        "00000000-0000-4000-8000-000000000002",
        "00000000-0000-4000-8000-000000000003",
    ];

    fn proposal(kind: &str, state: &str) -> Row {
        let row = json!({
            "proposal": "p", "kind": kind, "state": state, "initiator": "ian", "group": USERS,
            "votes": [{ "approver": USERS[0], "vote": "approve" }],
        });
        Row(row.as_object().unwrap().clone())
    }

    #[test]
    fn a_proposal_names_whom_it_waits_for_if_all_of_them_have_names() {
        let mut names: UserNames =
            serde_json::from_value(json!({ USERS[1]: "Jonas Brandt" })).unwrap();
        let open = proposal("transfer", "pending");
        assert_eq!(missing_approvers(&names, &open), None);
        let priya = Label::try_from("Priya Nair".to_owned()).unwrap();
        names.insert(USERS[2].parse().unwrap(), priya);
        assert_eq!(missing_approvers(&names, &open).as_deref(), Some("Jonas Brandt, Priya Nair"));
    }

    #[test]
    fn only_an_officer_vetoes_and_only_the_initiator_cancels() {
        let path = |kind, state, me, is_officer| {
            button(&proposal(kind, state), me, is_officer).map(|button| button.path)
        };
        let veto = path("policy_change", "approved", "eve", true);
        assert_eq!(veto.as_deref(), Some("/api/v1/approvals/p/veto"));
        assert_eq!(path("users", "approved", "eve", true), veto);
        assert_eq!(path("policy_change", "approved", "ian", false), None);
        assert_eq!(path("policy_change", "completed", "eve", true), None);
        let cancel = path("users", "pending", "ian", false);
        assert_eq!(cancel.as_deref(), Some("/api/v1/approvals/p/cancel"));
        assert_eq!(path("users", "pending", "eve", true), None);
    }
}
