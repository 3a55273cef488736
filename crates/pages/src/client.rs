//! `/clients/{id}`: how much one client has, whether something is wrong, and where they can deposit.

use std::cmp::Reverse;

use askama::Template;
use serde_json::json;
use strongroom_api::{
    failure::Failure,
    rest::{Id, Problem},
};
use strongroom_domain::{
    Amount, Asset, Branch, ClientId, Network, Timestamp, WalletId, charter::Role,
    freeze::FreezeScope, labels::Labelled, next_path,
};
use strongroom_projections::{
    ACCOUNTS, ADDRESSES, CLIENTS, DEPOSITS, FREEZES, Filter, Page as RowRange, Row, TRANSFERS,
};

use crate::{
    clients::{NamedOption, coin_options, standing},
    deposits::is_held,
    escape::Markup,
    format::{
        Tone, ago, asset_name, copyable_address, copyable_id, full_amount, list_amount, name,
        qr_code, short_id, state, state_as, time, value,
    },
    frame::{Page, PageContext},
    limits::limits,
    withdrawals::transfer_state,
};

/// A client has an account for each asset, so only collectors of items have more.
const MAX_ACCOUNTS: u32 = 50;
/// The lists of withdrawals and deposits have the older ones.
const MAX_MOVEMENTS: u8 = 10;

#[derive(Template)]
#[template(path = "client.html")]
struct ClientPage {
    id: String,
    name: Markup,
    label: String,
    /// `None` if a price is missing.
    value: Option<String>,
    currency: String,
    freezes: Vec<FreezeNotice>,
    accounts: Vec<AccountLine>,
    has_more_accounts: bool,
    movements: Vec<MovementLine>,
    /// `None` if the person may not read addresses.
    addresses: Option<Vec<AddressBlock>>,
    about: ClientFacts,
    limits: Option<Markup>,
    actions: ClientActions,
}

/// The things that the person may do on the page.
struct ClientActions {
    can_pay: bool,
    can_freeze: bool,
    can_rename: bool,
    /// The coins in which the person can open an account.
    coins: Vec<NamedOption>,
}

struct ClientFacts {
    standing: Markup,
    class: String,
    review_by: Option<Markup>,
    since: Markup,
    id: Markup,
}

struct FreezeNotice {
    is_of_client: bool,
    person: String,
    reason: String,
    /// `None` until the reports have the freeze.
    since: Option<Markup>,
    /// The open proposal to lift it.
    proposal: Option<String>,
}

struct AccountLine {
    asset: String,
    label: String,
    total: Markup,
    on_hold: Option<Markup>,
    available: Markup,
    value: String,
    /// The amount that the client owes after a reorganisation.
    shortfall: Option<Markup>,
}

/// A withdrawal or a deposit.
struct MovementLine {
    position: u64,
    path: String,
    title: String,
    sign: char,
    amount: Markup,
    state: Markup,
    time: Markup,
}

/// The newest address of an account in a network's coin, and the form for another.
struct AddressBlock {
    account: String,
    title: String,
    /// The position of the entry that created the address, or else the account.
    position: u64,
    /// `None` if the account has no address to which the client should pay.
    address: Option<Markup>,
    qr_code: Option<Markup>,
    note: &'static str,
    /// The wallets at which the person can create an address.
    wallets: Vec<NamedOption>,
}

pub(super) async fn page(context: PageContext, Id(id): Id<ClientId>) -> Result<Page, Problem> {
    let client = context.application.row(&context.caller, &CLIENTS, id).await?;
    Ok(context.page("Client", &client_page(&context, id, &client).await?))
}

/// Reads a client's oldest accounts, and whether there are more.
pub(super) async fn accounts(
    context: &PageContext,
    client: ClientId,
) -> Result<(Vec<Row>, bool), Failure> {
    let filter = Filter::equals("client", client);
    let range = RowRange::oldest(MAX_ACCOUNTS);
    let (rows, next) = context.application.rows(&context.caller, &ACCOUNTS, filter, range).await?;
    Ok((rows, next.is_some()))
}

async fn client_page(
    context: &PageContext,
    id: ClientId,
    client: &Row,
) -> Result<ClientPage, Failure> {
    let (accounts, has_more_accounts) = accounts(context, id).await?;
    let account_lines = accounts.iter().map(|account| account_line(context, account));
    let account_lines = account_lines.collect::<Result<_, _>>()?;
    // The client's row has all balances, also those of accounts that aren't shown.
    let balances: Vec<(Asset, Amount)> = client.read("totals")?;
    let currency = context.currency();
    let freezes = freezes(context, id).await;
    // Addresses belong to wallets, which a caller who is limited to some clients can't read.
    let may_read_addresses = context.caller.clients.is_none();
    Ok(ClientPage {
        id: id.to_string(),
        name: name(client.text("label"), client.text("client")),
        label: client.text("label").to_owned(),
        value: context.total(balances).filter(|_| !currency.is_empty()).map(value),
        currency,
        accounts: account_lines,
        has_more_accounts,
        movements: movements(context, id).await?,
        addresses: if may_read_addresses {
            Some(addresses(context, &accounts).await?)
        } else {
            None
        },
        about: facts(context, client)?,
        limits: limits(context, Some(id))?,
        actions: ClientActions {
            can_pay: context.may("request-transfer") && freezes.is_empty(),
            can_freeze: context.caller.roles.contains(&Role::Officer),
            can_rename: context.may("change-label"),
            coins: if context.may("open-account") { coin_options(context) } else { Vec::new() },
        },
        freezes,
    })
}

fn facts(context: &PageContext, client: &Row) -> Result<ClientFacts, Failure> {
    let review_by: Option<Timestamp> = client.read("review_by")?;
    Ok(ClientFacts {
        standing: standing(context, client)?,
        class: client.text("class").to_owned(),
        review_by: review_by.map(|due| time(due, context.now)),
        since: time(client.read("created_at")?, context.now),
        id: copyable_id(client.text("client")),
    })
}

/// The freezes that stop all of the client's withdrawals. Empty if the person may not read freezes.
async fn freezes(context: &PageContext, client: ClientId) -> Vec<FreezeNotice> {
    if !context.may("read-freezes") {
        return Vec::new();
    }
    let scopes = [FreezeScope::Client(client), FreezeScope::Everything];
    let in_force: Vec<_> = context.application.bus().read(|state| {
        let covering =
            state.freezes.standing().filter(|(_, frozen)| scopes.contains(&frozen.scope));
        covering.map(|(id, frozen)| (id, frozen.clone())).collect()
    });
    let mut notices = Vec::new();
    for (id, frozen) in in_force {
        let row = context.application.row(&context.caller, &FREEZES, id).await.ok();
        let set_at = row.and_then(|row| row.read::<Timestamp>("set_at").ok());
        let subject = json!({ "unfreeze": { "freeze": id } });
        let proposal = context.proposals.iter().find(|row| *row.get("subject") == subject);
        notices.push(FreezeNotice {
            is_of_client: frozen.scope != FreezeScope::Everything,
            person: context.person(&frozen.person.to_string()),
            reason: frozen.reason,
            since: set_at.map(|at| time(at, context.now)),
            proposal: proposal.map(|row| row.text("proposal").to_owned()),
        });
    }
    notices
}

fn account_line(context: &PageContext, account: &Row) -> Result<AccountLine, Failure> {
    let tokens = &context.tokens;
    let asset: Asset = account.read("asset")?;
    let total: Amount = account.read("total")?;
    let on_hold: Amount = account.read("pending")?;
    let shortfall: Amount = account.read("shortfall")?;
    Ok(AccountLine {
        asset: asset_name(asset),
        label: account.text("label").to_owned(),
        total: list_amount(tokens, total, asset),
        on_hold: (!on_hold.is_zero()).then(|| list_amount(tokens, on_hold, asset)),
        available: list_amount(tokens, account.read("available")?, asset),
        value: context.value(total, asset),
        shortfall: (!shortfall.is_zero()).then(|| full_amount(tokens, shortfall, asset)),
    })
}

/// The client's newest withdrawals and deposits, as far as the person may read them.
async fn movements(context: &PageContext, client: ClientId) -> Result<Vec<MovementLine>, Failure> {
    let id = client.to_string();
    let mut lines = Vec::new();
    if context.may("read-transfers") {
        let filter = Filter::equals("client", &id);
        for row in context.newest(&TRANSFERS, filter, MAX_MOVEMENTS.into()).await? {
            lines.push(withdrawal_line(context, &row)?);
        }
    }
    if context.may("read-deposits") {
        let filter = Filter { search: vec![id.clone()], ..Filter::default() };
        for row in context.newest(&DEPOSITS, filter, MAX_MOVEMENTS.into()).await? {
            // The search also finds the deposits of others who have this id in a label.
            if row.text("client") == id {
                lines.push(deposit_line(context, &row)?);
            }
        }
    }
    lines.sort_by_key(|line| Reverse(line.position));
    lines.truncate(MAX_MOVEMENTS.into());
    Ok(lines)
}

fn withdrawal_line(context: &PageContext, row: &Row) -> Result<MovementLine, Failure> {
    Ok(MovementLine {
        position: row.position(),
        path: format!("/withdrawals/{}", row.text("transaction")),
        title: match row.text("destination_label") {
            "" => "Withdrawal".to_owned(),
            label => format!("To {label}"),
        },
        sign: '−',
        amount: list_amount(&context.tokens, row.read("amount")?, row.read("asset")?),
        state: transfer_state(context, row),
        time: ago(row.read("requested_at")?, context.now),
    })
}

fn deposit_line(context: &PageContext, row: &Row) -> Result<MovementLine, Failure> {
    Ok(MovementLine {
        position: row.position(),
        path: format!("/deposits/{}", row.text("deposit")),
        title: "Deposit".to_owned(),
        sign: '+',
        amount: list_amount(&context.tokens, row.read("amount")?, row.read("asset")?),
        state: if is_held(context, row) {
            state_as(Tone::Held, "Held")
        } else {
            state(row.text("state"))
        },
        time: ago(row.read("seen_at")?, context.now),
    })
}

/// The newest block comes first, so that a person sees the address that they have just created.
async fn addresses(context: &PageContext, accounts: &[Row]) -> Result<Vec<AddressBlock>, Failure> {
    let mut blocks = Vec::new();
    for account in accounts {
        let asset: Asset = account.read("asset")?;
        // Tokens arrive at the address of their network's coin.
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
    coin: Asset,
) -> Result<AddressBlock, Failure> {
    let network = coin.network();
    let filter = Filter::equals("account", account.text("account"));
    let newest = context.newest(&ADDRESSES, filter, 1).await?.pop();
    let wallet: Option<WalletId> = newest.as_ref().map(|row| row.read("wallet")).transpose()?;
    // An address is shown only if the client should pay to it.
    let note = match wallet {
        _ if network.has_own_node() => "Each deposit needs an invoice, which the API creates.",
        None => "No address yet.",
        Some(wallet) if is_given_up(context, wallet) => {
            "The wallet of the last address was given up, so the client needs a new address."
        }
        Some(_) => "",
    };
    let address = newest.as_ref().filter(|_| note.is_empty()).map(|row| row.text("address"));
    let can_create = context.may("derive-address") && !network.has_own_node();
    let wallets = if can_create { wallet_options(context, network, wallet) } else { Vec::new() };
    let lacks_wallet = can_create && address.is_none() && wallets.is_empty();
    let has_tokens = context.tokens.on(network).next().is_some();
    let asset = format!("{}{}", asset_name(coin), if has_tokens { ", and its tokens" } else { "" });
    Ok(AddressBlock {
        account: account.text("account").to_owned(),
        title: match account.text("label") {
            "" => asset,
            label => format!("{asset}: {label}"),
        },
        position: newest.as_ref().unwrap_or(account).position(),
        address: address.map(copyable_address),
        qr_code: address.map(qr_code),
        note: if lacks_wallet {
            "No wallet has a free address: create a wallet first."
        } else {
            note
        },
        wallets,
    })
}

fn is_given_up(context: &PageContext, wallet: WalletId) -> bool {
    context.application.bus().read(|state| {
        let holding = state.wallets.get(&wallet).and_then(|wallet| wallet.holding().ok());
        holding.is_none_or(|holding| holding.rotation.is_some())
    })
}

/// The network's wallets that have a free address. The `current` one comes first, and then the warmest.
fn wallet_options(
    context: &PageContext,
    network: Network,
    current: Option<WalletId>,
) -> Vec<NamedOption> {
    if !context.may("read-wallets") {
        return Vec::new();
    }
    context.application.bus().read(|state| {
        let mut wallets = Vec::new();
        for (id, wallet) in &state.wallets {
            let Ok(holding) = wallet.holding() else { continue };
            // A wallet with a single address always names the same path.
            let has_free_address = next_path(state, *id, Branch::Deposit)
                .is_ok_and(|path| holding.addresses.at(path).is_none());
            if holding.network == network && holding.rotation.is_none() && has_free_address {
                wallets.push((*id, holding.tier));
            }
        }
        wallets.sort_by_key(|(id, tier)| (Some(*id) != current, *tier));
        let options = wallets.into_iter().map(|(id, tier)| {
            let value = id.to_string();
            let label = state.labels.of(Labelled::Wallet(id));
            let label = label.map_or_else(|| format!("…{}", short_id(&value)), ToString::to_string);
            let name = format!("{label} ({})", json!(tier).as_str().unwrap_or_default());
            NamedOption { value, name }
        });
        options.collect()
    })
}
