//! `/policy/history`: every version of the policy, with its differences from the previous one.

use askama::Template;
use serde::Deserialize;
use strongroom_api::{op::Op, rest::Problem};
use strongroom_projections::{Filter, Page as RowRange, PolicyRow};

use crate::{
    escape::Markup,
    frame::{Page, PageContext},
    policy::policy_text::differences,
};

/// Few, because each row contains a whole policy of up to a megabyte.
const VERSIONS_PER_PAGE: u32 = 5;

#[derive(Deserialize)]
struct HistoryQuery {
    cursor: Option<u64>,
}

#[derive(Template)]
#[template(path = "policy-history.html")]
struct HistoryPage<'a> {
    context: &'a PageContext,
    /// Newest first. The first version has no differences.
    versions: Vec<(&'a PolicyRow, Option<Markup>)>,
    next: Option<u64>,
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let HistoryQuery { cursor } = context.query()?;
    let read = |limit, after| {
        let range = RowRange { after, ..RowRange::newest(limit) };
        context.rows::<PolicyRow>(Filter::default(), range)
    };
    let (rows, next) = read(VERSIONS_PER_PAGE, cursor).await?;
    let older = if next.is_some() { read(1, next).await?.0 } else { Vec::new() };
    let policies: Vec<_> = rows.iter().chain(&older).map(|row| &row.policy).collect();
    let mut changes = policies.iter().skip(1).zip(&policies);
    let versions = rows.iter().map(|row| {
        (row, changes.next().map(|(previous, policy)| differences(&context, previous, policy)))
    });
    let next = next.filter(|_| !older.is_empty());
    let page = HistoryPage { context: &context, versions: versions.collect(), next };
    context.page("Policy history", &page)
}
