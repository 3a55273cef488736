//! `/compliance/screenings`: the screening results for transfers and deposits. The evidence stays
//! on the compliance server.

use askama::Template;
use strongroom_api::{failure::ApiError, op::Op, rest::Problem};
use strongroom_domain::{
    ProposalId, ScreeningStatus, State, Timestamp,
    governance::Role,
    labels::LabelTarget,
    proposal::Subject,
    screening::{Party, ScreeningSubject},
    screening_status,
};
use strongroom_projections::{
    DepositRow, DepositState, ScreeningRow, ScreeningVerdictKind as Verdict, SecurityEventKind,
    SecurityEventRow, TransferRow,
};

use crate::{
    escape::Markup,
    format::{self, Tone, check_name, state, state_as},
    frame::{Page, PageContext},
    ledger::deposits::is_held,
    list::{ListFilter, Listing},
};

/// The most refusals, and the most deposits, that are counted. Beyond that, the page shows the
/// count as a lower bound.
const MAX_COUNTED: u32 = 500;

const FILTERS: &[ListFilter] = &[ListFilter::Choice(
    ScreeningRow::verdict.name,
    &[
        ("", "All results"),
        (Verdict::Waiting.name(), "Waiting"),
        (Verdict::Refuse.name(), "Blocked"),
        (Verdict::Clear.name(), "Clear"),
    ],
)];

#[derive(Template)]
#[template(path = "screenings.html")]
struct Screenings<'a> {
    context: &'a PageContext,
    /// The number of held deposits. One held by a sanctions list has no result, so the list doesn't
    /// show it.
    held: usize,
    is_more_held: bool,
    refused: usize,
    is_more: bool,
    /// The number of matches with a sanctions list, which have no result either.
    matches: usize,
    is_more_matches: bool,
    listing: &'a Listing<ScreeningRow>,
    lines: Vec<Line<'a>>,
}

/// A result, with the client and the amount that it is about, if the user may read them.
struct Line<'a> {
    row: &'a ScreeningRow,
    client: Option<Markup>,
    amount: Option<Markup>,
}

async fn line<'a>(context: &PageContext, row: &'a ScreeningRow) -> Result<Line<'a>, ApiError> {
    let (client, amount) = if let Some(id) = row.transaction {
        let filter = TransferRow::transaction.equals(id);
        let found = context.readable::<TransferRow>(filter, 1).await?.pop();
        found.map_or_default(|it| (it.client, Some(context.list_amount(it.amount, it.asset))))
    } else if let Some(id) = row.deposit {
        let found = context.readable::<DepositRow>(DepositRow::deposit.equals(id), 1).await?.pop();
        found.map_or_default(|it| (Some(it.client), Some(context.list_amount(it.amount, it.asset))))
    } else {
        (row.client.filter(|_| context.may(Op::ReadAccounts)), None)
    };
    let name = |id| format::name(&context.label(LabelTarget::Client(id)).unwrap_or_default(), id);
    Ok(Line { row, client: client.map(name), amount })
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(FILTERS).await?;
    let mut lines = Vec::new();
    for row in &listing.rows {
        lines.push(line(&context, row).await?);
    }
    let refusals = ScreeningRow::verdict.equals(Verdict::Refuse);
    let refused = context.newest::<ScreeningRow>(refusals, MAX_COUNTED).await?.len();
    let checking = DepositRow::state.equals(DepositState::PendingScreening);
    let checking = context.readable::<DepositRow>(checking, MAX_COUNTED).await?;
    let matches = SecurityEventRow::kind.equals(SecurityEventKind::SanctionsMatch);
    let matches = context.readable::<SecurityEventRow>(matches, MAX_COUNTED).await?.len();
    let page = Screenings {
        matches,
        is_more_matches: u32::try_from(matches) == Ok(MAX_COUNTED),
        context: &context,
        held: checking.iter().filter(|row| is_held(&context, row)).count(),
        is_more_held: u32::try_from(checking.len()) == Ok(MAX_COUNTED),
        refused,
        is_more: u32::try_from(refused).is_ok_and(|refused| refused >= MAX_COUNTED),
        listing: &listing,
        lines,
    };
    context.page("Screenings", &page)
}

/// Returns `true` if a transfer or deposit is in the compliance server's review queue.
pub(crate) fn awaits_review(state: &State, about: &ScreeningSubject, now: Timestamp) -> bool {
    match screening_status(state, about, now) {
        Ok(ScreeningStatus::Refused(_)) => true,
        Ok(ScreeningStatus::Waits(waits)) => waits.values().any(|party| *party == Party::Human),
        Ok(ScreeningStatus::Clear) | Err(_) => false,
    }
}

/// Returns the path of the compliance server's page for a proposal that decides a manual review.
///
/// Returns `None` for other proposals. They include the manual clearing of a check whose service is
/// down, which must work without the compliance server.
pub(crate) fn review_path(context: &PageContext, proposal: ProposalId) -> Option<String> {
    context.state(|state| {
        let subject = &state.proposals.get(&proposal)?.votes()?.opened.subject;
        let about = if let Subject::Screening(screening) = subject {
            screening.about.clone()
        } else if let Subject::HoldDeposit(hold) = subject {
            ScreeningSubject::Deposit(hold.deposit)
        } else {
            return None;
        };
        let id = match &about {
            ScreeningSubject::Transfer(id) => id.0,
            ScreeningSubject::Deposit(id) => id.0,
            ScreeningSubject::Address { .. } => return None,
        };
        awaits_review(state, &about, context.now).then(|| format!("/reviews/{id}/{proposal}"))
    })
}

pub(crate) fn is_compliance_officer(context: &PageContext) -> bool {
    context.caller.roles.contains(&Role::Compliance)
}

fn verdict_cell(row: &ScreeningRow) -> Markup {
    match (row.verdict, row.waits_for) {
        (_, Some(Party::Human)) => state_as(Tone::Warning, "For compliance officers"),
        (_, Some(party @ (Party::Service | Party::Counterparty | Party::Client))) => {
            state_as(Tone::Waiting, &format!("For the {}", party.name()))
        }
        (Verdict::Refuse, None) => state_as(Tone::Stopped, "Blocked"),
        (Verdict::Clear | Verdict::Waiting, None) => state(row.verdict),
    }
}
