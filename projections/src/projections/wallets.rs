//! Wallets with their balances and addresses. Balances are derived from the journal entries in
//! account and wallet events, each of which debits one ledger account and credits another with the
//! same amount.

use super::accounts::account_owner;
use crate::{ApplyError, LoggedEvent, RowMisfit, Rows};
use serde_json::json;
use strongroom_domain::{
    Asset, Branch, Event, KeyId, Stream, WalletId,
    account::{AccountEvent, JournalEntry, LedgerAccount},
    key::KeyEvent,
    labels::LabelTarget,
    proposal::{ProposalEvent, Subject},
    wallet::WalletEvent,
};

pub(super) fn apply_holdings(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let Some((asset, entries)) = journal_entries(logged.event) else { return Ok(()) };
    book_custody(rows, asset, entries)
}

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    if let Some((LabelTarget::Wallet(id), label)) = logged.new_label() {
        return rows.update(&[&id], label);
    }
    match (logged.stream, logged.event) {
        (Stream::Proposal(proposal), Event::Proposal(ProposalEvent::Opened(opened))) => {
            let Subject::KeyCeremony(ceremony) = &opened.subject else { return Ok(()) };
            let Some(planned) = &ceremony.wallet else { return Ok(()) };
            let key = ceremony.plan.key;
            rows.insert(json!({
                "wallet": WalletId::planned(key), "label": planned.label, "created_at": logged.time,
                "state": "pending_approval", "proposal": proposal, "network": planned.network,
                "key": key, "tier": planned.tier, "fees": { "debits": "0", "credits": "0" },
                "address_count": 0,
            }))
        }
        (Stream::Key(key), Event::Key(event)) => follow_key(rows, key, event),
        (Stream::Wallet(id), Event::Wallet(WalletEvent::Created(created))) => {
            if id == WalletId::planned(created.key) {
                return rows.update(&[&id], json!({ "state": "active" }));
            }
            rows.insert(json!({
                "wallet": id, "created_at": logged.time, "state": "active",
                "network": created.network, "key": created.key, "tier": created.tier,
                "fees": { "debits": "0", "credits": "0" }, "address_count": 0,
            }))
        }
        (Stream::Wallet(id), Event::Wallet(WalletEvent::AddressDerived(_))) => {
            rows.change(&[&id], |row| {
                let count = row.get("address_count").as_u64().ok_or(RowMisfit)?;
                row.set("address_count", count.checked_add(1).ok_or(RowMisfit)?);
                Ok(())
            })
        }
        (Stream::Wallet(id), Event::Wallet(WalletEvent::SiblingLinked(linked))) => {
            rows.update(&[&id], json!({ "original": linked.original }))
        }
        (Stream::Wallet(id), Event::Wallet(WalletEvent::RotationApproved(approved))) => rows
            .update(
                &[&id],
                json!({ "state": "retired", "successor": approved.rotation.successor }),
            ),
        // Other events matter only if they have journal entries. The remaining wallet events
        // concern UTXOs and nonces, which no projection shows.
        (_, event) => {
            journal_entries(event).map_or(Ok(()), |(_, entries)| book_fees(rows, entries))
        }
    }
}

/// Updates the state of the wallet that was requested together with a key, if there is one.
fn follow_key(rows: &Rows<'_>, key: KeyId, event: &KeyEvent) -> Result<(), ApplyError> {
    let changes = if let KeyEvent::CeremonyApproved(_) = event {
        json!({ "state": "generating" })
    } else if let KeyEvent::CeremonyFailed(failed) = event {
        json!({ "state": "failed", "failure": failed.reason })
    } else if let KeyEvent::WalletAbandoned(abandoned) = event {
        json!({ "state": "failed", "failure": abandoned.reason })
    } else {
        return Ok(());
    };
    let id = WalletId::planned(key);
    if rows.find(&[&id])?.is_none() {
        return Ok(());
    }
    rows.update(&[&id], changes)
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

pub(super) fn apply_address(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let (Stream::Wallet(id), Event::Wallet(WalletEvent::AddressDerived(derived))) =
        (logged.stream, logged.event)
    else {
        return Ok(());
    };
    let branch = match derived.path.branch {
        Branch::Deposit => "deposit",
        Branch::Change => "change",
    };
    let client = derived.account.map(|account| account_owner(rows, &account)).transpose()?;
    rows.insert(json!({
        "id": rows.entry().derive_id("address", &logged.number.to_string()), "client": client,
        "wallet": id, "derived_at": logged.time, "address": derived.address, "branch": branch,
        "number": derived.path.index, "path": derived.path.to_string(), "account": derived.account,
    }))
}

/// Posts the network fees that the institution bears.
fn book_fees(rows: &Rows<'_>, entries: &[JournalEntry]) -> Result<(), ApplyError> {
    for JournalEntry { debit, credit, amount, purpose: _ } in entries {
        for (account, side) in [(debit, "debits"), (credit, "credits")] {
            let LedgerAccount::Fees(wallet) = account else { continue };
            rows.change(&[wallet], |row| row.add_to_total(&["fees", side], *amount))?;
        }
    }
    Ok(())
}

/// Posts to wallets' custody accounts. [`ACCOUNTS`] posts what clients are owed.
fn book_custody(rows: &Rows<'_>, asset: Asset, entries: &[JournalEntry]) -> Result<(), ApplyError> {
    for JournalEntry { debit, credit, amount, purpose: _ } in entries {
        for (account, side) in [(debit, "debits"), (credit, "credits")] {
            let LedgerAccount::Custody(wallet) = account else { continue };
            if rows.find(&[wallet, &asset])?.is_none() {
                let custody = json!({ "debits": "0", "credits": "0" });
                rows.insert(json!({ "wallet": wallet, "asset": asset, "custody": custody }))?;
            }
            rows.change(&[wallet, &asset], |row| row.add_to_total(&["custody", side], *amount))?;
        }
    }
    Ok(())
}
