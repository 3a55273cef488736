//! The report's sections on screening, control exceptions, governance and the log's integrity.

use askama::Template;
use strongroom_api::{
    application::views::{Checkpoint, Users},
    failure::ApiError,
    op::Op,
};
use strongroom_domain::{Date, Timestamp, governance::Role};
use strongroom_projections::{
    DateRange, PeriodSummary, PolicyVersion, ReservesRow, ReservesState, ScreenedItem,
    ScreeningOutcome,
    evidence::{Control, ControlResult},
};

use crate::{
    assurance::{coverage::coverage_sentence, reserves::Sealed},
    escape::{Markup, markup},
    format,
    frame::PageContext,
    overview::asset_totals,
    users::has_role,
};

/// The most exceptions of each control that the report lists.
const EXCEPTIONS_SHOWN: usize = 5;
/// The most proofs of reserves that are searched for the period's last one.
const PROOFS_READ: u32 = 100;

const fn outcome_title(outcome: ScreeningOutcome) -> &'static str {
    match outcome {
        ScreeningOutcome::Cleared => "Checks cleared automatically",
        ScreeningOutcome::Held => "Held for review",
        ScreeningOutcome::Released => "Released after review",
        ScreeningOutcome::Blocked => "Blocked",
        ScreeningOutcome::Returned => "Returned to sender",
        ScreeningOutcome::Seized => "Seized",
    }
}

#[derive(Template)]
#[template(path = "report-assurance.html")]
struct Assurance<'a> {
    context: &'a PageContext,
    /// Each outcome's counts for deposits, withdrawals and addresses. Empty if there were none.
    screenings: Vec<(&'static str, [u64; 3])>,
    /// `None` if the server hasn't evaluated the controls for this period.
    controls: Option<ControlResults>,
    /// The policy in force at the period's end.
    policy: Option<&'a PolicyVersion>,
    /// The entries that put a policy into force during the period.
    policy_changes: Vec<Markup>,
    /// The approvals that a book transfer needs now. Empty if the policy allows none.
    book_transfers: String,
    /// The last proof of reserves before the period's end.
    proof: Option<Sealed<'a>>,
    /// The sentence that states whether client assets are covered now.
    coverage: Markup,
    users: Option<Users>,
    /// `None` until enough witnesses have cosigned the log.
    checkpoint: Option<Checkpoint>,
}

struct ControlResults {
    checked_at: Timestamp,
    total: usize,
    failed: Vec<FailedControl>,
}

struct FailedControl {
    id: String,
    finding: String,
    count: usize,
    first: Vec<ControlResult>,
}

impl ControlResults {
    fn new<'a>(
        checked_at: Timestamp,
        controls: impl ExactSizeIterator<Item = (&'a Control, &'a Vec<ControlResult>)>,
    ) -> Self {
        let total = controls.len();
        let failed = controls.filter(|(_, found)| !found.is_empty());
        let failed = failed.map(|(control, found)| FailedControl {
            id: control.id.clone(),
            finding: control.finding.clone(),
            count: found.len(),
            first: found.iter().take(EXCEPTIONS_SHOWN).cloned().collect(),
        });
        Self { checked_at, total, failed: failed.collect() }
    }
}

/// Returns the results of the audit controls for `range`: those of a past period, or the current
/// ones if `range` is the current period. `None` if neither covers it.
fn control_results(context: &PageContext, range: DateRange) -> Option<ControlResults> {
    if let Some(past) = context.application.past_exceptions(range) {
        let controls = past.controls.iter().map(|(control, found)| (control, found));
        return Some(ControlResults::new(past.checked_at, controls));
    }
    let report = context.application.controls().ok()?;
    let is_current = report.period.from == range.first.start()
        && range.last == Date::from_timestamp(context.now);
    let controls =
        report.controls.iter().map(|checked| (&checked.control, &checked.exceptions_found));
    is_current.then(|| ControlResults::new(report.period.to, controls))
}

fn screening_counts(summary: &PeriodSummary) -> Vec<(&'static str, [u64; 3])> {
    if summary.screenings.is_empty() {
        return Vec::new();
    }
    let row = |outcome: &ScreeningOutcome| {
        let mut counts = [0; 3];
        let [deposits, withdrawals, addresses] = &mut counts;
        for count in summary.screenings.iter().filter(|count| count.outcome == *outcome) {
            match count.screened {
                ScreenedItem::Deposit => *deposits = count.results,
                ScreenedItem::Withdrawal => *withdrawals = count.results,
                ScreenedItem::Address => *addresses = count.results,
            }
        }
        (outcome_title(*outcome), counts)
    };
    ScreeningOutcome::ALL.iter().map(row).collect()
}

/// Returns the counts of this section that the user may read, each with its line's name in the CSV
/// file.
pub(super) fn counts(
    context: &PageContext,
    summary: &PeriodSummary,
    range: DateRange,
) -> Vec<(String, u64)> {
    let screenings = summary.screenings.iter().filter(|_| context.may(Op::ReadScreenings));
    let screenings = screenings
        .map(|count| (format!("screening_{}_{}", count.screened, count.outcome), count.results));
    let controls = control_results(context, range).filter(|_| context.may(Op::ReadControls));
    let exceptions = controls.into_iter().flat_map(|controls| controls.failed);
    let exceptions =
        exceptions.map(|control| (format!("exceptions_{}", control.id), control.count as u64));
    screenings.chain(exceptions).collect()
}

/// Renders the sections that the user may read.
pub(super) async fn render(
    context: &PageContext,
    summary: &PeriodSummary,
    range: DateRange,
) -> Result<Markup, ApiError> {
    let application = &context.application;
    let sealed = ReservesRow::state.equals(ReservesState::Sealed);
    let proofs: Vec<ReservesRow> = context.readable(sealed, PROOFS_READ).await?;
    let proof = proofs.iter().find(|row| row.position <= summary.last_entry);
    let changes = summary.policies.iter().filter(|policy| policy.since >= range.first.start());
    let book_transfers = context.policy(|policy| Some(policy.book_transfers.clone()));
    Ok(markup(&Assurance {
        context,
        screenings: screening_counts(summary),
        controls: control_results(context, range),
        policy: summary.policies.first(),
        policy_changes: changes.rev().map(|policy| context.entry(policy.position)).collect(),
        book_transfers: context.quorum(&book_transfers.unwrap_or_default()),
        proof: proof.map(|row| Sealed::new(context, row)).transpose()?,
        coverage: coverage_sentence(context, &asset_totals(context).await?),
        users: if context.may(Op::ReadUsers) { Some(application.users().await?) } else { None },
        checkpoint: application.checkpoint_view(&context.presenter).ok(),
    }))
}

fn count_users(users: &Users, role: Role) -> usize {
    users.users.iter().filter(|user| has_role(user, role)).count()
}
