//! Presents a log's accounts to the attack simulator's test oracle (`Judge`), which compares each
//! balance with its own books (`exact.rs`).

use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    Event, Position, Stream, TransferId,
    account::{AccountEvent, Cause, JournalEntry, LedgerAccount},
    proposal::ProposalEvent,
};

use crate::{
    exact::{AccountStatement, Posting},
    judge::Violation,
    log::LinkedEntry,
    simulation::Simulation,
    stage::wallet_number,
};

/// Describes a journal entry from the point of view of the account whose event has it.
fn posting(entry: &JournalEntry, transfer: Option<TransferId>, origin: &str) -> Posting {
    let amount = entry.amount.units().cast_signed();
    let credited = |is_meant: fn(LedgerAccount) -> bool| {
        amount.wrapping_mul(i128::from(is_meant(entry.credit)) - i128::from(is_meant(entry.debit)))
    };
    let wallet = [entry.debit, entry.credit].into_iter().find_map(|side| match side {
        LedgerAccount::Custody(wallet) => wallet_number(wallet),
        _ => None,
    });
    Posting {
        amount: credited(|side| {
            matches!(side, LedgerAccount::Client(_) | LedgerAccount::Overdraft(_))
        }),
        waived: credited(|side| matches!(side, LedgerAccount::Fees(_))).wrapping_neg(),
        wallet,
        transfer: transfer.map(|transfer| transfer.to_string()),
        description: format!("{:?} in {origin}", entry.purpose),
    }
}

/// Returns the postings of an account's event in the log entry at `position`.
fn postings(event: &AccountEvent, position: Position) -> Vec<Posting> {
    let (entries, cause) = match event {
        AccountEvent::Posted(posted) => (&posted.entries, posted.cause.clone()),
        AccountEvent::HoldPosted(posted) => (&posted.entries, Cause::Transfer(posted.transfer)),
        _ => return Vec::new(),
    };
    let origin = format!("entry {position}, for {cause:?}");
    let transfer = if let Cause::Transfer(transfer) = cause { Some(transfer) } else { None };
    entries.iter().map(|entry| posting(entry, transfer, &origin)).collect()
}

/// Returns the proposals that reached their quorums in a log's last entry, each as the entry that
/// opened it.
fn enacted_in(log: &LinkedEntry) -> impl Iterator<Item = String> {
    log.events.iter().filter_map(move |(stream, event)| match (stream, event) {
        (Stream::Proposal(id), Event::Proposal(ProposalEvent::QuorumReached(_))) => {
            Some(log.before.as_ref()?.0.state.opened_at.get(id)?.to_string())
        }
        _ => None,
    })
}

impl Simulation {
    /// Checks that every account in the current log has exactly the judge's balance.
    pub(crate) fn audit_balances(&self) -> Result<(), Violation> {
        let log = self.log();
        let mut accounts = BTreeMap::new();
        for (id, account) in &log.state.accounts {
            let account = account.active().unwrap();
            let statement = AccountStatement {
                client: account.client.to_string(),
                symbol: account.asset.symbol(),
                balance: account
                    .total
                    .units()
                    .wrapping_sub(account.overdraft.units())
                    .cast_signed(),
                postings: Vec::new(),
            };
            accounts.insert(id.to_string(), statement);
        }
        let mut history: Vec<_> = log.history().collect();
        history.reverse();
        let mut enacted = BTreeSet::new();
        for entry in history {
            enacted.extend(enacted_in(entry));
            for (stream, event) in &entry.events {
                if let (Stream::Account(id), Event::Account(event)) = (stream, event) {
                    let statement = accounts.get_mut(&id.to_string()).unwrap();
                    statement.postings.extend(postings(event, entry.state.head.position));
                }
            }
        }
        self.past.judge.check_balances(&accounts, &enacted)
    }
}
