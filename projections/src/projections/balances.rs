//! The trial balance: total debits and credits in each asset.

use super::wallets::journal_entries;
use crate::{ACCOUNTS, ApplyError, LoggedEvent, Row, RowMisfit, Rows};
use serde_json::json;
use strongroom_domain::{
    Stream,
    account::{AccountKind, JournalEntry, LedgerAccount},
};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let Some((asset, entries)) = journal_entries(logged.event) else { return Ok(()) };
    if entries.is_empty() {
        return Ok(());
    }
    if rows.find(&[&asset])?.is_none() {
        let nothing = json!({ "debits": "0", "credits": "0" });
        rows.insert(json!({
            "asset": asset, "custody": nothing, "clients": nothing, "house": nothing,
            "overdraft": nothing, "fees": nothing,
        }))?;
    }
    let owner = owner_column(rows, logged.stream)?;
    rows.change(&[&asset], |row| entries.iter().try_for_each(|entry| book(row, entry, owner)))
}

/// Returns the column for postings to the account whose stream this is. No event posts to the
/// account of another stream.
fn owner_column(rows: &Rows<'_>, stream: Stream) -> Result<&'static str, ApplyError> {
    let Stream::Account(id) = stream else { return Ok("clients") };
    let account = rows.for_projection(&ACCOUNTS).get(&[&id])?;
    Ok(if account.text("kind") == AccountKind::House.name() { "house" } else { "clients" })
}

fn book(row: &mut Row, entry: &JournalEntry, owner: &'static str) -> Result<(), RowMisfit> {
    let JournalEntry { debit, credit, amount, purpose: _ } = entry;
    for (account, side) in [(debit, "debits"), (credit, "credits")] {
        let column = match account {
            LedgerAccount::Custody(_) => "custody",
            LedgerAccount::Client(_) => owner,
            LedgerAccount::Overdraft(_) => "overdraft",
            LedgerAccount::Fees(_) => "fees",
            // Clearing must net to zero after each entry. Omitting it means that debits equal
            // credits only if it does.
            LedgerAccount::Clearing => continue,
        };
        row.add_to_total(&[column, side], *amount)?;
    }
    Ok(())
}
