//! Refuses a speed-up that wouldn't make the transaction pay more. The domain can't tell, because
//! it knows neither fees nor transactions.

use super::{
    Transfers, cpfp::next_bump, fees::Replacement, max_fee::suggest_raise, plan::is_multisig,
    reorg::spent_output,
};
use crate::{
    Bus, ChainNodes, CommandError, lookup, reasons,
    worker::{Job as _, Waiting, WorkerHandle},
};
use strongroom_chains::{PlanError, TxParams, planner};
use strongroom_domain::{
    ErrorCode, Priority, Refusal, State, TransferId,
    transfer::{Attempts, ReturnPurpose, Transfer},
};

/// The state reasons of a transaction that is in a block, but waits for no particular height.
const IN_BLOCK: [&str; 3] = [
    reasons::failed_in_block::CODE,
    reasons::internal_transfer_failed_in_block::CODE,
    reasons::awaiting_observers::CODE,
];

/// Checks that speeding up a transfer would bump its fee. One without attempts passes, because the
/// command refuses it.
///
/// # Errors
///
/// [`CommandError::Refused`] with the obstacle, which names a sufficient max fee if that would help.
/// [`CommandError::Unavailable`] if the node doesn't report its fees.
pub async fn check_speed_up(
    bus: &Bus,
    nodes: &ChainNodes,
    worker: &WorkerHandle,
    id: TransferId,
) -> Result<(), CommandError> {
    let transfer = bus.read(|state| state.transfers.get(&id).cloned());
    let Some(attempts) = transfer.as_ref().and_then(Transfer::attempts) else { return Ok(()) };
    if let Some(waiting) = worker.waiting(Transfers::NAME, id) {
        check_wait(waiting, matches!(transfer, Some(Transfer::Signed(_))))?;
    }
    bus.read(|state| check_attempts(state, attempts))?;
    let tx_params = nodes.tx_params_for(attempts.request.intent.network(), Priority::High).await;
    let tx_params =
        tx_params.map_err(|error| CommandError::Unavailable { reason: error.to_string() })?;
    bus.read(|state| check_bump(state, attempts, &tx_params))?;
    if attempts.is_bump_requested() {
        return Err(Refusal::new(ErrorCode::TransferState, reasons::speed_up_pending()).into());
    }
    Ok(())
}

/// Checks what the job has seen on chain. `awaits_broadcast` is whether no node has accepted the
/// signed transaction yet.
fn check_wait(waiting: Waiting, awaits_broadcast: bool) -> Result<(), Refusal> {
    // The same reason as the alert's, so that both suggest the same amount.
    if waiting.reason.param(reasons::stuck_at_max_fee::sufficient_max_fee).is_some() {
        return Err(Refusal::new(ErrorCode::MaxFee, waiting.reason));
    }
    let is_in_block = waiting.height.is_some() || IN_BLOCK.contains(&waiting.reason.code());
    if is_in_block || (awaits_broadcast && waiting.alert.is_some()) {
        let reason = reasons::speed_up_impossible(waiting.reason);
        return Err(Refusal::new(ErrorCode::TransferState, reason));
    }
    Ok(())
}

fn check_attempts(state: &State, attempts: &Attempts) -> Result<(), Refusal> {
    let key = lookup::key(state, attempts.current.key)?.existing()?;
    let cancels = attempts.returns == Some(ReturnPurpose::Cancellation);
    let lacks_cpfp = is_multisig(key) || attempts.request.intent.subtract_fee || cancels;
    let network = attempts.request.intent.network();
    let reason = if !planner(network).is_ok_and(|planner| planner.can_speed_up(network)) {
        reasons::speed_up_unsupported(network)
    } else if lacks_cpfp && planner(network).is_ok_and(|planner| planner.needs_cpfp(network)) {
        reasons::speed_up_needs_cpfp(network)
    } else if let Some(utxo) = spent_output(state, attempts).filter(|_| !cancels) {
        reasons::speed_up_impossible(reasons::stuck_output_spent(utxo))
    } else {
        return Ok(());
    };
    Err(Refusal::new(ErrorCode::TransferState, reason))
}

fn check_bump(state: &State, attempts: &Attempts, tx_params: &TxParams) -> Result<(), Refusal> {
    let request = &attempts.request;
    let bump = Replacement { attempts, returns: next_bump(attempts), tx_params };
    let Err(error) = bump.plan(state, request.fee_limit()) else { return Ok(()) };
    if let PlanError::AboveMaxFee(shortfall) = &error
        && let Some(reason) =
            suggest_raise(state, request, shortfall, reasons::speed_up_above_max_fee)
    {
        return Err(Refusal::new(ErrorCode::MaxFee, reason));
    }
    Err(Refusal::new(ErrorCode::TransferState, reasons::speed_up_impossible(error.reason())))
}
