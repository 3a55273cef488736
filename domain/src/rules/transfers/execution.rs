//! Decides a transfer's steps from its first attempt to confirmation or failure.
//!
//! An *attempt* is one unsigned transaction for the transfer, with the signers named to sign it.
//! The `chains` crate builds and parses the transactions. Signers see an attempt only after it is
//! in the log and the wallet has reserved what it spends.
//!
//! From then on, a signed transaction may exist that the log has no record of. Funds are therefore
//! released only when no payment can follow, for example because every named signer has given an
//! *abstention*: a signed promise that it has not signed the payment and never will.

use super::{
    batch, calls, cancellation, freeze, internal_transfers, liquidity, reorg, stuck,
    withdrawal_fees::check_withdrawal_fees,
};
use crate::{
    aggregates::{
        keys::key::{ActiveKey, KeyScheme},
        ledger::{
            deposit::BlockRef,
            wallet::{self, ActiveWallet, BalanceReserved, Spends, Utxo, UtxosReserved},
        },
        transfers::{
            intent::Intent,
            transfer::{
                self, Abstention, AttemptAuthorized, Attempts, Confirmed, PartiallySigned,
                Transfer, TransferRequest,
            },
        },
    },
    rules::{
        DecisionResult, Events, approval_message,
        approvals::proposal,
        keys::signers,
        ledger::{
            holds::{self, Settlement},
            issuer_freezes, overdrafts, pools,
        },
    },
    state::State,
};
use std::collections::BTreeSet;
use strongroom_primitives::{
    Amount, ErrorCode, FundsModel, ProposalId, Reason, Refusal, Timestamp, TransferId, reasons,
};

/// Checks that an attempt names distinct participants of the key, and exactly as many as its
/// threshold. For a multisig key, they must instead reach at least the threshold together with the
/// outside cosigners.
fn check_signers(attempt: &AttemptAuthorized, key: &ActiveKey) -> Result<(), Refusal> {
    let distinct: BTreeSet<_> = attempt.signers.iter().collect();
    let are_participants = attempt.signers.iter().all(|id| key.index_of(*id).is_some());
    let threshold = usize::from(key.plan.threshold);
    let are_enough = match key.plan.protocol.scheme() {
        KeyScheme::Threshold | KeyScheme::SingleKey => distinct.len() == threshold,
        KeyScheme::Multisig => distinct.len().saturating_add(key.cosigners.len()) >= threshold,
    };
    if !are_participants || !are_enough || distinct.len() != attempt.signers.len() {
        let reason = match key.plan.protocol.scheme() {
            KeyScheme::Threshold | KeyScheme::SingleKey => {
                reasons::attempt_signers_invalid(threshold)
            }
            KeyScheme::Multisig => {
                reasons::attempt_multisig_signers_invalid(threshold, key.cosigners.len())
            }
        };
        return ErrorCode::AttemptState.refuse(reason);
    }
    Ok(())
}

/// Validates an attempt's key and signers, and returns the paying wallet and its key.
///
/// Refuses an attempt that uses a key other than the wallet's, names the wrong number of
/// participants, or names a quarantined signer.
pub(crate) fn check_attempt<'a>(
    state: &'a State,
    intent: &Intent,
    attempt: &AttemptAuthorized,
) -> Result<(&'a ActiveWallet, &'a ActiveKey), Refusal> {
    let wallet = state.active_wallet(intent.wallet)?;
    let key = state.key(wallet.key).active()?;
    if attempt.key != wallet.key {
        return ErrorCode::KeyState.refuse(reasons::attempt_key_mismatch(attempt.key, wallet.key));
    }
    check_signers(attempt, key)?;
    signers::check_trusted(state, &attempt.signers)?;
    Ok((wallet, key))
}

/// Refuses a second transaction from a wallet that allows only one. Another signer of an HSM pool
/// may still take over the first.
fn check_only_transaction(
    wallet: &ActiveWallet,
    transfer: &Transfer,
    next: &AttemptAuthorized,
) -> Result<(), Refusal> {
    let is_second = transfer.attempts().is_some_and(|it| it.current.unsigned != next.unsigned);
    if is_second && wallet.allows_one_transaction() {
        return ErrorCode::AttemptState.refuse(reasons::second_transaction_refused(wallet.network));
    }
    Ok(())
}

/// Checks that the time lock has elapsed: `delay_s` seconds after the entry that approved the
/// transfer.
pub(crate) fn check_released(
    request: &TransferRequest,
    delay_s: u64,
    now: Timestamp,
) -> Result<(), Refusal> {
    if delay_s == 0 {
        return Ok(());
    }
    let Some(approved_at) = request.approved_at else {
        return ErrorCode::TimeLock.refuse(reasons::time_lock_not_started());
    };
    let released_at = approved_at.plus_seconds(delay_s);
    if now < released_at {
        return ErrorCode::TimeLock.refuse(reasons::transfer_time_locked(released_at));
    }
    Ok(())
}

/// Authorizes an attempt, and reserves the UTXOs, nonce or balance that it spends.
pub(in crate::rules) fn authorize(
    state: &State,
    id: TransferId,
    attempt: AttemptAuthorized,
    spends: Spends,
    now: Timestamp,
) -> DecisionResult {
    let request = state.request(id)?;
    let transfer = state.transfer(id);
    let intent = &request.intent;
    // Reject batch members here: a repeated attempt emits no transfer event, so
    // `batch::with_members` would not notice that it reserves UTXOs.
    if let Some(batch) = transfer.batch() {
        return batch::refuse_member(batch);
    }
    freeze::check_request(state, request, None)?;
    if matches!(transfer, Transfer::Approved(_)) {
        issuer_freezes::check_issuer_freeze(state, request)?;
        pools::check_clients_covered(state, request)?;
        liquidity::check_liquidity_queue(state, &[request])?;
        super::max_balance::check_receiving_wallet(state, request)?;
        internal_transfers::check_is_next(state, request)?;
        check_withdrawal_fees(state, intent.network(), [request], now)?;
    }
    check_released(request, request.delay_s, now)?;
    calls::check_allowance(state, id)?;
    calls::check_nonce(state, request, &spends)?;
    let (wallet, _) = check_attempt(state, intent, &attempt)?;
    check_only_transaction(wallet, transfer, &attempt)?;
    // An invoice can be paid only once, but nothing keeps a new gate from repeating anything else.
    if intent.request.is_none() && state.reconciliation.gates.is_inherited(id) {
        return ErrorCode::OwnNode.refuse(reasons::gate_replaced_during_transfer());
    }
    signers::check_builds(state, &attempt.signers)?;
    let reserve_balance = |account_nonce| {
        let transfer = id;
        let from = request.sender();
        let amounts = match reorg::restored_sums(state, request) {
            Some(restored) => restored.clone(),
            None => request.to_reserve()?,
        };
        // Never the server's choice: a fee charged to the wrong address would leave a surplus
        // there, which it could credit as a balance deposit.
        let own_pays_fee = request.omnibus_pays_fee();
        let reserved = BalanceReserved { transfer, from, account_nonce, own_pays_fee, amounts };
        Ok::<_, Refusal>(wallet::Command::ReserveBalance(reserved))
    };
    let reserve = match spends {
        Spends::Utxos(outpoints) => {
            internal_transfers::check_utxos(request, &outpoints)?;
            // Only the first attempt needs this check, because later ones spend the same UTXOs.
            if matches!(transfer, Transfer::Approved(_)) {
                cancellation::check_utxos(state, request, &outpoints)?;
            }
            wallet::Command::ReserveUtxos(UtxosReserved { transfer: id, outpoints })
        }
        Spends::AccountNonce(nonce) => reserve_balance(Some(nonce))?,
        Spends::Balance => reserve_balance(None)?,
    };
    let reserved = state.decide_wallet(intent.wallet, reserve)?;
    overdrafts::check_funded(state, request, None)?;
    let events = state.decide_transfer(id, transfer::Command::Authorize(attempt))?;
    Ok(reserved.and(reorg::fund_fee_bump(state, request, events, now)?))
}

/// Records a multisig cosigner's partial signature, which `chains` has verified. `partial.cosigner` is
/// the 1-based position of the cosigner's key in the wallet's descriptor.
pub(in crate::rules) fn record_partial(
    state: &State,
    id: TransferId,
    partial: PartiallySigned,
) -> DecisionResult {
    let transfer = state.transfer(id);
    let Some(attempts) = transfer.attempts() else { return transfer.wrong_state() };
    let key = state.key(attempts.current.key).existing()?;
    let cosigner_count = match key.plan.protocol.scheme() {
        KeyScheme::Multisig => key.participants.len().saturating_add(key.cosigners.len()),
        KeyScheme::Threshold | KeyScheme::SingleKey => {
            return ErrorCode::AttemptState.refuse(reasons::partial_signature_without_multisig());
        }
    };
    if !(1..=cosigner_count).contains(&usize::from(partial.cosigner)) {
        return ErrorCode::AttemptState
            .refuse(reasons::cosigner_position_invalid(partial.cosigner, cosigner_count));
    }
    state.decide_transfer(id, transfer::Command::RecordPartial(partial))
}

/// Records that a payment is confirmed on chain: charges the accounts and the wallet, adds the
/// change and any funds received by an internal transfer, and closes the transfer's proposals.
pub(in crate::rules) fn confirm(
    state: &State,
    id: TransferId,
    confirmed: Confirmed,
    change: Vec<Utxo>,
) -> DecisionResult {
    // Idempotent, because the worker may repeat this step, for example after a crash.
    if state.transfer(id).is_confirmed() {
        return Ok(Events::default());
    }
    let request = state.request(id)?;
    let transfer = state.transfer(id);
    // Otherwise a rotation transfer's UTXO could be counted in both the old wallet and its
    // successor.
    if !change.is_empty() && !request.has_change() && !request.is_all_change() {
        return ErrorCode::InternalTransfer.refuse(reasons::internal_transfer_has_change());
    }
    let paid = confirmed.paid;
    let fee = confirmed.fee;
    let outpoint = confirmed.outpoint();
    let change_txid = transfer
        .unfinalized_attempts()
        .and_then(|attempts| attempts.txid(confirmed.last_attempt()));
    let reason = &reasons::confirmed_before_cancellation();
    let events = state.decide_transfer(id, transfer::Command::Confirm(confirmed))?;
    Ok(events
        .and(charge(state, request, Settlement::Paid(paid), fee)?)
        .and(stuck::add_change(state, request.intent.wallet, change, change_txid)?)
        .and(internal_transfers::arrive(state, request, paid, outpoint)?)
        .and(fulfill(state, request.proposal()))
        .and(void(state, stuck::cancellation_proposal(transfer), reason)?))
}

/// Marks a proposal as fulfilled, unless it is already closed. That happens when a payment confirms
/// again after a reorg, because reverting it does not reopen the proposal.
pub(in crate::rules) fn fulfill(state: &State, proposal: Option<ProposalId>) -> Events {
    let open = proposal.filter(|id| state.proposal(*id).votes().is_some());
    open.map_or_default(proposal::fulfilled)
}

/// Voids a proposal that can no longer be carried out, unless it is already closed.
pub(crate) fn void(state: &State, proposal: Option<ProposalId>, reason: &Reason) -> DecisionResult {
    let open = proposal.filter(|id| state.proposal(*id).votes().is_some());
    open.into_iter().map(|id| proposal::void(state, id, reason)).collect()
}

/// Voids the remaining proposals of a transfer that has ended: the one for the payment, and any for
/// its cancellation.
pub(crate) fn void_all_proposals(
    state: &State,
    transfer: &Transfer,
    reason: &Reason,
) -> DecisionResult {
    let payment = void(state, transfer.request().and_then(TransferRequest::proposal), reason)?;
    Ok(payment.and(void(state, stuck::cancellation_proposal(transfer), reason)?))
}

/// Posts the accounts' holds and marks the wallet's reserved funds as spent.
pub(in crate::rules) fn charge(
    state: &State,
    request: &TransferRequest,
    settlement: Settlement,
    fee: Amount,
) -> DecisionResult {
    let posted = holds::post(state, request, settlement, fee, &[])?;
    let spent = request.intent.outflows(settlement.paid(), fee)?;
    let command = wallet::Command::Spend { transfer: request.intent.transfer, spent };
    Ok(posted.and(state.decide_wallet(request.intent.wallet, command)?))
}

/// Checks that every signer named by any of the attempts has validly abstained.
///
/// A dishonest signer may sign anyway, but every attempt also needs an honest signer's signature.
fn check_abstentions(
    state: &State,
    attempts: &Attempts,
    abstentions: &[Abstention],
) -> Result<(), Refusal> {
    let governance = state.governance.in_force()?;
    let key = state.key(attempts.current.key).existing()?;
    if !key.cosigners.is_empty() {
        return ErrorCode::TransferAbstentions.refuse(reasons::cosigners_cannot_abstain());
    }
    let transfer = attempts.request.intent.transfer;
    let mut missing = attempts.named.clone();
    for Abstention { signer, signature } in abstentions {
        let text = approval_message::abstention(governance.log, transfer, *signer);
        let enrolled = governance.signers.get(signer);
        let is_valid = enrolled.is_some_and(|enrollment| {
            approval_message::verify(&enrollment.identity_key, &text, signature)
        });
        if !is_valid || !missing.remove(signer) {
            return ErrorCode::TransferAbstentions.refuse(reasons::abstention_invalid(*signer));
        }
    }
    match missing.first() {
        None => Ok(()),
        Some(signer) => ErrorCode::TransferAbstentions.refuse(reasons::abstention_missing(*signer)),
    }
}

/// Fails a transfer without a payment and releases its funds. If signing has begun, this requires
/// an abstention from every named signer.
pub(in crate::rules) fn fail(
    state: &State,
    id: TransferId,
    reason: &Reason,
    abstentions: Vec<Abstention>,
) -> DecisionResult {
    let intent = &state.request(id)?.intent;
    let transfer = state.transfer(id);
    if let Transfer::Signing(attempts) = transfer {
        check_abstentions(state, attempts, &abstentions)?;
    }
    let fail = transfer::Command::Fail { reason: reason.clone(), abstentions };
    let events = state.decide_transfer(id, fail)?;
    Ok(events.and(release(state, intent)?).and(void_all_proposals(state, transfer, reason)?))
}

/// Releases the account holds and any wallet reservation of a transfer that ends without a payment.
pub(in crate::rules) fn release(state: &State, intent: &Intent) -> DecisionResult {
    let voided = holds::void(state, intent)?;
    if !state.active_wallet(intent.wallet)?.funds.is_reserved(intent.transfer) {
        return Ok(voided);
    }
    let release = wallet::Command::Release { transfer: intent.transfer };
    Ok(voided.and(state.decide_wallet(intent.wallet, release)?))
}

/// Ends a transfer that has no attempt yet, releases its account holds and voids its proposals.
pub(in crate::rules) fn end(
    state: &State,
    id: TransferId,
    command: transfer::Command,
    reason: &Reason,
) -> DecisionResult {
    let intent = &state.request(id)?.intent;
    let events = state.decide_transfer(id, command)?;
    Ok(events.and(holds::void(state, intent)?).and(void_all_proposals(
        state,
        state.transfer(id),
        reason,
    )?))
}

/// Stops a transfer on one security officer's authority. Once signers may have seen an attempt,
/// only [`fail`] can end it.
pub(in crate::rules) fn stop(
    state: &State,
    id: TransferId,
    stopped: transfer::Stopped,
) -> DecisionResult {
    state
        .governance
        .in_force()?
        .require_role(stopped.user, strongroom_primitives::Role::SecurityOfficer)?;
    let reason = reasons::stopped_by_security_officer(stopped.user, &stopped.reason);
    end(state, id, transfer::Command::Stop(stopped), &reason)
}

/// Records that a transaction was included in a block but failed, and charges only its fees.
pub(in crate::rules) fn fail_on_chain(
    state: &State,
    id: TransferId,
    attempt: u32,
    block: BlockRef,
    fee: Amount,
    reason: &Reason,
) -> DecisionResult {
    let request = state.request(id)?;
    let transfer = state.transfer(id);
    // Refuse on networks where such a failure can't end the transfer. Otherwise a compromised
    // server could withhold a signed transaction, report it as failed and get its hold released.
    let network = request.intent.network();
    let impossible = match network.funds() {
        FundsModel::Utxo => Some(reasons::on_chain_failure_impossible(network)),
        FundsModel::AccountWithMarker | FundsModel::NodeBalance => {
            Some(reasons::on_chain_failure_not_final(network))
        }
        FundsModel::AccountWithNonce | FundsModel::AccountWithExpiry => None,
    };
    if let Some(reason) = impossible {
        return ErrorCode::TransferState.refuse(reason);
    }
    let fail = transfer::Command::FailOnChain { attempt, block, fee, reason: reason.clone() };
    let events = state.decide_transfer(id, fail)?;
    Ok(events
        .and(charge(state, request, Settlement::Failed, fee)?)
        .and(void_all_proposals(state, transfer, reason)?))
}
