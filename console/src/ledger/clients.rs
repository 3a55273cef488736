//! `/clients`: the list of clients and their balances. `/clients/new` adds a client.

use std::cmp::Reverse;

use askama::Template;
use strongroom_api::{failure::ApiError, op::Op, rest::Problem};
use strongroom_domain::{Amount, Asset, Timestamp, account::AccountKind};
use strongroom_projections::{ClientRow, ClientState, TransferRow};

use crate::{
    escape::Markup,
    format::{self, Tone, joined, list_amount, plain, state, state_as, value, words},
    frame::{Page, PageContext},
    list::{Choice, ListFilter, Listing},
};

/// The most balances shown in a client's row.
const MAX_BALANCES: usize = 3;

const FILTERS: &[ListFilter] = &[
    ListFilter::Search("Part of a name, or ID"),
    ListFilter::ColumnOrAll(ClientRow::status.name, "All clients"),
];

#[derive(Template)]
#[template(path = "clients.html")]
struct Clients<'a> {
    context: &'a PageContext,
    listing: &'a Listing<ClientRow>,
    /// `None` if the user may see only some clients.
    totals: Option<AllClients>,
    is_sorted_by_value: bool,
    lines: Vec<Line<'a>>,
}

/// Totals for all clients that have a client account, regardless of the filters.
struct AllClients {
    count: usize,
    /// `None` if a price is missing.
    value: Option<String>,
}

struct Line<'a> {
    row: &'a ClientRow,
    /// In hundredths of the currency. `None` if a price is missing.
    value: Option<Amount>,
    /// All balances, the largest first.
    balances: Vec<Markup>,
    /// When the client's newest withdrawal was requested.
    last_withdrawal: Option<Timestamp>,
}

pub(crate) async fn list(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(FILTERS).await?;
    let mut lines = Vec::new();
    for row in &listing.rows {
        lines.push(line(&context, row).await?);
    }
    // Values change with prices, so they aren't indexed. Sorting just one of several pages would
    // mislead.
    let is_later_page = context.uri.query().is_some_and(|query| query.contains("cursor="));
    let is_sorted_by_value = listing.next.is_none() && !is_later_page;
    if is_sorted_by_value {
        lines.sort_by_key(|line| Reverse(line.value));
    }
    let totals = context.caller.clients.is_none().then(|| totals(&context));
    let page = Clients { context: &context, listing: &listing, totals, is_sorted_by_value, lines };
    context.page("Clients", &page)
}

fn totals(context: &PageContext) -> AllClients {
    let owed = context.state(|state| state.reserves.owed());
    AllClients {
        count: context
            .state(|state| state.account_holders.len().saturating_sub(state.house_clients.len())),
        value: context.total(owed).filter(|_| !context.currency.is_empty()).map(value),
    }
}

/// Returns the balances in a client's row, most valuable first.
pub(crate) fn balances(context: &PageContext, row: &ClientRow) -> Vec<(Asset, Amount)> {
    let mut balances = row.totals.clone();
    balances.sort_by_cached_key(|(asset, amount)| Reverse(context.valuation(*amount, *asset)));
    balances
}

async fn line<'a>(context: &PageContext, row: &'a ClientRow) -> Result<Line<'a>, ApiError> {
    let balances = balances(context, row);
    let amounts = balances.iter().map(|(asset, sum)| list_amount(&context.tokens, *sum, *asset));
    let newest: Vec<TransferRow> =
        context.readable(TransferRow::client.equals(row.client), 1).await?;
    Ok(Line {
        row,
        value: context.total(balances.iter().copied()),
        balances: amounts.collect(),
        last_withdrawal: newest.first().map(|withdrawal| withdrawal.requested_at),
    })
}

/// Returns `true` if the client stands for the institution itself.
pub(crate) fn is_house(client: &ClientRow) -> bool {
    client.kind == Some(AccountKind::House)
}

/// Returns `true` if the policy refuses a client's transfers until their due diligence is recorded.
pub(crate) fn requires_due_diligence(context: &PageContext) -> bool {
    context.policy(|policy| Some(policy.compliance.as_ref()?.clients.is_some())) == Some(true)
}

/// Renders a client's due diligence status. `pending` stands out only if it restricts the client.
pub(crate) fn status(context: &PageContext, client: &ClientRow) -> Markup {
    match client.status {
        ClientState::Pending if !requires_due_diligence(context) => {
            plain(&words(client.status.name()))
        }
        ClientState::Active if client.review_by.is_some_and(|due| due <= context.now) => {
            joined(&[state(client.status), plain(" "), state_as(Tone::Warning, "Review is due")])
        }
        ClientState::Pending | ClientState::Active | ClientState::Closed => state(client.status),
    }
}

/// Returns the native assets of the networks that have a wallet. Tokens are omitted, because the
/// first deposit opens their account.
pub(crate) fn native_asset_options(context: &PageContext) -> Vec<Choice> {
    context.native_assets().into_iter().map(Choice::asset).collect()
}

#[derive(Template)]
#[template(path = "new-client.html")]
struct NewClientForm {
    native_assets: Vec<Choice>,
}

pub(crate) async fn new_client(context: PageContext) -> Result<Page, Problem> {
    Ok(context
        .page("New client", &NewClientForm { native_assets: native_asset_options(&context) })?
        .narrow())
}
