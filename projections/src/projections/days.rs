//! End-of-day balances across all wallets, with each day's inflows and outflows.
//!
//! The day's first posting in an asset creates its row, carrying over the previous row's balances.
//! In a wallet's `Custody` ledger account, a debit is an inflow and a credit an outflow.

use super::journal::journal_entries;
use crate::{
    ApplyError, Cells, DailyBalanceRow, LoggedEvent, RowMisfit, Rows, RunningTotal, cells,
};
use strongroom_domain::{
    Amount, Date,
    account::{JournalEntry, LedgerAccount, Purpose},
};

pub(super) fn apply(
    rows: &Rows<'_, DailyBalanceRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let Some((asset, entries)) = journal_entries(logged.event) else { return Ok(()) };
    // NFTs are aggregated by collection. Anyone can mint more, and each would otherwise get its own
    // rows.
    let asset = asset.without_item();
    let is_custody = |account: LedgerAccount| matches!(account, LedgerAccount::Custody(_));
    if !entries.iter().any(|entry| is_custody(entry.debit) || is_custody(entry.credit)) {
        return Ok(());
    }
    let zero = RunningTotal::default();
    let (last_day, held, shortfall) = match rows.newest(DailyBalanceRow::asset, &asset)? {
        Some(row) => (
            Some(row.get(DailyBalanceRow::day)?),
            row.get(DailyBalanceRow::held)?,
            row.get(DailyBalanceRow::shortfall)?,
        ),
        None => (None, zero, zero),
    };
    // If the clock was set back, keep posting to the latest day.
    let today = Date::from_timestamp(logged.time);
    let day = last_day.map_or(today, |last_day| last_day.max(today));
    if Some(day) != last_day {
        rows.insert(cells!(DailyBalanceRow {
            day,
            asset,
            held,
            shortfall,
            received: zero,
            sent: zero
        }))?;
    }
    rows.change(&[&day, &asset], |row| entries.iter().try_for_each(|entry| book(row, entry)))
}

/// Posts a journal entry to a day's row.
fn book(row: &mut Cells<DailyBalanceRow>, entry: &JournalEntry) -> Result<(), RowMisfit> {
    let JournalEntry { debit, credit, amount, purpose } = entry;
    for (account, side, is_debit) in
        [(debit, DailyBalanceRow::received, true), (credit, DailyBalanceRow::sent, false)]
    {
        let LedgerAccount::Custody(_) = account else { continue };
        change_balance(row, *amount, is_debit)?;
        if *purpose != Purpose::InternalTransfer {
            row.modify(side, |sum| sum.checked_add(*amount))?;
        }
    }
    Ok(())
}

/// Updates `held` and `shortfall`. An inflow first reduces the shortfall, and the remainder is
/// added to `held`. An outflow first reduces `held`, and the remainder becomes a shortfall.
fn change_balance(
    row: &mut Cells<DailyBalanceRow>,
    amount: Amount,
    comes_in: bool,
) -> Result<(), RowMisfit> {
    let (increased, reduced) = if comes_in {
        (DailyBalanceRow::held, DailyBalanceRow::shortfall)
    } else {
        (DailyBalanceRow::shortfall, DailyBalanceRow::held)
    };
    let part = row.get(reduced)?.saturated().min(amount);
    row.modify(reduced, |sum| sum.checked_sub(part))?;
    row.modify(increased, |sum| sum.checked_add(amount.saturating_sub(part)))
}
