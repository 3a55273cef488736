//! `/deposits`: payments to our addresses, and whether clients have them yet.

use askama::Template;
use strongroom_api::{failure::Failure, rest::Problem};
use strongroom_domain::{Amount, Asset};
use strongroom_projections::{DEPOSITS, Filter, Row};

use crate::{
    escape::Markup,
    format::{amount, confirmations, count, name, short_address, state, time},
    frame::{Page, PageContext},
};

/// The most pending deposits that are counted. If there are more, the page says `At least`.
const MAX_COUNTED: u32 = 500;

#[derive(Template)]
#[template(path = "deposits.html")]
struct Deposits {
    pending: usize,
    is_more: bool,
    filter: Markup,
    lines: Vec<Line>,
    next: Option<String>,
}

struct Line {
    amount: Markup,
    worth: Markup,
    account: String,
    client_name: Markup,
    state: Markup,
    note: String,
    address: Markup,
    block: Markup,
    seen: Markup,
    /// The entry that recorded the deposit.
    entry: Markup,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&DEPOSITS).await?;
    let mut pending = 0_usize;
    for state_name in ["confirming", "checking"] {
        let rows = context.newest(&DEPOSITS, Filter::equals("state", state_name), MAX_COUNTED);
        pending = pending.saturating_add(rows.await?.len());
    }
    let lines = listing.rows.iter().map(|row| line(&context, row)).collect::<Result<_, _>>()?;
    let page = Deposits {
        pending,
        is_more: u32::try_from(pending).is_ok_and(|pending| pending >= MAX_COUNTED),
        filter: listing.filter,
        lines,
        next: listing.next,
    };
    Ok(context.page("Deposits", &page))
}

fn line(context: &PageContext, row: &Row) -> Result<Line, Failure> {
    let asset: Asset = row.read("asset")?;
    let paid: Amount = row.read("amount")?;
    let reached = row.get("confirmations").as_u64().map(|count| format!("{count} confirmations"));
    let waiting = row.get("waiting").as_str().map(str::to_owned);
    Ok(Line {
        amount: amount(&context.tokens, paid, asset),
        worth: context.worth(paid, asset),
        account: row.text("account").to_owned(),
        client_name: name(row.text("client_label"), row.text("account")),
        state: state(row.text("state")),
        note: confirmations(row).or(waiting).or(reached).unwrap_or_default(),
        address: short_address(row.text("address")),
        block: count(row.read("block_height")?),
        seen: time(row.read("seen_at")?, context.now),
        entry: context.entry(row.position()),
    })
}
