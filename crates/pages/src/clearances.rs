//! `/compliance/clearances`: what compliance answered about transfers and deposits. The compliance server has the
//! evidence.

use askama::Template;
use strongroom_api::{failure::Failure, rest::Problem};
use strongroom_projections::{CLEARANCES, DEPOSITS, Filter, Row};

use crate::{
    deposits::is_held,
    escape::Markup,
    format::{Tone, ago, name, short_address, state, state_as, words},
    frame::{Page, PageContext},
    list::ListFilter,
};

/// The most refusals, and the most deposits, that are counted. If there are more, the page says `At least`.
const MAX_COUNTED: u32 = 500;

const FILTERS: &[ListFilter] = &[ListFilter::Choice(
    "answer",
    &[("", "All answers"), ("waiting", "Waiting"), ("refuse", "Refused"), ("clear", "Clear")],
)];

#[derive(Template)]
#[template(path = "clearances.html")]
struct Clearances {
    /// A deposit that a sanctions list holds has no answer, so the list doesn't show it.
    held: usize,
    is_more_held: bool,
    refused: usize,
    is_more: bool,
    filter: Markup,
    is_narrowed: bool,
    lines: Vec<Line>,
    next: Option<String>,
}

struct Line {
    /// Withdrawal, deposit or address.
    kind: &'static str,
    id: Markup,
    /// The page about it. Empty if there is none.
    link: String,
    checked: String,
    answer: Markup,
    recorded: Markup,
    entry: Markup,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&CLEARANCES, FILTERS).await?;
    let refusals = Filter::equals("answer", "refuse");
    let refused = context.newest(&CLEARANCES, refusals, MAX_COUNTED).await?.len();
    let lines = listing.rows.iter().map(|row| line(&context, row)).collect::<Result<_, _>>()?;
    let mut checking = Vec::new();
    if context.may("read-deposits") {
        checking =
            context.newest(&DEPOSITS, Filter::equals("state", "checking"), MAX_COUNTED).await?;
    }
    let page = Clearances {
        held: checking.iter().filter(|row| is_held(&context, row)).count(),
        is_more_held: u32::try_from(checking.len()) == Ok(MAX_COUNTED),
        refused,
        is_more: u32::try_from(refused).is_ok_and(|refused| refused >= MAX_COUNTED),
        filter: listing.filter,
        is_narrowed: listing.is_narrowed,
        lines,
        next: listing.next,
    };
    Ok(context.page("Clearances", &page))
}

fn line(context: &PageContext, row: &Row) -> Result<Line, Failure> {
    let (kind, id, link) = if let Some(id) = row.get("transaction").as_str() {
        ("Withdrawal", name("", id), format!("/withdrawals/{id}"))
    } else if let Some(id) = row.get("deposit").as_str() {
        ("Deposit", name("", id), format!("/deposits/{id}"))
    } else {
        ("Address", short_address(row.text("address")), String::new())
    };
    let answer = match (row.text("answer"), row.get("waits_for").as_str()) {
        (_, Some("people")) => state_as(Tone::Held, "For compliance officers"),
        (_, Some(party)) => state_as(Tone::Waits, &format!("For the {party}")),
        ("refuse", None) => state_as(Tone::Stopped, "Refused"),
        (answer, None) => state(answer),
    };
    Ok(Line {
        kind,
        id,
        link,
        checked: words(row.text("checked")),
        answer,
        recorded: ago(row.read("recorded_at")?, context.now),
        entry: context.entry(row.position()),
    })
}
