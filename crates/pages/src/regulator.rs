//! `/compliance/report`: this quarter so far, for regulators. The page is the report: people print it.

use askama::Template;
use strongroom_api::{application::views::People, failure::Failure, rest::Problem};
use strongroom_domain::{Timestamp, charter::Role, policy::Requirement};
use strongroom_projections::{Filter, POLICIES, RESERVES, evidence::Log};

use crate::{
    compliance::{Exception, Results, exceptions},
    escape::Markup,
    format::full_time,
    frame::{Page, PageContext},
    overview::{AssetLine, assets, uncovered},
    reserves::Sealed,
};

#[derive(Template)]
#[template(path = "regulator.html")]
struct Report<'a> {
    since: Markup,
    now: Markup,
    assets: Vec<AssetLine>,
    /// The assets of which less is held than owed.
    uncovered: String,
    /// The newest proof of reserves.
    proof: Option<Sealed<'a>>,
    results: Results<'a>,
    exceptions: Vec<Exception<'a>>,
    /// How many exceptions the page leaves out.
    left_out: usize,
    policy: Policy,
    people: usize,
    officers: usize,
    approvers: usize,
    /// `None` until enough witnesses have signed the log.
    witnesses: Option<Witnesses>,
    log: &'a Log,
    /// Beginning and end, as programs read them.
    period: (Timestamp, Timestamp),
    not_covered: &'static [&'static str],
}

/// The policy in force.
struct Policy {
    version: u64,
    since: Markup,
    /// The entries by which policies came into force in the period.
    changes: Vec<Markup>,
    /// The approvals that a booking needs, such as `2 of programs`. Empty if nobody can book.
    bookings: String,
}

/// Who signed the newest checkpoint.
struct Witnesses {
    signed: usize,
    silent: usize,
    entry: Markup,
}

/// The most exceptions of each control that the page shows.
const EXCEPTIONS_SHOWN: usize = 5;
/// The most policies that the page looks at.
const POLICIES_READ: u32 = 100;

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let application = &context.application;
    let report = application.controls()?;
    let sealed = context.newest(&RESERVES, Filter::equals("state", "sealed"), 1).await?;
    let proof = sealed.first().map(|row| Sealed::new(&context, row)).transpose()?;
    let people = application.people().await?;
    let assets = assets(&context).await?;
    let results = Results::new(&context, &report);
    let controls = report.controls.iter();
    let exceptions: Vec<_> =
        controls.flat_map(|checked| exceptions(&context, checked, EXCEPTIONS_SHOWN)).collect();
    let witnesses = application.checkpoint_view().ok().map(|newest| Witnesses {
        signed: newest.cosigned_by.len(),
        silent: newest.silent.len(),
        entry: context.entry(newest.size),
    });
    let page = Report {
        since: full_time(report.period.from),
        now: full_time(context.now),
        uncovered: uncovered(&assets),
        assets,
        proof: proof.map(|(proof, _)| proof),
        left_out: results.exceptions.saturating_sub(exceptions.len()),
        results,
        exceptions,
        policy: policy(&context, report.period.from).await?,
        people: people.people.len(),
        officers: count_people(&people, Role::Officer),
        approvers: count_people(&people, Role::Approver),
        witnesses,
        log: &report.log,
        period: (report.period.from, report.period.to),
        not_covered: report.not_covered,
    };
    Ok(context.page("Report for regulators", &page))
}

async fn policy(context: &PageContext, from: Timestamp) -> Result<Policy, Failure> {
    let rows = context.newest(&POLICIES, Filter::default(), POLICIES_READ).await?;
    let missing = || Failure::NotFound { what: "policy", id: "of this log".to_owned() };
    let newest = rows.first().ok_or_else(missing)?;
    let mut changes = Vec::new();
    for row in &rows {
        if row.read::<Timestamp>("in_force_since")? >= from {
            changes.push(context.entry(row.position()));
        }
    }
    let bookings = newest.read::<strongroom_domain::policy::Policy>("policy")?.bookings;
    let bookings: Vec<_> = bookings.iter().map(Requirement::to_string).collect();
    Ok(Policy {
        bookings: bookings.join(" and "),
        version: newest.get("version").as_u64().unwrap_or_default(),
        since: full_time(newest.read("in_force_since")?),
        changes,
    })
}

fn count_people(people: &People, role: Role) -> usize {
    let has = |roles: &[String]| roles.iter().any(|role_name| role_name == role.name());
    people.people.iter().filter(|person| has(&person.roles)).count()
}
