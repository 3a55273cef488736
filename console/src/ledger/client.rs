//! `/clients/{id}`: a client's balances, freezes, recent activity and deposit addresses.

use std::cmp::Reverse;

use askama::Template;
use strongroom_api::{
    failure::ApiError,
    op::Op,
    rest::{Id, Problem},
};
use strongroom_domain::{
    AccountId, Branch, ClientId, Network, Pool, Timestamp, WalletId, freeze::FreezeScope,
    labels::LabelTarget, next_path,
};
use strongroom_projections::{
    AccountRow, AddressRow, ClientRow, DepositRow, Filter, FreezeRow, Page as RowRange, TransferRow,
};

use crate::{
    escape::Markup,
    format::{self, asset_name, short_id, value},
    frame::{Page, PageContext},
    ledger::{
        clients::{balances, is_house, native_asset_options, status},
        deposits::{deposit_state, unpaid_deposits},
    },
    list::Choice,
    policy::limits::limits,
    security::freezes::FreezeNotice,
    transfers::withdrawals::transfer_state,
};

/// The most accounts that are shown. A client has one per asset, so only collectors of NFTs exceed
/// this.
const MAX_ACCOUNTS: u32 = 50;
/// The most withdrawals and deposits that are shown. Older ones are in their own lists.
const MAX_MOVEMENTS: u8 = 10;

#[derive(Template)]
#[template(path = "client.html")]
struct ClientPage<'a> {
    context: &'a PageContext,
    id: ClientId,
    row: ClientRow,
    /// `None` if a price is missing.
    value: Option<String>,
    /// The freezes that block all of the client's withdrawals, and when they were set. That is unknown
    /// until the projections catch up.
    freezes: Vec<(FreezeNotice, Option<Timestamp>)>,
    accounts: Vec<AccountRow>,
    has_more_accounts: bool,
    /// The client's returned and seized deposits that haven't been paid out.
    unpaid: Vec<DepositRow>,
    movements: Vec<Movement>,
    /// `None` if the user may not read addresses.
    addresses: Option<Vec<AddressBlock>>,
    limits: Option<Markup>,
    /// The native assets in which the user can open an account.
    native_assets: Vec<Choice>,
}

/// A recent withdrawal or deposit.
enum Movement {
    Withdrawal(Box<TransferRow>),
    Deposit(Box<DepositRow>),
}

/// The newest address of a native asset account, with the form to create another.
struct AddressBlock {
    account: AccountId,
    title: String,
    /// The position of the entry that created the address, or else the account.
    position: u64,
    /// `None` if the account has no address to which the client should pay.
    address: Option<String>,
    note: &'static str,
    /// The wallets in which the user can create an address.
    wallets: Vec<Choice>,
}

pub(crate) async fn page(context: PageContext, Id(id): Id<ClientId>) -> Result<Page, Problem> {
    let row = context.row(id).await?;
    let (accounts, has_more_accounts) = accounts(&context, id).await?;
    let mut freezes = Vec::new();
    for freeze in context.freezes(&[FreezeScope::Client(id)]) {
        let set_at = context.row::<FreezeRow>(freeze.id).await.ok().map(|row| row.set_at);
        freezes.push((freeze, set_at));
    }
    // Addresses belong to wallets, which a caller restricted to certain clients can't read.
    let addresses = match context.caller.clients {
        None => Some(addresses(&context, &accounts).await?),
        Some(_) => None,
    };
    // The client's row has all balances, including those of accounts that aren't shown.
    let total = context.total(balances(&context, &row));
    let page = ClientPage {
        context: &context,
        id,
        row,
        value: total.filter(|_| !context.currency.is_empty()).map(value),
        freezes,
        accounts,
        has_more_accounts,
        unpaid: unpaid_deposits(&context, Some(id)).await?,
        movements: movements(&context, id).await?,
        addresses,
        limits: limits(&context, Some(id))?,
        native_assets: if context.may(Op::OpenAccount) {
            native_asset_options(&context)
        } else {
            Vec::new()
        },
    };
    context.page("Client", &page)
}

/// Returns a client's oldest accounts, and whether there are more. Those of held deposits aren't the
/// client's to see or spend.
pub(crate) async fn accounts(
    context: &PageContext,
    client: ClientId,
) -> Result<(Vec<AccountRow>, bool), ApiError> {
    let filter = AccountRow::client.equals(client).and(AccountRow::restricted, false);
    let (rows, next) = context.rows(filter, RowRange::oldest(MAX_ACCOUNTS)).await?;
    Ok((rows, next.is_some()))
}

/// Returns the client's newest withdrawals and deposits that the user may read.
async fn movements(context: &PageContext, client: ClientId) -> Result<Vec<Movement>, ApiError> {
    let limit = MAX_MOVEMENTS.into();
    let withdrawals: Vec<TransferRow> =
        context.readable(TransferRow::client.equals(client), limit).await?;
    let search = Filter { search: vec![client.to_string()], ..Filter::default() };
    let mut deposits: Vec<DepositRow> = context.readable(search, limit).await?;
    // The search also matches other clients' deposits that have this ID in a label.
    deposits.retain(|row| row.client == client);
    let withdrawals = withdrawals.into_iter().map(Box::new).map(Movement::Withdrawal);
    let deposits = deposits.into_iter().map(Box::new).map(Movement::Deposit);
    let mut movements: Vec<_> = withdrawals.chain(deposits).collect();
    movements.sort_by_key(|movement| match movement {
        Movement::Withdrawal(row) => Reverse(row.position),
        Movement::Deposit(row) => Reverse(row.position),
    });
    movements.truncate(MAX_MOVEMENTS.into());
    Ok(movements)
}

/// Returns the address blocks, newest first, so that a user sees the address that they just
/// created.
async fn addresses(
    context: &PageContext,
    accounts: &[AccountRow],
) -> Result<Vec<AddressBlock>, ApiError> {
    let mut blocks = Vec::new();
    for account in accounts {
        // Tokens arrive at the address of their network's native asset.
        if account.asset.is_native() {
            blocks.push(address_block(context, account).await?);
        }
    }
    blocks.sort_by_key(|block| Reverse(block.position));
    Ok(blocks)
}

async fn address_block(
    context: &PageContext,
    account: &AccountRow,
) -> Result<AddressBlock, ApiError> {
    let network = account.asset.network();
    let newest =
        context.newest::<AddressRow>(AddressRow::account.equals(account.account), 1).await?.pop();
    let wallet = newest.as_ref().map(|row| row.wallet);
    // An address is shown only if the client should pay to it.
    let note = match wallet {
        _ if network.has_own_node() => "Each deposit needs an invoice, which the API creates.",
        None => "No address yet.",
        Some(wallet) if is_rotated(context, wallet) => {
            "The wallet of the last address was rotated, so the client needs a new address."
        }
        Some(_) => "",
    };
    let address = newest.as_ref().filter(|_| note.is_empty()).map(|row| row.address.to_string());
    let can_create = context.may(Op::DeriveAddress) && !network.has_own_node();
    let pool = context.state(|state| state.pool_of(account.client));
    let wallets =
        if can_create { wallet_options(context, network, pool, wallet) } else { Vec::new() };
    let lacks_wallet = can_create && address.is_none() && wallets.is_empty();
    let has_tokens = context.tokens.on(network).next().is_some();
    let asset = format!(
        "{}{}",
        asset_name(account.asset),
        if has_tokens { ", and its tokens" } else { "" }
    );
    Ok(AddressBlock {
        account: account.account,
        title: match &account.label {
            None => asset,
            Some(label) => format!("{asset}: {label}"),
        },
        position: newest.map_or(account.position, |row| row.position),
        address,
        note: match (lacks_wallet, pool.is_omnibus()) {
            (false, _) => note,
            (true, true) => "No wallet has a free address: create a wallet first.",
            (true, false) => "No wallet in the client’s pool has a free address: create one first.",
        },
        wallets,
    })
}

fn is_rotated(context: &PageContext, wallet: WalletId) -> bool {
    context.state(|state| {
        let active_wallet = state.wallets.get(&wallet).and_then(|wallet| wallet.active().ok());
        active_wallet.is_none_or(|active_wallet| active_wallet.rotation.is_some())
    })
}

/// Returns the pool's wallets on the network that have a free address: `current` first, then from
/// warmest to coldest.
fn wallet_options(
    context: &PageContext,
    network: Network,
    pool: Pool,
    current: Option<WalletId>,
) -> Vec<Choice> {
    if !context.may(Op::ReadWallets) {
        return Vec::new();
    }
    context.state(|state| {
        let mut wallets = Vec::new();
        for (id, wallet) in &state.wallets {
            let Ok(active_wallet) = wallet.active() else { continue };
            // A single-address wallet always returns the same path.
            let has_free_address = next_path(state, *id, Branch::Deposit)
                .is_ok_and(|path| active_wallet.addresses.at(path).is_none());
            if active_wallet.network == network
                && active_wallet.pool == pool
                && active_wallet.rotation.is_none()
                && has_free_address
            {
                wallets.push((*id, active_wallet.tier));
            }
        }
        wallets.sort_by_key(|(id, tier)| (Some(*id) != current, *tier));
        let options = wallets.into_iter().map(|(id, tier)| {
            let value = id.to_string();
            let label = state.labels.get(LabelTarget::Wallet(id));
            let label = label.map_or_else(|| format!("…{}", short_id(id)), ToString::to_string);
            let words = format!("{label} ({})", tier.name());
            Choice { value, words }
        });
        options.collect()
    })
}
