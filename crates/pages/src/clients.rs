//! `/clients`: who has how much, one line for each client. `/clients/new` adds one.

use std::{cmp::Reverse, collections::BTreeSet};

use askama::Template;
use strongroom_api::{failure::Failure, rest::Problem};
use strongroom_domain::{Amount, Asset, ClientId, Timestamp, freeze::FreezeScope};
use strongroom_projections::{CLIENTS, Filter, Row, TRANSFERS};

use crate::{
    escape::Markup,
    format::{Tone, ago, asset_name, count, list_amount, name, plain, state, state_as, value},
    frame::{Page, PageContext},
    freezes::frozen_scopes,
    list::ListFilter,
};

/// The most balances in a client's line.
const MAX_BALANCES: usize = 3;

const FILTERS: &[ListFilter] = &[
    ListFilter::Search("Part of a name, or ID"),
    ListFilter::Choice(
        "standing",
        &[("", "All clients"), ("active", "Due diligence done"), ("closed", "Closed")],
    ),
];

#[derive(Template)]
#[template(path = "clients.html")]
struct Clients {
    /// `None` if the person may see only some clients.
    totals: Option<AllClients>,
    currency: String,
    can_add: bool,
    filter: Markup,
    is_narrowed: bool,
    is_sorted_by_value: bool,
    lines: Vec<Line>,
    next: Option<String>,
}

/// All clients that have an account, whatever the filters say.
struct AllClients {
    count: Markup,
    is_single: bool,
    /// `None` if a price is missing.
    value: Option<String>,
}

struct Line {
    id: String,
    name: Markup,
    /// In hundredths. `None` if a price is missing.
    value: Option<Amount>,
    largest_balances: Vec<Markup>,
    further_balances: usize,
    standing: Markup,
    last_withdrawal: Markup,
}

impl Line {
    fn shown_value(&self) -> String {
        self.value.map_or_else(|| "no price".to_owned(), value)
    }
}

pub(super) async fn list(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&CLIENTS, FILTERS).await?;
    let freezes = frozen_scopes(&context);
    let mut lines = Vec::new();
    for row in &listing.rows {
        lines.push(line(&context, row, &freezes).await?);
    }
    // No index has values, because they change with prices. Sorting one page of several would mislead.
    let is_later_page = context.uri.query().is_some_and(|query| query.contains("after="));
    let is_sorted_by_value = listing.next.is_none() && !is_later_page;
    if is_sorted_by_value {
        lines.sort_by_key(|line| Reverse(line.value));
    }
    let page = Clients {
        totals: context.caller.clients.is_none().then(|| totals(&context)),
        currency: context.currency(),
        can_add: context.may("open-account"),
        filter: listing.filter,
        is_narrowed: listing.is_narrowed,
        is_sorted_by_value,
        lines,
        next: listing.next,
    };
    Ok(context.page("Clients", &page))
}

fn totals(context: &PageContext) -> AllClients {
    let bus = context.application.bus();
    let client_count = bus.read(|state| state.account_holders.len());
    let owed: Vec<(Asset, Amount)> = bus.read(|state| {
        let claims = state.claimed.iter().filter(|(_, claim)| !claim.total.is_zero());
        claims.map(|(asset, claim)| (*asset, claim.total)).collect()
    });
    AllClients {
        count: count(u64::try_from(client_count).unwrap_or(u64::MAX)),
        is_single: client_count == 1,
        value: context.total(owed).filter(|_| !context.currency().is_empty()).map(value),
    }
}

async fn line(
    context: &PageContext,
    row: &Row,
    freezes: &BTreeSet<FreezeScope>,
) -> Result<Line, Failure> {
    let id: ClientId = row.read("client")?;
    let mut balances: Vec<(Asset, Amount)> = row.read("totals")?;
    balances.sort_by_cached_key(|(asset, amount)| Reverse(context.valuation(*amount, *asset)));
    let largest = balances.iter().take(MAX_BALANCES);
    let withdrawals = if context.may("read-transfers") {
        context.newest(&TRANSFERS, Filter::equals("client", id), 1).await?
    } else {
        Vec::new()
    };
    Ok(Line {
        id: id.to_string(),
        name: name(row.text("label"), row.text("client")),
        value: context.total(balances.iter().copied()),
        largest_balances: largest
            .map(|(asset, amount)| list_amount(&context.tokens, *amount, *asset))
            .collect(),
        further_balances: balances.len().saturating_sub(MAX_BALANCES),
        standing: if freezes.contains(&FreezeScope::Client(id)) {
            state_as(Tone::Stopped, "Frozen")
        } else {
            standing(context, row)?
        },
        last_withdrawal: match withdrawals.first() {
            Some(withdrawal) => ago(withdrawal.read("requested_at")?, context.now),
            None => plain(""),
        },
    })
}

/// Says what compliance has decided about a client. If the policy demands no decision, all clients are active.
pub(super) fn standing(context: &PageContext, client: &Row) -> Result<Markup, Failure> {
    let review_by: Option<Timestamp> = client.read("review_by")?;
    let needs_decision = context.application.bus().read(|state| {
        let charter = state.charter.in_force().ok();
        let compliance = charter.and_then(|charter| charter.policy.compliance.as_ref());
        compliance.is_some_and(|compliance| compliance.clients.is_some())
    });
    Ok(match client.text("standing") {
        "closed" => state_as(Tone::Ended, "Closed"),
        "" if needs_decision => state_as(Tone::Waits, "Applied"),
        _ if review_by.is_some_and(|due| due <= context.now) => {
            state_as(Tone::Held, "Review is due")
        }
        _ => state("active"),
    })
}

/// An option of a `select`.
pub(super) struct NamedOption {
    pub(super) value: String,
    pub(super) name: String,
}

/// The coins of the networks that have a wallet. Tokens are left out, because their first deposit opens their account.
pub(super) fn coin_options(context: &PageContext) -> Vec<NamedOption> {
    if !context.may("read-wallets") {
        return Vec::new();
    }
    let coins: BTreeSet<Asset> = context.application.bus().read(|state| {
        let holdings = state.wallets.values().filter_map(|wallet| wallet.holding().ok());
        holdings.map(|holding| holding.network.native_asset()).collect()
    });
    let option = |coin: Asset| NamedOption { value: coin.to_string(), name: asset_name(coin) };
    coins.into_iter().map(option).collect()
}

#[derive(Template)]
#[template(path = "new-client.html")]
struct NewClientForm {
    coins: Vec<NamedOption>,
}

pub(super) async fn new_client(context: PageContext) -> Result<Page, Problem> {
    Ok(context.page("New client", &NewClientForm { coins: coin_options(&context) }).narrow())
}
