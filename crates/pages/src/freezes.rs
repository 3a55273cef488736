//! `/security/freezes`: what officers have stopped, and how a quorum lets it continue.

use askama::Template;
use serde_json::{Value, json};
use strongroom_api::{failure::Failure, rest::Problem};
use strongroom_domain::Timestamp;
use strongroom_projections::{FREEZES, Filter, KEYS, Row, SIGNERS};

use crate::{
    approvals::agreed,
    escape::{Markup, markup},
    format::{short_id, state, time},
    frame::{Page, PageContext},
    security::signer_name,
};

#[derive(Template)]
#[template(path = "freezes.html")]
struct Freezes {
    stopped: Vec<Stopped>,
    filter: Markup,
    lines: Vec<Line>,
    next: Option<String>,
}

/// Something that continues only if a quorum agrees.
struct Stopped {
    what: String,
    reason: String,
    person: String,
    since: Markup,
    release: Markup,
}

struct Line {
    covers: String,
    reason: String,
    state: Markup,
    person: String,
    set: Markup,
    entry: Markup,
    lifted: Option<Markup>,
}

/// The form that asks a quorum to end a freeze or a quarantine, or a link to the open proposal.
#[derive(Template)]
#[template(path = "release.html")]
struct Release<'a> {
    /// The kind of the proposal, and its content in JSON.
    kind: &'static str,
    question: String,
    what: &'a str,
    /// The open proposal, and how many have agreed.
    open_proposal: Option<(&'a str, String)>,
    can_ask: bool,
}

/// The most freezes in force, quarantined keys and signers that are shown.
const MAX_STOPPED: u32 = 100;

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&FREEZES).await?;
    let freezes =
        context.newest(&FREEZES, Filter::equals("state", "in-force"), MAX_STOPPED).await?;
    let signers = context.newest(&SIGNERS, Filter::default(), MAX_STOPPED).await?;
    let keys = context.newest(&KEYS, Filter::equals("state", "quarantined"), MAX_STOPPED).await?;
    let quarantined = signers.iter().filter(|row| !row.get("quarantined_by").is_null());
    let stopped = freezes
        .iter()
        .map(|row| freeze(&context, row))
        .chain(quarantined.map(|row| signer(&context, row)))
        .chain(keys.iter().map(|row| key(&context, row)));
    let page = Freezes {
        stopped: stopped.collect::<Result<_, _>>()?,
        filter: listing.filter,
        lines: listing.rows.iter().map(|row| line(&context, row)).collect::<Result<_, _>>()?,
        next: listing.next,
    };
    Ok(context.page("Freezes", &page))
}

fn freeze(context: &PageContext, row: &Row) -> Result<Stopped, Failure> {
    let what = row.text("covers").to_owned();
    Ok(Stopped {
        reason: row.text("reason").to_owned(),
        person: context.person(row.text("set_by")),
        since: time(row.read("set_at")?, context.now),
        release: release(context, "unfreeze", &json!({ "freeze": row.get("freeze") }), &what),
        what,
    })
}

fn signer(context: &PageContext, row: &Row) -> Result<Stopped, Failure> {
    let what = signer_name(row, "label");
    let question = json!({ "signer": row.get("signer") });
    Ok(Stopped {
        reason: row.text("quarantined_reason").to_owned(),
        person: context.person(row.text("quarantined_by")),
        since: time(row.read("changed_at")?, context.now),
        release: release(context, "release-signer", &question, &what),
        what,
    })
}

fn key(context: &PageContext, row: &Row) -> Result<Stopped, Failure> {
    let what = format!("key …{}", short_id(row.text("key")));
    Ok(Stopped {
        reason: row.text("reason").to_owned(),
        person: String::new(),
        since: time(row.read("changed_at")?, context.now),
        release: release(context, "release-key", &json!({ "key": row.get("key") }), &what),
        what,
    })
}

/// `question` is what the log has for a proposal of this kind.
fn release(context: &PageContext, kind: &'static str, question: &Value, what: &str) -> Markup {
    let mut proposals = context.proposals.iter();
    let open_proposal =
        proposals.find(|proposal| proposal.get("subject").get(kind) == Some(question));
    markup(&Release {
        kind,
        question: question.to_string(),
        what,
        open_proposal: open_proposal.map(|proposal| (proposal.text("proposal"), agreed(proposal))),
        can_ask: context.may(&format!("propose-{kind}")),
    })
}

fn line(context: &PageContext, row: &Row) -> Result<Line, Failure> {
    let lifted: Option<Timestamp> = row.read("lifted_at")?;
    Ok(Line {
        covers: row.text("covers").to_owned(),
        reason: row.text("reason").to_owned(),
        state: state(row.text("state")),
        person: context.person(row.text("set_by")),
        set: time(row.read("set_at")?, context.now),
        entry: context.entry(row.position()),
        lifted: lifted.map(|at| time(at, context.now)),
    })
}
