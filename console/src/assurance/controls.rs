//! `/compliance`: the exceptions to the controls in the quarter to date, and a page for each
//! control.
//!
//! A control is a rule that must always hold, with queries that find what it applies to (its
//! *population*) and what violated it (its *exceptions*). A background job checks all controls, and
//! these pages show its latest result.

use askama::Template;
use strongroom_api::{
    failure::ApiError,
    rest::{Id, Problem},
};
use strongroom_projections::{
    Filter, ReservesRow,
    evidence::{CheckedControl, Clause, Control, ControlResult, EvidenceReport, Standard},
};

use crate::{
    assurance::coverage::coverage_sentence,
    escape::Markup,
    format::{self, time},
    frame::{Page, PageContext},
    overview::asset_totals,
};

#[derive(Template)]
#[template(path = "compliance.html")]
struct Compliance<'a> {
    context: &'a PageContext,
    /// The sentence that states whether client assets are covered.
    coverage: Markup,
    /// The results of the controls, or why they are missing.
    report: Result<&'a EvidenceReport, &'a ApiError>,
    /// The newest proof of reserves.
    proof: Option<ReservesRow>,
}

/// Groups the report's controls by section.
fn sections(report: &EvidenceReport) -> Vec<(String, &[CheckedControl])> {
    let chunks =
        report.controls.chunk_by(|left, right| left.control.section == right.control.section);
    let named =
        chunks.filter_map(|chunk| Some((format!("{:?}", chunk.first()?.control.section), chunk)));
    named.collect()
}

fn exception_count(report: &EvidenceReport) -> usize {
    report.controls.iter().map(|checked| checked.exceptions_found.len()).sum()
}

/// Lists the clauses of standards that require a control, limited to those that a reviewer has
/// confirmed.
fn confirmed_clauses(control: &Control) -> String {
    let clauses = control.clauses.iter().filter(|clause| clause.checked);
    clauses.map(citation).collect::<Vec<_>>().join(", ")
}

/// Formats a citation, such as `SOC 2 CC6.1`.
fn citation(clause: &Clause) -> String {
    let standard = match clause.standard {
        Standard::Soc2 => "SOC 2",
        Standard::Iso27001 => "ISO 27001",
        Standard::Fips140 => "FIPS 140",
        Standard::Gdpr => "GDPR",
        Standard::Aml => "AML",
        Standard::Ccss => "CCSS",
        Standard::Dora => "DORA",
    };
    format!("{standard} {}", clause.clause)
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let report = context.application.controls();
    let page = Compliance {
        context: &context,
        coverage: coverage_sentence(&context, &asset_totals(&context).await?),
        report: report.as_deref(),
        proof: context.newest(Filter::default(), 1).await?.pop(),
    };
    context.page("Controls", &page)
}

#[derive(Template)]
#[template(path = "control.html")]
struct ControlPage<'a> {
    context: &'a PageContext,
    checked: &'a CheckedControl,
    since: Markup,
    exceptions: Vec<&'a ControlResult>,
}

/// The most exceptions that a control's page shows.
const MAX_EXCEPTIONS: usize = 100;

pub(crate) async fn control(context: PageContext, Id(id): Id<String>) -> Result<Page, Problem> {
    let report = context.application.controls()?;
    let checked = report.controls.iter().find(|checked| checked.control.id == id);
    let checked = checked.ok_or(ApiError::NotFound { what: "control", id })?;
    let since = time(report.period.from, context.now);
    let exceptions = checked.exceptions_found.iter().take(MAX_EXCEPTIONS).collect();
    let page = ControlPage { context: &context, checked, since, exceptions };
    context.page("Control", &page)
}
