//! `strongroom account`: opens accounts, and shows their balances and statements.

use std::collections::BTreeMap;

use anyhow::{Result, bail, ensure};
use clap::{Args, Subcommand};
use strongroom_api_types::{
    BookTransferLeg, BookTransferState, CreateBookTransfer, field_name,
    objects::{self, Account, Client, Posting},
    requests::OpenAccount,
    responses::AccountStatement,
};
use strongroom_domain::{AccountId, Amount, Asset, Date, IdOrLabel, policy::Label};
use strongroom_terminal::{CliOutput, Lines, Table, parse_label};

use crate::{
    Received,
    arguments::parse_argument,
    display::{amount, optional, short_id, time, words},
    quantity::Quantity,
    session::{ListLimit, MAX_ROWS, Session, filter, optional_filter},
};

#[derive(Subcommand)]
pub(crate) enum AccountCommand {
    /// Open an account for a client.
    ///
    /// If the client already has one in this asset, this reports it, and labels it only if it has no
    /// label yet. For a house account, first run `strongroom client create --house`.
    #[command(after_help = "Example:\n  \
        strongroom account create ethereum/eth --client \"Own funds\" --label Gas")]
    Create {
        /// The account's asset, as NETWORK/SYMBOL.
        asset: Asset,
        /// The client that owns the account.
        #[arg(long)]
        client: IdOrLabel,
        /// A name for the account.
        #[arg(long, value_parser = parse_label)]
        label: Option<Label>,
        /// Open another account if the client already has one in this native asset.
        #[arg(long, requires = "label")]
        additional: bool,
    },
    /// List accounts with their balances.
    #[command(after_help = "Example:\n  strongroom account list --client \"Aurora Capital\"")]
    List {
        /// Only those of this client.
        #[arg(long)]
        client: Option<IdOrLabel>,
        /// Only those in this asset, as NETWORK/SYMBOL.
        #[arg(long)]
        asset: Option<Asset>,
        #[command(flatten)]
        limit: ListLimit,
    },
    /// Show an account's balance.
    #[command(after_help = "Example:\n  strongroom account show Gas")]
    Show {
        /// The account's label or ID, or its client if that has no other account.
        account: IdOrLabel,
    },
    /// Print an account's statement.
    #[command(after_help = "Example:\n  \
        strongroom account statement Gas --from 2026-01-01 --to 2026-03-31")]
    Statement(Statement),
    /// Request a book transfer between two accounts.
    ///
    /// It moves nothing on chain. Repeating the command is safe: the same external ID returns the
    /// original.
    #[command(after_help = "Example:\n  \
        strongroom account transfer \"0.5 BTC\" --from \"Aurora Capital\" --to Fees \
        --external-id fee-4711")]
    Transfer(BookTransfer),
}

#[derive(Args)]
pub(crate) struct BookTransfer {
    /// The amount with its unit.
    amount: Quantity,
    /// The account to debit.
    #[arg(long, value_name = "ACCOUNT")]
    from: IdOrLabel,
    /// The account to credit.
    #[arg(long, value_name = "ACCOUNT")]
    to: IdOrLabel,
    /// Your own unique name for this transfer. Omit personal data: it can't be deleted from the log.
    #[arg(long, value_name = "ID")]
    external_id: String,
}

#[derive(Args)]
pub(crate) struct Statement {
    /// The account's label or ID, or its client if that has no other account.
    account: IdOrLabel,
    /// The first day, in UTC. Default: when the account was opened.
    #[arg(long, value_name = "DATE")]
    from: Option<Date>,
    /// The last day, in UTC. Default: today.
    #[arg(long, value_name = "DATE")]
    to: Option<Date>,
}

impl AccountCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Create { asset, client, label, additional } => {
                create(session, *asset, client, label.as_ref(), *additional, stdout)
            }
            Self::Transfer(transfer) => transfer.run(session, stdout),
            Self::List { client, asset, limit } => {
                let filters = [
                    optional_filter(
                        field_name!(Account.client_id),
                        session.find_optional::<Client>(client.as_ref())?,
                    ),
                    optional_filter(field_name!(Account.asset), *asset),
                ];
                let rows = session.newest_rows("/accounts", &filters, limit, stdout)?;
                if stdout.is_json() {
                    return stdout.json(&rows);
                }
                if rows.is_empty() {
                    stdout.hint("No accounts.");
                }
                stdout.report(&rows, balance_table(session, &rows))
            }
            Self::Show { account } => show(session, account, stdout),
            Self::Statement(statement) => statement.run(session, stdout),
        }
    }
}

fn show(session: &Session, reference: &IdOrLabel, stdout: &mut CliOutput<'_>) -> Result<()> {
    let (id, account) = session.fetch::<Account>(reference)?;
    let asset = account.asset;
    let fields = Table::fields([
        ("ID", id.to_string()),
        ("Label", label(&account)),
        ("Client", session.name_of::<Client>(account.client_id)),
        ("Kind", account.kind.name().to_owned()),
        ("Asset", asset.to_string()),
        ("Total", amount(account.total_decimal.as_deref(), asset)),
        ("Available", amount(account.available_decimal.as_deref(), asset)),
        ("Locked", amount(account.locked_decimal.as_deref(), asset)),
        ("Frozen by issuer", unless_zero(account.frozen, account.frozen_decimal.as_deref(), asset)),
        ("Disputed", unless_zero(account.disputed, account.disputed_decimal.as_deref(), asset)),
        ("Overdraft", unless_zero(account.overdraft, account.overdraft_decimal.as_deref(), asset)),
    ]);
    stdout.report(&account, fields)
}

fn unless_zero(units: Amount, decimal: Option<&str>, asset: Asset) -> String {
    amount(decimal.filter(|_| !units.is_zero()), asset)
}

/// Opens the account, unless the client has it already. Its label identifies an additional one. An
/// existing account gets the label only if it has none.
fn create(
    session: &Session,
    asset: Asset,
    client: &IdOrLabel,
    label: Option<&Label>,
    additional: bool,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let (id, _) = session.fetch::<Client>(client)?;
    let owner = session.describe_client(id);
    let filters =
        [filter(field_name!(Account.client_id), id), filter(field_name!(Account.asset), asset)];
    let existing = session.all_rows::<Received<Account>>("/accounts", &filters)?;
    let former_labels: BTreeMap<_, _> =
        existing.iter().map(|account| (account.id, account.label.clone())).collect();
    let earlier = existing
        .into_iter()
        .find(|account| label.is_some() && account.label.as_ref() == label && !account.restricted);
    // The server refuses this too, but its advice is about the API's fields.
    if earlier.is_none()
        && !additional
        && label.is_some()
        && let Some(Some(other)) = former_labels.get(&AccountId::derive(id, asset))
    {
        let alternative =
            if asset.is_native() { ", or add --additional to open another" } else { "" };
        bail!(
            "{owner} already has an account in {asset}, which is labeled \"{other}\": omit --label \
             to use it{alternative}"
        );
    }
    let request = OpenAccount {
        client_id: Some(id),
        asset,
        kind: None,
        additional,
        label: label.cloned(),
        client_label: None,
    };
    let account = earlier.map_or_else(|| session.post("/accounts", &request), Ok)?;
    let subject = format!("{} account {} in {asset}", account.kind.name(), short_id(account.id));
    let text = match (former_labels.get(&account.id), &account.label) {
        (None, _) => format!("Opened {subject} for {owner}."),
        (Some(_), None) => format!("{owner} already has {subject}."),
        (Some(None), Some(label)) => {
            format!("{owner} already has {subject}. It had no label, and is now \"{label}\".")
        }
        (Some(Some(_)), Some(label)) => {
            format!("{owner} already has {subject}, labeled \"{label}\".")
        }
    };
    stdout.report(&account, text)
}

impl BookTransfer {
    fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (from_id, from) = session.fetch::<Account>(&self.from)?;
        let (to_id, to) = session.fetch::<Account>(&self.to)?;
        let held = from.asset;
        let (asset, amount) = self.amount.on(held.network(), session)?;
        ensure!(asset == held, "the account holds {held}, not {asset}");
        let leg =
            |account_id| BookTransferLeg { account_id, amount: Some(amount), amount_decimal: None };
        let request = CreateBookTransfer {
            external_id: parse_argument("--external-id", &self.external_id)?,
            order_date: None,
            from: vec![leg(from_id)],
            to: vec![leg(to_id)],
            expires_in_s: None,
            signature: None,
        };
        let transfer = session.post::<objects::BookTransfer>("/book-transfers", &request)?;
        let [debited, credited] =
            [from, to].map(|account| session.describe_client(account.client_id));
        let outcome = Lines::from(format_args!(
            "Book transfer {} from {debited} to {credited} is {}.",
            short_id(transfer.id),
            words(transfer.state)
        ));
        let awaited = match transfer.state {
            BookTransferState::PendingApproval => transfer.approval_id,
            BookTransferState::Completed
            | BookTransferState::Blocked
            | BookTransferState::Rejected
            | BookTransferState::Canceled
            | BookTransferState::Expired
            | BookTransferState::Failed => None,
        };
        stdout.report(&transfer, outcome.and(session.next_step_of(awaited)))
    }
}

/// Returns the account's label, and marks one whose balance isn't the client's to spend.
fn label(account: &Account) -> String {
    let label = optional(account.label.as_ref());
    if account.restricted { format!("HELD DEPOSIT {label}").trim_end().to_owned() } else { label }
}

pub(crate) fn balance_table(session: &Session, accounts: &[Received<Account>]) -> Table {
    let mut table = Table::new(&["ACCOUNT", "LABEL", "CLIENT", "ASSET", "TOTAL", "AVAILABLE"]);
    for account in accounts {
        table.row([
            short_id(account.id),
            label(account),
            session.name_of::<Client>(account.client_id),
            account.asset.to_string(),
            amount(account.total_decimal.as_deref(), account.asset),
            amount(account.available_decimal.as_deref(), account.asset),
        ]);
    }
    table
}

impl Statement {
    fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let path = format!("/accounts/{}/statement", session.find::<Account>(&self.account)?);
        let filters = [optional_filter("from", self.from), optional_filter("to", self.to)];
        let (postings, statement): (Vec<Received<Posting>>, AccountStatement) =
            session.pages(&path, &filters, MAX_ROWS)?;
        ensure!(!statement.has_more, "it has more than {MAX_ROWS} postings: use --from and --to");
        let blank = String::new;
        let balance = |name: &str, decimal| {
            let balance = amount(decimal, statement.asset);
            [blank(), name.to_owned(), blank(), blank(), blank(), blank(), balance]
        };
        let mut table =
            Table::new(&["TIME", "PURPOSE", "EXTERNAL ID", "RECEIVED", "PAID", "FEE", "BALANCE"]);
        table.row(balance("opening balance", statement.opening_decimal.as_deref()));
        for posting in &postings {
            table.row([
                time(posting.created_at),
                words(posting.purpose),
                optional(posting.external_id.as_ref()),
                unless_zero(posting.received, posting.received_decimal.as_deref(), posting.asset),
                unless_zero(posting.paid, posting.paid_decimal.as_deref(), posting.asset),
                unless_zero(posting.fee, posting.fee_decimal.as_deref(), posting.asset),
                amount(posting.balance_decimal.as_deref(), posting.asset),
            ]);
        }
        table.row(balance("closing balance", statement.closing_decimal.as_deref()));
        let data = postings.iter().map(serde_json::to_value).collect::<Result<_, _>>()?;
        stdout.report(&AccountStatement { data, ..statement }, table)
    }
}
