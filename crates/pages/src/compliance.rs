//! `/compliance`: what broke the controls since the beginning of the quarter, and a page for each control.
//!
//! A control is a rule that must always hold, with queries that find what it applies to (its *population*), and what
//! broke it (its *exceptions*). A job checks all of them in the background, and these pages show its newest result.

use askama::Template;
use strongroom_api::{
    failure::Failure,
    rest::{Id, Problem},
};
use strongroom_projections::{
    Filter, RESERVES,
    evidence::{CheckedControl, Clause, ControlResult, EvidenceReport, Standard},
};

use crate::{
    escape::Markup,
    format::{count, exact_time, state, time},
    frame::{Page, PageContext},
    overview::{assets, uncovered},
};

#[derive(Template)]
#[template(path = "compliance.html")]
struct Compliance<'a> {
    /// The assets of which less is held than owed.
    uncovered: String,
    controls: Option<Results<'a>>,
    /// Why the controls' results are missing.
    trouble: String,
    /// The newest proof of reserves: its number and state.
    proof: Option<(u64, Markup)>,
}

/// What the controls found. `controls.html` shows it.
pub(super) struct Results<'a> {
    pub(super) since: Markup,
    /// When they were checked, and the last entry that they contain.
    pub(super) checked: Markup,
    pub(super) entry: Markup,
    pub(super) exceptions: usize,
    pub(super) sections: Vec<Section<'a>>,
}

/// The controls of one section of the report.
pub(super) struct Section<'a> {
    pub(super) name: String,
    pub(super) lines: Vec<Line<'a>>,
}

pub(super) struct Line<'a> {
    pub(super) id: &'a str,
    pub(super) requires: &'a str,
    /// The clauses of standards that ask for this control, as somebody found who read them.
    pub(super) clauses: String,
    /// How many things the control applied to.
    pub(super) size: Markup,
    pub(super) exceptions: usize,
    pub(super) owner: &'a str,
    pub(super) remedy: &'a str,
}

impl<'a> Results<'a> {
    pub(super) fn new(context: &PageContext, report: &'a EvidenceReport) -> Self {
        let mut sections: Vec<Section<'a>> = Vec::new();
        for checked in &report.controls {
            let name = format!("{:?}", checked.control.section);
            match sections.last_mut().filter(|last| last.name == name) {
                Some(last) => last.lines.push(Line::new(checked)),
                None => sections.push(Section { name, lines: vec![Line::new(checked)] }),
            }
        }
        Self {
            since: time(report.period.from, context.now),
            checked: exact_time(report.period.to, context.now),
            entry: context.entry(report.log.after.size),
            exceptions: report.controls.iter().map(|checked| checked.exceptions_found.len()).sum(),
            sections,
        }
    }
}

impl<'a> Line<'a> {
    fn new(checked: &'a CheckedControl) -> Self {
        let control = &checked.control;
        let confirmed_clauses =
            control.clauses.iter().filter(|clause| clause.checked).map(citation);
        Self {
            id: &control.id,
            requires: &control.requires,
            clauses: confirmed_clauses.collect::<Vec<_>>().join(", "),
            size: count(to_u64(checked.size)),
            exceptions: checked.exceptions_found.len(),
            owner: &control.owner,
            remedy: &control.remedy,
        }
    }
}

fn to_u64(size: usize) -> u64 {
    u64::try_from(size).unwrap_or(u64::MAX)
}

/// Names the clause, such as `SOC 2 CC6.1`.
fn citation(clause: &Clause) -> String {
    let standard = match clause.standard {
        Standard::Soc2 => "SOC 2",
        Standard::Iso27001 => "ISO 27001",
        Standard::Fips140 => "FIPS 140",
        Standard::Gdpr => "GDPR",
        Standard::Aml => "AML",
    };
    format!("{standard} {}", clause.clause)
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let newest = context.newest(&RESERVES, Filter::default(), 1).await?;
    let proof = newest
        .first()
        .map(|row| (row.get("epoch").as_u64().unwrap_or_default(), state(row.text("state"))));
    let report = context.application.controls();
    let page = Compliance {
        uncovered: uncovered(&assets(&context).await?),
        controls: report.as_ref().ok().map(|report| Results::new(&context, report)),
        trouble: report.as_ref().err().map(ToString::to_string).unwrap_or_default(),
        proof,
    };
    Ok(context.page("Compliance", &page))
}

#[derive(Template)]
#[template(path = "control.html")]
struct Control<'a> {
    requires: &'a str,
    size: Markup,
    since: Markup,
    exceptions: Vec<Exception<'a>>,
    count: usize,
    /// How many exceptions the page leaves out.
    left_out: usize,
    not_shown: Option<&'a str>,
    /// Entries that an auditor should look at.
    samples: Vec<Markup>,
    /// Each clause of a standard, and whether somebody read that it asks for this control.
    clauses: Vec<(String, bool)>,
    population: &'a str,
    found_by: &'a str,
}

/// What broke a control. `exceptions.html` shows it.
pub(super) struct Exception<'a> {
    pub(super) entry: Markup,
    pub(super) subject: &'a str,
    pub(super) reason: &'a str,
    pub(super) owner: &'a str,
    pub(super) remedy: &'a str,
}

/// The most exceptions that a control's page shows.
const MAX_EXCEPTIONS: usize = 100;

/// The first exceptions of a control.
pub(super) fn exceptions<'a>(
    context: &PageContext,
    checked: &'a CheckedControl,
    limit: usize,
) -> Vec<Exception<'a>> {
    let control = &checked.control;
    let line = |exception: &'a ControlResult| Exception {
        entry: context.entry(exception.position),
        subject: &exception.subject,
        reason: exception.reason.as_deref().unwrap_or_default(),
        owner: exception.owner.as_deref().unwrap_or(&control.owner),
        remedy: exception.remedy.as_deref().unwrap_or(&control.remedy),
    };
    checked.exceptions_found.iter().take(limit).map(line).collect()
}

pub(super) async fn control(context: PageContext, Id(id): Id<String>) -> Result<Page, Problem> {
    let report = context.application.controls()?;
    let checked = report.controls.iter().find(|checked| checked.control.id == id);
    let checked = checked.ok_or(Failure::NotFound { what: "control", id })?;
    let control = &checked.control;
    let page = Control {
        requires: &control.requires,
        size: count(to_u64(checked.size)),
        since: time(report.period.from, context.now),
        exceptions: exceptions(&context, checked, MAX_EXCEPTIONS),
        count: checked.exceptions_found.len(),
        left_out: checked.exceptions_found.len().saturating_sub(MAX_EXCEPTIONS),
        not_shown: control.not_shown.as_deref(),
        samples: checked.samples.iter().map(|entry| context.entry(*entry)).collect(),
        clauses: control.clauses.iter().map(|clause| (citation(clause), clause.checked)).collect(),
        population: control.population.trim(),
        found_by: control.exceptions.trim(),
    };
    Ok(context.page("Control", &page))
}
