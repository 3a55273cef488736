//! Tells users what to do when a transfer's max fee is too low for its transaction. Turns the
//! transaction planner's [`FeeShortfall`] into a `Reason`, a message whose suggested next step
//! would actually succeed.
//!
//! A suggested max fee has passed the checks that its proposal will face. Every reason that asks
//! for a higher max fee has the parameter `sufficient_max_fee`, which the console and the CLI offer.

use super::{Transfers, call::lacks_grant};
use crate::{
    reasons,
    worker::{Next, StepError},
};
use strongroom_chains::{FeeShortfall, planner};
use strongroom_domain::{
    ErrorCode, Reason, Refusal, State,
    governance::Role,
    proposal::RaiseMaxFee,
    reason::AssetAmount,
    transfer::{Attempts, TransferRequest},
};

/// The gas assumed for a call that can't be simulated before it has its allowance.
const UNSIMULATED_CALL_GAS: u64 = 300_000;

/// The refusals of a raise that a deposit resolves.
const LACKS_FUNDS: [ErrorCode; 3] =
    [ErrorCode::AccountOverdraw, ErrorCode::AccountOverdraft, ErrorCode::WalletFunds];

impl Transfers {
    /// Returns why an approved withdrawal or call can't have its first attempt.
    pub(super) async fn max_fee_too_low(
        &self,
        request: &TransferRequest,
        mut shortfall: FeeShortfall,
    ) -> Result<Reason, StepError> {
        let intent = &request.intent;
        if self.bus.read(|state| lacks_grant(state, intent)) {
            let tx_params = self.nodes.tx_params_for(intent.network(), intent.priority).await?;
            if let Some(fee) =
                planner(intent.network())?.simulated_fee(UNSIMULATED_CALL_GAS, &tx_params)
            {
                shortfall = shortfall.at_least(fee);
            }
        }
        let reason = self.bus.read(|state| {
            suggest_raise(state, request, &shortfall, reasons::withdrawal_max_fee_too_low)
        });
        Ok(reason.unwrap_or_else(|| reasons::withdrawal_fee_unaffordable(shortfall.cause)))
    }

    /// Waits because the fee limit allows no replacement. `subsidy_obstacle` is why the gas station
    /// can't help a transfer that qualifies for a subsidy.
    pub(super) fn wait_at_max_fee(
        &self,
        attempts: &Attempts,
        shortfall: &FeeShortfall,
        subsidy_obstacle: Option<Reason>,
    ) -> Next {
        // An approved cancellation can't wait, because its payment could confirm in the meantime.
        if !attempts.is_cancellation_approved()
            && let Some(wait) = self.wait_in_queue(attempts)
        {
            return wait;
        }
        let request = &attempts.request;
        let raisable = |cause, max_fee| match subsidy_obstacle.clone() {
            Some(obstacle) => reasons::stuck_without_subsidy(cause, obstacle, max_fee),
            None => reasons::stuck_at_max_fee(cause, max_fee),
        };
        let raise = self.bus.read(|state| suggest_raise(state, request, shortfall, raisable));
        let cause = shortfall.cause.clone();
        // An overdrawn account can't pay more for its own cancellation.
        let reason = match (raise.filter(|_| !attempts.is_unfunded), subsidy_obstacle) {
            (Some(reason), _) => reason,
            (None, Some(obstacle)) => {
                let subsidy = shortfall.sufficient_max_fee(request.intent.max_fee);
                let subsidy = request.intent.network().native_asset().amount(subsidy);
                reasons::stuck_until_subsidized(cause, obstacle, subsidy)
            }
            (None, None) => reasons::stuck_at_fixed_max_fee(cause),
        };
        self.alert(reason, Role::Initiator)
    }
}

/// Returns the reason that suggests a sufficient max fee, or `None` if the transfer can't have one.
/// If the transfer's own max fee can be raised right away, `raisable` builds the reason from the
/// cause and that amount.
pub(super) fn suggest_raise(
    state: &State,
    request: &TransferRequest,
    shortfall: &FeeShortfall,
    raisable: impl FnOnce(Reason, AssetAmount) -> Reason,
) -> Option<Reason> {
    if request.is_automatic() {
        return None;
    }
    let raises = sufficient_raises(state, request, shortfall);
    let possible = raises.iter().find(|raise| raise.check_possible(state).is_ok());
    let raise = possible.or(raises.first())?;
    let max_fee = request.intent.network().native_asset().amount(raise.max_fee);
    let cause = shortfall.cause.clone();
    match raise.check_possible(state) {
        Ok(()) if request.is_batch() => {
            Some(reasons::batch_at_max_fee(cause, max_fee, raise.transfer))
        }
        Ok(()) => Some(raisable(cause, max_fee)),
        Err(refusal) if request.is_batch() => {
            blocked_raise(cause, max_fee, refusal.for_member(raise.transfer))
        }
        Err(refusal) => blocked_raise(cause, max_fee, refusal),
    }
}

/// Returns the raises of which any one is enough, widest margin first. A batch's max fee is raised
/// through one of its members.
fn sufficient_raises(
    state: &State,
    request: &TransferRequest,
    shortfall: &FeeShortfall,
) -> Vec<RaiseMaxFee> {
    let members = request.withdrawals().iter();
    let members = members.filter_map(|member| state.transfers.get(&member.transfer)?.request());
    let mut ranked = Vec::new();
    for payer in members.chain((!request.is_batch()).then_some(request)) {
        let transfer = payer.intent.transfer;
        let covered = request.fee_limit().saturating_sub(payer.intent.max_fee);
        let max_fees = shortfall.sufficient_max_fees(covered).into_iter();
        ranked.extend(max_fees.map(|max_fee| RaiseMaxFee { transfer, max_fee }).enumerate());
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, raise)| raise).collect()
}

/// Returns what must happen before a refused raise can be proposed, or `None` if nothing helps.
fn blocked_raise(cause: Reason, max_fee: AssetAmount, refusal: Refusal) -> Option<Reason> {
    let rule = std::iter::successors(Some(&refusal.reason), |reason| reason.cause())
        .find_map(|reason| reason.param(reasons::denied_by_rule::rule))
        .cloned();
    match rule {
        Some(rule) => Some(reasons::max_fee_above_policy(cause, max_fee, rule)),
        None if LACKS_FUNDS.contains(&refusal.code) => {
            Some(reasons::max_fee_unfunded(cause, max_fee, refusal.reason))
        }
        None => None,
    }
}
