//! Proposals (approval requests in the API) and their votes.

use crate::{ACCOUNTS, ApplyError, LoggedEvent, RowMisfit, Rows, TRANSFERS, projection::joined};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use strongroom_domain::{
    Amount, Bytes, Command, Event, Stream, UserId,
    proposal::{Approved, BookTransfer, ProposalEvent as E, RejectionRecorded, Subject},
    reasons,
};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let (Stream::Proposal(id), Event::Proposal(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    let close = |state: &str, reason: Value| {
        let closed = json!({ "state": state, "reason": reason, "changed_at": logged.time });
        rows.update(&[&id], closed)
    };
    match event {
        E::Opened(opened) => {
            let row = json!({
                "proposal": id, "leaf": logged.head.leaf, "opened_at": logged.time,
                "kind": opened.subject.name(), "subject": shortened(&opened.subject), "initiator": opened.initiator,
                "book_transfer": book_transfer_size(rows, &opened.subject)?,
                "policy_version": opened.policy_version,
                "approvals_needed": opened.quorums.approvals(), "group": opened.quorums.users(),
                "quorums": opened.quorums, "delay_s": opened.delay_s, "expires_at": opened.expires_at,
                "state": "pending", "vote_count": 0, "changed_at": logged.time,
            });
            // A transfer's proposal opens after screening, when its ID may be that of a pruned one.
            rows.replace(&[&id], joined(row, subject_columns(rows, &opened.subject)?))
        }
        E::Approved(_) | E::RejectionRecorded(_) => rows.change(&[&id], |row| {
            let count = row.get("vote_count").as_u64().ok_or(RowMisfit)?;
            row.set("vote_count", count.saturating_add(1));
            Ok(())
        }),
        // No approval was ever requested.
        E::Blocked(_) => Ok(()),
        E::QuorumReached(_) => close("approved", Value::Null),
        E::Vetoed(vetoed) => {
            close("vetoed", json!(reasons::vetoed_by_security_officer(vetoed.user)))
        }
        E::Rejected(_) => close("rejected", Value::Null),
        E::Expired(_) => close("expired", Value::Null),
        E::Canceled(_) => close("canceled", Value::Null),
        E::Fulfilled(_) => close("completed", Value::Null),
        E::Voided(voided) => close("failed", json!(voided.reason)),
    }
}

/// Denormalizes the columns that lists filter and sort by, because an index can't span tables.
fn subject_columns(rows: &Rows<'_>, subject: &Subject) -> Result<Value, ApplyError> {
    if let Subject::BookTransfer(book_transfer) = subject {
        return Ok(json!({ "external_id": book_transfer.external_id }));
    }
    let Subject::Transfer(proposed) = subject else { return Ok(json!({})) };
    let id = proposed.intent.transfer;
    let transfer = rows.for_projection(&TRANSFERS).get(&[&id])?;
    let copied = [
        "transaction",
        "client",
        "wallet",
        "asset",
        "amount",
        "value",
        "currency",
        "destination",
        "external_id",
    ];
    Ok(copied.into_iter().map(|name| (name, transfer.get(name).clone())).collect())
}

/// Omits the accounts of a large book transfer, to keep lists small. The result is still a valid
/// [`Subject`].
fn shortened(subject: &Subject) -> Value {
    if let Subject::BookTransfer(book_transfer) = subject
        && book_transfer.accounts() > BookTransfer::MAX_LISTED
    {
        let order =
            BookTransfer { from: BTreeMap::new(), to: BTreeMap::new(), ..book_transfer.clone() };
        return json!(Subject::BookTransfer(order));
    }
    json!(subject)
}

/// Returns the `book_transfer` column. Both sides have the same totals, so only one is summed.
fn book_transfer_size(rows: &Rows<'_>, subject: &Subject) -> Result<Value, ApplyError> {
    let Subject::BookTransfer(book_transfer) = subject else { return Ok(Value::Null) };
    let overflow =
        || ApplyError::Misfit("a book transfer moves more than 2^128 base units".to_owned());
    let mut sums: BTreeMap<String, Amount> = BTreeMap::new();
    for (id, amount) in &book_transfer.from {
        let account = rows.for_projection(&ACCOUNTS).get(&[id])?;
        let sum = sums.entry(account.text("asset").to_owned()).or_default();
        *sum = sum.checked_add(*amount).ok_or_else(overflow)?;
    }
    Ok(json!({ "accounts": book_transfer.accounts(), "sums": sums }))
}

pub(super) fn apply_vote(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let (Stream::Proposal(id), Event::Proposal(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    let bulk_size = if let Command::BulkApprove { proposals, .. } = logged.command {
        Some(proposals.len())
    } else {
        None
    };
    let insert = |vote: &str,
                  approver: UserId,
                  auto_approver: bool,
                  key: &Bytes,
                  signature: &Bytes| {
        rows.insert(json!({
            "proposal": id, "voted_at": logged.time, "vote": vote, "approver": approver,
            "auto_approver": auto_approver, "key": key, "signature": signature, "bulk_size": bulk_size,
        }))
    };
    if let E::Approved(approved @ Approved { approver, auto_approver, key, .. }) = event {
        let unsigned = || ApplyError::Misfit("an approval has no signature".to_owned());
        let evidence = approved.evidence_in(logged.command).ok_or_else(unsigned)?;
        insert("approve", *approver, *auto_approver, key, evidence.signature())
    } else if let E::RejectionRecorded(RejectionRecorded {
        approver,
        auto_approver,
        key,
        evidence,
        ..
    }) = event
    {
        insert("reject", *approver, *auto_approver, key, evidence.signature())
    } else {
        Ok(())
    }
}
