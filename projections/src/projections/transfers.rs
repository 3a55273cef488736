//! Transfers, their attempts, and signers' responses to them. Columns use the API's names:
//! `transaction` is a transfer's ID, and `txid` identifies one of its on-chain transactions.

use super::{
    attestations::attest, attestations::attested_facts, attestations::unattested,
    prices::valuation, prices::value_columns,
};
use crate::{ApplyError, LoggedEvent, Row, Rows, projection::joined};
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

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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

pub(super) fn apply_attempt(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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

pub(super) fn apply_refusal(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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

pub(super) fn apply_partial_signature(
    rows: &Rows<'_>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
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
