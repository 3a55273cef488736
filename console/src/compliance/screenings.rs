//! `/compliance/screenings`: the screening results for transfers and deposits. The evidence stays
//! on the compliance server.

use askama::Template;
use strongroom_api::rest::Problem;
use strongroom_domain::{
    ProposalId, ScreeningStatus, State, Timestamp,
    governance::Role,
    proposal::Subject,
    screening::{Party, ScreeningSubject},
    screening_status,
};
use strongroom_projections::{
    DepositRow, DepositState, ScreeningRow, ScreeningVerdictKind as Verdict, SecurityEventKind,
    SecurityEventRow,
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
    listing: Listing<ScreeningRow>,
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(FILTERS).await?;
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
        listing,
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
