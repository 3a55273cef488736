//! Keeps *automatic* transfers moving when fees rise, or when a reorg takes their gas. These are
//! the transfers that the server requests itself without a vote, such as sweeps of deposit
//! addresses.
//!
//! The server raises their max fees within the approved limits, and tops up a deposit address that
//! can't pay for its sweep's replacement. If the limits don't suffice, the alert names ones that do.

use super::{SHORT_WAIT, Transfers, estimate, fees::Replacement};
use crate::{
    internal_transfers::{InternalTransfers, needs_native_asset, too_expensive},
    lookup::active_wallet,
    reasons,
    worker::{Job as _, Next, StateReason, StepError, after},
};
use std::sync::Arc;
use strongroom_chains::{Estimate, PlanError, PlannedTx, planner};
use strongroom_domain::{
    Amount, Command, MaxFeeHeadroom, Reason, State,
    governance::Role,
    transfer::{Attempts, ReturnPurpose, Transfer, TransferRequest},
};

/// To find the market fee, an attempt is planned with this multiple of its fee limit.
const AMPLE_FACTOR: u128 = 1_000_000;

/// Returns the fee limit with which a replacement pays the market fee, if it can be planned at all.
fn market_cost(state: &State, replacement: &Replacement<'_>) -> Option<Amount> {
    let limit = replacement.attempts.request.fee_limit().units().saturating_mul(AMPLE_FACTOR);
    let planned = replacement.plan(state, Amount::new(limit)).ok()?;
    Some(planned.fee.saturating_add(replacement.lost_fees(state).ok()?))
}

/// Estimates the further top-up that a deposit will need because the fee of this one has risen to
/// `cost`. Zero for other transfers.
fn follow_up_cost(attempts: &Attempts, cost: Amount) -> Amount {
    if !attempts.request.is_gas_top_up() {
        return Amount::ZERO;
    }
    let first = attempts.complete.values().next();
    let first_fee = first.map_or(attempts.current.fee, |first| first.authorized.fee);
    let rise = cost.units().div_ceil(first_fee.units().max(1));
    Amount::new(attempts.request.intent.amount.units().saturating_mul(rise)).saturating_add(cost)
}

impl Transfers {
    /// Makes room for a replacement that falls short when `planned` within its fee limit: with a
    /// higher max fee if the transfer is automatic, and otherwise with a subsidy. Returns `None` to
    /// continue with `planned`.
    pub(super) async fn extend_fee_limit(
        &self,
        replacement: &Replacement<'_>,
        planned: &Result<PlannedTx, PlanError>,
    ) -> Result<Option<Next>, StepError> {
        let Replacement { attempts, returns, tx_params } = *replacement;
        let mut alert = None;
        if attempts.request.is_automatic()
            && let Some(cost) = self.required_limit(replacement, planned)
        {
            let follow_up = follow_up_cost(attempts, cost);
            match self.raise_internal_max_fee(&attempts.request, cost, follow_up).await? {
                Some(Next::Wait(wait)) if wait.alert.is_some() => alert = Some(Next::Wait(wait)),
                Some(next) => return Ok(Some(next)),
                None => {}
            }
        }
        Ok(match self.subsidize(attempts, returns, tx_params.escalation(), planned).await? {
            Some(Next::Wait(wait)) if wait.alert.is_some() && alert.is_some() => alert,
            Some(next) => Some(next),
            // First use what is left of the max fee.
            None => alert.filter(|_| planned.is_err()),
        })
    }

    /// Returns the fee limit that a replacement needs, if the current one is what holds it back.
    fn required_limit(
        &self,
        replacement: &Replacement<'_>,
        planned: &Result<PlannedTx, PlanError>,
    ) -> Option<Amount> {
        let limit = replacement.attempts.request.fee_limit();
        let cost = || self.bus.read(|state| market_cost(state, replacement));
        let required = match planned {
            Ok(planned) if replacement.is_underpriced(&planned.unsigned) => cost(),
            Err(PlanError::AboveMaxFee(shortfall)) => cost().max(Some(shortfall.needed)),
            Ok(_) | Err(_) => None,
        };
        required.filter(|required| *required > limit)
    }

    /// Raises the max fee of a grant or revocation that `cause` keeps from being planned. Other
    /// automatic transfers fail and are requested again, but a failed grant would end its call.
    pub(super) async fn raise_allowance_max_fee(
        &self,
        request: &TransferRequest,
        cause: Reason,
    ) -> Result<Next, StepError> {
        let network = request.intent.network();
        let tx_params = self.nodes.tx_params(network).await?;
        let cost = match estimate(&self.bus, &self.nodes, request).await? {
            Estimate::Succeeds { gas } => planner(network)?.simulated_fee(gas, &tx_params),
            Estimate::Fails { .. } => None,
        };
        let next = match cost.filter(|cost| *cost > request.fee_limit()) {
            Some(cost) => self.raise_internal_max_fee(request, cost, Amount::ZERO).await?,
            None => None,
        };
        Ok(next.unwrap_or_else(|| Next::Wait(self.wait(SHORT_WAIT, cause))))
    }

    /// Takes the next step toward a fee limit of `cost`: an increase, a gas top-up, or an alert whose
    /// suggestion also covers `follow_up`. Returns `None` if no funds or limits would help.
    async fn raise_internal_max_fee(
        &self,
        request: &TransferRequest,
        cost: Amount,
        follow_up: Amount,
    ) -> Result<Option<Next>, StepError> {
        let intent = &request.intent;
        let (transfer, now) = (intent.transfer, self.bus.now());
        let headroom = self.bus.read(|state| MaxFeeHeadroom::for_transfer(state, transfer, now));
        let Ok(headroom) = headroom else { return Ok(None) };
        let missing = cost.saturating_sub(request.fee_limit());
        // Leave room for fees to double again.
        let wanted = missing.saturating_add(cost);
        let increase = wanted.min(headroom.amount());
        if !increase.is_zero() {
            let max_fee = intent.max_fee.saturating_add(increase);
            let command = Command::RaiseInternalMaxFee { transfer, max_fee };
            return self.execute(command).await.map(Some);
        }
        if missing > headroom.in_amount {
            return Ok(None);
        }
        if missing > headroom.at_address && request.is_sweep() && !request.omnibus_pays_fee() {
            return self.top_up(request, cost).await.map(Some);
        }
        let alert = if missing > headroom.in_limits() {
            let total = headroom.committed.saturating_add(missing).saturating_add(follow_up);
            self.bus.read(|state| {
                too_expensive(state, intent.wallet, intent.network(), &headroom.limits, total)
            })
        } else if missing > headroom.in_account {
            let amount = intent.network().native_asset().amount(wanted);
            let account = intent.require_fee_account()?;
            let reason = reasons::fee_account_lacks_gas(account, amount);
            let wait = StateReason::new(reason).alert(Role::Initiator);
            wait.shortage(InternalTransfers::NAME, format!("account {account}"), wanted)
        } else {
            self.bus.read(|state| {
                active_wallet(state, intent.wallet)
                    .map(|from| needs_native_asset(intent.wallet, from, wanted))
            })?
        };
        Ok(Some(Next::Wait(alert.until(after(now, self.settings.look_every)))))
    }

    /// Tops up a sweep's address if a reorg has left it unable to pay for a transaction. Returns
    /// `None` for any other transfer.
    ///
    /// The sweep can't simply fail, because its transaction becomes valid again with the address's
    /// next deposit. Its nonce must be used, which for the native asset takes a cancellation.
    pub(super) async fn fund_stranded_sweep(
        &self,
        transfer: &Transfer,
    ) -> Result<Option<Next>, StepError> {
        let Some(attempts) = transfer.attempts() else { return Ok(None) };
        let request = &attempts.request;
        let network = request.intent.network();
        if !request.is_sweep() || !network.funds().has_nonces() {
            return Ok(None);
        }
        let gas = self.bus.read(|state| {
            let funds = active_wallet(state, request.intent.wallet)?.funds.balance();
            funds.map(|funds| funds.at(request.sender()).balance_in(network.native_asset()))
        })?;
        if !gas.is_short() {
            return Ok(None);
        }
        let mut fee = attempts.current.fee;
        if request.intent.asset.is_native() && attempts.returns.is_none() {
            let tx_params = &self.replacement_params(attempts).await?;
            let returns = Some(ReturnPurpose::Cancellation);
            let cancellation = Replacement { attempts, returns, tx_params };
            fee = self.bus.read(|state| market_cost(state, &cancellation)).unwrap_or(fee);
        }
        if fee <= gas.amount { Ok(None) } else { self.top_up(request, fee).await.map(Some) }
    }

    /// Requests or awaits the gas with which a sweep's address can pay `fee`.
    async fn top_up(&self, sweep: &TransferRequest, fee: Amount) -> Result<Next, StepError> {
        let job = InternalTransfers { bus: self.bus.clone(), nodes: Arc::clone(&self.nodes) };
        let next = Box::pin(job.top_up(sweep, fee)).await?;
        let Next::Wait(wait) = next else { return Ok(next) };
        // The top-up's confirmation doesn't wake the sweep.
        Ok(Next::Wait(wait.until(after(self.bus.now(), self.settings.look_every.min(SHORT_WAIT)))))
    }
}
