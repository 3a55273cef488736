//! `/clients`: what the institution owes, by account, and a page for each client.

use askama::Template;
use strongroom_api::{
    failure::Failure,
    rest::{Id, Problem},
};
use strongroom_domain::{Amount, Asset, ClientId, charter::Role};
use strongroom_projections::{ACCOUNTS, ADDRESSES, Filter, Row, TRANSFERS};

use crate::{
    escape::Markup,
    format::{address, amount, name, state, time},
    frame::{Page, PageContext},
    limits::limits,
};

#[derive(Template)]
#[template(path = "clients.html")]
struct Clients {
    filter: Markup,
    lines: Vec<Account>,
    next: Option<String>,
}

struct Account {
    id: String,
    client: String,
    client_name: Markup,
    asset: Asset,
    total: Markup,
    pending: Markup,
    available: Markup,
    /// What the client owes after a reorganisation.
    shortfall: Option<Markup>,
    opened: Markup,
}

pub(super) async fn list(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&ACCOUNTS).await?;
    let lines = accounts(&context, &listing.rows)?;
    let page = Clients { filter: listing.filter, lines, next: listing.next };
    Ok(context.page("Clients", &page))
}

fn accounts(context: &PageContext, rows: &[Row]) -> Result<Vec<Account>, Failure> {
    rows.iter().map(|row| account(context, row)).collect()
}

fn account(context: &PageContext, row: &Row) -> Result<Account, Failure> {
    let asset: Asset = row.read("asset")?;
    let amount_in = |column: &str| {
        Ok::<_, Failure>(amount(&context.tokens, row.read::<Amount>(column)?, asset))
    };
    let owes = !row.read::<Amount>("shortfall")?.is_zero();
    Ok(Account {
        id: row.text("account").to_owned(),
        client: row.text("client").to_owned(),
        client_name: name(row.text("client_label"), row.text("client")),
        asset,
        total: amount_in("total")?,
        pending: amount_in("pending")?,
        available: amount_in("available")?,
        shortfall: if owes { Some(amount_in("shortfall")?) } else { None },
        opened: time(row.read("opened_at")?, context.now),
    })
}

#[derive(Template)]
#[template(path = "client.html")]
struct Client {
    id: String,
    name: Markup,
    can_request: bool,
    is_officer: bool,
    accounts: Vec<Account>,
    withdrawals: Vec<Withdrawal>,
    addresses: Vec<DepositAddress>,
    limits: Option<Markup>,
}

struct Withdrawal {
    id: String,
    amount: Markup,
    state: Markup,
    requested: Markup,
}

/// The newest address of an account.
struct DepositAddress {
    asset: Asset,
    address: Markup,
}

/// A client has an account for each asset, so there are few.
const ACCOUNTS_SHOWN: u32 = 50;
/// The newest ones. `/withdrawals` has all.
const WITHDRAWALS_SHOWN: u32 = 10;

pub(super) async fn client(context: PageContext, Id(id): Id<ClientId>) -> Result<Page, Problem> {
    let with_client = || Filter::equals("client", id);
    let rows = context.newest(&ACCOUNTS, with_client(), ACCOUNTS_SHOWN).await?;
    let Some(first_account) = rows.first() else {
        return Err(Failure::NotFound { what: "client", id: id.to_string() }.into());
    };
    let mut addresses = Vec::new();
    for row in &rows {
        let with_account = Filter::equals("account", row.text("account"));
        let address_rows = context.newest(&ADDRESSES, with_account, 1).await?;
        for address_row in address_rows {
            let asset = row.read("asset");
            let address = address(address_row.text("address"));
            addresses.push(DepositAddress { asset: asset.map_err(Failure::from)?, address });
        }
    }
    let withdrawals = context.newest(&TRANSFERS, with_client(), WITHDRAWALS_SHOWN).await?;
    let withdrawals = withdrawals.iter().map(|row| withdrawal(&context, row));
    let page = Client {
        id: id.to_string(),
        name: name(first_account.text("client_label"), first_account.text("client")),
        can_request: context.may("request-transfer"),
        is_officer: context.caller.roles.contains(&Role::Officer),
        accounts: accounts(&context, &rows)?,
        withdrawals: withdrawals.collect::<Result<_, _>>()?,
        addresses,
        limits: limits(&context, Some(id))?,
    };
    Ok(context.page("Client", &page))
}

fn withdrawal(context: &PageContext, row: &Row) -> Result<Withdrawal, Failure> {
    Ok(Withdrawal {
        id: row.text("transaction").to_owned(),
        amount: amount(&context.tokens, row.read("amount")?, row.read("asset")?),
        state: state(row.text("state")),
        requested: time(row.read("requested_at")?, context.now),
    })
}
