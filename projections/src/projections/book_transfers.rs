//! Book transfers. In the log, each is the subject of a proposal, whose ID and outcome it shares.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use strongroom_domain::{
    AccountId, Amount, Event, Stream,
    proposal::{Blocked, BookTransfer, ProposalEvent, Subject},
};

use crate::{
    ACCOUNTS, ApplyError, Column, LoggedEvent, Lookup, PROPOSALS, Projection, Rows,
    objects::{LOG_POSITION, UPDATED_AT},
    projection::joined,
};

/// Off-chain transfers between accounts, with all of their legs.
pub static BOOK_TRANSFERS: Projection = Projection {
    name: "book_transfers",
    row: "book_transfer",
    description: "Book transfers: off-chain transfers between accounts.",
    key: &["book_transfer"],
    owner: None,
    columns: &[
        Column::id("book_transfer", "The book transfer's ID."),
        Column::time("created_at", "When the book transfer was requested.").found_by(Lookup::Days),
        Column::one_of(
            "state",
            &["pending_approval", "completed", "blocked", "rejected", "canceled", "expired", "failed"],
            "`pending_approval`: awaits its quorum, and locks nothing. `completed`: posted. \
             `blocked`, `rejected`, `canceled`, `expired`, `failed`: no funds have moved, and none will.",
        )
        .filterable(),
        Column::text("external_id", "trade-4711", "The order's ID in your system.").filterable(),
        Column::text("order_date", "2026-01-31", "The day of the order, in UTC."),
        Column::id("proposal", "The approval request on which the quorum votes. Null if it is `blocked`.").optional(),
        Column::objects("from", LEG, "The accounts that are debited."),
        Column::objects("to", LEG, "The accounts that are credited."),
        Column::text("code", "account_overdraw", "If it is `blocked`: the error code.").optional(),
        Column::reason("failure", "Why the book transfer was blocked, or failed after its approval.").optional(),
        Column::id("initiator", "The user or service account that requested it."),
        Column::time("expires_at", "When it expires, unless it is approved. Null if it is `blocked`.").optional(),
        UPDATED_AT,
        LOG_POSITION,
    ],
    apply,
};

const LEG: &[Column] = &[
    Column::id("account", "The account's ID."),
    Column::asset("asset", "The account's asset."),
    Column::amount("amount", "The amount, in base units."),
];

fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let (Stream::Proposal(id), Event::Proposal(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    let insert = |order: &BookTransfer, own_columns: Value| {
        let columns = json!({
            "book_transfer": id, "created_at": logged.time, "external_id": order.external_id,
            "order_date": order.order_date, "from": legs(rows, &order.from)?, "to": legs(rows, &order.to)?,
        });
        rows.insert(joined(columns, own_columns))
    };
    let state = match event {
        ProposalEvent::Opened(opened) => {
            let Subject::BookTransfer(order) = &opened.subject else { return Ok(()) };
            let own_columns = json!({
                "state": "pending_approval", "proposal": id, "initiator": opened.initiator,
                "expires_at": opened.expires_at,
            });
            return insert(order, own_columns);
        }
        ProposalEvent::Blocked(Blocked { order, initiator, code, reason }) => {
            let own_columns = json!({ "state": "blocked", "initiator": initiator, "code": code, "failure": reason });
            return insert(order, own_columns);
        }
        ProposalEvent::Approved(_)
        | ProposalEvent::RejectionRecorded(_)
        | ProposalEvent::QuorumReached(_) => return Ok(()),
        ProposalEvent::Fulfilled(_) => "completed",
        ProposalEvent::Rejected(_) | ProposalEvent::Vetoed(_) => "rejected",
        ProposalEvent::Canceled(_) => "canceled",
        ProposalEvent::Expired(_) => "expired",
        ProposalEvent::Voided(_) => "failed",
    };
    if rows.find(&[&id])?.is_none() {
        return Ok(());
    }
    let proposal = rows.for_projection(&PROPOSALS).get(&[&id])?;
    rows.update(&[&id], json!({ "state": state, "failure": proposal.get("reason") }))
}

fn legs(rows: &Rows<'_>, side: &BTreeMap<AccountId, Amount>) -> Result<Value, ApplyError> {
    let leg = |(id, amount): (&AccountId, &Amount)| {
        let account = rows.for_projection(&ACCOUNTS).get(&[id])?;
        Ok(json!({ "account": id, "asset": account.get("asset"), "amount": amount }))
    };
    side.iter().map(leg).collect()
}
