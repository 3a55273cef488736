//! The journal entries in events, each of which debits one ledger account and credits another.

use crate::SideTotals;
use strongroom_domain::{
    Amount, Asset, Event,
    account::{AccountEvent, JournalEntry, LedgerAccount},
    wallet::WalletEvent,
};

/// One side of a journal entry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Debit,
    Credit,
}

impl Side {
    /// Adds an amount to this side's total. `None` on overflow.
    pub(super) fn post(self, totals: SideTotals, amount: Amount) -> Option<SideTotals> {
        Some(match self {
            Self::Debit => SideTotals { debits: totals.debits.checked_add(amount)?, ..totals },
            Self::Credit => SideTotals { credits: totals.credits.checked_add(amount)?, ..totals },
        })
    }

    pub(super) const fn opposite(self) -> Self {
        match self {
            Self::Debit => Self::Credit,
            Self::Credit => Self::Debit,
        }
    }
}

/// Returns the debit and then the credit of each entry.
pub(super) fn sides(
    entries: &[JournalEntry],
) -> impl Iterator<Item = (LedgerAccount, Side, Amount)> {
    entries.iter().flat_map(|entry| {
        [(entry.debit, Side::Debit, entry.amount), (entry.credit, Side::Credit, entry.amount)]
    })
}

/// Returns an event's journal entries and their asset, if it has any.
pub(super) fn journal_entries(event: &Event) -> Option<(Asset, &[JournalEntry])> {
    if let Event::Wallet(WalletEvent::TransferPosted(transfer_posted)) = event {
        Some((transfer_posted.asset, transfer_posted.entries.as_slice()))
    } else if let Event::Account(AccountEvent::Posted(posted)) = event {
        Some((posted.asset, posted.entries.as_slice()))
    } else if let Event::Account(AccountEvent::HoldPosted(posted)) = event {
        Some((posted.asset, posted.entries.as_slice()))
    } else {
        None
    }
}
