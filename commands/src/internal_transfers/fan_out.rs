//! Schedules fan-outs around a wallet's withdrawals, which compete for the same UTXO. A *fan-out*
//! splits one large UTXO into several, so that withdrawals can run in parallel.
//!
//! A fan-out takes one confirmation round. It runs while no withdrawal is waiting, or ahead of a
//! queue that is long enough to gain from it.

use super::{
    PlannedTransfer, RETRY_INTERVAL, Step, StepInput, active_wallet, choice::max_utxos, key_of,
    request_internal_transfer,
};
use crate::{
    reasons,
    worker::{StateReason, after},
};
use std::time::Duration;
use strongroom_chains::{TxParams, planner};
use strongroom_domain::{
    AddressPath, Amount, FAN_OUT_OUTPUTS, InternalTransferLimits, Refusal, State, Timestamp,
    WalletId, fan_out_utxo, max_fan_out_cost,
    transfer::Transfer,
    wallet::{ActiveWallet, Utxo},
};

/// The shortest queue that a fan-out speeds up. With one, any queue takes two confirmation rounds.
const MIN_QUEUE: usize = 3;

/// How often a postponed fan-out is reconsidered. Neither fees nor approvals wake the job.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Returns the UTXO to split, if the wallet needs a fan-out and its network has a gas station.
pub(super) fn candidate<'a>(state: &State, wallet: &'a ActiveWallet) -> Option<&'a Utxo> {
    state.governance.in_force().ok()?.policy.gas_station.get(&wallet.network)?;
    let utxo = fan_out_utxo(state, wallet)?;
    // A withdrawal must remain able to spend all sizable UTXOs at once.
    (max_utxos(wallet, key_of(state, wallet).ok()?) >= 2 * FAN_OUT_OUTPUTS).then_some(utxo)
}

/// Returns the max fee for a fan-out of `utxo`, if that leaves room for fees to double.
///
/// `sweep_fee` is the cost of sweeping [`FAN_OUT_OUTPUTS`] UTXOs, which is an upper bound because
/// outputs are smaller than inputs.
fn affordable_max_fee(
    state: &State,
    limits: &InternalTransferLimits,
    utxo: &Utxo,
    sweep_fee: Amount,
) -> Option<Amount> {
    let available = state.accounts.get(&limits.account)?.active().ok()?.available();
    let allowed = limits.max_fee.min(limits.budget.left(limits.total));
    let max_fee = allowed.min(available).min(max_fan_out_cost(utxo.amount));
    (sweep_fee.checked_add(sweep_fee)? <= max_fee).then_some(max_fee)
}

/// The open transfers of a wallet that affect a fan-out.
#[derive(Default)]
struct Competition {
    /// The number of approved withdrawals that have no UTXOs yet, and no time lock.
    queue: usize,
    has_internal_transfer: bool,
    has_unplanned_fan_out: bool,
}

impl Competition {
    fn from_state(state: &State, wallet: WalletId, now: Timestamp) -> Self {
        let mut found = Self::default();
        for (transfer, request) in state.transfers_from(wallet) {
            let is_unplanned = matches!(transfer, Transfer::Approved(_)) && !request.deferred;
            if request.is_internal() {
                found.has_internal_transfer = true;
                found.has_unplanned_fan_out |= is_unplanned && request.is_fan_out();
            } else if is_unplanned && request.released_at().is_none_or(|at| at <= now) {
                found.queue = found.queue.saturating_add(1);
            }
        }
        found
    }
}

/// Returns whether a fan-out is about to reserve the wallet's largest UTXO, so that withdrawals
/// should let it go first.
pub(crate) fn is_fan_out_imminent(
    state: &State,
    wallet: WalletId,
    tx_params: &TxParams,
    now: Timestamp,
) -> bool {
    let Ok(from) = active_wallet(state, wallet) else { return false };
    let Some(utxo) = candidate(state, from) else { return false };
    let max_fee = || {
        let limits = InternalTransferLimits::for_wallet(state, wallet, now).ok()?;
        let key = key_of(state, from).ok()?;
        let fee = planner(from.network).ok()?.sweep_fee(key, FAN_OUT_OUTPUTS, tx_params)?;
        affordable_max_fee(state, &limits, utxo, fee)
    };
    let open = Competition::from_state(state, wallet, now);
    open.has_unplanned_fan_out
        || (open.queue >= MIN_QUEUE && !open.has_internal_transfer && max_fee().is_some())
}

/// Decides the next step toward a fan-out.
pub(super) fn step(input: &StepInput<'_>) -> Result<Step, Refusal> {
    let StepInput { state, wallet, active_wallet: from, now, scratch, .. } = *input;
    let Some(utxo) = candidate(state, from) else { return Ok(Step::Done) };
    let postpone =
        |reason| Ok(Step::Wait(StateReason::new(reason).until(after(now, RECHECK_INTERVAL))));
    let open = Competition::from_state(state, wallet, now);
    if open.has_internal_transfer {
        return postpone(reasons::awaiting_internal_transfers());
    }
    if let Some((outpoint, requested_at)) = &scratch.fan_out
        && *outpoint == utxo.outpoint
        && now < after(*requested_at, RETRY_INTERVAL)
    {
        return postpone(reasons::awaiting_fan_out_retry(after(*requested_at, RETRY_INTERVAL)));
    }
    if (1..MIN_QUEUE).contains(&open.queue) {
        return postpone(reasons::awaiting_approved_withdrawals());
    }
    let Some(fee) = input.fee else { return Ok(Step::AskPrice(from.network)) };
    let limits = InternalTransferLimits::for_wallet(state, wallet, now)?;
    let asset = from.network.native_asset();
    let fee = fee(asset, key_of(state, from)?, FAN_OUT_OUTPUTS);
    let Some(max_fee) = fee.and_then(|fee| affordable_max_fee(state, &limits, utxo, fee)) else {
        return postpone(reasons::fan_out_too_expensive());
    };
    let utxos = vec![utxo.outpoint.clone()];
    let planned = PlannedTransfer {
        from: AddressPath::OMNIBUS,
        asset,
        utxos,
        amount: utxo.amount,
        max_fee,
        gas_for: None,
    };
    request_internal_transfer(input, &limits, planned)
}
