//! `strongroom account`: opens accounts, and shows their balances and statements.

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use strongroom_domain::{Asset, Date, IdOrLabel, policy::Label};
use strongroom_terminal::{CliOutput, Table, parse_label};

use crate::{
    fields::Fields as _,
    lookup::{ACCOUNT, CLIENT},
    quantity::Quantity,
    session::{ListLimit, MAX_ROWS, Session},
};

#[derive(Subcommand)]
pub(crate) enum AccountCommand {
    /// Open an account for a client.
    ///
    /// For a house account, first run `strongroom client create --house`.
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
            Self::Create { asset, client, label } => {
                create(session, *asset, client, label.as_ref(), stdout)
            }
            Self::Transfer(transfer) => transfer.run(session, stdout),
            Self::List { client, asset, limit } => {
                let filters = [
                    ("client_id", session.find_optional(&CLIENT, client.as_ref())?),
                    ("asset", asset.map(|asset| asset.to_string())),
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
            Self::Show { account } => {
                let (id, account) = session.fetch(&ACCOUNT, account)?;
                let unless_zero = |path| {
                    if account.at(path) == "0" { String::new() } else { account.amount(path) }
                };
                let fields = Table::fields([
                    ("ID", id.to_string()),
                    ("Label", account.text("label")),
                    ("Client", session.name_of(&CLIENT, account.at("client_id"))),
                    ("Kind", account.text("kind")),
                    ("Asset", account.text("asset")),
                    ("Total", account.amount("total")),
                    ("Available", account.amount("available")),
                    ("Locked", account.amount("locked")),
                    ("Frozen by issuer", unless_zero("frozen")),
                    ("Overdraft", unless_zero("overdraft")),
                ]);
                stdout.report(&account, fields)
            }
            Self::Statement(statement) => statement.run(session, stdout),
        }
    }
}

/// Opens the account, unless the client has one in this asset with the same label.
fn create(
    session: &Session,
    asset: Asset,
    client: &IdOrLabel,
    label: Option<&Label>,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let (id, client) = session.fetch(&CLIENT, client)?;
    let filters = [("client_id", Some(id.to_string())), ("asset", Some(asset.to_string()))];
    let mut existing = session.all_rows("/accounts", &filters)?.into_iter();
    let earlier =
        existing.find(|account| *account.at("label") == json!(label) && !account.is("restricted"));
    let verb = if earlier.is_some() { "Found the existing" } else { "Opened" };
    let request =
        json!({ "asset": asset, "client_id": id, "kind": client.at("kind"), "label": label });
    let account = earlier.map_or_else(|| session.post("/accounts", request), Ok)?;
    let (kind, owner) = (account.text("kind"), session.describe_client(client.at("id")));
    stdout.report(
        &account,
        format!("{verb} {kind} account {} in {asset} for {owner}.", account.short_id("id")),
    )
}

impl BookTransfer {
    fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (from_id, from) = session.fetch(&ACCOUNT, &self.from)?;
        let (to_id, to) = session.fetch(&ACCOUNT, &self.to)?;
        let held: Asset = from.parse("asset")?;
        let (asset, amount) = self.amount.on(held.network(), session)?;
        ensure!(asset == held, "the account holds {held}, not {asset}");
        let leg = |account| json!([{ "account_id": account, "amount": amount }]);
        let request =
            json!({ "external_id": self.external_id, "from": leg(from_id), "to": leg(to_id) });
        let transfer = session.post("/book-transfers", request)?;
        let [debited, credited] =
            [from, to].map(|account| session.describe_client(account.at("client_id")));
        let mut text = format!(
            "Book transfer {} from {debited} to {credited} is {}.",
            transfer.short_id("id"),
            transfer.words("state")
        );
        if transfer.at("state") == "pending_approval" {
            text = format!("{text}\n{}", session.next_step_of(&transfer, "approval_id"));
        }
        stdout.report(&transfer, text)
    }
}

pub(crate) fn balance_table(session: &Session, accounts: &[Value]) -> Table {
    let mut table = Table::new(&["ACCOUNT", "LABEL", "CLIENT", "ASSET", "TOTAL", "AVAILABLE"]);
    for account in accounts {
        table.row([
            account.short_id("id"),
            account.text("label"),
            session.name_of(&CLIENT, account.at("client_id")),
            account.text("asset"),
            account.amount("total"),
            account.amount("available"),
        ]);
    }
    table
}

impl Statement {
    fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let path = format!("/accounts/{}/statement", session.find(&ACCOUNT, &self.account)?);
        let days = [("from", self.from), ("to", self.to)];
        let filters = days.map(|(name, day)| (name, day.map(|day| day.to_string())));
        let (postings, mut statement) = session.pages(&path, &filters, MAX_ROWS)?;
        ensure!(
            !statement.is("has_more"),
            "it has more than {MAX_ROWS} postings: use --from and --to"
        );
        let blank = String::new;
        let balance = |name: &str, path| {
            [blank(), name.to_owned(), blank(), blank(), blank(), blank(), statement.amount(path)]
        };
        let mut table =
            Table::new(&["TIME", "PURPOSE", "EXTERNAL ID", "RECEIVED", "PAID", "FEE", "BALANCE"]);
        table.row(balance("opening balance", "opening"));
        for posting in &postings {
            let amount =
                |path| if posting.at(path) == "0" { blank() } else { posting.amount(path) };
            table.row([
                posting.time("created_at"),
                posting.words("purpose"),
                posting.text("external_id"),
                amount("received"),
                amount("paid"),
                amount("fee"),
                posting.amount("balance"),
            ]);
        }
        table.row(balance("closing balance", "closing"));
        if let Some(data) = statement.get_mut("data") {
            *data = postings.into();
        }
        stdout.report(&statement, table)
    }
}
