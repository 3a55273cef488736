//! Prices the replacement of a transfer's unconfirmed transaction: its priority, whether a fee bump
//! is due, and whether it needs a *subsidy* (decision 0075). With a subsidy, the institution's fee
//! account, the *gas station*, pays what exceeds the transfer's own max fee.
//!
//! Subsidies come from a limited daily budget, so the server grants them sparingly: in nonce order,
//! at no more than medium priority, and only if the result can confirm.

use super::{Transfers, cpfp::next_bump};
use crate::{
    CommandError,
    lookup::active_wallet,
    worker::{Next, StepError},
};
use std::collections::BTreeMap;
use strongroom_chains::{
    Escalation, PlanError, PlannedTx, StuckTransfer, TransferContext, TxParams, WalletContext,
    planner,
};
use strongroom_domain::{
    Amount, Bytes, Command, Priority, Refusal, State, SubsidyHeadroom, Timestamp, can_subsidize,
    transfer::{Attempts, ReturnPurpose},
};

/// Returns a transfer's nonce, and all unconfirmed transfers from its address by nonce. `None` on
/// networks without nonces.
pub(super) fn nonce_queue<'a>(
    state: &'a State,
    attempts: &Attempts,
) -> Option<(u64, BTreeMap<u64, &'a Attempts>)> {
    let intent = &attempts.request.intent;
    let reserved = &active_wallet(state, intent.wallet).ok()?.funds.balance().ok()?.reserved;
    let own = reserved.get(&intent.transfer)?;
    let queue =
        reserved.iter().filter(|(_, other)| other.from == own.from).filter_map(|(id, other)| {
            Some((other.account_nonce?, state.transfers.get(id)?.attempts()?))
        });
    Some((own.account_nonce?, queue.collect()))
}

/// Returns the highest priority of a transfer and those behind it, which can't confirm before it.
/// Once it has a subsidy, that is at most medium, because the gas station pays the difference.
pub(super) fn inherited_priority(state: &State, attempts: &Attempts) -> Priority {
    let highest = nonce_queue(state, attempts)
        .and_then(|(nonce, queue)| queue.range(nonce..).map(|(_, later)| later.priority()).max());
    let highest = highest.unwrap_or_else(|| attempts.priority());
    if attempts.request.subsidy().is_zero() { highest } else { highest.min(Priority::Medium) }
}

/// The inputs for planning a transfer's next attempt.
pub(super) struct Replacement<'a> {
    pub(super) attempts: &'a Attempts,
    /// Set if the attempt returns the funds to the wallet, as a cancellation or a CPFP child does.
    /// `None` for a fee bump that pays the recipient.
    pub(super) returns: Option<ReturnPurpose>,
    pub(super) tx_params: &'a TxParams,
}

impl Replacement<'_> {
    /// Returns what earlier attempts may have cost by failing, which counts toward the fee limit.
    pub(super) fn lost_fees(&self, state: &State) -> Result<Amount, Refusal> {
        let context = TransferContext::from_state(state, self.attempts.request.intent.transfer)?;
        context.fees_lost_before(self.attempts.current.attempt.saturating_add(1))
    }

    /// Returns the attempts on which the planner builds. See [`TransferContext::replaceable`]. If signers
    /// would refuse them all, the current one is empty, and only a cancellation can be planned.
    pub(super) fn base(&self, state: &State) -> Result<Attempts, Refusal> {
        let context = TransferContext::from_state(state, self.attempts.request.intent.transfer)?;
        let context = TransferContext { attempts: self.attempts, ..context };
        Ok(context.replaceable(state.time).unwrap_or_else(|_| {
            let mut attempts = self.attempts.clone();
            attempts.current.unsigned = Bytes::default();
            attempts
        }))
    }

    /// Plans the attempt so that the transfer costs at most `limit`.
    pub(super) fn plan(&self, state: &State, limit: Amount) -> Result<PlannedTx, PlanError> {
        let Self { returns, tx_params, .. } = *self;
        let attempts = &self.base(state)?;
        let request = &attempts.request;
        let lost = self.lost_fees(state)?;
        // A subsidy on a UTXO network is for the cancellation, and never pays for a child.
        let is_child = matches!(returns, Some(ReturnPurpose::Cpfp { .. }));
        let limit = if is_child { limit.min(request.intent.max_fee) } else { limit };
        let max_fee = limit.saturating_sub(lost);
        let context = WalletContext::from_state(state, request.intent.wallet)?.paying(request);
        let stuck = StuckTransfer { attempts, returns, max_fee };
        let mut planned = planner(request.intent.network())?.replace(&context, &stuck, tx_params);
        if let Err(PlanError::AboveMaxFee(shortfall)) = &mut planned {
            // Suggestions assume that the subsidy covers part of what is needed.
            let unusable = if is_child { request.subsidy() } else { Amount::ZERO };
            shortfall.needed = shortfall.needed.saturating_add(lost).saturating_add(unusable);
        }
        planned
    }

    pub(super) fn is_underpriced(&self, unsigned: &Bytes) -> bool {
        let network = self.attempts.request.intent.network();
        let is_underpriced = planner(network)
            .ok()
            .and_then(|planner| planner.is_underpriced(network, unsigned, self.tx_params));
        is_underpriced.unwrap_or(false)
    }

    /// Returns whether the fee limit keeps `planned` from replacing a transaction that must be
    /// replaced. A speed-up alone never makes that necessary.
    fn needs_subsidy(&self, planned: &Result<PlannedTx, PlanError>) -> bool {
        let attempts = self.attempts;
        let is_speed_up = attempts.is_bump_requested() && attempts.returns == self.returns;
        let must_cancel = self.returns == Some(ReturnPurpose::Cancellation) && !is_speed_up;
        let is_limited = match planned {
            Ok(planned) => self.is_underpriced(&planned.unsigned),
            Err(error) => matches!(error, PlanError::AboveMaxFee(_)),
        };
        let escalates = self.tx_params.escalation().is_some();
        is_limited && (must_cancel || escalates || self.is_underpriced(&attempts.current.unsigned))
    }

    /// Returns the total subsidy with which the attempt pays the market fee, or why the gas station
    /// can't provide it.
    fn required_subsidy(&self, state: &State, now: Timestamp) -> Result<Amount, Refusal> {
        let request = &self.attempts.request;
        let headroom = SubsidyHeadroom::for_transfer(state, request, now)?;
        let planned = match self.plan(state, request.fee_limit().saturating_add(headroom.amount)) {
            Ok(planned) => planned,
            Err(PlanError::AboveMaxFee(_)) => return Err(headroom.limit),
            Err(error) => return Err(Refusal::new(headroom.limit.code, error.reason())),
        };
        // Even an underpriced cancellation is useful, because it evicts the payment from mempools.
        if self.is_underpriced(&planned.unsigned) && self.attempts.returns == self.returns {
            return Err(headroom.limit);
        }
        let cost = planned.fee.saturating_add(self.lost_fees(state)?);
        Ok(cost.saturating_sub(request.intent.max_fee))
    }
}

impl Transfers {
    /// Returns the current fees at the priority of the transfer's next attempt.
    pub(super) async fn replacement_params(
        &self,
        attempts: &Attempts,
    ) -> Result<TxParams, StepError> {
        let priority = self.bus.read(|state| inherited_priority(state, attempts));
        self.nodes.tx_params_for(attempts.request.intent.network(), priority).await
    }

    /// Returns whether the next attempt can be planned within the fee limit.
    pub(super) async fn can_replace(
        &self,
        attempts: &Attempts,
        returns: Option<ReturnPurpose>,
    ) -> Result<bool, StepError> {
        let tx_params = &self.replacement_params(attempts).await?;
        let replacement = Replacement { attempts, returns, tx_params };
        Ok(self.bus.read(|state| replacement.plan(state, attempts.request.fee_limit())).is_ok())
    }

    /// Returns whether to bump a transaction in the mempool: a user sped it up, or it `is_stuck`
    /// and pays less than the market.
    pub(super) async fn needs_bump(
        &self,
        attempts: &Attempts,
        is_stuck: bool,
    ) -> Result<bool, StepError> {
        let network = attempts.request.intent.network();
        let is_requested = attempts.is_bump_requested();
        // An unaffordable bump deserves an alert only if the transaction is underpriced.
        if is_requested
            && planner(network)?.can_speed_up(network)
            && self.can_replace(attempts, next_bump(attempts)).await?
        {
            return Ok(true);
        }
        Ok((is_stuck || is_requested) && self.is_underpriced(attempts).await?)
    }

    /// Has the gas station subsidize a replacement that the transfer's own max fee can't pay for.
    ///
    /// `planned` is the best replacement without the subsidy. Returns `None` to continue with that.
    /// After a subsidy, the next step plans the replacement again.
    pub(super) async fn subsidize(
        &self,
        attempts: &Attempts,
        returns: Option<ReturnPurpose>,
        escalation: Option<Escalation>,
        planned: &Result<PlannedTx, PlanError>,
    ) -> Result<Option<Next>, StepError> {
        let is_child = matches!(returns, Some(ReturnPurpose::Cpfp { .. }));
        if is_child || !self.bus.read(|state| can_subsidize(state, attempts)) {
            return Ok(None);
        }
        let intent = &attempts.request.intent;
        // The gas station unblocks the wallet, but doesn't buy anyone a high priority.
        let priority = self.bus.read(|state| inherited_priority(state, attempts));
        let priority = priority.min(Priority::Medium);
        let tx_params = self.nodes.tx_params_for(intent.network(), priority).await?;
        let tx_params = &tx_params.with_escalation(escalation);
        let replacement = Replacement { attempts, returns, tx_params };
        if !replacement.needs_subsidy(planned) {
            return Ok(None);
        }
        // Subsidies go in nonce order, or later nonces could use up the budget and still wait for an
        // earlier one. An approved cancellation doesn't wait, because its payment could confirm.
        let is_underpriced =
            |earlier: &Attempts| replacement.is_underpriced(&earlier.current.unsigned);
        if !attempts.is_cancellation_approved()
            && let Some(wait) = self.wait_behind(attempts, is_underpriced)
        {
            return Ok(Some(wait));
        }
        let now = self.bus.now();
        let refusal = match self.bus.read(|state| replacement.required_subsidy(state, now)) {
            Ok(total) if total <= attempts.request.subsidy() => return Ok(None),
            Ok(total) => {
                let command = Command::SubsidizeFee { transfer: intent.transfer, total };
                match self.bus.record(command).await {
                    Ok(_) => return Ok(Some(Next::Continue)),
                    Err(CommandError::Refused(refusal)) => refusal,
                    Err(error) => return Err(error.into()),
                }
            }
            Err(refusal) => refusal,
        };
        // Without a subsidy, first use what is left of the max fee.
        let Err(PlanError::AboveMaxFee(shortfall)) = planned else { return Ok(None) };
        Ok(Some(self.wait_at_max_fee(attempts, shortfall, Some(refusal.reason))))
    }
}
