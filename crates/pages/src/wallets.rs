//! `/wallets`: all wallets, and what each holds.

use std::time::Duration;

use askama::Template;
use strongroom_api::{
    failure::Failure,
    rest::{Id, Problem},
};
use strongroom_domain::{Amount, Asset, Network, Timestamp, WalletId, charter::Role};
use strongroom_node_clients::Liquidity;
use strongroom_projections::{Filter, HOLDINGS, Page as RowRange, Row, Sides, TRANSFERS, WALLETS};
use tokio::time::timeout;

use crate::{
    escape::Markup,
    format::{address, amount, count, name, time, words},
    frame::{Page, PageContext},
    withdrawals::waiting,
};

#[derive(Template)]
#[template(path = "wallets.html")]
struct Wallets {
    filter: Markup,
    lines: Vec<Line>,
    next: Option<String>,
}

struct Line {
    id: String,
    name: Markup,
    network: String,
    tier: String,
    is_replaced: bool,
    waiting: String,
    addresses: Markup,
    created: Markup,
}

pub(super) async fn list(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&WALLETS).await?;
    let lines = listing.rows.iter().map(|row| line(&context, row)).collect::<Result<_, _>>()?;
    let page = Wallets { filter: listing.filter, lines, next: listing.next };
    Ok(context.page("Wallets", &page))
}

fn line(context: &PageContext, row: &Row) -> Result<Line, Failure> {
    Ok(Line {
        id: row.text("wallet").to_owned(),
        name: name(row.text("label"), row.text("wallet")),
        network: row.text("network").to_owned(),
        tier: words(row.text("tier")),
        is_replaced: !row.get("successor").is_null(),
        waiting: row.text("waiting").to_owned(),
        addresses: count(row.read("address_count")?),
        created: time(row.read("created_at")?, context.now),
    })
}

#[derive(Template)]
#[template(path = "wallet.html")]
struct Wallet<'a> {
    id: &'a str,
    name: Markup,
    network: &'a str,
    tier: String,
    key: &'a str,
    successor: Option<&'a str>,
    waiting: &'a str,
    created: Markup,
    entry: Markup,
    holdings: Vec<Holding>,
    node: Option<OwnNode>,
    is_officer: bool,
}

struct Holding {
    asset: Asset,
    held: Markup,
}

/// A wallet holds the network's coins and the tokens that the policy admits, so there are few.
const HOLDINGS_SHOWN: u32 = 100;

pub(super) async fn wallet(context: PageContext, Id(id): Id<WalletId>) -> Result<Page, Problem> {
    let row = context.application.row(&context.caller, &WALLETS, id).await?;
    let network = row.read("network").map_err(Failure::from)?;
    let node = own_node(&context, id, network).await?;
    let holdings = context.newest(&HOLDINGS, Filter::equals("wallet", id), HOLDINGS_SHOWN).await?;
    let holdings = holdings.iter().map(|row| holding(&context, row));
    let created = row.read("created_at").map_err(Failure::from)?;
    let page = Wallet {
        id: row.text("wallet"),
        name: name(row.text("label"), row.text("wallet")),
        network: row.text("network"),
        tier: words(row.text("tier")),
        key: row.text("key"),
        successor: row.get("successor").as_str(),
        waiting: row.text("waiting"),
        created: time(created, context.now),
        entry: context.entry(row.position()),
        holdings: holdings.collect::<Result<_, _>>()?,
        node,
        is_officer: context.caller.roles.contains(&Role::Officer),
    };
    Ok(context.page("Wallet", &page))
}

fn holding(context: &PageContext, row: &Row) -> Result<Holding, Failure> {
    let asset: Asset = row.read("asset")?;
    let booked: Sides = row.read("custody")?;
    let held = booked.debits.checked_sub(booked.credits).unwrap_or(Amount::ZERO);
    Ok(Holding { asset, held: amount(&context.tokens, held, asset) })
}

/// The node of ours that has the wallet's money.
struct OwnNode {
    /// Why it can't be asked now.
    problem: Option<String>,
    /// Without an answer: as of the last comparison with the log.
    funds: Option<NodeFunds>,
    payments: Vec<Payment>,
}

/// [`Liquidity`], as the page shows it.
struct NodeFunds {
    at: Markup,
    can_send: Markup,
    can_receive: Markup,
    total: Markup,
    in_channels: Markup,
    in_limbo: Markup,
    node: Markup,
    fills: Markup,
}

/// A payment that the node should make.
struct Payment {
    id: String,
    amount: Markup,
    waiting: String,
    since: Markup,
}

/// The page waits so long for our own node. Then it shows what was known last.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);
/// The states of a transfer in which the node should pay, or is paying.
const PAYING_STATES: [&str; 3] = ["signing", "signed", "broadcast"];
/// How many payments in each of these states are shown.
const PAYMENTS_SHOWN: u32 = 10;

async fn own_node(
    context: &PageContext,
    wallet: WalletId,
    network: Network,
) -> Result<Option<OwnNode>, Failure> {
    if !network.has_own_node() {
        return Ok(None);
    }
    let liquidity = timeout(NODE_TIMEOUT, context.application.liquidity(wallet)).await;
    let liquidity =
        liquidity.unwrap_or_else(|_elapsed| Err(Failure::Unavailable("it is too slow".to_owned())));
    let (problem, funds) = match liquidity {
        Ok(liquidity) => (None, Some((context.now, liquidity))),
        Err(failure) => (Some(failure.to_string()), context.application.last_liquidity(network)),
    };
    let mut rows = Vec::new();
    for state in PAYING_STATES {
        let mut filter = Filter::equals("wallet", wallet);
        filter.cells.push(("state", state.into()));
        let oldest = RowRange::oldest(PAYMENTS_SHOWN);
        rows.extend(context.application.rows(&context.caller, &TRANSFERS, filter, oldest).await?.0);
    }
    rows.sort_by_key(Row::position);
    Ok(Some(OwnNode {
        problem,
        funds: funds.map(|(at, liquidity)| node_funds(context, network, at, &liquidity)),
        payments: rows.iter().map(|row| payment(context, row)).collect::<Result<_, _>>()?,
    }))
}

fn node_funds(
    context: &PageContext,
    network: Network,
    at: Timestamp,
    liquidity: &Liquidity,
) -> NodeFunds {
    let shown = |units| amount(&context.tokens, units, network.native_asset());
    NodeFunds {
        at: time(at, context.now),
        can_send: shown(liquidity.can_send),
        can_receive: shown(liquidity.can_receive),
        total: shown(liquidity.total),
        in_channels: shown(liquidity.in_channels),
        in_limbo: shown(liquidity.in_limbo),
        node: address(liquidity.node.as_str()),
        fills: address(liquidity.fills.as_str()),
    }
}

fn payment(context: &PageContext, row: &Row) -> Result<Payment, Failure> {
    let approved_at: Timestamp = row.read("approved_at")?;
    let since = approved_at.plus_seconds(row.read("delay_s")?);
    Ok(Payment {
        id: row.text("transaction").to_owned(),
        amount: amount(&context.tokens, row.read("amount")?, row.read("asset")?),
        waiting: waiting(context, row)?,
        since: time(since, context.now),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::escape::markup;

    #[test]
    fn a_wallets_page_opens_without_its_node_and_says_so() {
        let problem = Some("no connection".to_owned());
        let page = markup(&Wallet {
            id: "1",
            name: name("", "1"),
            network: "",
            tier: String::new(),
            key: "2",
            successor: None,
            waiting: "",
            created: count(0),
            entry: count(1),
            holdings: Vec::new(),
            node: Some(OwnNode { problem, funds: None, payments: Vec::new() }),
            is_officer: false,
        });
        assert!(page.0.contains("can’t be asked now") && page.0.contains("no connection"));
        assert!(!page.0.contains("Can send"), "{}", page.0);
    }
}
