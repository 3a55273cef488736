//! Client accounts with their balances, and the holds that lock funds for transfers.

use super::{
    former_labels::relabel,
    journal::{Side, sides},
};
use crate::{
    AccountRow, ApplyError, Cells, HoldRow, LoggedEvent, RowMisfit, Rows, SideTotals, TypedRow,
    cells,
};
use strongroom_domain::{
    AccountId, Amount, ClientId, Event, Stream, TransferId,
    account::{AccountEvent as E, JournalEntry, LedgerAccount},
    labels::LabelTarget,
};

/// Returns the client whose account it is.
pub(super) fn account_owner(
    rows: &Rows<'_, impl TypedRow>,
    account: AccountId,
) -> Result<ClientId, ApplyError> {
    Ok(rows.table::<AccountRow>().get(&[&account])?.get(AccountRow::client)?)
}

pub(super) fn apply(
    rows: &Rows<'_, AccountRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    if let Some((LabelTarget::Account(id), label)) = logged.new_label() {
        return rows.update(&[&id], relabel(rows, &id, label)?);
    }
    let (Stream::Account(id), Event::Account(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    match event {
        E::Opened(opened) => {
            let zero = Amount::ZERO;
            let unposted = SideTotals::default();
            rows.insert(cells!(AccountRow {
                account: id,
                opened_at: logged.time,
                client: opened.client,
                asset: opened.asset,
                total: zero,
                locked: zero,
                available: zero,
                overdraft: zero,
                claim_booked: unposted,
                overdraft_booked: unposted,
                frozen: zero,
                disputed: zero,
                kind: opened.kind,
                restricted: false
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
            change_account(rows, id, |row| row.modify(AccountRow::frozen, |_| Some(changed.frozen)))
        }
        E::Restricted(_) => rows.update(&[&id], cells!(AccountRow { restricted: true })),
        E::NameRequested(_) => Ok(()),
    }
}

fn place_hold(
    rows: &Rows<'_, AccountRow>,
    account: AccountId,
    transaction: TransferId,
    amount: Amount,
) -> Result<(), ApplyError> {
    let hold = cells!(HoldRow { account, transaction, amount });
    rows.table::<HoldRow>().insert(hold)?;
    change_account(rows, account, |row| {
        row.modify(AccountRow::locked, |locked| locked.checked_add(amount))
    })
}

fn end_hold(
    rows: &Rows<'_, AccountRow>,
    account: AccountId,
    transaction: TransferId,
) -> Result<(), ApplyError> {
    let holds = rows.table::<HoldRow>();
    let hold = holds.take(&[&account, &transaction])?;
    let hold = hold.ok_or_else(|| holds.missing(&[&account, &transaction]))?;
    change_account(rows, account, |row| {
        let amount = hold.get(HoldRow::amount)?;
        row.modify(AccountRow::locked, |locked| locked.checked_sub(amount))
    })
}

/// Posts to client balances and overdrafts. The wallet projections post to the other ledger
/// accounts.
fn book(rows: &Rows<'_, AccountRow>, entries: &[JournalEntry]) -> Result<(), ApplyError> {
    use AccountRow as R;
    for (account, side, amount) in sides(entries) {
        let (id, booked, balance, grows_by) = match account {
            LedgerAccount::Client(id) => (id, R::claim_booked, R::total, Side::Credit),
            LedgerAccount::Overdraft(id) => (id, R::overdraft_booked, R::overdraft, Side::Debit),
            LedgerAccount::Custody(_) | LedgerAccount::Fees(_) | LedgerAccount::Clearing => {
                continue;
            }
        };
        let change = if side == grows_by { Amount::checked_add } else { Amount::checked_sub };
        change_account(rows, id, |row| {
            row.modify(booked, |totals| side.post(totals, amount))?;
            row.modify(balance, |sum| change(sum, amount))
        })?;
    }
    Ok(())
}

/// Adds a deposit to the account's disputed amount, or removes it.
pub(super) fn change_disputed(
    rows: &Rows<'_, impl TypedRow>,
    account: AccountId,
    change: impl FnOnce(Amount) -> Option<Amount>,
) -> Result<(), ApplyError> {
    change_account(&rows.table(), account, |row| row.modify(AccountRow::disputed, change))
}

/// Changes an account's row, then recomputes `available`.
fn change_account(
    rows: &Rows<'_, AccountRow>,
    account: AccountId,
    change: impl FnOnce(&mut Cells<AccountRow>) -> Result<(), RowMisfit>,
) -> Result<(), ApplyError> {
    rows.change(&[&account], |row| {
        change(row)?;
        let total = row.get(AccountRow::total)?;
        let locked = row.get(AccountRow::locked)?;
        // The rules check the two separately, because they can be the same funds.
        let blocked = row.get(AccountRow::frozen)?.max(row.get(AccountRow::disputed)?);
        row.set(AccountRow::available, total.saturating_sub(locked).saturating_sub(blocked));
        Ok(())
    })
}
