//! Wallets with their balances and addresses. Balances are derived from the journal entries in
//! account and wallet events, each of which debits one ledger account and credits another with the
//! same amount.

use super::accounts::{SIDES, account_owner};
use crate::{
    ACCOUNTS, ApplyError, Column, LoggedEvent, Lookup, Projection, RowMisfit, Rows,
    objects::{LOG_POSITION, UPDATED_AT},
};
use serde_json::json;
use strongroom_domain::{
    Asset, Branch, Event, GAP_LIMIT, KeyId, Stream, WalletId,
    account::{AccountEvent, JournalEntry, LedgerAccount},
    key::KeyEvent,
    labels::LabelTarget,
    proposal::{ProposalEvent, Subject},
    wallet::WalletEvent,
};

/// Wallets with their key, tier and state, including those that are still pending.
pub static WALLETS: Projection = Projection {
    name: "wallets",
    row: "wallet",
    description: "Wallets. A wallet is one key on one blockchain, with all of its addresses.",
    key: &["wallet"],
    owner: None,
    columns: &[
        Column::id("wallet", "The wallet's ID.").found_by(Lookup::ShortId),
        Column::text("label", "Main treasury", "What users call the wallet.")
            .found_by(Lookup::Part)
            .optional()
            .sortable(),
        Column::time("created_at", "When the wallet was requested.").found_by(Lookup::Days),
        Column::one_of(
            "state",
            &["pending_approval", "generating", "active", "retired", "failed"],
            "`pending_approval`: a quorum must approve the wallet and its key. `generating`: signers \
             are generating the key. `active`: the wallet can be used. `retired`: a key \
             rotation moves its funds to its successor. `failed`: it never became active.",
        )
        .filterable(),
        Column::id("proposal", "The approval request for the wallet and its key, unless the key existed before.")
            .optional(),
        Column::reason("failure", "Why the wallet failed.").optional(),
        Column::text("network", "litecoin-regtest", "The blockchain on which the wallet is.")
            .filterable(),
        Column::id("key", "The key that signs the wallet's transactions.").filterable(),
        Column::one_of(
            "tier",
            &["hot", "warm", "cold"],
            "How the key is kept. `hot`: connected signers sign at once. `warm`: the signers of hot \
             wallets can't sign alone. `cold`: nor can any connected hosts.",
        ),
        Column::object(
            "fees",
            SIDES,
            "Network fees of the wallet that the institution paid itself: debits minus credits.",
        ),
        Column::integer("address_count", "How many addresses the wallet has."),
        Column::id(
            "successor",
            "The wallet that replaces this one, if users decided to rotate this one.",
        )
        .optional(),
        Column::id("original", "For a sibling wallet: the wallet whose addresses it mirrors.")
            .optional(),
        Column::rows(
            "holdings",
            &HOLDINGS,
            "What the wallet holds of each asset, according to the books.",
        ),
        UPDATED_AT,
        LOG_POSITION,
    ],
    apply,
};

/// Each wallet's ledger balance per asset.
pub static HOLDINGS: Projection = Projection {
    name: "holdings",
    row: "holding",
    description: "What wallets hold according to the books.",
    key: &["wallet", "asset"],
    owner: None,
    columns: &[
        Column::id("wallet", "The wallet's ID."),
        Column::asset("asset", "What is held: a network and a currency on it."),
        Column::object("custody", SIDES, "How much is held: debits minus credits."),
    ],
    apply: |rows, logged| {
        let Some((asset, entries)) = journal_entries(logged.event) else { return Ok(()) };
        book_custody(rows, asset, entries)
    },
};

/// The deposit and change addresses that wallets have derived.
pub static ADDRESSES: Projection = Projection {
    name: "addresses",
    row: "address",
    description: "Addresses of wallets.",
    key: &["wallet", "branch", "number"],
    owner: None,
    columns: &[
        Column::id(
            "id",
            "The ID of this object. Sibling wallets have the same addresses under different IDs.",
        )
        .filterable(),
        Column::id("wallet", "The wallet to which the address belongs.")
            .found_by(Lookup::Through(&WALLETS))
            .filterable(),
        Column::time("derived_at", "When the address was created.").found_by(Lookup::Days),
        Column::address("address", "The address.").found_by(Lookup::Whole).filterable(),
        Column::one_of(
            "branch",
            &["deposit", "change"],
            "`deposit`: clients pay to it. `change`: it receives what is left of the wallet's own \
             coins.",
        ),
        Column::integer("number", "The address's number within its branch, starting at 0."),
        Column::text(
            "path",
            "0/7",
            "How the address is derived from the key: `branch/number` (BIP 32).",
        ),
        Column::id("account", "The account to which deposits at this address belong.")
            .found_by(Lookup::Through(&ACCOUNTS))
            .filterable()
            .optional(),
        Column::id("client", "The client whose account it is.").filterable().optional(),
        Column::id("key", "The key from which the address is derived.")
            .computed("SELECT key FROM wallets WHERE wallets.wallet = addresses.wallet"),
        Column::text("protocol", "frost-secp256k1-tr/1", "How signers use the key.").computed(
            "SELECT protocol FROM keys JOIN wallets ON wallets.key = keys.key
             WHERE wallets.wallet = addresses.wallet",
        ),
        Column::boolean("used", "Whether a deposit has arrived at the address.").computed(USED),
        Column::boolean(
            "beyond_gap",
            "Whether the 20 deposit addresses before this one are unused. Other wallet software \
             doesn't look further (BIP 44), so tell it how many addresses there are.",
        )
        .computed(BEYOND_GAP),
        UPDATED_AT,
        LOG_POSITION,
    ],
    apply: apply_address,
};

// Both queries pin their index. SQLite might otherwise choose the one by wallet, and scan all of a
// wallet's deposits for each address.
const USED: &str = "EXISTS (SELECT 1 FROM deposits INDEXED BY deposits_by_address
  WHERE deposits.address = addresses.address AND deposits.wallet = addresses.wallet
    AND deposits.state <> 'reverted')";

const BEYOND_GAP: &str = "branch = 'deposit' AND number >= 20 AND NOT EXISTS (
  SELECT 1 FROM addresses earlier JOIN deposits INDEXED BY deposits_by_address
    ON deposits.address = earlier.address AND deposits.wallet = earlier.wallet AND deposits.state <> 'reverted'
  WHERE earlier.wallet = addresses.wallet AND earlier.branch = 'deposit'
    AND earlier.number < addresses.number AND earlier.number >= addresses.number - 20)";

const _: () = assert!(GAP_LIMIT == 20, "BEYOND_GAP and the description contain this number");

fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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

fn apply_address(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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
