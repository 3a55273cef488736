//! Recovery of stuck transfers, whose transactions don't confirm (decision 0025).
//!
//! A *cancellation* spends the same UTXOs or account nonce as the payment and returns everything to
//! the wallet, so at most one of the two takes effect. A CPFP child pays the fee for its parent.
//! Both are called *returns*, because they pay the wallet itself. A quorum can also raise the max
//! fee. Some transfers instead end because their transactions expired, or because another
//! transaction spent their inputs.

use super::{
    execution::{charge, check_attempt, fulfill, release, void},
    freeze,
    internal_transfers::{check_allowed, check_receiver},
    signable::{check_approval, check_member},
    subsidy::has_cancellations,
};
use crate::{
    aggregates::{
        ledger::wallet::{self, Utxo},
        transfers::transfer::{
            self, AttemptsExpired, CanceledOnChain, ReturnAuthorized, ReturnPurpose, Transfer,
            TransferKind,
        },
    },
    rules::{DecisionResult, Events, ledger::holds::Settlement},
    state::State,
};
use std::collections::BTreeSet;
use strongroom_primitives::{
    ErrorCode, ProposalId, Refusal, Role, Timestamp, TransferId, Txid, UserId, WalletId, reasons,
};

/// Authorizes a cancellation or a CPFP child. Both pay only the network fee and the wallet itself.
pub(in crate::rules) fn authorize_return(
    state: &State,
    id: TransferId,
    returned: ReturnAuthorized,
    now: Timestamp,
) -> DecisionResult {
    let request = state.request(id)?;
    let intent = &request.intent;
    freeze::check_request(state, request, Some(returned.returns))?;
    crate::rules::check_funded(state, request, Some(returned.returns))?;
    super::internal_transfers::check_budget(state, request, now)?;
    let (wallet, _) = check_attempt(state, intent, &returned.attempt)?;
    crate::rules::check_builds(state, &returned.attempt.signers)?;
    if !wallet.funds.is_reserved(id) {
        return ErrorCode::WalletReserved.refuse(reasons::reservation_not_found());
    }
    if matches!(returned.returns, ReturnPurpose::Cpfp { .. }) && !wallet.network.funds().has_utxos()
    {
        return ErrorCode::AttemptState.refuse(reasons::cpfp_requires_utxos(wallet.network));
    }
    if !has_cancellations(wallet.network.funds()) {
        return ErrorCode::AttemptState
            .refuse(reasons::network_has_no_cancellation(wallet.network));
    }
    let returns = returned.returns;
    let events = state.decide_transfer(id, transfer::Command::Return(returned))?;
    let ReturnPurpose::Cpfp { parent } = returns else { return Ok(events) };
    // Before a reorg, another transfer may have spent the change. No child could then confirm, and
    // the parent would wait for one forever.
    let txid = state.transfer(id).attempts().and_then(|attempts| attempts.txid(parent));
    if let Some(change) = wallet.funds.utxos()?.gone.iter().find(|gone| Some(&gone.txid) == txid) {
        return ErrorCode::AttemptState.refuse(reasons::cpfp_change_spent(change));
    }
    check_child_approved(state, id, now)?;
    super::reorg::fund_fee_bump(state, request, events, now)
}

/// Checks that the payment's approval still covers a CPFP child, unless the transfer is being
/// canceled.
///
/// Signers check that too. But an authorized child commits the transfer to confirming with one, and
/// signers bump it even after a cancellation. So it must not be authorized if they would refuse it.
///
/// # Errors
///
/// Refused for the same reasons as a signature, such as a suspended approver, a stricter policy or
/// a quarantined receiver. The approval's expiry doesn't count, because it doesn't stop the
/// payment's signers either.
pub fn check_child_approved(state: &State, id: TransferId, now: Timestamp) -> Result<(), Refusal> {
    if state.transfer(id).attempts().is_some_and(transfer::Attempts::is_cancellation_decided) {
        return Ok(());
    }
    let request = state.request(id)?;
    if let Some(receiver) = request.own_receiver(&state.wallets) {
        check_receiver(state, state.active_wallet(receiver)?)?;
    }
    match &request.kind {
        TransferKind::Withdrawal(_)
        | TransferKind::ContractCall(_)
        | TransferKind::Refill { .. } => {
            check_approval(state, request, now, Timestamp::EPOCH).map(drop)
        }
        TransferKind::Batch(withdrawals) => withdrawals.iter().try_for_each(|withdrawal| {
            check_member(state, withdrawal.transfer, now, Timestamp::EPOCH).map(drop)
        }),
        TransferKind::Automatic(_, internal) => check_allowed(state, &request.intent, internal),
    }
}

/// Speeds a transfer up. This needs no approval, because the max fee stays the same.
pub(in crate::rules) fn speed_up(state: &State, id: TransferId, user: UserId) -> DecisionResult {
    state.governance.in_force()?.may(user, &[Role::Initiator, Role::SecurityOfficer])?;
    super::safe::check_has_fee(state, &state.request(id)?.intent)?;
    state.decide_transfer(id, transfer::Command::SpeedUp(transfer::SpedUp { user }))
}

/// Refuses to fail a transfer if that would leave a nonce gap, which would block later transfers
/// forever.
pub(in crate::rules) fn check_nonce_gap(state: &State, id: TransferId) -> Result<(), Refusal> {
    let Ok(request) = state.request(id) else { return Ok(()) };
    let wallet = state.active_wallet(request.intent.wallet)?;
    if wallet.funds.leaves_gap(id) {
        return ErrorCode::NonceGap.refuse(reasons::failure_would_leave_nonce_gap());
    }
    Ok(())
}

/// Closes a transfer whose cancellation is confirmed. Charges the fee and releases the rest of its
/// holds.
pub(in crate::rules) fn confirm_cancellation(
    state: &State,
    id: TransferId,
    canceled_on_chain: CanceledOnChain,
    change: Vec<Utxo>,
) -> DecisionResult {
    // Idempotent, because the worker may repeat this step, for example after a crash.
    if matches!(state.transfer(id), Transfer::Closed(transfer::ClosedTransfer::CanceledOnChain)) {
        return Ok(Events::default());
    }
    let request = state.request(id)?;
    let transfer = state.transfer(id);
    let fee = canceled_on_chain.fee;
    let transaction = canceled_on_chain.transaction.clone();
    let events =
        state.decide_transfer(id, transfer::Command::ConfirmCancellation(canceled_on_chain))?;
    Ok(events
        .and(charge(state, request, Settlement::Canceled, fee)?)
        .and(add_change(state, request.intent.wallet, change, Some(&transaction))?)
        .and(void(state, request.proposal(), &reasons::canceled_on_chain())?)
        .and(fulfill(state, cancellation_proposal(transfer))))
}

/// Closes a transfer whose transactions have all expired, and releases its funds. `chains` has
/// verified the expiry.
///
/// Like a cancellation, this needs a quorum once a payment is signed; without one, the server makes
/// another attempt instead. The exceptions are transfers that can't have another: from a wallet that
/// allows only one transaction, or from our own Lightning node, where the invoice has expired too.
pub(in crate::rules) fn expire_attempts(
    state: &State,
    id: TransferId,
    expired: AttemptsExpired,
) -> DecisionResult {
    let request = state.request(id)?;
    let transfer = state.transfer(id);
    if has_cancellations(request.intent.network().funds()) {
        return ErrorCode::TransferState
            .refuse(reasons::network_has_no_expiry(request.intent.network()));
    }
    let wallet = state.active_wallet(request.intent.wallet)?;
    let can_retry = !wallet.network.has_own_node() && !wallet.allows_one_transaction();
    let is_wanted =
        |it: &transfer::Attempts| !it.is_cancellation_approved() && !it.can_be_canceled();
    if can_retry && transfer.attempts().is_some_and(is_wanted) {
        return ErrorCode::TransferState.refuse(reasons::cancellation_requires_quorum());
    }
    let events = state.decide_transfer(id, transfer::Command::ExpireAttempts(expired))?;
    Ok(events
        .and(release(state, &request.intent)?)
        .and(void(state, request.proposal(), &reasons::all_attempts_expired())?)
        .and(fulfill(state, cancellation_proposal(transfer))))
}

/// Returns the proposal that approved canceling the transfer on chain, if any.
pub(crate) fn cancellation_proposal(transfer: &Transfer) -> Option<ProposalId> {
    transfer.attempts()?.cancellation_approved_by
}

/// Adds `change` to the wallet. Each UTXO must be a distinct output of `transaction`.
pub(in crate::rules) fn add_change(
    state: &State,
    id: WalletId,
    change: Vec<Utxo>,
    transaction: Option<&Txid>,
) -> DecisionResult {
    let mut outpoints = BTreeSet::new();
    let add = |utxo: Utxo| {
        if transaction != Some(&utxo.outpoint.txid) {
            return ErrorCode::WalletState.refuse(reasons::change_from_other_transaction());
        }
        // The wallet aggregate sees only its state before this decision, so it can't detect
        // duplicates. If a reorg had removed a reserved UTXO, the second copy would be free for
        // another transfer to spend.
        if !outpoints.insert(utxo.outpoint.clone()) {
            return ErrorCode::WalletState.refuse(reasons::change_utxo_duplicated(&utxo.outpoint));
        }
        state.decide_wallet(id, wallet::Command::AddUtxo(utxo))
    };
    change.into_iter().map(add).collect()
}
