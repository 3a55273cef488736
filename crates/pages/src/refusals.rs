//! `/security/refusals`: what signers refused to sign, and why.

use askama::Template;
use strongroom_api::{failure::Failure, rest::Problem};
use strongroom_domain::Timestamp;
use strongroom_projections::{Filter, REFUSALS, Row};

use crate::{
    day::DAY_S,
    escape::Markup,
    format::{exact_time, short_id},
    frame::{Page, PageContext},
    security::signer_name,
};

/// The most refusals of a day that are counted.
const MAX_COUNTED: u32 = 500;

#[derive(Template)]
#[template(path = "refusals.html")]
struct Refusals {
    /// How many there were in the last 24 hours.
    today: usize,
    /// Whether there can be more than [`MAX_COUNTED`].
    is_more: bool,
    filter: Markup,
    lines: Vec<Line>,
    next: Option<String>,
}

struct Line {
    transfer: String,
    short_transfer: String,
    signer: String,
    reason: String,
    rule: String,
    at: Markup,
    entry: Markup,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&REFUSALS).await?;
    let newest = context.newest(&REFUSALS, Filter::default(), MAX_COUNTED).await?;
    let is_from_last_day = |row: &&Row| {
        let at = row.text("refused_at").parse::<Timestamp>();
        at.is_ok_and(|at| context.now < at.plus_seconds(DAY_S))
    };
    let today = newest.iter().filter(is_from_last_day).count();
    let page = Refusals {
        today,
        is_more: u32::try_from(today).is_ok_and(|today| today >= MAX_COUNTED),
        filter: listing.filter,
        lines: listing.rows.iter().map(|row| line(&context, row)).collect::<Result<_, _>>()?,
        next: listing.next,
    };
    Ok(context.page("Refusals", &page))
}

fn line(context: &PageContext, row: &Row) -> Result<Line, Failure> {
    Ok(Line {
        transfer: row.text("transaction").to_owned(),
        short_transfer: short_id(row.text("transaction")),
        signer: signer_name(row, "signer_label"),
        reason: row.text("reason").to_owned(),
        rule: row.text("rule").to_owned(),
        at: exact_time(row.read("refused_at")?, context.now),
        entry: context.entry(row.position()),
    })
}
