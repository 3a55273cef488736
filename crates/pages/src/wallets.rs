//! `/wallets`: all wallets, and what each holds.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use askama::Template;
use serde::Deserialize;
use strongroom_api::{
    failure::Failure,
    rest::{Id, Problem},
};
use strongroom_domain::{
    Amount, Asset, Network, Timestamp, WalletId, ceiling_of, charter::Role, freeze::FreezeScope,
};
use strongroom_node_clients::Liquidity;
use strongroom_projections::{Filter, KEYS, Page as RowRange, Row, Sides, TRANSFERS, WALLETS};
use tokio::time::timeout;

use crate::{
    escape::Markup,
    format::{
        Tone, asset_name, confirmations, copyable_address, copyable_id, count, full_amount,
        list_amount, name, network_name, plain, state_as, thousandths, time, value, words,
    },
    frame::{Page, PageContext},
    freezes::frozen_scopes,
    list::ListFilter,
    overview::asset_totals,
};

/// The most assets that the list shows of one wallet.
const MAX_LISTED_ASSETS: usize = 3;
/// The most assets that a wallet's page shows. Each item of a collection is one.
const MAX_SHOWN_ASSETS: usize = 100;

#[derive(Template)]
#[template(path = "wallets.html")]
struct Wallets {
    /// What all wallets hold, whatever the filter says: a value, or a number of assets.
    held: String,
    /// The part of the value that is in cold wallets, in percent. `None` without a value.
    cold: Option<String>,
    can_create: bool,
    currency: String,
    filter: Markup,
    is_narrowed: bool,
    lines: Vec<WalletLine>,
    next: Option<String>,
}

struct WalletLine {
    id: String,
    name: Markup,
    network: String,
    tier: String,
    value: String,
    /// In thousandths of what all wallets hold. `None` if a price is missing.
    share: Option<u128>,
    amounts: Vec<Markup>,
    unlisted_assets: usize,
    runs_low: bool,
    status: Markup,
}

pub(super) async fn list(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&WALLETS, &[ListFilter::Search("Name or ID")]).await?;
    let freezes = frozen_scopes(&context);
    let mut totals = asset_totals(&context).await?;
    totals.retain(|total| !total.held.is_zero());
    let held_value = context.total(totals.iter().map(|total| (total.asset, total.held)));
    let held_value = held_value.filter(|_| !totals.is_empty());
    let cold_value = context.total(totals.iter().map(|total| (total.asset, total.cold)));
    let lines = listing.rows.iter().map(|row| line(&context, row, &freezes, held_value));
    let mut lines = lines.collect::<Result<Vec<_>, _>>()?;
    lines.sort_by_key(|line| Reverse(line.share));
    let currency = context.currency();
    let cold_share = cold_value.zip(held_value).map(|(cold, held)| thousandths(cold, held));
    let page = Wallets {
        held: match (held_value, totals.len()) {
            (Some(held), _) => format!("{} {currency}", value(held)),
            (None, 0) => "nothing".to_owned(),
            (None, 1) => "1 asset".to_owned(),
            (None, assets) => format!("{assets} assets"),
        },
        cold: cold_share.map(|share| Amount::new(share).with_decimals(1)),
        can_create: context.may("request-key"),
        currency,
        filter: listing.filter,
        is_narrowed: listing.is_narrowed,
        lines,
        next: listing.next,
    };
    Ok(context.page("Wallets", &page))
}

fn line(
    context: &PageContext,
    row: &Row,
    freezes: &BTreeSet<FreezeScope>,
    value_of_all: Option<Amount>,
) -> Result<WalletLine, Failure> {
    let mut holdings = holdings(row)?;
    let runs_low = runs_low(context, row, &holdings)?;
    holdings.retain(|(_, held)| !held.is_zero());
    let held_value = context.total(holdings.iter().copied());
    let listed = holdings.iter().take(MAX_LISTED_ASSETS);
    Ok(WalletLine {
        id: row.text("wallet").to_owned(),
        name: name(row.text("label"), row.text("wallet")),
        network: network_name(row.read("network")?),
        tier: row.text("tier").to_owned(),
        value: held_value.map_or_else(|| "no price".to_owned(), value),
        share: held_value.zip(value_of_all).map(|(part, whole)| thousandths(part, whole)),
        amounts: listed.map(|(asset, held)| list_amount(&context.tokens, *held, *asset)).collect(),
        unlisted_assets: holdings.len().saturating_sub(MAX_LISTED_ASSETS),
        runs_low,
        status: status(row, freezes, runs_low)?,
    })
}

/// An item of a wallet's column `holdings`.
#[derive(Deserialize)]
struct BookedHolding {
    asset: Asset,
    custody: Sides,
}

fn holdings(row: &Row) -> Result<Vec<(Asset, Amount)>, Failure> {
    let booked: Vec<BookedHolding> = row.read("holdings")?;
    let held = |sides: Sides| sides.debits.checked_sub(sides.credits).unwrap_or(Amount::ZERO);
    Ok(booked.into_iter().map(|holding| (holding.asset, held(holding.custody))).collect())
}

/// Returns `true` if the wallet holds less of an asset than the policy's ceiling calls low.
fn runs_low(
    context: &PageContext,
    row: &Row,
    holdings: &[(Asset, Amount)],
) -> Result<bool, Failure> {
    let id: WalletId = row.read("wallet")?;
    let network: Network = row.read("network")?;
    // A wallet that never got any of its network's coins has no row for them.
    let mut amounts = BTreeMap::from([(network.native_asset(), Amount::ZERO)]);
    amounts.extend(holdings.iter().copied());
    let is_low = context.application.bus().read(|state| {
        amounts.iter().any(|(asset, held)| {
            ceiling_of(state, id, *asset).ok().flatten().is_some_and(|ceiling| *held < ceiling.low)
        })
    });
    Ok(is_low && row.get("successor").is_null())
}

fn status(row: &Row, freezes: &BTreeSet<FreezeScope>, runs_low: bool) -> Result<Markup, Failure> {
    let scopes = [FreezeScope::Everything, FreezeScope::Wallet(row.read("wallet")?)];
    Ok(if scopes.iter().any(|scope| freezes.contains(scope)) {
        state_as(Tone::Stopped, "Frozen")
    } else if !row.get("successor").is_null() {
        state_as(Tone::Ended, "Replaced")
    } else if runs_low {
        state_as(Tone::Held, "Runs low")
    } else if !row.text("waiting").is_empty() {
        state_as(Tone::Waits, "Waits")
    } else {
        plain("Active")
    })
}

#[derive(Template)]
#[template(path = "wallet.html")]
struct Wallet<'a> {
    id: &'a str,
    copyable_id: Markup,
    name: Markup,
    /// Approvers rely on a wallet's label, so only the first one needs no quorum.
    is_named: bool,
    can_name: bool,
    network: String,
    tier: String,
    status: Markup,
    key: Markup,
    /// Such as `2 of 3 signers`. Empty if the person may not read keys.
    signers: String,
    addresses: Markup,
    successor: Option<&'a str>,
    waiting: &'a str,
    created: Markup,
    entry: Markup,
    holdings: Vec<HoldingLine>,
    unlisted_assets: usize,
    node: Option<OwnNode>,
    is_officer: bool,
}

struct HoldingLine {
    asset: String,
    held: Markup,
    /// With its currency. Empty without a price.
    value: String,
}

pub(super) async fn wallet(context: PageContext, Id(id): Id<WalletId>) -> Result<Page, Problem> {
    let row = context.application.row(&context.caller, &WALLETS, id).await?;
    Ok(context.page("Wallet", &details(&context, id, &row).await?))
}

async fn details<'a>(
    context: &PageContext,
    id: WalletId,
    row: &'a Row,
) -> Result<Wallet<'a>, Failure> {
    let network: Network = row.read("network")?;
    let node = own_node(context, id, network).await?;
    let freezes = frozen_scopes(context);
    let signers = signers(context, row.text("key")).await?;
    let holdings = holdings(row)?;
    let is_named = !row.text("label").is_empty();
    let shown = holdings.iter().take(MAX_SHOWN_ASSETS);
    Ok(Wallet {
        id: row.text("wallet"),
        copyable_id: copyable_id(row.text("wallet")),
        name: name(row.text("label"), row.text("wallet")),
        is_named,
        can_name: context.may(if is_named { "propose-rename" } else { "change-label" }),
        network: network_name(network),
        tier: words(row.text("tier")),
        status: status(row, &freezes, runs_low(context, row, &holdings)?)?,
        key: copyable_id(row.text("key")),
        signers,
        addresses: count(row.read("address_count")?),
        successor: row.get("successor").as_str(),
        waiting: row.text("waiting"),
        created: time(row.read("created_at")?, context.now),
        entry: context.entry(row.position()),
        holdings: shown.map(|(asset, held)| holding_line(context, *asset, *held)).collect(),
        unlisted_assets: holdings.len().saturating_sub(MAX_SHOWN_ASSETS),
        node,
        is_officer: context.caller.roles.contains(&Role::Officer),
    })
}

fn holding_line(context: &PageContext, asset: Asset, held: Amount) -> HoldingLine {
    let with_currency = |hundredths| format!("{} {}", value(hundredths), context.currency());
    HoldingLine {
        asset: asset_name(asset),
        held: full_amount(&context.tokens, held, asset),
        value: context.valuation(held, asset).map(with_currency).unwrap_or_default(),
    }
}

async fn signers(context: &PageContext, key: &str) -> Result<String, Failure> {
    if !context.may("read-key") {
        return Ok(String::new());
    }
    Ok(key_holders(&context.application.row(&context.caller, &KEYS, key).await?))
}

/// `2 of 3 signers`, for a row of `KEYS`.
pub(super) fn key_holders(key: &Row) -> String {
    let holders = key.get("participants").as_array().map_or(0, Vec::len);
    format!("{} of {holders} signers", key.get("threshold"))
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
    let shown = |units| full_amount(&context.tokens, units, network.native_asset());
    NodeFunds {
        at: time(at, context.now),
        can_send: shown(liquidity.can_send),
        can_receive: shown(liquidity.can_receive),
        total: shown(liquidity.total),
        in_channels: shown(liquidity.in_channels),
        in_limbo: shown(liquidity.in_limbo),
        node: copyable_address(liquidity.node.as_str()),
        fills: copyable_address(liquidity.fills.as_str()),
    }
}

fn payment(context: &PageContext, row: &Row) -> Result<Payment, Failure> {
    let approved_at: Timestamp = row.read("approved_at")?;
    let since = approved_at.plus_seconds(row.read("delay_s")?);
    Ok(Payment {
        id: row.text("transaction").to_owned(),
        amount: full_amount(&context.tokens, row.read("amount")?, row.read("asset")?),
        waiting: confirmations(row).unwrap_or_else(|| row.text("waiting").to_owned()),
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
            copyable_id: plain("1"),
            name: name("", "1"),
            is_named: false,
            can_name: false,
            network: String::new(),
            tier: String::new(),
            status: plain(""),
            key: plain("2"),
            signers: String::new(),
            addresses: count(0),
            unlisted_assets: 0,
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
