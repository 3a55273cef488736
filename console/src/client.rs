//! `/clients/{id}`: how much one client has, whether something is wrong, and where they can deposit.

use std::cmp::Reverse;

use askama::Template;
use strongroom_api::{
    failure::ApiError,
    rest::{Id, Problem},
};
use strongroom_domain::{
    Asset, Branch, ClientId, Network, WalletId, freeze::FreezeScope, labels::LabelTarget, next_path,
};
use strongroom_projections::{
    ACCOUNTS, ADDRESSES, CLIENTS, DEPOSITS, FREEZES, Filter, Page as RowRange, Row, TRANSFERS,
};

use crate::{
    cells,
    clients::{balances, native_asset_options, status},
    deposits::deposit_state,
    escape::Markup,
    format::{self, asset_name, short_id, value},
    frame::{Page, PageContext},
    freezes::FreezeNotice,
    limits::limits,
    list::Choice,
    withdrawals::transfer_state,
};

/// A client has an account for each asset, so only collectors of items have more.
const MAX_ACCOUNTS: u32 = 50;
/// The lists of withdrawals and deposits have the older ones.
const MAX_MOVEMENTS: u8 = 10;

#[derive(Template)]
#[template(path = "client.html")]
struct ClientPage<'a> {
    context: &'a PageContext,
    id: ClientId,
    row: Row,
    /// `None` if a price is missing.
    value: Option<String>,
    /// The freezes that stop all of the client's withdrawals. A freeze's row is empty until the projections have it.
    freezes: Vec<(FreezeNotice, Row)>,
    accounts: Vec<Row>,
    has_more_accounts: bool,
    /// Rows of withdrawals and of deposits.
    movements: Vec<Row>,
    /// `None` if the user may not read addresses.
    addresses: Option<Vec<AddressBlock>>,
    limits: Option<Markup>,
    /// The coins in which the user can open an account.
    native_assets: Vec<Choice>,
}

/// The newest address of an account in a network's native asset, and the form for another.
struct AddressBlock {
    account: String,
    title: String,
    /// The position of the entry that created the address, or else the account.
    position: u64,
    /// `None` if the account has no address to which the client should pay.
    address: Option<String>,
    note: &'static str,
    /// The wallets at which the user can create an address.
    wallets: Vec<Choice>,
}

pub(super) async fn page(context: PageContext, Id(id): Id<ClientId>) -> Result<Page, Problem> {
    let row = context.row(&CLIENTS, id).await?;
    let (accounts, has_more_accounts) = accounts(&context, id).await?;
    let mut freezes = Vec::new();
    for freeze in context.freezes(&[FreezeScope::Client(id), FreezeScope::Everything]) {
        let freeze_row = context.row(&FREEZES, freeze.id).await.unwrap_or_default();
        freezes.push((freeze, freeze_row));
    }
    // Addresses belong to wallets, which a caller who is limited to some clients can't read.
    let addresses = match context.caller.clients {
        None => Some(addresses(&context, &accounts).await?),
        Some(_) => None,
    };
    // The client's row has all balances, also those of accounts that aren't shown.
    let total = context.total(balances(&context, &row)?);
    let page = ClientPage {
        context: &context,
        id,
        row,
        value: total.filter(|_| !context.currency.is_empty()).map(value),
        freezes,
        accounts,
        has_more_accounts,
        movements: movements(&context, id).await?,
        addresses,
        limits: limits(&context, Some(id))?,
        native_assets: if context.may("open_account") {
            native_asset_options(&context)
        } else {
            Vec::new()
        },
    };
    context.page("Client", &page)
}

/// Reads a client's oldest accounts, and whether there are more.
pub(super) async fn accounts(
    context: &PageContext,
    client: ClientId,
) -> Result<(Vec<Row>, bool), ApiError> {
    let filter = Filter::equals("client", client);
    let range = RowRange::oldest(MAX_ACCOUNTS);
    let (rows, next) = context.application.rows(&context.caller, &ACCOUNTS, filter, range).await?;
    Ok((rows, next.is_some()))
}

/// The client's newest withdrawals and deposits, as far as the user may read them.
async fn movements(context: &PageContext, client: ClientId) -> Result<Vec<Row>, ApiError> {
    let id = client.to_string();
    let limit = MAX_MOVEMENTS.into();
    let mut rows = context.readable(&TRANSFERS, Filter::equals("client", &id), limit).await?;
    let search = Filter { search: vec![id.clone()], ..Filter::default() };
    rows.extend(context.readable(&DEPOSITS, search, limit).await?);
    // The search also finds the deposits of others who have this id in a label.
    rows.retain(|row| row.text("client") == id);
    rows.sort_by_key(|row| Reverse(row.position()));
    rows.truncate(MAX_MOVEMENTS.into());
    Ok(rows)
}

/// The newest block comes first, so that a user sees the address that they have just created.
async fn addresses(context: &PageContext, accounts: &[Row]) -> Result<Vec<AddressBlock>, ApiError> {
    let mut blocks = Vec::new();
    for account in accounts {
        let asset: Asset = account.read("asset")?;
        // Tokens arrive at the address of their network's native asset.
        if asset.is_native() {
            blocks.push(address_block(context, account, asset).await?);
        }
    }
    blocks.sort_by_key(|block| Reverse(block.position));
    Ok(blocks)
}

async fn address_block(
    context: &PageContext,
    account: &Row,
    native_asset: Asset,
) -> Result<AddressBlock, ApiError> {
    let network = native_asset.network();
    let filter = Filter::equals("account", account.text("account"));
    let newest = context.newest(&ADDRESSES, filter, 1).await?.pop();
    let wallet: Option<WalletId> = newest.as_ref().map(|row| row.read("wallet")).transpose()?;
    // An address is shown only if the client should pay to it.
    let note = match wallet {
        _ if network.has_own_node() => "Each deposit needs an invoice, which the API creates.",
        None => "No address yet.",
        Some(wallet) if is_rotated(context, wallet) => {
            "The wallet of the last address was rotated, so the client needs a new address."
        }
        Some(_) => "",
    };
    let address = newest.as_ref().filter(|_| note.is_empty()).map(|row| row.text("address"));
    let can_create = context.may("derive_address") && !network.has_own_node();
    let wallets = if can_create { wallet_options(context, network, wallet) } else { Vec::new() };
    let lacks_wallet = can_create && address.is_none() && wallets.is_empty();
    let has_tokens = context.tokens.on(network).next().is_some();
    let asset =
        format!("{}{}", asset_name(native_asset), if has_tokens { ", and its tokens" } else { "" });
    Ok(AddressBlock {
        account: account.text("account").to_owned(),
        title: match account.text("label") {
            "" => asset,
            label => format!("{asset}: {label}"),
        },
        position: newest.as_ref().unwrap_or(account).position(),
        address: address.map(str::to_owned),
        note: if lacks_wallet {
            "No wallet has a free address: create a wallet first."
        } else {
            note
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

/// The network's wallets that have a free address. The `current` one comes first, and then the warmest.
fn wallet_options(
    context: &PageContext,
    network: Network,
    current: Option<WalletId>,
) -> Vec<Choice> {
    if !context.may("read_wallets") {
        return Vec::new();
    }
    context.state(|state| {
        let mut wallets = Vec::new();
        for (id, wallet) in &state.wallets {
            let Ok(active_wallet) = wallet.active() else { continue };
            // A wallet with a single address always names the same path.
            let has_free_address = next_path(state, *id, Branch::Deposit)
                .is_ok_and(|path| active_wallet.addresses.at(path).is_none());
            if active_wallet.network == network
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
            let label = label.map_or_else(|| format!("…{}", short_id(&value)), ToString::to_string);
            let words = format!("{label} ({})", tier.name());
            Choice { value, words }
        });
        options.collect()
    })
}
