//! Proposals (approval requests in the API) and their votes.

use super::prices::{CURRENCY, VALUE};
use crate::{
    ACCOUNTS, ApplyError, CLIENTS, Column, LoggedEvent, Lookup, Projection, RowMisfit, Rows,
    TRANSFERS, WALLETS,
    objects::{LOG_POSITION, UPDATED_AT},
    projection::joined,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use strongroom_domain::{
    Amount, Bytes, Command, Event, Stream, UserId,
    proposal::{Approved, BookTransfer, ProposalEvent as E, RejectionRecorded, Subject},
    reasons,
};

/// Proposals with their subject, quorums and state.
pub static PROPOSALS: Projection = Projection {
    name: "proposals",
    row: "proposal",
    description: "Proposals. A proposal asks several users to approve something, for example a \
                  transfer.",
    key: &["proposal"],
    owner: None,
    columns: &[
        Column::id("proposal", "The approval request's ID.").found_by(Lookup::ShortId),
        Column::hash(
            "leaf",
            "The hash of the log entry that opened the request. The approval message contains it.",
        ),
        Column::time("opened_at", "When the request was opened.").found_by(Lookup::Days),
        Column::one_of("kind", Subject::NAMES, "What the request is about.").filterable(),
        Column::json(
            "subject",
            r#"{"unfreeze":{"freezes":["0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"]}}"#,
            "What exactly users are asked to approve. If a book transfer has more than 10 accounts, its `from` and `to` \
             are empty here: the entry of the log has them.",
        ),
        Column::object("book_transfer", BOOK_TRANSFER, "The size of a book transfer.").optional(),
        Column::id("transaction", "The transaction, if `kind` is `transfer`.")
            .found_by(Lookup::ShortId)
            .optional(),
        Column::id("client", "The client whose money the transfer pays.")
            .found_by(Lookup::Through(&CLIENTS))
            .filterable()
            .optional(),
        Column::text("client_label", "Example Ltd", "What users call the client.")
            .computed("SELECT label FROM clients WHERE clients.client = proposals.client")
            .optional(),
        Column::id("wallet", "The wallet that pays the transfer.")
            .found_by(Lookup::Through(&WALLETS))
            .filterable()
            .optional(),
        Column::asset("asset", "What the transfer pays.").filterable().optional(),
        Column::amount("amount", "How much the transfer pays.").optional(),
        VALUE,
        CURRENCY,
        Column::address("destination", "The address that the transfer pays.")
            .found_by(Lookup::Whole)
            .filterable()
            .optional(),
        Column::text(
            "external_id",
            "withdrawal-4711",
            "The external ID of the transaction or book transfer.",
        )
        .found_by(Lookup::Part)
        .filterable()
        .optional(),
        Column::id(
            "initiator",
            "The user who opened the request, and who therefore can't approve it.",
        ),
        Column::integer("policy_version", "The policy that says who must approve."),
        Column::integer("approvals_needed", "How many users must approve."),
        Column::ids("group", "The users who can vote."),
        Column::json(
            "quorums",
            r#"[{"approvals":2,"group":["0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"]}]"#,
            "How many users of which groups must approve. Each user counts for one group.",
        ),
        Column::integer("delay_s", "How many seconds pass between the approval and its effect."),
        Column::time("expires_at", "Until when users can vote.").sortable(),
        Column::one_of(
            "state",
            &[
                "pending",
                "approved",
                "rejected",
                "expired",
                "canceled",
                "completed",
                "failed",
                "vetoed",
            ],
            "`pending`: approvers can vote. `approved`: the quorum is reached. `completed`: it has \
             taken effect. `rejected`: approvers rejected it. `expired`: its deadline passed. \
             `canceled`: it was withdrawn. `failed`: it was approved, but couldn't take effect. \
             `vetoed`: a security officer stopped it after the approval.",
        )
        .filterable(),
        Column::reason("reason", "Why it was vetoed or failed.").optional(),
        Column::time("changed_at", "When the state last changed."),
        Column::integer("vote_count", "The number of votes so far, for and against."),
        Column::rows("votes", &VOTES, "All votes so far, oldest first."),
        UPDATED_AT,
        LOG_POSITION,
    ],
    apply,
};

const BOOK_TRANSFER: &[Column] = &[
    Column::integer("accounts", "The number of accounts on both sides."),
    Column::json(
        "sums",
        r#"{"litecoin-regtest/ltc":"1000000"}"#,
        "How much of each asset the book transfer moves.",
    ),
];

const _: () =
    assert!(BookTransfer::MAX_LISTED == 10, "the description of `subject` contains this number");

/// The signed votes on proposals.
pub static VOTES: Projection = Projection {
    name: "votes",
    row: "proposal_vote",
    description: "Votes on proposals. Each is signed with the user's own key.",
    key: &["position"],
    owner: None,
    columns: &[
        Column::id("proposal", "The proposal's ID.").filterable(),
        Column::time("voted_at", "When the vote was recorded."),
        Column::one_of("vote", &["approve", "reject"], "What the user voted.").filterable(),
        Column::id("approver", "The user who voted."),
        Column::boolean(
            "auto_approver",
            "Whether the approver is an auto-approver, not a human being.",
        ),
        Column::hash("key", "The public key with which the user signed, in hex."),
        Column::text(
            "signature",
            "e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e065224901555fb8821590a33bac",
            "The user's signature, in hex.",
        ),
        Column::integer(
            "bulk_size",
            "How many proposals the signed text lists, if the user approved several together.",
        )
        .optional(),
        Column::integer("log_position", "The position of the log entry that records the vote.")
            .computed("votes.position"),
    ],
    apply: apply_vote,
};

fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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

fn apply_vote(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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
