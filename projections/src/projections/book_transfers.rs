//! Book transfers. In the log, each is the subject of a proposal, whose ID and outcome it shares.

use crate::{ACCOUNTS, ApplyError, LoggedEvent, PROPOSALS, Rows, projection::joined};
use std::collections::BTreeMap;

use serde_json::{Value, json};
use strongroom_domain::{
    AccountId, Amount, Event, Stream,
    proposal::{Blocked, BookTransfer, ProposalEvent, Subject},
};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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
