//! Daily totals of the postings to client and house accounts, so that a report over a period reads
//! one row per day and asset instead of every posting.

use super::wallets::journal_entries;
use crate::{ACCOUNTS, ApplyError, LoggedEvent, Row, RowMisfit, Rows};
use alloy_primitives::U256;
use rusqlite::OptionalExtension as _;
use serde_json::json;
use strongroom_domain::{
    AccountId, Amount, Date, Stream,
    account::{JournalEntry, LedgerAccount, Purpose},
};

/// A cause of changes to account balances, and a line of the custody report.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Flow {
    /// Credited deposits, including any part that repaid an overdraft.
    Deposits,
    /// Confirmed withdrawals, without their fees.
    Withdrawals,
    /// Network fees that were charged to accounts.
    NetworkFees,
    /// Off-chain transfers between accounts.
    BookTransfers,
    /// Deposits and withdrawals that a reorg reverted.
    Reversals,
    /// Frozen tokens that their issuer destroyed.
    WriteOffs,
    /// The part of a reversal or write-off that an account couldn't pay, less repayments.
    Overdrafts,
    /// Network fees that the institution bore without charging any account. This is the only flow
    /// that doesn't change account balances.
    AbsorbedFees,
}

impl Flow {
    /// Every flow, in the order of a report's lines.
    pub const ALL: [Self; 8] = [
        Self::Deposits,
        Self::Withdrawals,
        Self::NetworkFees,
        Self::BookTransfers,
        Self::Reversals,
        Self::WriteOffs,
        Self::Overdrafts,
        Self::AbsorbedFees,
    ];

    /// Returns the name of the flow's column in [`DAILY_FLOWS`].
    pub const fn name(self) -> &'static str {
        match self {
            Self::Deposits => "deposits",
            Self::Withdrawals => "withdrawals",
            Self::NetworkFees => "network_fees",
            Self::BookTransfers => "book_transfers",
            Self::Reversals => "reversals",
            Self::WriteOffs => "write_offs",
            Self::Overdrafts => "overdrafts",
            Self::AbsorbedFees => "absorbed_fees",
        }
    }

    /// Returns the flow to which a journal entry belongs, or `None` if it stays between wallets.
    const fn from_entry(entry: &JournalEntry) -> Option<Self> {
        match (entry.purpose, entry.debit) {
            (Purpose::BookTransfer, _) | (Purpose::OverdraftCovered, LedgerAccount::Clearing) => {
                Some(Self::BookTransfers)
            }
            (Purpose::OverdraftCovered, LedgerAccount::Client(_)) => Some(Self::Overdrafts),
            (Purpose::Deposit | Purpose::OverdraftCovered, _) => Some(Self::Deposits),
            (Purpose::Withdrawal, _) => Some(Self::Withdrawals),
            (Purpose::NetworkFee, _) => Some(Self::NetworkFees),
            (Purpose::Reversal, _) => Some(Self::Reversals),
            (Purpose::WriteOff, _) => Some(Self::WriteOffs),
            (Purpose::InternalTransfer, _) => None,
        }
    }
}

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let (Stream::Account(id), Some((asset, entries))) =
        (logged.stream, journal_entries(logged.event))
    else {
        return Ok(());
    };
    // Anyone can mint more NFTs, and each would otherwise get its own rows.
    let asset = asset.without_item().to_string();
    let account = rows.for_projection(&ACCOUNTS).get(&[&id])?;
    let kind = account.text("kind");
    let sql = "SELECT day, closing FROM daily_flows WHERE asset = ? AND account_kind = ?
               ORDER BY day DESC LIMIT 1";
    let newest = rows
        .db()
        .prepare_cached(sql)?
        .query_row([asset.as_str(), kind], |row| Ok((row.get(0)?, row.get(1)?)))
        .optional()?;
    let (last_day, closing): (String, String) =
        newest.unwrap_or_else(|| (String::new(), "0".to_owned()));
    // If the clock was set back, keep posting to the latest day.
    let day = Date::from_timestamp(logged.time).to_string().max(last_day.clone());
    if day != last_day {
        rows.insert(
            json!({ "asset": asset, "account_kind": kind, "day": day, "closing": closing }),
        )?;
    }
    let before = previous_balance(rows, id)?;
    rows.change(&[&asset, &kind, &day], |row| {
        // The closing balance follows the accounts' stored balances rather than the flows, so that
        // a report can check one against the other.
        row.add_to_total(&["closing"], account.text("total").parse().map_err(|_| RowMisfit)?)?;
        row.change_total(&["closing"], |sum| sum.checked_sub(U256::from(before.units())))?;
        entries.iter().try_for_each(|entry| book(row, entry))
    })
}

/// Returns an account's balance before the current event.
fn previous_balance(rows: &Rows<'_>, account: AccountId) -> Result<Amount, ApplyError> {
    let sql = "SELECT balance FROM postings WHERE account = ? ORDER BY row DESC LIMIT 1";
    let mut query = rows.db().prepare_cached(sql)?;
    let balance: Option<String> =
        query.query_row([account.to_string()], |row| row.get(0)).optional()?;
    let corrupt =
        |_| ApplyError::Misfit(format!("the last posting of account {account} is corrupt"));
    balance.map_or(Ok(Amount::ZERO), |balance| balance.parse().map_err(corrupt))
}

fn book(row: &mut Row, entry: &JournalEntry) -> Result<(), RowMisfit> {
    let Some(flow) = Flow::from_entry(entry) else { return Ok(()) };
    let mut add = |flow: Flow, side: &str| {
        if row.get(flow.name()).is_null() {
            row.set(flow.name(), json!({ "debits": "0", "credits": "0" }));
        }
        row.add_to_total(&[flow.name(), side], entry.amount)
    };
    for (account, side, other_side) in
        [(entry.debit, "debits", "credits"), (entry.credit, "credits", "debits")]
    {
        match account {
            LedgerAccount::Client(_) => add(flow, side)?,
            // The flow shows the full amount, and the overdraft offsets the part that never
            // reached the balance.
            LedgerAccount::Overdraft(_) if flow != Flow::Overdrafts => {
                add(flow, side)?;
                add(Flow::Overdrafts, other_side)?;
            }
            LedgerAccount::Fees(_) => add(Flow::AbsorbedFees, side)?,
            LedgerAccount::Overdraft(_) | LedgerAccount::Custody(_) | LedgerAccount::Clearing => {}
        }
    }
    Ok(())
}
