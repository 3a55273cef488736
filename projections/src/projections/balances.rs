//! The trial balance: total debits and credits in each asset.

use super::journal::{journal_entries, sides};
use crate::{
    AccountRow, ApplyError, BalanceRow, Cells, LoggedEvent, RowMisfit, Rows, SideTotals, Sides,
    TypedColumn, cells,
};
use strongroom_domain::{
    Stream,
    account::{AccountKind, JournalEntry, LedgerAccount},
};

pub(super) fn apply(
    rows: &Rows<'_, BalanceRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let Some((asset, entries)) = journal_entries(logged.event) else { return Ok(()) };
    if entries.is_empty() {
        return Ok(());
    }
    if rows.find(&[&asset])?.is_none() {
        let nothing = SideTotals::default();
        rows.insert(cells!(BalanceRow {
            asset,
            custody: nothing,
            clients: nothing,
            house: nothing,
            overdraft: nothing,
            fees: nothing
        }))?;
    }
    let owner = owner_column(rows, logged.stream)?;
    rows.change(&[&asset], |row| book(row, entries, owner))
}

/// Returns the column, `house` or `clients`, that takes the event's postings to a ledger account of
/// kind `Client`. The stream identifies that account, because no event posts to the account of
/// another stream.
fn owner_column(
    rows: &Rows<'_, BalanceRow>,
    stream: Stream,
) -> Result<TypedColumn<BalanceRow, Sides>, ApplyError> {
    let Stream::Account(id) = stream else { return Ok(BalanceRow::clients) };
    let account = rows.table::<AccountRow>().get(&[&id])?;
    Ok(if account.get(AccountRow::kind)? == AccountKind::House {
        BalanceRow::house
    } else {
        BalanceRow::clients
    })
}

/// Adds each debit and credit of `entries` to the column of its ledger account.
fn book(
    row: &mut Cells<BalanceRow>,
    entries: &[JournalEntry],
    owner: TypedColumn<BalanceRow, Sides>,
) -> Result<(), RowMisfit> {
    for (account, side, amount) in sides(entries) {
        let column = match account {
            LedgerAccount::Custody(_) => BalanceRow::custody,
            LedgerAccount::Client(_) => owner,
            LedgerAccount::Overdraft(_) => BalanceRow::overdraft,
            LedgerAccount::Fees(_) => BalanceRow::fees,
            // Clearing must net to zero after each entry. Omitting it means that debits equal
            // credits only if it does.
            LedgerAccount::Clearing => continue,
        };
        row.modify(column, |totals| side.post(totals, amount))?;
    }
    Ok(())
}
