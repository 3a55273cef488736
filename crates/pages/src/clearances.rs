//! `/compliance/clearances`: what compliance answered about transfers and deposits. The compliance server has the
//! evidence.

use askama::Template;
use strongroom_api::{failure::Failure, rest::Problem};
use strongroom_projections::{CLEARANCES, Filter, Row};

use crate::{
    escape::Markup,
    format::{short_address, short_id, state, time, words},
    frame::{Page, PageContext},
};

/// The most refusals that are counted. If there are more, the page says `At least`.
const MAX_COUNTED: u32 = 500;

#[derive(Template)]
#[template(path = "clearances.html")]
struct Clearances {
    refused: usize,
    is_more: bool,
    filter: Markup,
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
    waits_for: String,
    recorded: Markup,
    entry: Markup,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&CLEARANCES).await?;
    let refusals = Filter::equals("answer", "refuse");
    let refused = context.newest(&CLEARANCES, refusals, MAX_COUNTED).await?.len();
    let lines = listing.rows.iter().map(|row| line(&context, row)).collect::<Result<_, _>>()?;
    let page = Clearances {
        refused,
        is_more: u32::try_from(refused).is_ok_and(|refused| refused >= MAX_COUNTED),
        filter: listing.filter,
        lines,
        next: listing.next,
    };
    Ok(context.page("Clearances", &page))
}

fn line(context: &PageContext, row: &Row) -> Result<Line, Failure> {
    let (kind, id, link) = if let Some(id) = row.get("transaction").as_str() {
        ("Withdrawal", short_address(&short_id(id)), format!("/withdrawals/{id}"))
    } else if let Some(id) = row.get("deposit").as_str() {
        ("Deposit", short_address(&short_id(id)), String::new())
    } else {
        ("Address", short_address(row.text("address")), String::new())
    };
    Ok(Line {
        kind,
        id,
        link,
        checked: row.text("checked").to_owned(),
        answer: state(row.text("answer")),
        waits_for: row.get("waits_for").as_str().map_or_else(String::new, words),
        recorded: time(row.read("recorded_at")?, context.now),
        entry: context.entry(row.position()),
    })
}
