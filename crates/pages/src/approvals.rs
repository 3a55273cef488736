//! `/approvals`: open proposals, and a page for each with the text that is signed.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use strongroom_api::{
    names::Names,
    rest::{Id, Problem},
};
use strongroom_domain::{
    PersonId, ProposalId, Refusal, Rule,
    charter::Role,
    policy::Label,
    proposal::{ProposedTransfer, Subject},
    statement::Answer,
};
use strongroom_projections::{PROPOSALS, Row};

use crate::{
    escape::{Markup, markup},
    format::{amount, exact_time, state, time_left, words},
    frame::{Page, PageContext},
    statement::summary,
};

#[derive(Template)]
#[template(path = "approvals.html")]
struct Approvals {
    /// The proposals that wait for this person's answer.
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
    proposals: Vec<Proposal<'a>>,
}

struct Proposal<'a> {
    id: &'a str,
    title: String,
    /// `None` if it isn't about a withdrawal.
    pays: Option<ProposedPayment>,
    /// The reference of a booking.
    reference: Option<&'a str>,
    agreed: String,
    /// The time left, or how it ended.
    state: Markup,
    maker: String,
}

struct ProposedPayment {
    amount: Markup,
    /// What the policy calls the destination.
    to: String,
}

impl ProposedPayment {
    fn read(context: &PageContext, proposal: &Row) -> Option<Self> {
        if proposal.text("kind") != "transfer" {
            return None;
        }
        let subject = proposal.read("subject").ok()?;
        let Subject::Transfer(ProposedTransfer { intent, known_as, .. }) = subject else {
            return None;
        };
        let amount = amount(&context.tokens, intent.amount, intent.asset);
        Some(Self { amount, to: known_as.to_string() })
    }
}

pub(super) async fn list(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&PROPOSALS).await?;
    let is_shown = |proposal: &&Row| listing.is_narrowed || !context.waits_for_me(proposal);
    let others: Vec<_> = listing.rows.iter().filter(is_shown).collect();
    let mine = context.proposals_to_answer();
    let (overdue, _missing) = context.application.backup_counts();
    let page = Approvals {
        more: context.to_answer.len().saturating_sub(mine.len()),
        mine: proposals(&context, &mine),
        others: proposals(&context, &others),
        filter: listing.filter,
        is_narrowed: listing.is_narrowed,
        next: listing.next,
        overdue,
    };
    Ok(context.page("Approvals", &page).narrow())
}

/// A list of proposals. `None` if there are none.
pub(super) fn proposals(context: &PageContext, rows: &[&Row]) -> Option<Markup> {
    let proposals = rows.iter().map(|row| Proposal {
        id: row.text("proposal"),
        title: title(row.text("kind")),
        pays: ProposedPayment::read(context, row),
        reference: row.get("subject").pointer("/book/reference").and_then(Value::as_str),
        agreed: agreed(row),
        state: match row.text("state") {
            "open" => time_left(row.text("expires_at"), context.now),
            closed_state => state(closed_state),
        },
        maker: context.person(row.text("maker")),
    });
    let proposals: Vec<_> = proposals.collect();
    (!proposals.is_empty()).then(|| markup(&Proposals { proposals }))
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

fn title(kind: &str) -> String {
    match kind {
        "transfer" => "Withdrawal".to_owned(),
        "book" => "Booking".to_owned(),
        _ => words(kind),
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
    title: &'a str,
    /// `None` if nobody can answer any more.
    summary: Option<Markup>,
    state: &'a str,
    agreed: String,
    left: Markup,
    answers: Vec<AnswerLine>,
    group: Vec<GroupMember<'a>>,
    /// Why this person can't answer.
    hint: Option<String>,
    statement: &'a str,
    /// The people in the statement who have a name.
    named: Vec<(PersonId, &'a Label)>,
    /// Empty if this person can't answer here.
    forms: Vec<Form<'a>>,
    press: Option<Markup>,
    id: &'a str,
    approver: &'a str,
    /// The passkeys with which the person can sign, as JSON.
    passkeys: String,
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

pub(super) async fn proposal(
    context: PageContext,
    Id(id): Id<ProposalId>,
) -> Result<Page, Problem> {
    let application = &context.application;
    let caller = &context.caller;
    let to_approve = application.approval(caller, id, None, Some(Answer::Approve)).await?;
    let to_decline = application.approval(caller, id, None, Some(Answer::Decline)).await?;
    let passkeys = application.passkeys_to_use(caller);
    let proposal = &to_approve.proposal;
    let adds_own_key =
        || context.proposals.iter().any(|other| adds_key(other, &to_approve.approver));
    let hint = match application.can_answer(caller, id) {
        Err(refusal) => Some(why_not_allowed(&refusal)),
        Ok(()) if passkeys.is_empty() && adds_own_key() => Some(
            "Others must agree to your new approval key first. Then reload this page.".to_owned(),
        ),
        Ok(()) => None,
    };
    let forms = match (&to_approve.statement, &to_decline.statement) {
        (Some(approve), Some(decline)) if hint.is_none() && !passkeys.is_empty() => {
            vec![Form::new("approve", approve), Form::new("decline", decline)]
        }
        _ => Vec::new(),
    };
    let group = proposal.get("group").as_array().into_iter().flatten().filter_map(Value::as_str);
    let statement = to_approve.statement.as_deref().unwrap_or_default();
    let named = context.names.iter().map(|(id, name)| (*id, name));
    let named = named.filter(|(id, _)| statement.contains(&id.to_string()));
    let is_officer = caller.roles.contains(&Role::Officer);
    let title = title(proposal.text("kind"));
    let approval = Approval {
        title: &title,
        summary: to_approve.statement.as_deref().map(summary),
        state: proposal.text("state"),
        agreed: agreed(proposal),
        left: time_left(proposal.text("expires_at"), context.now),
        answers: given_answers(&context, proposal),
        group: group.map(|id| GroupMember { id, name: context.person(id) }).collect(),
        hint,
        statement,
        named: named.collect(),
        forms,
        press: button(proposal, &context.me(), is_officer).as_ref().map(markup),
        id: proposal.text("proposal"),
        approver: &to_approve.approver,
        passkeys: serde_json::to_string(&passkeys).unwrap_or_default(),
    };
    Ok(context.page(&title, &approval).narrow())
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
