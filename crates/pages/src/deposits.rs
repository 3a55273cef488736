//! `/deposits`: payments to our addresses, and whether clients have them yet.

use askama::Template;
use strongroom_api::{failure::Failure, rest::Problem};
use strongroom_domain::{
    Amount, Asset, ClearanceStatus,
    clearance::{About, Party},
    clearance_status,
};
use strongroom_projections::{DEPOSITS, Filter, Row};

use crate::{
    escape::Markup,
    format::{Tone, ago, confirmations, list_amount, name, state, state_as, value},
    frame::{Page, PageContext},
    list::ListFilter,
};

/// The most deposits that are counted in each state. If there are more, the page says `at least`.
const MAX_COUNTED: u32 = 500;

const FILTERS: &[ListFilter] = &[
    ListFilter::Search("Client, address or ID"),
    ListFilter::Choice(
        "state",
        &[
            ("", "All states"),
            ("confirming", "Confirming"),
            ("checking", "Checking or held"),
            ("credited", "Credited"),
            ("returned", "Returned"),
            ("surrendered", "Surrendered"),
            ("reorganised", "Reorganised"),
        ],
    ),
    ListFilter::Asset,
    ListFilter::Period,
    ListFilter::ORDER,
];

#[derive(Template)]
#[template(path = "deposits.html")]
struct Deposits {
    pending: PendingDeposits,
    currency: String,
    filter: Markup,
    is_narrowed: bool,
    lines: Vec<Line>,
    next: Option<String>,
}

/// The deposits that clients don't have yet, whatever the filters say.
#[derive(Default)]
struct PendingDeposits {
    held: usize,
    others: usize,
    /// Whether there are more than were counted.
    is_more: bool,
    /// The value of all that were counted. `None` if a price is missing.
    value: Option<String>,
}

struct Line {
    id: String,
    client: Markup,
    amount: Markup,
    value: String,
    state: Markup,
    note: String,
    seen: Markup,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&DEPOSITS, FILTERS).await?;
    let page = Deposits {
        pending: pending(&context).await?,
        currency: context.currency(),
        filter: listing.filter,
        is_narrowed: listing.is_narrowed,
        lines: listing.rows.iter().map(|row| line(&context, row)).collect::<Result<_, _>>()?,
        next: listing.next,
    };
    Ok(context.page("Deposits", &page))
}

async fn pending(context: &PageContext) -> Result<PendingDeposits, Failure> {
    let mut pending = PendingDeposits::default();
    let mut amounts: Vec<(Asset, Amount)> = Vec::new();
    for state_name in ["confirming", "checking"] {
        let filter = Filter::equals("state", state_name);
        let rows = context.newest(&DEPOSITS, filter, MAX_COUNTED).await?;
        pending.is_more |= u32::try_from(rows.len()) == Ok(MAX_COUNTED);
        for row in &rows {
            let count = if is_held(context, row) { &mut pending.held } else { &mut pending.others };
            *count = count.saturating_add(1);
            amounts.push((row.read("asset")?, row.read("amount")?));
        }
    }
    if !amounts.is_empty() {
        pending.value = context.total(amounts).map(value);
    }
    Ok(pending)
}

/// Whether compliance has refused the deposit, or waits for its officers. People who may not read clearances see only
/// that it is being checked.
pub(super) fn is_held(context: &PageContext, row: &Row) -> bool {
    if row.text("state") != "checking" || !context.may("read-clearances") {
        return false;
    }
    let Ok(id) = row.text("deposit").parse() else { return false };
    let about = About::Deposit(id);
    match context.application.bus().read(|state| clearance_status(state, &about, context.now)) {
        Ok(ClearanceStatus::Refused(_)) => true,
        Ok(ClearanceStatus::Waits(waits)) => {
            waits.into_iter().any(|(_, party)| party == Party::People)
        }
        Ok(ClearanceStatus::Clear) | Err(_) => false,
    }
}

fn line(context: &PageContext, row: &Row) -> Result<Line, Failure> {
    let asset: Asset = row.read("asset")?;
    let amount: Amount = row.read("amount")?;
    Ok(Line {
        id: row.text("deposit").to_owned(),
        client: name(row.text("client_label"), row.text("account")),
        amount: list_amount(&context.tokens, amount, asset),
        value: context.value(amount, asset),
        state: if is_held(context, row) {
            state_as(Tone::Held, "Held")
        } else {
            state(row.text("state"))
        },
        note: confirmations(row).unwrap_or_else(|| row.text("waiting").to_owned()),
        seen: ago(row.read("seen_at")?, context.now),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{escape::markup, format::plain};

    #[test]
    fn the_first_line_counts_held_deposits() {
        for (held, others, answer) in [
            (0, 0, "<h1>No deposits are pending.</h1>"),
            (1, 0, "<h1><b>Compliance holds 1 deposit.</b></h1>"),
            (1, 3, "<h1><b>Compliance holds 1 deposit.</b> 3 others are pending.</h1>"),
            (0, 1, "<h1><b>1 deposit</b> is pending.</h1>"),
        ] {
            let page = Deposits {
                pending: PendingDeposits { held, others, ..PendingDeposits::default() },
                currency: String::new(),
                filter: plain(""),
                is_narrowed: false,
                lines: Vec::new(),
                next: None,
            };
            let page = markup(&page).0;
            assert!(page.contains(answer), "{page}");
        }
    }
}
