//! Transfers, their attempts, and signers' responses to them. Columns use the API's names:
//! `transaction` is a transfer's ID, and `txid` identifies one of its on-chain transactions.

use super::{
    attestations::{ATTESTATIONS, ATTESTED_BY, attest, attested_facts, unattested},
    prices::{CURRENCY, VALUE, valuation, value_columns},
};
use crate::{
    ACCOUNTS, ApplyError, Column, LoggedEvent, Lookup, Owner, Projection, Row, Rows, WALLETS,
    objects::{LOG_POSITION, UPDATED_AT},
    projection::joined,
};
use serde_json::{Value, json};
use strongroom_domain::{
    Amount, Bytes, Event, Intent, Priority, ProposalId, Stream, Txid,
    attestation::AttestedFact,
    deposit::BlockRef,
    policy::Valuation,
    proposal::{CancelOnChain, Opened, ProposalEvent, ProposedTransfer, RaiseMaxFee, Subject},
    reasons,
    transfer::{
        AttemptAuthorized, BatchFormed, Blocked, CanceledOnChain, Confirmed, Failed,
        FailedTransaction, Requested, ReturnAuthorized, ReturnPurpose, TransferEvent as E,
        TransferKind, TransferRequest,
    },
};

/// Withdrawals, contract calls, batches and internal transfers, with their current state.
pub static TRANSFERS: Projection = Projection {
    name: "transfers",
    row: "transaction",
    description: "Transfers: payments out of custody, and moves between our wallets' addresses, in the \
                  order in which they were requested.",
    key: &["transaction"],
    owner: Some(Owner::Client),
    columns: &[
        Column::id("transaction", "The transaction's ID.").found_by(Lookup::ShortId),
        Column::one_of(
            "type",
            &[
                "withdrawal", "contract_call", "batch", "sweep", "consolidation", "fan_out", "gas_top_up",
                "rebalance", "rotation", "allowance", "channel",
            ],
            "`withdrawal` and `contract_call` are ordered through the API, and a `batch` pays several \
             withdrawals at once. All others are internal transfers between the institution's own addresses.",
        )
        .filterable(),
        Column::time("requested_at", "When the transfer was requested.").found_by(Lookup::Days),
        Column::text("external_id", "withdrawal-4711", "The order's ID in your system.").found_by(Lookup::Part)
            .filterable()
            .optional(),
        Column::text("order_date", "2026-01-31", "The day of the order, in UTC.").optional(),
        Column::id(
            "client",
            "The client that pays. Null for a batch, and for most internal transfers.",
        )
        .filterable()
        .optional(),
        Column::id("account", "The account that pays.").found_by(Lookup::Through(&ACCOUNTS)).filterable(),
        Column::id("wallet", "The wallet that pays.").found_by(Lookup::Through(&WALLETS)).filterable(),
        Column::text("client_label", "Example Ltd", "What users call the client.")
            .computed(
                "SELECT clients.label FROM clients JOIN accounts ON accounts.client = clients.client
                 WHERE accounts.account = transfers.account",
            )
            .optional(),
        Column::text("wallet_label", "Main treasury", "What users call the wallet.")
            .computed("SELECT label FROM wallets WHERE wallets.wallet = transfers.wallet")
            .optional(),
        Column::asset("asset", "The asset, as `/assets` lists it.").filterable(),
        Column::text("network", "litecoin-regtest", "The blockchain on which it is paid."),
        Column::amount("amount", "The amount in base units."),
 VALUE, CURRENCY,
        Column::boolean("subtract_fee", "Whether the network's fee comes out of `amount`."),
        Column::address("destination", "The address that is paid.").found_by(Lookup::Whole)
        .filterable(),
        Column::text("invoice", "lnbc2500u1pvjluez", "The invoice that is paid, if any, in lowercase. `destination` is then its node.")
            .optional(),
        Column::text(
            "destination_label",
            "exchange",
            "What the policy called the destination when users were asked to approve the transfer.",
        )
        .optional(),
        Column::boolean(
            "to_contract",
            "Whether the destination is a contract, as a node said when the transfer was requested.",
        ),
        Column::id(
            "fee_account",
            "The account that pays the network's fee. For a token it isn't the account that pays \
             the token.",
        ),
        Column::amount(
            "max_fee",
            "The most that the fee account pays in network fees, in base units of the native asset.",
        ),
        Column::amount("requested_max_fee", "`max_fee` as it was requested, before any quorum raised it."),
        Column::amount("fee_subsidy", "The most that the gas station pays above `max_fee`.").optional(),
        Column::one_of(
            "priority",
            &["low", "medium", "high"],
            "How quickly the transfer should confirm. A speed-up sets it to `high`.",
        ),
        Column::one_of("requested_priority", &["low", "medium", "high"], "`priority` as it was requested, before any speed-up."),
        Column::boolean("auto_sign", "Whether signing starts by itself after the approval, without a call to `/sign`."),
        Column::time("released_at", "If `auto_sign` is false: when `/sign` released the transfer.").optional(),
        Column::id(
            "initiator",
            "The user who requested the transfer. Null if it only moves something between our wallets' \
             addresses.",
        )
        .optional(),
        Column::id("proposal", "The transfer's approval request. The ID is only reserved until the transfer has passed screening.").optional(),
        Column::id(
            "recovery_proposal",
            "The newest approval request to raise the max fee, or to cancel the transfer on chain.",
        )
        .optional(),
        Column::time("expires_at", "When its approval request expires. Null until that is opened.").optional(),
        Column::json(
            "decision",
            r#"{"verdicts":[{"rule":"amount_tier","passed":true}]}"#,
            "The result of each rule of the policy. Of an internal transfer between our wallets' addresses: to which wallet \
             it goes, and the proposal that rotated the other one. Of a batch: its members.",
        )
        .with_reasons_at(&["verdicts", "reason"]),
        Column::integer("delay_s", "How many seconds the transfer waits after its approval."),
        Column::time("approved_at", "When the transfer was approved.").optional(),
        Column::time(
            "finalized_at",
            "When the block of a `confirmed` transfer became final. Until then, a reorg can return the transfer to `broadcast`.",
        )
        .optional(),
        Column::one_of(
            "state",
            &[
                "pending_screening",
                "pending_approval",
                "approved",
                "signing",
                "signed",
                "broadcast",
                "confirmed",
                "blocked",
                "rejected",
                "canceled",
                "expired",
                "failed",
                "canceled_on_chain",
                "stopped",
            ],
            "`pending_screening`: awaits compliance. `pending_approval`: awaits its quorum. \
             `approved`: awaits its time lock, funds or release. `signing`, `signed`, `broadcast`: \
             in flight. `confirmed`: paid, and final once `finalized_at` is set. `blocked`: unpaid, \
             refused by a rule, the policy or compliance. `rejected`: unpaid, rejected by approvers. \
             `canceled`: unpaid, canceled by its initiator. `stopped`: unpaid, stopped by a security \
             officer. `expired`: unpaid, because its approval request expired. `failed`: unpaid, \
             because it couldn't be built or failed on chain. `canceled_on_chain`: unpaid, replaced \
             by a cancellation.",
        )
        .filterable()
        .sortable(),
        Column::time("changed_at", "When the state last changed.").sortable(),
        Column::integer("attempt", "The number of the newest attempt to pay.").optional(),
        Column::hash("txid", "The on-chain transaction's ID, without `0x`. A fee bump can replace it until the state is `confirmed`.")
        .found_by(Lookup::Among(&ATTEMPTS))
        .optional(),
        Column::text(
            "code",
            "destination_allowlist",
            "If it is `blocked`: the error code.",
        )
        .optional(),
        Column::reason("reason", "Why the transfer failed, or was blocked or stopped.")
            .optional(),
        Column::integer("block_height", "The number of the block that contains the transaction.")
            .optional(),
        Column::hash("block_hash", "The hash of the block that contains the transaction.")
        .optional(),
        ATTESTATIONS,
        ATTESTED_BY,
        Column::amount("paid", "What the destination received, in base units.").optional(),
        Column::amount("fee", "The network fee, in base units of the native asset. In a batch, this transaction's share.").optional(),
        Column::id(
            "batch",
            "The transfer whose transactions pay this one together with others. A batch names itself. It has no \
             client, and its amounts are the sums of its members'.",
        )
        .optional(),
        Column::object("call", CALL_COLUMNS, "The function of the destination that is called. It may take `amount`.")
            .optional(),
        Column::id("allows", "The call whose allowance this transfer grants or revokes.").optional(),
        UPDATED_AT,
        LOG_POSITION,
    ],
    apply,
};

const CALL_COLUMNS: &[Column] = &[
    Column::text(
        "function",
        "mint(address {wallet}, uint256 {new in usdx})",
        "The function's whole text.",
    ),
    Column::json(
        "values",
        r#"{"new":"1000000"}"#,
        "The values that the initiator has chosen, by name. Amounts are in base units.",
    ),
];

/// Each transfer's on-chain transactions: payments, fee bumps, cancellations and CPFP children.
pub static ATTEMPTS: Projection = Projection {
    name: "attempts",
    row: "attempt",
    description: "Attempts to pay. Each is a blockchain transaction. A later one replaces all \
                  earlier ones.",
    key: &["transaction", "attempt"],
    owner: None,
    columns: &[
        Column::id("transaction", "The transfer's ID."),
        Column::integer("attempt", "The attempt's number, starting at 1."),
        Column::time("authorized_at", "When signers were allowed to sign the attempt."),
        Column::one_of(
            "purpose",
            &["payment", "cancellation", "cpfp"],
            "`payment`: pays the destination. `cancellation`: makes the payment impossible. \
             `cpfp`: pays the network more, so that the payment gets into a block.",
        ),
        Column::text(
            "unsigned",
            "70736274ff01",
            "The transaction without signatures, in hex. Null if only the transfer's batch has it.",
        ),
        Column::amount("fee", "The most that the network takes for the attempt."),
        Column::id("key", "The key that signs."),
        Column::ids("signers", "The signers that are asked to sign."),
        Column::text(
            "raw",
            "02000000000101",
            "The signed transaction, in hex. Null if only the transfer's batch has it.",
        )
        .optional(),
        Column::hash("txid", "The signed transaction's id on the blockchain.")
            .filterable()
            .optional(),
        Column::time("signed_at", "When the transaction was signed.").optional(),
        Column::time("broadcast_at", "When a node of the network accepted the transaction.")
            .optional(),
    ],
    apply: apply_attempt,
};

/// Signers' refusals to sign an attempt, with the error code and reason.
pub static REFUSALS: Projection = Projection {
    name: "refusals",
    row: "refusal",
    description: "Refusals of signers. Each signer checks by itself whether it may sign.",
    key: &["position"],
    owner: None,
    columns: &[
        Column::id("transaction", "The transfer's ID.").filterable(),
        Column::time("refused_at", "When the refusal was recorded."),
        Column::integer("attempt", "The number of the attempt that the signer refused."),
        Column::id("signer", "The signer that refused.").filterable(),
        Column::text("signer_label", "Zurich 1", "What users call the signer.")
            .computed("SELECT label FROM signers WHERE signers.signer = refusals.signer")
            .optional(),
        Column::text("code", "signer_expired", "The rule that forbids signing."),
        Column::reason("reason", "Why the signer refused."),
    ],
    apply: apply_refusal,
};

/// Which cosigners of a multisig wallet have signed an attempt.
pub static PARTIAL_SIGNATURES: Projection = Projection {
    name: "partial_signatures",
    row: "partial_signature",
    description: "Signatures of single cosigners, for wallets that several users or machines sign \
                  for.",
    key: &["position"],
    owner: None,
    columns: &[
        Column::id("transaction", "The transfer's ID.").filterable(),
        Column::time("signed_at", "When the signature was recorded."),
        Column::integer("attempt", "The number of the attempt that was signed."),
        Column::integer("place", "The cosigner's place in the wallet's descriptor, starting at 1."),
    ],
    apply: apply_partial_signature,
};

/// Counts the observers that attest payments in this event.
fn count_attestations(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    for (fact, observer) in attested_facts(logged.event) {
        if let AttestedFact::Paid(id) = fact {
            // Observers attest a batch's transaction once, for all of its members.
            let decision = Row::from_json(rows.get(&[&id])?.get("decision"));
            attest(rows, &id, observer)?;
            decision.texts("members").iter().try_for_each(|id| attest(rows, id, observer))?;
        }
    }
    Ok(())
}

fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    if let (Stream::Proposal(proposal), Event::Proposal(ProposalEvent::Opened(opened))) =
        (logged.stream, logged.event)
    {
        return link_proposal(rows, proposal, opened);
    }
    count_attestations(rows, logged)?;
    let (Stream::Transfer(id), Event::Transfer(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    let set = |changes: Value| rows.update(&[&id], changes);
    let set_state =
        |to: &str, more| set(joined(more, json!({ "state": to, "changed_at": logged.time })));
    match event {
        E::Requested(requested) => insert_payment(rows, logged, requested),
        E::Blocked(blocked) => insert_blocked(rows, logged, blocked),
        // An internal transfer needs no approval of its own, because a quorum has already approved
        // limits for all of them.
        E::InternalRequested(requested) => {
            let decision =
                json!({ "to": requested.internal.to, "rotation": requested.internal.rotation });
            let intent = &requested.intent;
            let priced = valuation(rows, intent.asset, intent.amount, logged.time)?;
            let own_columns = json!({
                "decision": decision, "delay_s": 0, "state": "approved", "approved_at": logged.time,
                "allows": requested.internal.allows, "type": type_column(&TransferRequest::from(requested).kind),
            });
            rows.insert(joined(common_columns(logged, intent, priced.as_ref()), own_columns))
        }
        E::BatchFormed(formed) => insert_batch(rows, logged, formed),
        E::Batched(batched) => set(json!({ "batch": batched.batch })),
        E::Unbatched(_) => set_state("approved", json!({ "batch": null, "attempt": null })),
        E::Cleared(_) => set_state("pending_approval", json!({})),
        E::Approved(_) => set_state("approved", json!({ "approved_at": logged.time })),
        E::AttemptAuthorized(attempt) | E::ReturnAuthorized(ReturnAuthorized { attempt, .. }) => {
            set_state("signing", json!({ "attempt": attempt.attempt }))
        }
        E::AttemptSigned(signed) => set_state("signed", json!({ "txid": signed.transaction })),
        E::AttemptBroadcast(_) => set_state("broadcast", json!({})),
        E::Confirmed(Confirmed { attempt, transaction, block, paid, fee, .. }) => {
            set_state("confirmed", in_block(*attempt, transaction, block, *paid, *fee))
        }
        // The transfer remains open, because its transactions can still confirm in another block.
        E::Reverted(_) => set_state("broadcast", not_in_block()),
        E::CanceledOnChain(CanceledOnChain { attempt, transaction, block, fee }) => set_state(
            "canceled_on_chain",
            in_block(*attempt, transaction, block, Amount::ZERO, *fee),
        ),
        E::MaxFeeRaised(raised) => set(json!({ "max_fee": raised.max_fee })),
        E::FeeSubsidized(subsidized) => set(json!({ "fee_subsidy": subsidized.total })),
        E::SigningDeferred(_) => set(json!({ "auto_sign": false })),
        E::SigningRequested(_) => set(json!({ "released_at": logged.time })),
        E::SpedUp(_) => set(json!({ "priority": Priority::High })),
        E::Refused(refused) => {
            set_state("blocked", json!({ "code": refused.code, "reason": refused.reason }))
        }
        E::AttemptsExpired(_) => {
            set_state("failed", json!({ "reason": reasons::all_attempts_expired() }))
        }
        E::Failed(failed) => set_state("failed", failure_columns(failed)),
        E::Stopped(stopped) => {
            let reason = reasons::stopped_by_security_officer(stopped.user, &stopped.reason);
            set_state("stopped", json!({ "reason": reason }))
        }
        E::Rejected(_) => set_state("rejected", json!({})),
        E::Canceled(_) => set_state("canceled", json!({})),
        E::Expired(_) => set_state("expired", json!({})),
        E::Finalized(_) => set(json!({ "finalized_at": logged.time })),
        // These don't change the state. The outcome of a cancellation is decided on chain.
        E::CancellationApproved(_)
        | E::Unfunded(_)
        | E::AttemptRefused(_)
        | E::AttemptFound(_)
        | E::PartiallySigned(_) => Ok(()),
    }
}

fn link_proposal(rows: &Rows<'_>, proposal: ProposalId, opened: &Opened) -> Result<(), ApplyError> {
    if let Subject::Transfer(ProposedTransfer { intent, known_as, .. }) = &opened.subject {
        let changes = json!({ "destination_label": known_as, "expires_at": opened.expires_at });
        rows.update(&[&intent.transfer], changes)
    } else if let Subject::RaiseMaxFee(RaiseMaxFee { transfer, .. })
    | Subject::CancelOnChain(CancelOnChain { transfer, .. }) = &opened.subject
    {
        rows.update(&[transfer], json!({ "recovery_proposal": proposal }))
    } else {
        Ok(())
    }
}

/// Returns the value of the column `type`.
fn type_column(kind: &TransferKind) -> Value {
    match kind {
        TransferKind::Withdrawal(_) => json!("withdrawal"),
        TransferKind::ContractCall(_) => json!("contract_call"),
        TransferKind::Refill { .. } => json!("rebalance"),
        TransferKind::Batch(_) => json!("batch"),
        TransferKind::Automatic(kind, _) => json!(kind),
    }
}

fn insert_payment(
    rows: &Rows<'_>,
    logged: &LoggedEvent<'_>,
    requested: &Requested,
) -> Result<(), ApplyError> {
    let Requested { intent, initiator, decision, .. } = requested;
    let state =
        if requested.cleared_until.is_some() { "pending_screening" } else { "pending_approval" };
    let transfer_type = type_column(&requested.kind(logged.time));
    let own_columns = json!({
        "type": transfer_type, "client": requested.client, "proposal": requested.proposal, "initiator": initiator,
        "decision": decision, "delay_s": decision.delay_s, "state": state,
    });
    rows.insert(joined(common_columns(logged, intent, decision.priced.as_ref()), own_columns))
}

/// Inserts an order that was refused before the policy was evaluated.
fn insert_blocked(
    rows: &Rows<'_>,
    logged: &LoggedEvent<'_>,
    blocked: &Blocked,
) -> Result<(), ApplyError> {
    let Blocked { intent, is_call, initiator, client, code, reason, .. } = blocked;
    let own_columns = json!({
        "type": if *is_call { "contract_call" } else { "withdrawal" }, "client": client,
        "initiator": initiator, "decision": {}, "delay_s": 0, "state": "blocked", "code": code,
        "reason": reason,
    });
    rows.insert(joined(common_columns(logged, intent, None), own_columns))
}

/// Inserts a batch. It gets no fiat value, which would count its members' values twice.
fn insert_batch(
    rows: &Rows<'_>,
    logged: &LoggedEvent<'_>,
    formed: &BatchFormed,
) -> Result<(), ApplyError> {
    let intent = &formed.intent;
    let members: Vec<_> = formed.withdrawals.iter().map(|withdrawal| withdrawal.transfer).collect();
    let own_columns = json!({
        "type": "batch", "batch": intent.transfer, "decision": { "members": members }, "delay_s": 0,
        "state": "approved", "approved_at": logged.time,
    });
    rows.insert(joined(common_columns(logged, intent, None), own_columns))
}

/// Returns the columns that all types of transfer have in common.
fn common_columns(logged: &LoggedEvent<'_>, intent: &Intent, priced: Option<&Valuation>) -> Value {
    let call = intent
        .call
        .as_ref()
        .map(|call| json!({ "function": call.function, "values": call.values }));
    let columns = json!({
        "transaction": intent.transfer, "requested_at": logged.time, "account": intent.account,
        "wallet": intent.wallet, "asset": intent.asset, "network": intent.network,
        "amount": intent.amount, "external_id": intent.external_id, "order_date": intent.order_date(),
        "subtract_fee": intent.subtract_fee, "destination": intent.destination,
        "to_contract": intent.to_contract, "fee_account": intent.fee_account,
        "priority": intent.priority, "auto_sign": true,
        "max_fee": intent.max_fee, "changed_at": logged.time, "call": call,
        "requested_max_fee": intent.max_fee, "requested_priority": intent.priority,
        "invoice": intent.request.as_ref().map(|invoice| &invoice.text),
    });
    joined(joined(columns, unattested()), value_columns(priced))
}

/// Returns the columns that describe the attempt that was included in a block.
fn in_block(
    attempt: u32,
    transaction: &Txid,
    block: &BlockRef,
    paid: Amount,
    fee: Amount,
) -> Value {
    json!({
        "attempt": attempt, "txid": transaction, "block_height": block.height,
        "block_hash": block.hash, "paid": paid, "fee": fee,
    })
}

/// Returns why a transfer failed, and the columns of its transaction if that is in a block.
fn failure_columns(failed: &Failed) -> Value {
    let reason = json!({ "reason": failed.reason });
    let Some(FailedTransaction { attempt, transaction, block, fee }) = &failed.on_chain else {
        return reason;
    };
    joined(reason, in_block(*attempt, transaction, block, Amount::ZERO, *fee))
}

/// Returns the update that clears the columns of [`in_block`] after a reorg.
fn not_in_block() -> Value {
    let columns = json!({ "block_height": null, "block_hash": null, "paid": null, "fee": null });
    joined(columns, unattested())
}

fn apply_attempt(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let (Stream::Transfer(id), Event::Transfer(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    let authorize = |attempt: &AttemptAuthorized, purpose: &str| {
        rows.insert(json!({
            "transaction": id, "attempt": attempt.attempt, "authorized_at": logged.time,
            "purpose": purpose, "unsigned": attempt.unsigned, "fee": attempt.fee,
            "key": attempt.key, "signers": attempt.signers,
        }))
    };
    let add_signed = |attempt: u32, raw: &Bytes, transaction: &Txid| {
        let signed = json!({
            "raw": raw, "txid": transaction, "signed_at": logged.time,
        });
        rows.update(&[&id, &attempt], signed)
    };
    if let E::AttemptAuthorized(attempt) = event {
        authorize(attempt, "payment")
    } else if let E::ReturnAuthorized(returned) = event {
        match returned.returns {
            ReturnPurpose::Cancellation => authorize(&returned.attempt, "cancellation"),
            ReturnPurpose::Cpfp { .. } => authorize(&returned.attempt, "cpfp"),
        }
    } else if let E::AttemptSigned(signed) = event {
        add_signed(signed.attempt, &signed.raw, &signed.transaction)
    } else if let E::AttemptFound(attempt) = event {
        add_signed(attempt.attempt, &attempt.raw, &attempt.transaction)
    } else if let E::AttemptBroadcast(broadcast) = event {
        rows.update(&[&id, &broadcast.attempt], json!({ "broadcast_at": logged.time }))
    } else if let E::Unbatched(_) = event {
        // These were copies of the batch's attempts. The transfer's own start again at 1.
        rows.db().execute("DELETE FROM attempts WHERE [transaction] = ?1", [id.to_string()])?;
        Ok(())
    } else {
        Ok(())
    }
}

fn apply_refusal(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let (Stream::Transfer(id), Event::Transfer(E::AttemptRefused(refused))) =
        (logged.stream, logged.event)
    else {
        return Ok(());
    };
    rows.insert(json!({
        "transaction": id, "refused_at": logged.time, "attempt": refused.attempt,
        "signer": refused.signer, "code": refused.code, "reason": refused.reason,
    }))
}

fn apply_partial_signature(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let (Stream::Transfer(id), Event::Transfer(E::PartiallySigned(signed))) =
        (logged.stream, logged.event)
    else {
        return Ok(());
    };
    rows.insert(json!({
        "transaction": id, "signed_at": logged.time, "attempt": signed.attempt,
        "place": signed.place,
    }))
}
