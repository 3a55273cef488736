//! Client accounts with their balances, and the holds that lock funds for transfers.

use super::former_labels;
use crate::{ACCOUNTS, ApplyError, HOLDS, LoggedEvent, Row, RowMisfit, Rows};
use serde_json::{Value, json};
use std::fmt::Display;
use strongroom_domain::{
    AccountId, Amount, Event, Stream, TransferId,
    account::{AccountEvent as E, JournalEntry, LedgerAccount},
    labels::LabelTarget,
};

/// Returns the ID of an account's client, or null if the account doesn't exist.
pub(super) fn account_owner(rows: &Rows<'_>, account: &dyn Display) -> Result<Value, ApplyError> {
    let account = rows.for_projection(&ACCOUNTS).find(&[account])?;
    Ok(account.map(|account| account.get("client").clone()).unwrap_or_default())
}

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    if let Some((LabelTarget::Account(id), label)) = logged.new_label() {
        return rows.update(&[&id], former_labels::remember(rows, &id, label)?);
    }
    let (Stream::Account(id), Event::Account(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    match event {
        E::Opened(opened) => {
            let zero = Amount::ZERO;
            let sides = json!({ "debits": "0", "credits": "0" });
            rows.insert(json!({
                "account": id, "opened_at": logged.time, "client": opened.client,
                "asset": opened.asset, "total": zero, "locked": zero, "available": zero,
                "overdraft": zero, "claim_booked": sides, "overdraft_booked": sides,
                "frozen": zero, "kind": opened.kind, "restricted": false,
            }))
        }
        E::Posted(posted) => book(rows, &posted.entries),
        E::HoldPlaced(placed) => place_hold(rows, id, placed.transfer, placed.amount),
        E::HoldRaised(raised) => {
            end_hold(rows, id, raised.transfer)?;
            place_hold(rows, id, raised.transfer, raised.amount)
        }
        E::HoldPosted(posted) => {
            end_hold(rows, id, posted.transfer)?;
            book(rows, &posted.entries)
        }
        E::HoldVoided(voided) => end_hold(rows, id, voided.transfer),
        E::FrozenChanged(changed) => {
            change_account(rows, id, |row| row.change_amount(&["frozen"], |_| Some(changed.frozen)))
        }
        E::Restricted(_) => rows.update(&[&id], json!({ "restricted": true })),
        E::NameRequested(_) => Ok(()),
    }
}

fn place_hold(
    rows: &Rows<'_>,
    account: AccountId,
    transaction: TransferId,
    amount: Amount,
) -> Result<(), ApplyError> {
    let hold = json!({ "account": account, "transaction": transaction, "amount": amount });
    rows.for_projection(&HOLDS).insert(hold)?;
    change_account(rows, account, |row| {
        row.change_amount(&["locked"], |locked| locked.checked_add(amount))
    })
}

fn end_hold(
    rows: &Rows<'_>,
    account: AccountId,
    transaction: TransferId,
) -> Result<(), ApplyError> {
    let holds = rows.for_projection(&HOLDS);
    let hold = holds.take(&[&account, &transaction])?;
    let hold = hold.ok_or_else(|| holds.missing(&[&account, &transaction]))?;
    change_account(rows, account, |row| {
        let amount: Amount = hold.text("amount").parse().map_err(|_| RowMisfit)?;
        row.change_amount(&["locked"], |locked| locked.checked_sub(amount))
    })
}

/// Posts to client balances and overdrafts. The wallet projections post to the other ledger
/// accounts.
fn book(rows: &Rows<'_>, entries: &[JournalEntry]) -> Result<(), ApplyError> {
    for JournalEntry { debit, credit, amount, purpose: _ } in entries {
        let add_amount = |sum: Amount| sum.checked_add(*amount);
        let subtract_amount = |sum: Amount| sum.checked_sub(*amount);
        for (account, side) in [(debit, "debits"), (credit, "credits")] {
            let (id, booked, balance, grows_by) = match account {
                LedgerAccount::Client(id) => (id, "claim_booked", "total", "credits"),
                LedgerAccount::Overdraft(id) => (id, "overdraft_booked", "overdraft", "debits"),
                LedgerAccount::Custody(_) | LedgerAccount::Fees(_) | LedgerAccount::Clearing => {
                    continue;
                }
            };
            change_account(rows, *id, |row| {
                row.add_to_total(&[booked, side], *amount)?;
                if side == grows_by {
                    row.change_amount(&[balance], add_amount)
                } else {
                    row.change_amount(&[balance], subtract_amount)
                }
            })?;
        }
    }
    Ok(())
}

/// Changes an account's row, then recomputes `available`.
fn change_account(
    rows: &Rows<'_>,
    account: AccountId,
    change: impl FnOnce(&mut Row) -> Result<(), RowMisfit>,
) -> Result<(), ApplyError> {
    rows.change(&[&account], |row| {
        change(row)?;
        let total: Amount = row.text("total").parse().map_err(|_| RowMisfit)?;
        let locked: Amount = row.text("locked").parse().map_err(|_| RowMisfit)?;
        let frozen: Amount = row.text("frozen").parse().map_err(|_| RowMisfit)?;
        row.set("available", total.saturating_sub(locked).saturating_sub(frozen).to_string());
        Ok(())
    })
}
