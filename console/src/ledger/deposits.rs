//! `/deposits`: the list of deposits, and whether they have been credited.

use askama::Template;
use strongroom_api::{failure::ApiError, op::Op, rest::Problem};
use strongroom_domain::{Amount, Asset, ClientId, DepositId, State, screening::ScreeningSubject};
use strongroom_projections::{DepositRow, DepositState};

use crate::{
    cells::Progress,
    escape::{Markup, markup},
    format::{self, Tone, state, state_as},
    frame::{Page, PageContext},
    list::{ListFilter, Listing},
};

/// The most deposits counted in each state. Beyond that, the page shows the count as a lower bound.
const MAX_COUNTED: u32 = 500;

const FILTERS: &[ListFilter] = &[
    ListFilter::Search("Client, address or ID"),
    ListFilter::ColumnOrAll(DepositRow::state.name, "All states"),
    ListFilter::Asset,
    ListFilter::Period,
    ListFilter::ORDER,
];

#[derive(Template)]
#[template(path = "deposits.html")]
struct Deposits<'a> {
    context: &'a PageContext,
    /// The page's heading.
    pending: Markup,
    listing: Listing<DepositRow>,
}

/// A summary of the deposits not yet credited, regardless of the filters.
#[derive(Default, Template)]
#[template(path = "deposits-pending.html")]
struct PendingDeposits {
    held: usize,
    others: usize,
    /// The number of returned and seized deposits that haven't been paid out, and one of them.
    unpaid: Option<(usize, DepositId)>,
    /// Whether there are more than were counted.
    is_more: bool,
    /// The value of all that were counted, with its currency. `None` if a price is missing.
    value: Option<String>,
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(FILTERS).await?;
    let pending = markup(&pending(&context).await?);
    context.page("Deposits", &Deposits { context: &context, pending, listing })
}

async fn pending(context: &PageContext) -> Result<PendingDeposits, ApiError> {
    let mut pending = PendingDeposits::default();
    let mut amounts: Vec<(Asset, Amount)> = Vec::new();
    for state in [DepositState::Confirming, DepositState::PendingScreening] {
        let rows: Vec<DepositRow> =
            context.newest(DepositRow::state.equals(state), MAX_COUNTED).await?;
        pending.is_more |= u32::try_from(rows.len()) == Ok(MAX_COUNTED);
        for row in &rows {
            let count = if is_held(context, row) { &mut pending.held } else { &mut pending.others };
            *count = count.saturating_add(1);
            amounts.push((row.asset, row.amount));
        }
    }
    let unpaid = unpaid_deposits(context, None).await?;
    pending.unpaid = unpaid.last().map(|row| (unpaid.len(), row.deposit));
    if !amounts.is_empty() {
        pending.value = context.total(amounts).map(|sum| context.with_currency(sum));
    }
    Ok(pending)
}

/// Returns the newest returned and seized deposits, of one client or of all, whose funds are still
/// in their restricted accounts. Empty if the user may not read deposits.
pub(crate) async fn unpaid_deposits(
    context: &PageContext,
    client: Option<ClientId>,
) -> Result<Vec<DepositRow>, ApiError> {
    let mut unpaid = Vec::new();
    for state in [DepositState::Returned, DepositState::Seized] {
        let mut filter = DepositRow::state.equals(state);
        if let Some(client) = client {
            filter = filter.and(DepositRow::client, client);
        }
        let rows: Vec<DepositRow> = context.readable(filter, MAX_COUNTED).await?;
        unpaid.extend(rows.into_iter().filter(|row| is_unpaid(context, row)));
    }
    Ok(unpaid)
}

/// Returns `true` if compliance officers have withheld the deposit, and none of it has left custody.
pub(crate) fn is_unpaid(context: &PageContext, row: &DepositRow) -> bool {
    let is_untouched = |state: &State| {
        let account = state.accounts.get(&row.account)?.active().ok()?;
        Some(account.only_to.is_some() && account.total >= row.amount)
    };
    context.state(is_untouched) == Some(true)
}

/// Returns `true` if screening has refused the deposit or is waiting for compliance officers.
/// Always `false` for users who may not read screening results, who see only that it is being
/// checked.
pub(crate) fn is_held(context: &PageContext, row: &DepositRow) -> bool {
    let about = ScreeningSubject::Deposit(row.deposit);
    row.state == DepositState::PendingScreening
        && context.may(Op::ReadScreenings)
        && context
            .state(|state| crate::compliance::screenings::awaits_review(state, &about, context.now))
}

pub(crate) fn deposit_state(context: &PageContext, row: &DepositRow) -> Markup {
    if is_held(context, row) {
        state_as(Tone::Warning, "Pending screening")
    } else if is_unpaid(context, row) {
        state_as(Tone::Warning, &format!("{}, not paid out yet", format::words(row.state.name())))
    } else {
        state(row.state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_counts_held_deposits() {
        for (held, others, response) in [
            (0, 0, ">No deposits are pending.</p>"),
            (1, 0, "><b>Compliance must review 1 deposit.</b></p>"),
            (1, 3, "><b>Compliance must review 1 deposit.</b> 3 others are pending.</p>"),
            (0, 1, "><b>1 deposit</b> is pending.</p>"),
        ] {
            let page = PendingDeposits { held, others, ..PendingDeposits::default() };
            let page = markup(&page).0;
            assert!(page.contains(response), "{page}");
        }
    }
}
