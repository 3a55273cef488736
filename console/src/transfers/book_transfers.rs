//! `/book-transfers`: off-chain transfers between accounts, and the form that requests one.

use askama::Template;
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_api::{failure::ApiError, op::Op, rest::Problem};
use strongroom_api_types::{BookTransferLeg, CreateBookTransfer};
use strongroom_domain::{AccountId, Amount, Asset, Date, labels::LabelTarget, policy::Label};
use strongroom_projections::{AccountRow, BookTransferRow, ClientRow, LegRow};
use uuid::Uuid;

use crate::{
    escape::Markup,
    format::{self, amount_text, asset_name, short_id},
    frame::{Page, PageContext},
    list::{Choice, ListFilter, Listing, Named, datalist},
    transfers::new_withdrawal::{find_client, read_amount, read_candidates},
};

/// The most accounts of one client that the form offers.
const MAX_ACCOUNTS: u32 = 100;
/// The most accounts that the list names on each side.
const MAX_LEGS: usize = 3;

#[derive(Template)]
#[template(path = "book-transfers.html")]
struct BookTransfers<'a> {
    context: &'a PageContext,
    listing: &'a Listing<BookTransferRow>,
}

pub(crate) async fn list(context: PageContext) -> Result<Page, Problem> {
    let listing = context
        .list(&[ListFilter::Column(BookTransferRow::state.name), ListFilter::Period])
        .await?;
    context.page("Book transfers", &BookTransfers { context: &context, listing: &listing })
}

/// Returns the debited and the credited legs, each with the title of its column.
fn sides(row: &BookTransferRow) -> [(&'static str, &[LegRow]); 2] {
    [("From", &row.from), ("To", &row.to)]
}

/// Names a leg by its account's client.
fn leg_owner(context: &PageContext, leg: &LegRow) -> String {
    let client =
        context.state(|state| Some(state.accounts.get(&leg.account)?.active().ok()?.client));
    let label = client.and_then(|client| context.label(LabelTarget::Client(client)));
    label.unwrap_or_else(|| format!("Account …{}", short_id(leg.account)))
}

/// The values that the user has entered so far.
#[derive(Default, Deserialize)]
#[serde(default)]
struct FormValues {
    from_client: String,
    from_account: String,
    to_client: String,
    to_account: String,
    /// In whole units, such as `0.5`.
    amount: String,
    external_id: String,
}

#[derive(Template)]
#[template(path = "new-book-transfer.html")]
struct NewBookTransfer {
    form: FormValues,
    clients: Markup,
    from_accounts: Vec<Choice>,
    to_accounts: Vec<Choice>,
    /// The approvals that the policy requires. Empty if it allows no book transfers.
    quorum: String,
    /// What is wrong with the form. Empty if it is ready, or merely incomplete.
    mistake: String,
    ready: Option<ReadyOrder>,
}

struct ReadyOrder {
    amount: String,
    from: String,
    to: String,
    /// The request.
    body: Value,
}

/// One side of the form.
#[derive(Default)]
struct Side {
    choices: Vec<Choice>,
    chosen: Option<AccountRow>,
}

pub(crate) async fn new(context: PageContext) -> Result<Page, Problem> {
    let mut form: FormValues = context.query()?;
    let clients = context.named::<ClientRow>().await?;
    let mut mistake = String::new();
    let from = read_side(
        &context,
        &clients,
        (&form.from_client, &mut form.from_account),
        None,
        &mut mistake,
    )
    .await?;
    let mut to = Side::default();
    if let Some(payer) = &from.chosen {
        to = read_side(
            &context,
            &clients,
            (&form.to_client, &mut form.to_account),
            Some(payer),
            &mut mistake,
        )
        .await?;
    }
    let accounts = from.chosen.as_ref().zip(to.chosen.as_ref());
    let ready =
        accounts.and_then(|(from, to)| ready_order(&context, &form, from, to, &mut mistake));
    let requirements = context.policy(|policy| Some(policy.book_transfers.clone()));
    let page = NewBookTransfer {
        form,
        clients: datalist("clients", &clients),
        from_accounts: from.choices,
        to_accounts: to.choices,
        quorum: context.quorum(&requirements.unwrap_or_default()),
        mistake,
        ready,
    };
    context.page("New book transfer", &page)
}

/// Finds the accounts of the client that the user has typed, and sets `account` to one of them. For
/// the receiving side, only other accounts in the `payer`'s asset qualify.
async fn read_side(
    context: &PageContext,
    clients: &[Named],
    (client, account): (&str, &mut String),
    payer: Option<&AccountRow>,
    mistake: &mut String,
) -> Result<Side, ApiError> {
    let client = match find_client(
        &read_candidates(context, clients, client.trim()).await?,
        client.trim(),
    ) {
        Ok(Some(client)) => client,
        Ok(None) => return Ok(Side::default()),
        Err(error) => {
            error.hint().clone_into(mistake);
            return Ok(Side::default());
        }
    };
    let mut rows: Vec<AccountRow> =
        context.newest(AccountRow::client.equals(client), MAX_ACCOUNTS).await?;
    rows.retain(|row| {
        !row.restricted
            && payer.is_none_or(|payer| row.asset == payer.asset && row.account != payer.account)
    });
    if rows.is_empty() {
        let asset =
            payer.map_or_else(String::new, |payer| format!(" in {}", asset_name(payer.asset)));
        *mistake =
            format!("This client has no other account{asset}. Open one on the client’s page.");
    }
    let choice = |row: &AccountRow| {
        let available = amount_text(&context.tokens, available(context, row.account), row.asset);
        let label = row.label.as_ref().map_or_else(String::new, |label| format!("{label}, "));
        Choice::new(
            &row.account.to_string(),
            &format!("{label}{}: {available} available", asset_name(row.asset)),
        )
    };
    let choices = rows.iter().map(choice).collect();
    let place = rows.iter().position(|row| row.account.to_string() == *account).unwrap_or(0);
    let chosen = rows.into_iter().nth(place);
    *account = chosen.as_ref().map_or_else(String::new, |row| row.account.to_string());
    Ok(Side { choices, chosen })
}

fn available(context: &PageContext, account: AccountId) -> Amount {
    let available =
        context.state(|state| Some(state.accounts.get(&account)?.active().ok()?.available()));
    available.unwrap_or(Amount::ZERO)
}

fn ready_order(
    context: &PageContext,
    form: &FormValues,
    from: &AccountRow,
    to: &AccountRow,
    mistake: &mut String,
) -> Option<ReadyOrder> {
    let asset: Asset = from.asset;
    let amount = read_amount(context, &form.amount, asset, mistake)?;
    if amount > available(context, from.account) {
        "The account doesn’t have that much available.".clone_into(mistake);
        return None;
    }
    let external_id = match form.external_id.trim() {
        "" => format!("manual-{}", short_id(Uuid::now_v7())),
        typed => typed.to_owned(),
    };
    let external_id = Label::try_from(external_id)
        .map_err(|error| *mistake = format!("External ID: {error}."))
        .ok()?;
    let leg = |row: &AccountRow| {
        vec![BookTransferLeg {
            account_id: row.account,
            amount: Some(amount),
            amount_decimal: None,
        }]
    };
    let request = CreateBookTransfer {
        external_id,
        order_date: Some(Date::from_timestamp(context.now)),
        from: leg(from),
        to: leg(to),
        expires_in_s: None,
        signature: None,
    };
    let owner =
        |row: &AccountRow| leg_owner(context, &LegRow { account: row.account, asset, amount });
    Some(ReadyOrder {
        amount: amount_text(&context.tokens, amount, asset),
        from: owner(from),
        to: owner(to),
        body: json!(request),
    })
}
