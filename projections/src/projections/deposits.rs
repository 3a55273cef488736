//! Deposits, from their first appearance in a block until they are credited.

use super::{
    accounts::account_owner,
    attestations::{ATTESTATIONS, ATTESTED_BY, attest, attested_facts, unattested},
    prices::{CURRENCY, VALUE, valuation, value_columns},
};
use crate::{
    ACCOUNTS, ApplyError, Column, LoggedEvent, Lookup, Owner, Projection, Rows, WALLETS,
    objects::{LOG_POSITION, UPDATED_AT},
    projection::joined,
};
use serde_json::{Value, json};
use strongroom_domain::{
    Event, Stream,
    attestation::AttestedFact,
    deposit::{DepositEvent as E, DepositSeen, SeenAgain},
};

/// Incoming payments with their current state.
pub static DEPOSITS: Projection = Projection {
    name: "deposits",
    row: "deposit",
    description: "Deposits: payments that arrived at addresses of the institution's wallets.",
    key: &["deposit"],
    owner: Some(Owner::Account),
    columns: &[
        Column::id("deposit", "The deposit's ID.").found_by(Lookup::ShortId),
        Column::time("seen_at", "When the server first saw the deposit.").found_by(Lookup::Days),
        Column::id("wallet", "The wallet at which the deposit arrived.").found_by(Lookup::Through(&WALLETS)).filterable(),
        Column::id("account", "The account to which the deposit belongs.").found_by(Lookup::Through(&ACCOUNTS)).filterable(),
        Column::id("client", "The client whose account it is.")
            .filterable(),
        Column::text("client_label", "Example Ltd", "What users call the client.")
            .computed(
                "SELECT clients.label FROM clients JOIN accounts ON accounts.client = clients.client
                 WHERE accounts.account = deposits.account",
            )
            .optional(),
        Column::text("wallet_label", "Main treasury", "What users call the wallet.")
            .computed("SELECT label FROM wallets WHERE wallets.wallet = deposits.wallet")
            .optional(),
        Column::address("address", "The address at which the deposit arrived.").found_by(Lookup::Whole)
        .filterable(),
        Column::asset("asset", "The asset, as `/assets` lists it.").filterable(),
        Column::amount("amount", "The amount in base units."),
        VALUE,
        CURRENCY,
        Column::json(
            "source_addresses",
            r#"["rltc1q9v5wf6zwnqv9f2w5mqkzl0n4d8qztc7y2kmqhs"]"#,
            "The addresses that paid. Null if the server's node can't tell, or if there are too many.",
        )
        .optional(),
        Column::one_of(
            "origin",
            &["payment", "coinbase", "peg_out", "balance"],
            "`payment`: an ordinary payment to the address. `coinbase`: the reward for a block. \
             `peg_out`: the money was in Litecoin's extension block (MWEB). `balance`: a surplus \
             that reconciliation found at the address, without an identifiable payment.",
        ).filterable(),
        Column::text(
            "locator",
            "6f1c0f5d0f7f6a5b8c9d2e3f4a5b6c7d8e9f0a1b2c3d4e5f60718293a4b5c6d7:0",
            "Where the payment is on the blockchain: a transaction's id, and the output's number \
             if transactions have outputs, or for a token `#` and the number of its log in the \
             block. For the native asset that a contract sent, `<txid>#<recipient>`. For a balance \
             deposit, `<block hash>#<address>#<asset>`.",
        )
        .filterable(),
        Column::hash("txid", "The ID of the on-chain transaction, without `0x`. Null for a balance deposit.")
            .filterable()
            .optional(),
        Column::integer(
            "output_index",
            "The number of the transaction's output, or of a token transfer's log in its block. Null if \
             the network has neither.",
        )
        .optional(),
        Column::integer("block_height", "The number of the block that contains the payment."),
        Column::hash("block_hash", "The hash of the block that contains the payment."),
        ATTESTATIONS,
        ATTESTED_BY,
        Column::integer(
            "confirmations",
            "How many blocks had confirmed the payment when it reached the required depth.",
        )
        .optional(),
        Column::one_of(
            "state",
            &["confirming", "pending_screening", "credited", "returned", "seized", "reverted"],
            "`confirming`: waits for more blocks. `pending_screening`: waits for observers or compliance. \
             `credited`: the client has the money. \
             `returned`, `seized`: compliance officers decided that it goes back, or to an authority. \
             `reverted`: a reorg removed the payment. It returns to `confirming` if it reappears.",
        )
        .filterable()
        .sortable(),
        Column::time("changed_at", "When the state last changed.").sortable(),
        UPDATED_AT,
        LOG_POSITION,
    ],
    apply,
};

fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    for (fact, observer) in attested_facts(logged.event) {
        if let AttestedFact::Deposit(id) = fact {
            attest(rows, &id, observer)?;
        }
    }
    let (Stream::Deposit(id), Event::Deposit(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    let in_state = |state: &str, changes: Value| {
        joined(changes, json!({ "state": state, "changed_at": logged.time }))
    };
    let changes = match event {
        E::DepositSeen(seen) => {
            let columns = json!({
                "deposit": id, "seen_at": logged.time, "origin": seen.origin.name(),
                "locator": seen.locator,
            });
            let columns = joined(joined(columns, location(seen)), payment(rows, logged, seen)?);
            // A pruned deposit can be reported again in a later block, where no observer finds it.
            return rows.replace(&[&id], in_state("confirming", joined(columns, unattested())));
        }
        E::QueuedForScreening(queued) => {
            in_state("pending_screening", json!({ "confirmations": queued.confirmations }))
        }
        E::Credited(credited) => {
            in_state("credited", json!({ "confirmations": credited.confirmations }))
        }
        E::Held(held) => in_state(held.ending.name(), json!({ "account": held.account })),
        E::Reverted(_) => {
            in_state("reverted", joined(json!({ "confirmations": null }), unattested()))
        }
        E::SeenAgain(SeenAgain { seen }) => in_state("confirming", payment(rows, logged, seen)?),
    };
    rows.update(&[&id], changes)
}

/// Splits the locator into a transaction's ID and an index.
fn location(seen: &DepositSeen) -> Value {
    if seen.origin.is_balance() {
        return json!({});
    }
    let mut parts = seen.locator.split([':', '#']);
    let txid = parts.next();
    json!({ "txid": txid, "output_index": parts.next().and_then(|index| index.parse::<u32>().ok()) })
}

/// Returns the columns that can differ when a deposit reappears after a reorg.
fn payment(
    rows: &Rows<'_>,
    logged: &LoggedEvent<'_>,
    seen: &DepositSeen,
) -> Result<Value, ApplyError> {
    let priced = valuation(rows, seen.asset, seen.amount, logged.time)?;
    let columns = json!({
        "wallet": seen.wallet, "account": seen.account, "client": account_owner(rows, &seen.account)?,
        "address": seen.address, "asset": seen.asset, "amount": seen.amount,
        "block_height": seen.block.height, "block_hash": seen.block.hash,
        "source_addresses": seen.source_addresses,
    });
    Ok(joined(columns, value_columns(priced.as_ref())))
}
