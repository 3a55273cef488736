//! `/wallets` lists all wallets with their holdings, and `/wallets/{id}` shows one wallet.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use askama::Template;

use strongroom_api::{
    failure::ApiError,
    op::Op,
    rest::{Id, Problem},
};
use strongroom_domain::{
    AddressPath, Amount, Asset, Network, State, Tokens, TransferId, WalletId, max_balance_of,
};
use strongroom_projections::{
    Page as RowRange, Sides, TransferRow, TransferState, WalletRow, WalletState,
};
use strongroom_rpc::Liquidity;
use tokio::time::timeout;

use crate::{
    cells::{self, Progress},
    escape::{Markup, markup},
    format::{self, Tone, full_amount, list_amount, state_as, thousandths, time},
    frame::{Page, PageContext},
    keys::{KeySummary, rotation::active_wallet, wallet_name},
    list::{ListFilter, Listing},
    overview::asset_totals,
    transfers::withdrawals::time_lock_end,
};

/// The most assets that the list shows of one wallet.
const MAX_LISTED_ASSETS: usize = 3;
/// The most assets that a wallet's page shows. Each NFT counts as one asset.
const MAX_SHOWN_ASSETS: usize = 100;

/// The states in which a wallet can pay. A retired one still holds whatever its rotation hasn't
/// moved yet.
pub(crate) const USABLE_STATES: [WalletState; 2] = [WalletState::Active, WalletState::Retired];

#[derive(Template)]
#[template(path = "wallets.html")]
struct Wallets<'a> {
    context: &'a PageContext,
    listing: &'a Listing<WalletRow>,
    /// The holdings of all wallets, regardless of the filter: a value, or a number of assets.
    held: String,
    /// The part of the value that is in cold wallets, in percent. `None` without a value.
    cold: Option<String>,
    lines: Vec<WalletLine<'a>>,
}

struct WalletLine<'a> {
    row: &'a WalletRow,
    value: String,
    /// The wallet's share of the total value, in thousandths. `None` if a price is missing.
    share: Option<u128>,
    amounts: Vec<Markup>,
    runs_low: bool,
}

pub(crate) async fn list(context: PageContext) -> Result<Page, Problem> {
    let filters = &[ListFilter::Search("Name or ID"), ListFilter::Column(WalletRow::state.name)];
    let mut listing: Listing<WalletRow> = context.list(filters).await?;
    if !listing.is_narrowed {
        listing.rows.retain(|row| row.state != WalletState::Archived);
    }
    let mut totals = asset_totals(&context).await?;
    totals.retain(|total| !total.held.is_zero());
    let held_value = context.total(totals.iter().map(|total| (total.asset, total.held)));
    let held_value = held_value.filter(|_| !totals.is_empty());
    let cold_value = context.total(totals.iter().map(|total| (total.asset, total.cold)));
    let lines = listing.rows.iter().map(|row| line(&context, row, held_value));
    let mut lines = lines.collect::<Vec<_>>();
    lines.sort_by_key(|line| Reverse(line.share));
    let cold_share = cold_value.zip(held_value).map(|(cold, held)| thousandths(cold, held));
    let page = Wallets {
        context: &context,
        listing: &listing,
        held: match (held_value, totals.len()) {
            (Some(held), _) => context.with_currency(held),
            (None, 0) => "nothing".to_owned(),
            (None, 1) => "1 asset".to_owned(),
            (None, assets) => format!("{assets} assets"),
        },
        cold: cold_share.map(|share| Amount::new(share).with_decimals(1)),
        lines,
    };
    context.page("Wallets", &page)
}

fn line<'a>(
    context: &PageContext,
    row: &'a WalletRow,
    value_of_all: Option<Amount>,
) -> WalletLine<'a> {
    let mut holdings = holdings(row);
    let runs_low = runs_low(context, row);
    holdings.retain(|(_, held)| !held.is_zero());
    let held_value = context.total(holdings.iter().copied());
    let amounts = holdings.iter().map(|(asset, held)| list_amount(&context.tokens, *held, *asset));
    WalletLine {
        row,
        value: context.value_or_none(held_value),
        share: held_value.zip(value_of_all).map(|(part, whole)| thousandths(part, whole)),
        amounts: amounts.collect(),
        runs_low,
    }
}

pub(crate) fn holdings(row: &WalletRow) -> Vec<(Asset, Amount)> {
    let held = |sides: Sides| sides.debits.checked_sub(sides.credits).unwrap_or(Amount::ZERO);
    row.holdings.iter().map(|holding| (holding.asset, held(holding.custody))).collect()
}

/// Returns `true` if an active wallet's balance in any asset is below the low mark of the policy's
/// max balance rule.
fn runs_low(context: &PageContext, row: &WalletRow) -> bool {
    // A wallet that has never received its native asset has no holding for it.
    let mut amounts = BTreeMap::from([(row.network.native_asset(), Amount::ZERO)]);
    amounts.extend(holdings(row));
    let is_low = context.state(|state| {
        amounts.iter().any(|(asset, held)| {
            max_balance_of(state, row.wallet, *asset)
                .ok()
                .flatten()
                .is_some_and(|max_balance| *held < max_balance.low)
        })
    });
    is_low && row.state == WalletState::Active
}

/// Renders a wallet's status: what stops it, or else its state.
pub(crate) fn status(context: &PageContext, row: &WalletRow) -> Markup {
    if let Some(stop) = row.stopped {
        return state_as(Tone::Stopped, &format::words(stop.name()));
    }
    match row.state {
        WalletState::Active if runs_low(context, row) => state_as(Tone::Warning, "Runs low"),
        WalletState::Active => state_as(Tone::Success, "Active"),
        WalletState::PendingApproval
        | WalletState::Generating
        | WalletState::Retired
        | WalletState::Archived
        | WalletState::Failed => format::state(row.state),
    }
}

#[derive(Template)]
#[template(path = "wallet.html")]
struct Wallet<'a> {
    context: &'a PageContext,
    row: &'a WalletRow,
    /// Such as `MPC, 2 of 3`. Empty if the user may not read keys.
    scheme: String,
    network: Network,
    /// The address that pays withdrawals, on account-based networks.
    omnibus: Option<String>,
    /// The ID and name of the wallet that replaces this one.
    successor: Option<(WalletId, String)>,
    holdings: Vec<(Asset, Amount)>,
    /// The sections about our own node.
    node: Option<Markup>,
    siblings: Siblings,
}

impl Wallet<'_> {
    fn is_empty(&self) -> bool {
        holdings(self.row).iter().all(|(_, held)| held.is_zero())
    }
}

/// A wallet's siblings, which are wallets with the same key and addresses on other EVM networks,
/// and the networks on which it could have more.
#[derive(Default)]
struct Siblings {
    existing: BTreeMap<Network, WalletId>,
    /// Empty for a sibling, because only the original can be extended.
    possible: Vec<Network>,
}

fn siblings(context: &PageContext, state: &State, id: WalletId) -> Option<Siblings> {
    let wallet = state.wallets.get(&id)?.active().ok()?;
    let ids = state.keys.get(&wallet.key)?.existing().ok()?.wallets.iter();
    let mut existing: BTreeMap<_, _> =
        ids.filter_map(|id| Some((state.network_of(*id)?, *id))).collect();
    let is_extendable = wallet.network.has_siblings() && wallet.sibling.is_none();
    let admitted = state.governance.in_force().ok()?.policy.confirmations.keys().copied();
    let possible = admitted
        .filter(|network| context.application.has_node(*network))
        .filter(|network| {
            is_extendable && network.has_siblings() && !existing.contains_key(network)
        })
        .collect();
    existing.remove(&wallet.network);
    Some(Siblings { existing, possible })
}

pub(crate) async fn wallet(context: PageContext, Id(id): Id<WalletId>) -> Result<Page, Problem> {
    let row: WalletRow = context.row(id).await?;
    let network = row.network;
    let mut scheme = String::new();
    if context.may(Op::ReadKey) {
        scheme = KeySummary::new(&context, context.row(row.key).await?, &[]).scheme();
    }

    let omnibus = context.state(|state| {
        let (address, _) = active_wallet(state, id)?.address_at(AddressPath::OMNIBUS)?;
        (!network.funds().has_utxos() && !network.has_own_node()).then(|| address.to_string())
    });
    let page = Wallet {
        context: &context,
        row: &row,
        scheme,
        network,
        omnibus,
        successor: row.successor.map(|successor| (successor, wallet_name(&context, successor))),
        holdings: holdings(&row),
        node: own_node(&context, id, network).await?,
        siblings: context.state(|state| siblings(&context, state, id)).unwrap_or_default(),
    };
    context.page("Wallet", &page)
}

/// The status of the institution's Lightning node, which holds the wallet's funds itself.
#[derive(Template)]
#[template(path = "wallet-node.html")]
struct OwnNode<'a> {
    tokens: &'a Tokens,
    native_asset: Asset,
    /// Why the node can't be queried right now.
    problem: Option<String>,
    /// The node's liquidity, and when it was read. If the node doesn't respond, this comes from the
    /// last reconciliation.
    funds: Option<(Markup, Liquidity)>,
    payments: Vec<Payment>,
}

impl OwnNode<'_> {
    fn amount(&self, units: Amount) -> Markup {
        full_amount(self.tokens, units, self.native_asset)
    }
}

/// A payment that the node is due to make.
struct Payment {
    id: TransferId,
    amount: Markup,
    waiting: String,
    since: Markup,
}

/// How long the page waits for our node before falling back to the last known liquidity.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);
/// The states of a transfer in which the node should pay, or is paying.
const PAYING_STATES: [TransferState; 3] =
    [TransferState::Signing, TransferState::Signed, TransferState::Broadcast];
/// How many payments in each of these states are shown.
const PAYMENTS_SHOWN: u32 = 10;

async fn own_node(
    context: &PageContext,
    wallet: WalletId,
    network: Network,
) -> Result<Option<Markup>, ApiError> {
    if !network.has_own_node() {
        return Ok(None);
    }
    let liquidity = timeout(NODE_TIMEOUT, context.application.liquidity(wallet)).await;
    let liquidity = liquidity
        .unwrap_or_else(|_elapsed| Err(ApiError::Unavailable("it is too slow".to_owned())));
    let (problem, funds) = match liquidity {
        Ok(liquidity) => (None, Some((context.now, liquidity))),
        Err(failure) => {
            (Some(context.explain(&failure)), context.application.last_liquidity(network))
        }
    };
    let mut rows = Vec::new();
    for state in PAYING_STATES {
        let filter = TransferRow::wallet.equals(wallet).and(TransferRow::state, state);
        rows.extend(context.rows::<TransferRow>(filter, RowRange::oldest(PAYMENTS_SHOWN)).await?.0);
    }
    rows.sort_by_key(|row| row.position);
    Ok(Some(markup(&OwnNode {
        tokens: &context.tokens,
        native_asset: network.native_asset(),
        problem,
        funds: funds.map(|(at, liquidity)| (time(at, context.now), liquidity)),
        payments: rows.iter().map(|row| payment(context, row)).collect::<Result<_, _>>()?,
    })))
}

fn payment(context: &PageContext, row: &TransferRow) -> Result<Payment, ApiError> {
    Ok(Payment {
        id: row.transaction,
        amount: context.full_amount(row.amount, row.asset),
        waiting: Progress::from_transfer(row).note(),
        since: context.time(time_lock_end(row)?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wallets_page_opens_without_its_node_and_says_so() {
        let problem = Some("no connection".to_owned());
        let tokens = &Tokens::default();
        let native_asset = Network::LITECOIN.native_asset();
        let page =
            markup(&OwnNode { tokens, native_asset, problem, funds: None, payments: Vec::new() });
        assert!(page.0.contains("can’t be asked now") && page.0.contains("no connection"));
        assert!(!page.0.contains("Can send"), "{}", page.0);
    }
}
