//! `/approvals`: open proposals, and a page for each with the text that is signed.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use askama::Template;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use strongroom_api::{
    failure::Failure,
    names::Names,
    rest::{Id, Problem},
};
use strongroom_domain::{
    AccountId, Amount, ClientId, PersonId, ProposalId, Refusal, Rule, State,
    charter::Role,
    freeze::FreezeScope,
    policy::Label,
    proposal::{Proposal, ProposedTransfer, Subject, Unusual},
    statement::Answer,
};
use strongroom_projections::{Filter, PROPOSALS, Row, TRANSFERS};

use crate::{
    escape::{Markup, markup},
    format::{
        address, ago, exact_time, full_amount, list_amount, name, plain, short_address, state,
        time_left, value, words,
    },
    frame::{Page, PageContext},
    list::ListFilter,
    statement::{PaymentFacts, summary},
};

const FILTERS: &[ListFilter] = &[
    ListFilter::Search("Client, address or ID"),
    ListFilter::Column("kind"),
    ListFilter::Column("state"),
    ListFilter::ORDER,
];

#[derive(Template)]
#[template(path = "approvals.html")]
struct Approvals<'a> {
    /// The number of proposals that wait for this person's answer.
    waiting: usize,
    /// The id of the largest of them.
    first: Option<&'a str>,
    earliest_expiry: Option<Markup>,
    /// Their table. `None` while a filter applies.
    mine: Option<Markup>,
    /// How many more wait for this person than `mine` shows.
    more: usize,
    others: Option<Markup>,
    filter: Markup,
    is_narrowed: bool,
    next: Option<String>,
    /// How many shares have a backup that nobody has tested for too long.
    overdue: usize,
}

#[derive(Template)]
#[template(path = "proposals.html")]
struct Proposals<'a> {
    currency: String,
    proposals: Vec<ProposalLine<'a>>,
}

struct ProposalLine<'a> {
    id: &'a str,
    title: String,
    client: Markup,
    amount: Markup,
    value: String,
    is_frozen: bool,
    unusual: String,
    /// The number of people who agreed, or how it ended.
    state: Markup,
    asked: Markup,
}

pub(super) async fn list(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&PROPOSALS, FILTERS).await?;
    let is_shown = |proposal: &&Row| listing.is_narrowed || !context.waits_for_me(proposal);
    let others: Vec<_> = listing.rows.iter().filter(is_shown).collect();
    let mine = largest_first(&context);
    let earliest_expiry = mine.iter().map(|proposal| proposal.text("expires_at")).min();
    let (overdue, _missing) = context.application.backup_counts();
    let page = Approvals {
        waiting: context.to_answer.len(),
        first: mine.first().map(|proposal| proposal.text("proposal")),
        earliest_expiry: earliest_expiry.map(|until| time_left(until, context.now)),
        more: context.to_answer.len().saturating_sub(mine.len()),
        mine: if listing.is_narrowed { None } else { proposals(&context, &mine) },
        others: proposals(&context, &others),
        filter: listing.filter,
        is_narrowed: listing.is_narrowed,
        next: listing.next,
        overdue,
    };
    Ok(context.page("Approvals", &page))
}

/// The proposals that wait for this person. Those without a value come last.
fn largest_first(context: &PageContext) -> Vec<&Row> {
    let mut rows = context.proposals_to_answer();
    rows.sort_by_cached_key(|row| (Reverse(row.read::<Amount>("value").ok()), row.position()));
    rows
}

/// A table of proposals. `None` if there are none.
pub(super) fn proposals(context: &PageContext, rows: &[&Row]) -> Option<Markup> {
    let currency = context.currency();
    let proposals: Vec<_> = rows.iter().map(|row| line(context, row, &currency)).collect();
    (!proposals.is_empty()).then(|| markup(&Proposals { currency, proposals }))
}

fn line<'a>(context: &PageContext, row: &'a Row, currency: &str) -> ProposalLine<'a> {
    let mut line = ProposalLine {
        id: row.text("proposal"),
        title: title(row),
        client: plain(""),
        amount: plain(""),
        value: String::new(),
        is_frozen: !freezes(context, row).is_empty(),
        unusual: String::new(),
        state: match row.text("state") {
            "open" => plain(agreed(row).trim_end_matches('.')),
            closed_state => state(closed_state),
        },
        asked: ago(row.read("opened_at").unwrap_or_default(), context.now),
    };
    if let Some(ProposedTransfer { intent, unusual, .. }) = proposed_transfer(row) {
        if !row.text("client").is_empty() {
            line.client = name(row.text("client_label"), row.text("client"));
        }
        line.amount = list_amount(&context.tokens, intent.amount, intent.asset);
        line.value = value_when_asked(row, currency).unwrap_or_else(|| "no price".to_owned());
        line.unusual = unusual.iter().map(unusual_words).collect::<Vec<_>>().join(", ");
    }
    line
}

/// `None` if the proposal isn't about a withdrawal.
fn proposed_transfer(proposal: &Row) -> Option<ProposedTransfer> {
    serde_json::from_value(proposal.get("subject").get("transfer")?.clone()).ok()
}

/// The value by which the list is sorted. `None` if there was no price in this currency.
fn value_when_asked(proposal: &Row, currency: &str) -> Option<String> {
    let hundredths = proposal.read::<Amount>("value").ok()?;
    proposal.text("currency").eq_ignore_ascii_case(currency).then(|| value(hundredths))
}

const fn unusual_words(fact: &Unusual) -> &'static str {
    match fact {
        Unusual::FirstPayment => "first payment there",
        Unusual::LargestAmount { .. } => "largest so far",
        Unusual::UnknownAmounts => "earlier amounts unknown",
        Unusual::NewDestination { .. } => "new address",
    }
}

/// A freeze that stops the money which a proposal would move.
struct FreezeNotice {
    lead: &'static str,
    reason: String,
}

/// Reads the freezes from memory, so that a report which lags can't hide one.
fn freezes(context: &PageContext, proposal: &Row) -> Vec<FreezeNotice> {
    if !context.may("read-freezes") {
        return Vec::new();
    }
    let Ok(id) = proposal.read::<ProposalId>("proposal") else { return Vec::new() };
    context.application.bus().read(|ledger| {
        let answers = ledger.proposals.get(&id).and_then(Proposal::answers);
        let Some(answers) = answers else { return Vec::new() };
        let scopes = freeze_scopes(ledger, &answers.opened.subject);
        let covering =
            ledger.freezes.standing().filter(|(_, frozen)| scopes.contains(&frozen.scope));
        let notices = covering.map(|(_, frozen)| FreezeNotice {
            lead: match frozen.scope {
                FreezeScope::Client(_) => "The client is frozen.",
                FreezeScope::Wallet(_) => "The wallet is frozen.",
                FreezeScope::Destination { .. } => "The destination is frozen.",
                FreezeScope::Everything => "Everything is frozen.",
            },
            reason: frozen.reason.clone(),
        });
        notices.collect()
    })
}

/// The scopes of the freezes that would stop a withdrawal or a booking. Empty for other proposals.
fn freeze_scopes(ledger: &State, subject: &Subject) -> BTreeSet<FreezeScope> {
    let owner = |account: &AccountId| -> Option<ClientId> {
        Some(ledger.accounts.get(account)?.claim().ok()?.client)
    };
    let mut scopes = BTreeSet::new();
    if let Subject::Transfer(ProposedTransfer { intent, .. }) = subject {
        let payers = [&intent.account, &intent.fees_from];
        scopes.extend(payers.into_iter().filter_map(owner).map(FreezeScope::Client));
        scopes.insert(FreezeScope::Wallet(intent.wallet));
        scopes.insert(FreezeScope::Destination {
            network: intent.network(),
            address: intent.destination.clone(),
        });
        scopes.insert(FreezeScope::Everything);
    } else if let Subject::Book(booking) = subject {
        scopes.extend(booking.from.keys().filter_map(owner).map(FreezeScope::Client));
        scopes.insert(FreezeScope::Everything);
    }
    scopes
}

fn answers(proposal: &Row) -> impl Iterator<Item = &Value> {
    proposal.get("answers").as_array().into_iter().flatten()
}

/// The most people whom a list names.
const MAX_NAMES: usize = 4;

/// The names of those who can still answer. `None` if somebody has none, or if there are many.
pub(super) fn missing_approvers(names: &Names, proposal: &Row) -> Option<String> {
    let answered = answers(proposal).filter_map(|answer| answer.get("approver")?.as_str());
    let answered: BTreeSet<_> = answered.chain([proposal.text("maker")]).collect();
    let group = proposal.get("group").as_array()?.iter().filter_map(Value::as_str);
    let missing = group.filter(|id| !answered.contains(id));
    let people = missing.map(|id| Some(names.get(&id.parse::<PersonId>().ok()?)?.to_string()));
    let people: Vec<_> = people.collect::<Option<_>>()?;
    (1..=MAX_NAMES).contains(&people.len()).then(|| people.join(", "))
}

/// A button that sends a request without any input.
#[derive(Template)]
#[template(path = "press.html")]
pub(super) struct Button {
    /// The API's path of the request.
    pub(super) path: String,
    /// What the button does.
    pub(super) does: &'static str,
    /// What the page says afterwards.
    pub(super) done: &'static str,
}

/// An officer can stop an approved policy until it comes into force. Whoever made a proposal can cancel it while it is
/// open.
fn button(proposal: &Row, me: &str, is_officer: bool) -> Option<Button> {
    let kind = proposal.text("kind");
    let state = proposal.text("state");
    let id = proposal.text("proposal");
    match (kind, state) {
        ("policy-change", "approved") if is_officer => Some(Button {
            path: format!("/api/v1/approvals/{id}/veto"),
            does: "Veto this policy",
            done: "Vetoed. The policy won’t come into force.",
        }),
        // The withdrawal's own page has its button.
        ("transfer", _) => None,
        (_, "open") if proposal.text("maker") == me => Some(Button {
            path: format!("/api/v1/approvals/{id}/cancel"),
            does: "Cancel this proposal",
            done: "Cancelled. Nobody can answer it any more.",
        }),
        _ => None,
    }
}

/// Whether the proposal would add an approval key of this person.
fn adds_key(proposal: &Row, person: &str) -> bool {
    let key_owner = proposal.get("subject").pointer("/people/add-key/person");
    key_owner.is_some_and(|key_owner| key_owner == person)
}

fn title(proposal: &Row) -> String {
    if let Some(transfer) = proposed_transfer(proposal) {
        return format!("Pay {}", transfer.known_as);
    }
    match proposal.text("kind") {
        "book" => format!("Booking {}", proposal.text("reference")),
        "unfreeze" => "Lift a freeze".to_owned(),
        "people" => "Change of people".to_owned(),
        kind => words(kind),
    }
}

/// Says how many people agreed, such as `1 of 2 agreed.`
pub(super) fn agreed(proposal: &Row) -> String {
    // Somebody whose key was replaced can answer twice. Then only the last answer counts.
    let last_answers: BTreeMap<_, _> = answers(proposal)
        .filter_map(|answer| Some((answer.get("approver")?.as_str()?, answer.get("answer")?)))
        .collect();
    let approvals = last_answers.values().filter(|answer| **answer == "approve").count();
    format!("{approvals} of {} agreed.", proposal.get("approvals_needed"))
}

#[derive(Template)]
#[template(path = "approval.html")]
struct Approval<'a> {
    title: String,
    /// The end of the sentence `You approved`.
    object: Markup,
    /// `approve` or `decline` if this person has answered and can't do so again. Otherwise it is empty.
    my_answer: &'a str,
    queue: ApproverQueue<'a>,
    freezes: Vec<FreezeNotice>,
    /// `None` unless it is an open payment. Then `summary` shows the statement.
    facts: Option<PaymentFacts>,
    summary: Markup,
    /// The id of the withdrawal. It is empty for other proposals, like the next four fields.
    transfer: &'a str,
    client_id: &'a str,
    amount: Markup,
    value: String,
    destination: Markup,
    earlier: Option<Vec<EarlierPayment>>,
    maker: String,
    asked: Markup,
    state: &'a str,
    agreed: String,
    left: Markup,
    answers: Vec<AnswerLine>,
    missing: Option<String>,
    group: Vec<GroupMember<'a>>,
    /// Why this person can't answer.
    hint: Option<String>,
    /// Empty if nobody can answer any more.
    statement: &'a str,
    /// The people in the statement who have a name.
    named: Vec<(PersonId, &'a Label)>,
    /// Empty if this person can't answer here.
    forms: Vec<Form<'a>>,
    /// What a proposed policy changes. Empty for other proposals.
    differences: Markup,
    press: Option<Markup>,
    id: &'a str,
    approver: &'a str,
    /// The passkeys with which the person can sign, as JSON.
    passkeys: String,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r"{% if let Some(amount) = amount %} <b>{{ amount }}</b> to {{ name }}.{% else %}: <b>{{ name }}</b>{% endif %}"
)]
struct AnswerObject {
    amount: Option<Markup>,
    /// The name of a payment's destination, or the title of another proposal.
    name: String,
}

impl AnswerObject {
    fn new(context: &PageContext, proposal: &Row) -> Self {
        match proposed_transfer(proposal) {
            Some(ProposedTransfer { intent, known_as, .. }) => Self {
                amount: Some(full_amount(&context.tokens, intent.amount, intent.asset)),
                name: known_as.to_string(),
            },
            None => Self { amount: None, name: title(proposal) },
        }
    }
}

/// The place of a proposal among those that wait for this person.
struct ApproverQueue<'a> {
    /// It starts at 1. `None` if the proposal isn't among them.
    place: Option<usize>,
    count: usize,
    /// The number without this proposal.
    others: usize,
    /// The id of the one that follows. After the last comes the first, because the person may have skipped it.
    next: Option<&'a str>,
}

impl<'a> ApproverQueue<'a> {
    fn new(context: &'a PageContext, proposal: &Row) -> Self {
        let id = proposal.text("proposal");
        let ids: Vec<_> =
            largest_first(context).into_iter().map(|row| row.text("proposal")).collect();
        let place = ids.iter().position(|other| *other == id).map(|index| index.saturating_add(1));
        let following = ids.iter().skip(place.unwrap_or_default()).chain(&ids);
        let count = context.to_answer.len();
        Self {
            place,
            count,
            others: count.saturating_sub(usize::from(context.waits_for_me(proposal))),
            next: following.copied().find(|other| *other != id),
        }
    }
}

/// The most withdrawals of the client that are read to show what it usually does.
const MAX_EARLIER: u32 = 6;

struct EarlierPayment {
    id: String,
    to: Markup,
    amount: Markup,
    state: Markup,
    asked: Markup,
}

/// The newest other withdrawals of the proposal's client. `None` if it has no client, or the person may not read them.
async fn earlier_payments(
    context: &PageContext,
    proposal: &Row,
) -> Result<Option<Vec<EarlierPayment>>, Failure> {
    let client = proposal.text("client");
    if client.is_empty() || !context.may("read-transfers") {
        return Ok(None);
    }
    let rows = context.newest(&TRANSFERS, Filter::equals("client", client), MAX_EARLIER).await?;
    let mut payments = Vec::new();
    for row in rows.iter().filter(|row| row.text("transaction") != proposal.text("transaction")) {
        payments.push(EarlierPayment {
            id: row.text("transaction").to_owned(),
            to: match row.text("destination_label") {
                "" => short_address(row.text("destination")),
                label => plain(label),
            },
            amount: list_amount(&context.tokens, row.read("amount")?, row.read("asset")?),
            state: state(row.text("state")),
            asked: ago(row.read("requested_at")?, context.now),
        });
    }
    Ok(Some(payments))
}

/// An answer that the log has.
struct AnswerLine {
    who: String,
    did: &'static str,
    at: Markup,
}

/// Somebody who can answer.
struct GroupMember<'a> {
    id: &'a str,
    /// As [`PageContext::person`] writes it.
    name: String,
}

/// An answer that the person can sign here. Each answer has its own text, so a signature says which one was given.
struct Form<'a> {
    answer: &'static str,
    declines: bool,
    text: &'a str,
    sha256: String,
}

impl<'a> Form<'a> {
    fn new(answer: &'static str, text: &'a str) -> Self {
        let sha256 = hex::encode(Sha256::digest(text.as_bytes()));
        Self { answer, declines: answer == "decline", text, sha256 }
    }
}

/// What a page calls the person or program that gave an answer.
pub(super) fn answerer(answer: &Value, name: &dyn Fn(&str) -> String) -> String {
    let who = name(answer.get("approver").and_then(Value::as_str).unwrap_or_default());
    let is_program = answer.get("program").and_then(Value::as_bool).unwrap_or_default();
    if is_program { format!("{who} (a program)") } else { who }
}

/// The answers so far, oldest first.
fn given_answers(context: &PageContext, proposal: &Row) -> Vec<AnswerLine> {
    let given = answers(proposal).map(|answer| {
        let text = |field: &str| answer.get(field).and_then(Value::as_str).unwrap_or_default();
        AnswerLine {
            who: answerer(answer, &|id| context.person(id)),
            did: if text("answer") == "approve" { "agreed" } else { "declined" },
            at: exact_time(text("answered_at").parse().unwrap_or_default(), context.now),
        }
    });
    given.collect()
}

/// Why the person who reads this can't answer.
fn why_not_allowed(refusal: &Refusal) -> String {
    let hints = [
        (Rule::MakerChecker, "You requested this, so somebody else must answer."),
        (Rule::ApproverNotInGroup, "You are not among those who can answer."),
        (Rule::RoleMissing, "Only approvers can answer."),
        (Rule::ApproverSpoke, "You have answered."),
    ];
    let hint = hints.iter().find(|(rule, _)| *rule == refusal.rule);
    hint.map_or_else(
        || format!("You can’t answer: {}.", refusal.reason),
        |(_, hint)| (*hint).to_owned(),
    )
}

/// Says why the person can't answer. `None` if they can, or only lack a passkey.
fn hint(context: &PageContext, id: ProposalId, has_passkey: bool) -> Option<String> {
    let me = context.me();
    match context.application.can_answer(&context.caller, id) {
        Err(refusal) => Some(why_not_allowed(&refusal)),
        Ok(()) if !has_passkey && context.proposals.iter().any(|other| adds_key(other, &me)) => {
            Some(
                "Others must agree to your new approval key first. Then reload this page."
                    .to_owned(),
            )
        }
        Ok(()) => None,
    }
}

/// The person's last answer. Empty if there is none.
fn last_answer<'a>(proposal: &'a Row, person: &str) -> &'a str {
    let is_own = |answer: &&Value| answer.get("approver").is_some_and(|id| id == person);
    let last = answers(proposal).filter(is_own).last();
    last.and_then(|answer| answer.get("answer")?.as_str()).unwrap_or_default()
}

pub(super) async fn proposal(
    context: PageContext,
    Id(id): Id<ProposalId>,
) -> Result<Page, Problem> {
    let application = &context.application;
    let caller = &context.caller;
    let to_approve = application.approval(caller, id, None, Some(Answer::Approve)).await?;
    let to_decline = application.approval(caller, id, None, Some(Answer::Decline)).await?;
    let proposal = &to_approve.proposal;
    let earlier = earlier_payments(&context, proposal).await?;
    // A form is offered only if its answer would count, so that nobody signs in vain.
    let passkeys = application.passkeys_to_use(caller);
    let hint = hint(&context, id, !passkeys.is_empty());
    let forms = match (&to_approve.statement, &to_decline.statement) {
        (Some(approve), Some(decline)) if hint.is_none() && !passkeys.is_empty() => {
            vec![Form::new("approve", approve), Form::new("decline", decline)]
        }
        _ => Vec::new(),
    };
    // The facts come from the statement, not from the report, because the browser compares them with it.
    let statement = to_approve.statement.as_deref().unwrap_or_default();
    let facts = PaymentFacts::read(statement);
    let destination = address(
        facts.as_ref().map_or(proposal.text("destination"), |facts| facts.to.value.as_str()),
    );
    let group = proposal.get("group").as_array().into_iter().flatten().filter_map(Value::as_str);
    let named = context.names.iter().map(|(id, name)| (*id, name));
    let named = named.filter(|(id, _)| statement.contains(&id.to_string()));
    let is_officer = caller.roles.contains(&Role::Officer);
    let currency = context.currency();
    let worth = value_when_asked(proposal, &currency);
    let object = AnswerObject::new(&context, proposal);
    let approval = Approval {
        title: title(proposal),
        object: markup(&object),
        my_answer: if hint.is_some() { last_answer(proposal, &context.me()) } else { "" },
        queue: ApproverQueue::new(&context, proposal),
        freezes: freezes(&context, proposal),
        facts,
        summary: summary(statement),
        transfer: proposal.text("transaction"),
        client_id: proposal.text("client"),
        amount: object.amount.unwrap_or_else(|| plain("")),
        value: worth.map(|worth| format!("{worth} {currency} when asked")).unwrap_or_default(),
        destination,
        earlier,
        maker: context.person(proposal.text("maker")),
        asked: ago(proposal.read("opened_at").unwrap_or_default(), context.now),
        state: proposal.text("state"),
        agreed: agreed(proposal),
        left: time_left(proposal.text("expires_at"), context.now),
        answers: given_answers(&context, proposal),
        missing: missing_approvers(&context.names, proposal)
            .filter(|_| forms.is_empty() && !statement.is_empty()),
        group: group.map(|id| GroupMember { id, name: context.person(id) }).collect(),
        hint,
        statement,
        named: named.collect(),
        forms,
        differences: crate::policy::proposal_differences(&context, proposal).await?,
        press: button(proposal, &context.me(), is_officer).as_ref().map(markup),
        id: proposal.text("proposal"),
        approver: &to_approve.approver,
        passkeys: serde_json::to_string(&passkeys).unwrap_or_default(),
    };
    Ok(context.page(approval.title.as_str(), &approval))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PEOPLE: [&str; 3] = [
        "00000000-0000-4000-8000-000000000001",
        "00000000-0000-4000-8000-000000000002",
        "00000000-0000-4000-8000-000000000003",
    ];

    fn proposal(kind: &str, state: &str) -> Row {
        let row = json!({
            "proposal": "p", "kind": kind, "state": state, "maker": "ian", "group": PEOPLE,
            "answers": [{ "approver": PEOPLE[0], "answer": "approve" }],
        });
        Row(row.as_object().unwrap().clone())
    }

    #[test]
    fn a_proposal_names_whom_it_waits_for_if_all_of_them_have_names() {
        let mut names: Names =
            serde_json::from_value(json!({ PEOPLE[1]: "Jonas Brandt" })).unwrap();
        let open = proposal("transfer", "open");
        assert_eq!(missing_approvers(&names, &open), None);
        let priya = Label::try_from("Priya Nair".to_owned()).unwrap();
        names.insert(PEOPLE[2].parse().unwrap(), priya);
        assert_eq!(missing_approvers(&names, &open).as_deref(), Some("Jonas Brandt, Priya Nair"));
    }

    #[test]
    fn only_an_officer_vetoes_and_only_the_maker_cancels() {
        let path = |kind, state, me, is_officer| {
            button(&proposal(kind, state), me, is_officer).map(|button| button.path)
        };
        let veto = path("policy-change", "approved", "eve", true);
        assert_eq!(veto.as_deref(), Some("/api/v1/approvals/p/veto"));
        assert_eq!(path("policy-change", "approved", "ian", false), None);
        assert_eq!(path("policy-change", "fulfilled", "eve", true), None);
        let cancel = path("people", "open", "ian", false);
        assert_eq!(cancel.as_deref(), Some("/api/v1/approvals/p/cancel"));
        assert_eq!(path("people", "open", "eve", true), None);
    }
}
