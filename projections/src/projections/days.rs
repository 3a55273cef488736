//! End-of-day balances across all wallets, with each day's inflows and outflows.
//!
//! The day's first posting in an asset creates its row, carrying over the previous row's balances.
//! In a wallet's `Custody` ledger account, a debit is an inflow and a credit an outflow.

use super::wallets::journal_entries;
use crate::{ApplyError, LoggedEvent, Row, RowMisfit, Rows};
use alloy_primitives::U256;
use serde_json::{Value, json};
use strongroom_domain::{
    Amount, Asset,
    account::{JournalEntry, LedgerAccount, Purpose},
};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let Some((asset, entries)) = journal_entries(logged.event) else { return Ok(()) };
    // NFTs are aggregated by collection. Anyone can mint more, and each would otherwise get its own
    // rows.
    let asset = asset.without_item();
    let is_custody = |account: LedgerAccount| matches!(account, LedgerAccount::Custody(_));
    if !entries.iter().any(|entry| is_custody(entry.debit) || is_custody(entry.credit)) {
        return Ok(());
    }
    let time = logged.time.to_string();
    // An RFC 3339 timestamp starts with the date.
    let today = time.get(..10).unwrap_or_default();
    let newest = rows.newest("asset", &asset)?;
    let last_day = newest.as_ref().map_or("", |row| row.text("day"));
    // If the clock was set back, keep posting to the latest day.
    let day = today.max(last_day);
    if day != last_day {
        rows.insert(next_day(day, asset, newest.as_ref()))?;
    }
    rows.change(&[&day, &asset], |row| entries.iter().try_for_each(|entry| book(row, entry)))
}

/// Returns the initial row of a new day, with the balances carried over from `before`.
fn next_day(day: &str, asset: Asset, before: Option<&Row>) -> Value {
    let [held, shortfall] =
        ["held", "shortfall"].map(|column| before.map_or("0", |row| row.text(column)));
    json!({
        "day": day, "asset": asset, "held": held, "shortfall": shortfall, "received": "0", "sent": "0",
    })
}

/// Posts a journal entry to a day's row.
fn book(row: &mut Row, entry: &JournalEntry) -> Result<(), RowMisfit> {
    let JournalEntry { debit, credit, amount, purpose } = entry;
    for (account, side, is_debit) in [(debit, "received", true), (credit, "sent", false)] {
        let LedgerAccount::Custody(_) = account else { continue };
        change_balance(row, *amount, is_debit)?;
        if *purpose != Purpose::InternalTransfer {
            row.add_to_total(&[side], *amount)?;
        }
    }
    Ok(())
}

/// Updates `held` and `shortfall`. An inflow first reduces the shortfall, and the remainder is
/// added to `held`. An outflow first reduces `held`, and the remainder becomes a shortfall.
fn change_balance(row: &mut Row, amount: Amount, comes_in: bool) -> Result<(), RowMisfit> {
    let (increased, reduced) = if comes_in { ("held", "shortfall") } else { ("shortfall", "held") };
    let mut rest = U256::from(amount.units());
    row.change_total(&[reduced], |sum| {
        let part = sum.min(rest);
        rest = rest.checked_sub(part)?;
        sum.checked_sub(part)
    })?;
    row.change_total(&[increased], |sum| sum.checked_add(rest))
}
